// The tab Messages: browses, searches and tails a topic. It always says how much it has read.

import { useEffect, useRef, useState } from 'preact/hooks';
import { ApiError, asApiError, stream } from '../api.js';
import { command } from '../command.js';
import { Banner, Button, CopyCommand, Empty, ErrorBanner, Field, meter, prose, submitting } from '../components/basics.js';
import { Table } from '../components/table.js';
import { count, fromTimeInput, plural, timestamp, toTimeInput } from '../format.js';
import { html } from '../html.js';
import { go, hrefWith, route } from '../router.js';
import { site } from '../site.js';
import { RecordDialog, preview } from './record.js';
import { isCompacted } from './topics.js';

const MOST_TAIL_ROWS = 200;
/** @type {[string, string][]} */
const STARTS = [['', 'Newest'], ['oldest', 'Oldest'], ['time', 'A time'], ['offset', 'An offset'], ['group', "A group's offset"]];
/** @type {[string, string][]} */
const FILTERS = [['', 'Text'], ['key', 'Key'], ['field', 'JSON field'], ['header', 'Header'], ['regex', 'Regular expression']];
/** @type {Record<string, string>} */
const EXAMPLES = { '': 'A part of the key or the value', key: 'The whole key', field: 'customer.id=42', header: 'name, or name=value', regex: 'order-\\d+' };

const NOTHING = {
  records: /** @type {LogRecord[]} */ ([]),
  problems: /** @type {Record<number, string>} */ ({}),
  cursor: /** @type {Maybe<number[][]>} */ (null),
  error: /** @type {Maybe<ApiError>} */ (null),
  /** `left` is null until the server has said how much there is. */
  read: 0, left: /** @type {Maybe<number>} */ (null), skipped: 0, silent: 0, isRunning: false,
};

/** Turns the URL into a request. @param {string} topic */
function requestOf(topic) {
  const { from = '', at = '', partition, by = '', q, latest } = route().params;
  const start = ['time', 'offset'].includes(from) ? { [from]: Number(at) } : from === 'group' ? { group: at } : from || 'newest';
  const filter = !q ? {} : by === 'regex' ? { text: q, regex: true } : { [by || 'text']: q };
  return { topic, from: start, partition: partition ? Number(partition) : null, filter, once_per_partition: Boolean(latest) };
}

/** @param {typeof NOTHING} found @param {SearchLine} line @param {number} readBefore @returns {typeof NOTHING} */
function withLine(found, { record, problem, progress, tail, cursor, error }, readBefore) {
  const next = { ...found, cursor: cursor ?? found.cursor };
  if (record) next.records = [...found.records, record];
  if (problem) next.problems = { ...found.problems, [problem.partition]: problem.message };
  if (progress) Object.assign(next, { read: readBefore + progress.read, left: progress.total - progress.read });
  if (error) next.error = new ApiError(500, error);
  if (tail) {
    const records = found.records.toSorted(newestFirst).slice(0, MOST_TAIL_ROWS);
    Object.assign(next, { records, read: found.read + tail.read, skipped: found.skipped + tail.skipped, silent: tail.silent_partitions });
  }
  return next;
}

/** @param {LogRecord} one @param {LogRecord} other */
const newestFirst = (one, other) => Number(other.timestamp) - Number(one.timestamp) || other.offset - one.offset;

/** @param {ReturnType<typeof requestOf>} request @param {boolean} isTail @param {number} round Rises to repeat a search. */
function useSearch(request, isTail, round) {
  const [found, setFound] = useState(NOTHING);
  const running = useRef(new AbortController());
  /** @param {typeof NOTHING} from */
  const run = async (from) => {
    running.current.abort();
    const { signal } = (running.current = new AbortController());
    let now = { ...from, error: NOTHING.error, isRunning: true };
    setFound(now);
    try {
      do {
        const { cursor } = now;
        now = { ...now, cursor: null };
        await stream(isTail ? 'records/tail' : 'records/search', { ...request, cursor }, signal, (lines) => {
          now = lines.reduce((all, line) => withLine(all, line, from.read), now);
          if (!signal.aborted) setFound(now);
        });
      } while (isTail && now.cursor && !now.error);
      if (!now.cursor && !now.error) throw new Error('the answer of the console broke off');
    } catch (thrown) {
      now = { ...now, error: signal.aborted ? null : asApiError(thrown) };
    }
    if (running.current.signal === signal) setFound({ ...now, isRunning: false });
  };
  useEffect(() => {
    run(NOTHING);
    return () => running.current.abort();
  }, [JSON.stringify(request), isTail, round]);
  return { found, more: () => run({ ...found, problems: {} }), stop: () => running.current.abort() };
}

