// Tables that the server filters, sorts and pages. Their state is in the URL.

import { useRef, useState } from 'preact/hooks';
import { count } from '../format.js';
import { html } from '../html.js';
import { usePoll, useSettled } from '../poll.js';
import { route, setParams } from '../router.js';
import { Button, Empty, Field, Pending } from './basics.js';

const PAGE_ROWS = 100;

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} label
 * @property {(row: Row) => View} cell
 * @property {string} [sort] The server's name for the column, after a minus if the largest come first.
 * @property {'number' | 'wide' | 'actions'} [kind]
 */

/**
 * Polls the page of a table that the URL names.
 * @param {string} source @param {Params} [params] @param {string} [usualSort]
 */
export function useTable(source, params = {}, usualSort) {
  const { filter, sort = usualSort, skip } = route().params;
  return usePoll(source, { ...params, filter: useSettled(filter), sort, skip, limit: PAGE_ROWS });
}

/** @param {{ label: string }} props */
export const Filter = ({ label }) => html`<div class="filter">
  <${Field} label=${label} type="search" placeholder=${label} value=${route().params.filter ?? ''}
    set=${(/** @type {string} */ filter) => setParams({ filter, skip: null })} />
</div>`;

/** @template Row @param {Column<Row>} column @param {string | undefined} sorted */
function heading({ label, sort, kind }, sorted) {
  if (!sort || sorted === undefined) return html`<th scope="col" class=${kind}><span class=${kind === 'actions' ? 'unseen' : null}>${label}</span></th>`;
  const key = sort.replace('-', '');
  const order = sorted === key ? 'ascending' : sorted === `-${key}` ? 'descending' : null;
  const next = order ? (order === 'ascending' ? `-${key}` : key) : sort;
  return html`<th scope="col" class=${kind} aria-sort=${order}>
    <button type="button" onClick=${() => setParams({ sort: next, skip: null })}>${label}</button>
  </th>`;
}

/**
 * Rows keep their order while the pointer or the focus is among them, so a refresh moves no target.
 * @template Row
 * @param {{ label: string, columns: Column<Row>[], rows: Row[], id: (row: Row) => string | number, usualSort?: string }} props
 */
export function Table({ label, columns, rows, id, usualSort }) {
  const [isHeld, setHeld] = useState(false);
  const order = useRef(new Map());
  const position = (/** @type {Row} */ row) => order.current.get(id(row)) ?? order.current.size;
  const shown = isHeld && usualSort ? rows.toSorted((one, other) => position(one) - position(other)) : rows;
  order.current = new Map(shown.map((row, at) => [id(row), at]));
  const [hold, release] = [() => setHeld(true), () => setHeld(false)];
  return html`<div class="scrolls" tabindex="0" role="group" aria-label=${label}><table class="stacks" aria-label=${label}>
    <thead><tr>${columns.map((column) => heading(column, usualSort && (route().params.sort ?? usualSort)))}</tr></thead>
    <tbody onPointerEnter=${hold} onPointerLeave=${release} onFocusIn=${hold} onFocusOut=${release}>
      ${shown.map((row) => html`<tr key=${id(row)}>${columns.map((column) => html`<td class=${column.kind} data-label=${column.label}>${column.cell(row)}</td>`)}</tr>`)}
    </tbody>
  </table></div>`;
}

/** @param {{ total: number }} props */
function Pager({ total }) {
  const skip = Number(route().params.skip ?? 0);
  if (total <= PAGE_ROWS && !skip) return null;
  return html`<footer>
    <span class="muted">${count(Math.min(skip + 1, total))}–${count(Math.min(skip + PAGE_ROWS, total))} of ${count(total)}</span>
    <${Button} refusal=${skip ? null : 'This is the first page'} onClick=${() => setParams({ skip: Math.max(skip - PAGE_ROWS, 0) || null })}>Previous<//>
    <${Button} refusal=${skip + PAGE_ROWS < total ? null : 'This is the last page'} onClick=${() => setParams({ skip: skip + PAGE_ROWS })}>Next<//>
  </footer>`;
}

/**
 * A table with its pages, and with what stands in for it while it loads or has no row.
 * @template Row
 * @param {{ polled: import('../poll.js').Polled<Page<Row>>, empty: View }} props Also those of `Table`.
 */
export function PagedTable({ polled: { data, error }, empty, ...table }) {
  if (!data) return html`<${Pending} error=${error} />`;
  if (data.total) return html`<${Table} ...${table} rows=${data.rows} /><${Pager} total=${data.total} />`;
  return route().params.filter ? html`<${Empty} title="Nothing matches the filter" />` : empty;
}
