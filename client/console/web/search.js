// What the URL says about a search, as a request, as an export and as a command. All three take the
// same conditions, which only the program interprets.

import { query } from './api.js';
import { command } from './command.js';
import { route } from './router.js';

/** @typedef {[field: string, operator: string, value: string]} Condition */

/** @returns {Condition[]} */
export function conditionRows() {
  try {
    return JSON.parse(route().params.where ?? '[]').map((/** @type {unknown[]} */ row) => [0, 1, 2].map((at) => String(row[at] ?? '')));
  } catch {
    return [];
  }
}

/** Writes a text so that a condition takes it for no number, and keeps its spaces. @param {string} text */
const asText = (text) => (/^[a-z][\w.-]*$/i.test(text) && text !== 'null' ? text : JSON.stringify(text));

/** @param {Condition} condition */
function written([field, operator, value]) {
  const name = /[\s=!<>"]/.test(field) ? JSON.stringify(field) : field;
  return operator === 'exists' ? `${name} exists` : `${name} ${operator} ${value || '""'}`;
}

/** @param {string} by @param {string} text */
function filterCondition(by, text) {
  const [, path, wanted] = /^([^=!<>"]+)=(?!=)(.*)$/s.exec(text) ?? [];
  if (by === 'field') return path ? written([`value.${path.trim()}`, '=', wanted.trim()]) : text;
  if (by === 'key') return written(['key', '=', asText(text)]);
  if (by !== 'header') return written(['*', by === 'regex' ? 'matches' : 'contains', asText(text)]);
  const [header, ...value] = text.split('=');
  return written([`header.${header}`, value.length ? '=' : 'exists', asText(value.join('='))]);
}

/** @param {string} topic */
export function searchRequest(topic) {
  const { from = '', at = '', partition, by = '', q, latest, key_as: keyAs, value_as: valueAs, map_entries: mapEntries, columns = '' } = route().params;
  const start = ['time', 'offset'].includes(from) ? { [from]: Number(at) } : from === 'group' ? { group: at } : from || 'newest';
  return {
    topic,
    from: start,
    partition: partition ? Number(partition) : null,
    filter: { where: [...(q ? [filterCondition(by, q)] : []), ...conditionRows().map(written)] },
    once_per_partition: Boolean(latest),
    key_as: keyAs,
    value_as: valueAs,
    map_entries: mapEntries,
    columns: columns.split(',').map((column) => column.trim()).filter(Boolean),
  };
}

/** @param {string} topic @param {string} format */
export const exportLink = (topic, format) => `api/v1/records/export${query({ format, search: JSON.stringify(searchRequest(topic)) })}`;

/** Returns the options of `consume` that show a record as the page does. */
export function decodingOptions() {
  const { key_as: keyAs, value_as: valueAs, map_entries: mapEntries } = route().params;
  return { decode: true, 'key-as': keyAs, 'value-as': valueAs, 'map-entries': mapEntries, output: 'json' };
}

/** @param {Topic} topic */
export function consumeCommand(topic) {
  const { from = '', at, partition, tail } = route().params;
  // The command would read a partition that ends before the offset from its beginning.
  const short = topic.rows.filter((row) => !tail && from === 'offset' && (row.log_end ?? Infinity) < Number(at)).map((row) => row.partition);
  const chosen = (partition ? [Number(partition)] : [...Array(topic.total).keys()]).filter((number) => !short.includes(number));
  const start = tail || !chosen.length ? 'end' : from === 'group' ? 'committed' : at ? `${from}:${at}` : 'beginning';
  // Without partitions the command would join the group, and take some from its members.
  const ofGroup = from === 'group' && { partition: chosen.join(), group: at, 'no-commit': true };
  const { where } = searchRequest(topic.name).filter;
  return command('consume', [topic.name], { from: start, partition: short.length && chosen.length ? chosen.join() : partition, ...ofGroup, where, 'exit-at-end': !tail, ...decodingOptions() });
}