/** @param {{ topic: Topic, onSearch: () => void }} props */
function SearchForm({ topic, onSearch }) {
  const { params } = route();
  const [from, setFrom] = useState(params.from ?? '');
  const [at, setAt] = useState(params.from === 'time' ? toTimeInput(Number(params.at)) : (params.at ?? ''));
  const [partition, setPartition] = useState(params.partition ?? '');
  const [by, setBy] = useState(params.by ?? '');
  const [q, setQ] = useState(params.q ?? '');
  const needsAt = ['time', 'offset', 'group'].includes(from);
  /** @param {Params} more */
  const search = (more) => {
    const link = hrefWith({ from, at: needsAt ? (from === 'time' ? fromTimeInput(at) : at) : null, partition, by, q, tail: null, latest: null, ...more });
    if (link === hrefWith({})) onSearch();
    else go(link);
  };
  /** @param {string} start */
  const choose = (start) => {
    setFrom(start);
    setAt(start === 'time' ? toTimeInput(Date.now() - 900000) : '');
  };
  const atField = { time: { label: 'Time', type: 'datetime-local', step: 1 }, offset: { label: 'Offset', type: 'number', min: 0 }, group: { label: 'Group' } }[from];
  return html`<form class="row search-form" role="search" onSubmit=${submitting(() => search({}))}>
    <${Field} label="Start at" options=${STARTS} value=${from} set=${choose} />
    ${needsAt && html`<${Field} ...${atField} required value=${at} set=${setAt} />`}
    <${Field} label="Partition" type="number" min="0" max=${topic.total - 1} placeholder="All" value=${partition} set=${setPartition} />
    ${site.info.show_records && html`<${Field} label="Filter by" options=${FILTERS} value=${by} set=${setBy} />
      <${Field} grow label="Filter" type="search" placeholder=${EXAMPLES[by]} value=${q} set=${setQ} />`}
    <button type="submit">Search</button>
    ${isCompacted(topic.cleanup_policy) && site.info.show_records && html`<${Button} refusal=${q ? null : 'Type a key as the filter first'}
      onClick=${() => search({ from: null, at: null, by: 'key', latest: 1 })}>Latest value<//>`}
    <button type="button" aria-pressed=${String(Boolean(params.tail))} onClick=${() => search({ from: null, at: null, tail: params.tail ? null : 1 })}>Live tail</button>
  </form>`;
}

/** @param {typeof NOTHING} found @param {boolean} isTail @param {boolean} hasGaps */
function progressText({ records, read, left, skipped, silent, isRunning }, isTail, hasGaps) {
  if (isTail) {
    const notes = [skipped && `${count(skipped)} came too fast and were skipped`, silent && `no answer from ${plural(silent, 'partition')}`];
    return [`${isRunning ? 'Tailing' : 'Stopped'}: read ${plural(read, 'new record')}`, ...notes.filter(Boolean)].join(', ');
  }
  if (left == null) return isRunning ? 'Reading…' : '';
  if (route().params.latest) return `Found the key in ${plural(records.length, 'partition')}${left ? `, with ${plural(left, 'offset')} left to read` : ''}`;
  return `Read ${count(read)} of ${plural(read + left, hasGaps ? 'offset' : 'record')}, ${count(records.length)} found`;
}

/** @type {import('../components/table.js').Column<LogRecord>[]} */
const COLUMNS = [
  { label: 'Time', cell: (it) => html`<span class="muted">${timestamp(it.timestamp)}</span>` },
  { label: 'Partition', kind: 'number', cell: (it) => it.partition },
  { label: 'Offset', kind: 'number', cell: (it) => html`<a href=${hrefWith({ record: `${it.partition}:${it.offset}` })}>${count(it.offset)}</a>` },
  { label: 'Key', cell: (it) => html`<div class="preview key">${preview(it.key, 'no key')}</div>` },
  { label: 'Value', kind: 'wide', cell: (it) => html`<a class="preview" tabindex="-1" href=${hrefWith({ record: `${it.partition}:${it.offset}` })}>${preview(it.value, 'tombstone')}</a>` },
];

/** The command reads the same records; only the console filters them. @param {string} topic */
function consumeCommand(topic) {
  const { from = '', at, partition, tail } = route().params;
  const start = tail ? 'end' : from === 'group' ? 'committed' : at ? `${from}:${at}` : 'beginning';
  const ofGroup = from === 'group' && { group: at, 'no-commit': true };
  return command('consume', [topic], { from: start, partition, ...ofGroup, 'exit-at-end': !tail, output: 'json' });
}

/** @param {{ topic: Topic, refusal: (operation: string) => Maybe<string> }} props */
export function Messages({ topic, refusal }) {
  const { params } = route();
  const [round, setRound] = useState(0);
  const [request, isTail] = [requestOf(topic.name), Boolean(params.tail)];
  const { found, more, stop } = useSearch(request, isTail, round);
  // What this tab has produced or deleted shows at once.
  const seen = useRef(site.changes);
  useEffect(() => {
    if (seen.current !== site.changes && !isTail) setRound(round + 1);
    seen.current = site.changes;
  }, [site.changes]);
  const rows = found.records.toSorted(request.from === 'newest' ? newestFirst : (one, other) => newestFirst(other, one));
  const isDone = !found.isRunning && !found.error && !Object.keys(found.problems).length;
  const emptyTitle = isTail ? 'Waiting for new records' : params.q ? 'No record matches' : 'No records here yet';
  return html`<section class="card messages" aria-label="Messages">
    <${SearchForm} key=${JSON.stringify(request)} topic=${topic} onSearch=${() => setRound(round + 1)} />
    <div class="progress">
      <span class="muted" role=${isTail ? null : 'status'}>${progressText(found, isTail, isCompacted(topic.cleanup_policy))}</span>
      ${found.isRunning && !isTail && params.q && html`${meter(found.read / (found.read + (found.left ?? 1)), 'Progress')}<${Button} kind="quiet" onClick=${stop}>Stop<//>`}
      <${CopyCommand} text=${consumeCommand(topic.name)} />
    </div>
    <${ErrorBanner} error=${found.error} />
    ${Object.entries(found.problems).slice(0, 5).map(([partition, why]) => html`<${Banner} tone="unknown"><b>Partition ${partition}:</b> ${prose(why)}<//>`)}
    ${Object.keys(found.problems).length > 5 && html`<${Banner} tone="unknown">${count(Object.keys(found.problems).length - 5)} more partitions could not be read.<//>`}
    ${params.latest && rows.length > 1 && html`<${Banner} tone="unknown">Producers have sent this key to several partitions, and compaction keeps its latest value in each. The newest timestamp comes first.<//>`}
    ${rows.length > 0 && html`<${Table} label="Records" columns=${COLUMNS} rows=${rows} id=${(/** @type {LogRecord} */ it) => `${it.partition}:${it.offset}`} />`}
    ${!rows.length && (isTail ? !found.error : isDone && !found.left) && html`<${Empty} title=${emptyTitle} />`}
    ${!isTail && !found.isRunning && Boolean(found.cursor?.length) && html`<footer><${Button} onClick=${more}>${params.q ? 'Continue search' : 'Show more'}<//></footer>`}
    ${params.record && html`<${RecordDialog} key=${params.record} topic=${topic.name} at=${params.record} refusal=${refusal('write')} />`}
  </section>`;
}
