// Schemas: the subjects of the registry, each with its newest version and its rules.

import { command } from '../command.js';
import { Action, Card, Empty, PageHead, badge, name, none, prose } from '../components/basics.js';
import { Filter, PagedTable, useTable } from '../components/table.js';
import { count, dateTime, plural, sentence } from '../format.js';
import { html } from '../html.js';
import { href } from '../router.js';
import { site } from '../site.js';
import { FORMATS, RegisterSchema } from './register-schema.js';

/** @type {Record<string, string>} */
const MODES = { READONLY: 'read-only', IMPORT: 'importing' };

/** @param {VersionRow} version */
export const formatOf = (version) => FORMATS[version.type] ?? version.type;
/** @param {SubjectRules} rules */
export const levelOf = (rules) => sentence(rules.level.toLowerCase().replace('_', ', '));
/** Names a mode other than the usual one. @param {SubjectRules} rules */
export const modeOf = (rules) => rules.mode in MODES && badge(MODES[rules.mode]);

/** @type {import('../components/table.js').Column<SubjectRow>[]} */
const COLUMNS = [
  {
    label: 'Subject', sort: 'name', kind: 'wide',
    cell: (row) => html`<a href=${href('subject', { name: row.name })}>${name(row.name)}</a>${!row.versions && row.deleted_versions > 0 && badge('deleted')}${modeOf(row.rules)}`,
  },
  { label: 'Format', cell: (row) => (row.latest ? formatOf(row.latest) : none()) },
  { label: 'Compatibility', cell: (row) => html`${levelOf(row.rules)}${!row.rules.own_level && html` <span class="muted">(default)</span>`}` },
  { label: 'Versions', sort: '-versions', kind: 'number', cell: (row) => count(row.versions) },
  { label: 'Newest id', kind: 'number', cell: (row) => row.latest?.id ?? none() },
  { label: 'Registered', sort: '-time_ms', cell: (row) => (row.latest ? html`<span class="muted">${dateTime(row.latest.time_ms)}</span>` : none()) },
];

export default function SchemasPage() {
  /** @type {import('../poll.js').Polled<Page<SubjectRow> & { rules: SubjectRules }>} */
  const polled = useTable('schema/list', {}, 'name');
  const empty = html`<${Empty} title="No schemas yet">
    ${prose('Serializers register their schemas themselves. You can register one here, and `waymark schema import URL` copies another registry.')}
  <//>`;
  return html`<${PageHead} title="Schemas" beside=${polled.data && modeOf(polled.data.rules)} command=${command('schema list')}>
      <${Action} kind="primary" refusal=${site.info.read_only ? 'This console is read-only' : null} dialog=${html`<${RegisterSchema} />`}>Register schema<//>
    <//>
    <${Card} title=${polled.data ? plural(polled.data.total, 'subject') : 'Subjects'} tools=${html`<${Filter} label="Filter by name" />`}>
      <${PagedTable} label="Subjects" polled=${polled} columns=${COLUMNS} usualSort="name" empty=${empty} id=${(/** @type {SubjectRow} */ row) => row.name} />
    <//>`;
}
