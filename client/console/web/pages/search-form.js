// The form above a topic's messages: where a search begins, its conditions, and its columns.

import { useState } from 'preact/hooks';
import { Button, Field, submitting } from '../components/basics.js';
import { fromTimeInput, toTimeInput } from '../format.js';
import { html } from '../html.js';
import { go, hrefWith, route } from '../router.js';
import { conditionRows } from '../search.js';
import { site } from '../site.js';
import { isCompacted } from './topics.js';

/** @typedef {import('../search.js').Condition} Condition */

const STARTS = [['', 'Newest'], ['oldest', 'Oldest'], ['time', 'A time'], ['offset', 'An offset'], ['group', "A group's offset"]];
const FILTERS = [['', 'Text'], ['key', 'Key'], ['field', 'JSON field'], ['header', 'Header'], ['regex', 'Regular expression']];
/** @type {Record<string, string>} */
const EXAMPLES = { '': 'A part of the key or the value', key: 'The whole key', field: 'customer.id=42', header: 'name, or name=value', regex: 'order-\\d+' };
const OPERATORS = ['=', '!=', '<', '<=', '>', '>=', 'contains', 'matches', 'exists'].map((operator) => [operator, operator]);
const SHOWN_AS = [['', 'Automatic'], ['text', 'Text'], ['hex', 'Hex'], ['integer', 'Integer'], ['long', 'Long'], ['double', 'Double'], ['uuid', 'UUID']];
const MAP_ENTRIES = [['', 'Not chosen'], ['counted', 'Counted'], ['skipped', 'Skipped']];
/** @type {Record<string, object>} */
const START_FIELDS = { time: { label: 'Time', type: 'datetime-local', step: 1 }, offset: { label: 'Offset', type: 'number', min: 0 }, group: { label: 'Group' } };

/** @param {{ rows: Condition[], set: (rows: Condition[]) => void }} props */
const Conditions = ({ rows, set }) => rows.map((row, at) => {
  /** @param {number} part */
  const bound = (part) => ({ value: row[part], set: (/** @type {string} */ text) => set(rows.with(at, /** @type {Condition} */ (row.with(part, text)))) });
  return html`<div class="row condition" role="group" aria-label="Condition ${at + 1}">
    <${Field} grow label="Field" placeholder="customer.city, key or header.NAME" ...${bound(0)} />
    <${Field} label="Operator" options=${OPERATORS} ...${bound(1)} />
    ${row[1] !== 'exists' && html`<${Field} grow label="Compared with" ...${bound(2)} />`}
    <${Button} kind="quiet" label="Remove condition ${at + 1}" onClick=${() => set(rows.toSpliced(at, 1))}>Remove<//>
  </div>`;
});

/** @param {{ topic: Topic, onSearch: () => void }} props */
export function SearchForm({ topic, onSearch }) {
  const { from = '', at = '', partition = '', by = '', q = '', columns = '', key_as: keyAs = '', value_as: valueAs = '', map_entries: mapEntries = '', tail } = route().params;
  const [typed, setTyped] = useState({ from, at: from === 'time' ? toTimeInput(Number(at)) : at, partition, by, q, columns, key_as: keyAs, value_as: valueAs, map_entries: mapEntries });
  const [rows, setRows] = useState(conditionRows());
  const [showsColumns, setShowsColumns] = useState(Boolean(columns || keyAs || valueAs || mapEntries));
  /** @param {keyof typeof typed} name */
  const bound = (name) => ({ value: typed[name], set: (/** @type {string} */ text) => setTyped((old) => ({ ...old, [name]: text })) });
  const startField = START_FIELDS[typed.from];
  /** @param {Params} more */
  const search = (more) => {
    const where = rows.map(([field, ...rest]) => [field.trim(), ...rest]).filter(([field]) => field);
    const start = !startField ? null : typed.from === 'time' ? fromTimeInput(typed.at) : typed.at;
    const link = hrefWith({ ...typed, at: start, where: where.length ? JSON.stringify(where) : null, tail: null, latest: null, ...more });
    if (link === hrefWith({})) onSearch();
    else go(link);
  };
  /** @param {string} start */
  const choose = (start) => setTyped({ ...typed, from: start, at: start === 'time' ? toTimeInput(Date.now() - 900000) : '' });
  const showsRecords = site.info.show_records;
  return html`<form class="search-form" role="search" onSubmit=${submitting(() => search({}))}>
    <div class="row">
      <${Field} label="Start at" options=${STARTS} value=${typed.from} set=${choose} />
      ${startField && html`<${Field} ...${startField} required ...${bound('at')} />`}
      <${Field} label="Partition" type="number" min="0" max=${topic.total - 1} placeholder="All" ...${bound('partition')} />
      ${showsRecords && html`<${Field} label="Filter by" options=${FILTERS} ...${bound('by')} />
        <${Field} grow label="Filter" type="search" placeholder=${EXAMPLES[typed.by]} ...${bound('q')} />
        <${Button} kind="quiet" onClick=${() => setRows([...rows, ['', '=', '']])}>Add condition<//>
        <button type="button" class="quiet" aria-pressed=${String(showsColumns)} onClick=${() => setShowsColumns(!showsColumns)}>Columns</button>`}
      <button type="submit">Search</button>
      ${isCompacted(topic.cleanup_policy) && showsRecords && html`<${Button} refusal=${typed.q ? null : 'Type a key as the filter first'}
        onClick=${() => search({ from: null, at: null, by: 'key', where: null, latest: 1 })}>Latest value<//>`}
      <button type="button" aria-pressed=${String(Boolean(tail))} onClick=${() => search({ from: null, at: null, tail: tail ? null : 1 })}>Live tail</button>
    </div>
    <${Conditions} rows=${rows} set=${setRows} />
    ${showsColumns && html`<div class="row">
      <${Field} label="Key as" options=${SHOWN_AS} ...${bound('key_as')} />
      <${Field} label="Value as" options=${SHOWN_AS} ...${bound('value_as')} />
      ${mapEntries && html`<${Field} label="Protobuf's map entries" options=${MAP_ENTRIES} ...${bound('map_entries')} />`}
      <${Field} grow label="Fields as columns" placeholder="status, customer.city, header.trace" ...${bound('columns')} />
      <button type="submit">Apply</button>
    </div>`}
  </form>`;
}
