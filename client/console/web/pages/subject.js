// One subject: its versions, the schema of one, and its difference from another.

import { useMemo } from 'preact/hooks';
import { command } from '../command.js';
import { Action, Button, Card, Empty, Field, PageHead, Pending, Stats, badge, copy, marked, name, none, useRefusal } from '../components/basics.js';
import { Table } from '../components/table.js';
import { difference } from '../difference.js';
import { count, dateTime, plural } from '../format.js';
import { html } from '../html.js';
import { coloured, indented } from '../json.js';
import { usePoll } from '../poll.js';
import { href, hrefWith, route, setParams } from '../router.js';
import { RegisterSchema } from './register-schema.js';
import { formatOf, levelOf, modeOf } from './schemas.js';

/** What a browser colours, and shows of a difference, without a pause. */
const MOST_COLOURED = 65536;
const MOST_LINES = 5000;
/** An id names one schema for ever, so only a failure needs another call. */
const TEXT_INTERVAL_MS = 60000;
const LINE_TAGS = { same: 'span', removed: 'del', added: 'ins', skipped: 'span' };

/** @param {VersionRow | undefined} version @returns {import('../poll.js').Polled<SchemaText>} */
function useSchema(version) {
  const { data, error } = usePoll(version ? 'schema/text' : null, { id: version?.id }, TEXT_INTERVAL_MS);
  return { data: data?.id === version?.id ? data : null, error };
}

/** @param {SchemaText} schema */
const laidOut = (schema) => indented(schema.text) ?? schema.text.replaceAll('\r\n', '\n').trimEnd();

/** Returns the label and the text of its metadata and of its rules. @param {SchemaText} schema */
const contractOf = (schema) => Object.entries({ Metadata: schema.metadata, Rules: schema.rule_set })
  .flatMap(([label, json]) => (json ? [[label, indented(json) ?? json]] : []));

/** @param {SchemaText} schema */
const linesOf = (schema) => [
  ...schema.references.map((one) => `// ${one.name} is version ${one.version} of ${one.subject}`),
  ...laidOut(schema).split('\n'),
  ...contractOf(schema).flatMap(([label, text]) => [`// ${label}`, ...text.split('\n')]),
];

/** @param {{ schema: SchemaText }} props */
function Text({ schema }) {
  const shown = useMemo(() => {
    const text = laidOut(schema);
    const show = (/** @type {string} */ some) => marked(some, true);
    return /^[{[]/.test(text) && text.length <= MOST_COLOURED ? coloured(text, show) : show(text);
  }, [schema.id]);
  const references = schema.references.map(({ name: own, subject, version }) => html`<p>
    Takes <code>${name(own)}</code> from <a href=${href('subject', { name: subject, version })}>${name(subject)}, version ${version}</a>
  </p>`);
  const contract = contractOf(schema).map(([label, text]) => html`<p>${label}</p><pre tabindex="0" role="group" aria-label=${label}>${marked(text, true)}</pre>`);
  return html`<div class="schema">${references}<pre tabindex="0" role="group" aria-label="Schema">${shown}</pre>${contract}</div>`;
}

/** @param {{ before: SchemaText, after: SchemaText }} props */
function Difference({ before, after }) {
  const all = useMemo(() => difference(linesOf(before), linesOf(after)), [before.id, after.id]);
  const [added, removed] = ['added', 'removed'].map((wanted) => all.filter(({ kind }) => kind === wanted).length);
  if (!added && !removed) return html`<${Empty} title="Both versions have the same lines" />`;
  const lines = all.slice(0, MOST_LINES).map(({ kind, text }) => html`<${LINE_TAGS[kind]} class=${kind}>${marked(text, true)}${'\n'}<//>`);
  return html`<div class="schema">
    <p class="muted">${plural(added, 'line')} added, ${count(removed)} removed${all.length > MOST_LINES && `. The first ${count(MOST_LINES)} lines are shown`}</p>
    <pre class="difference" tabindex="0" role="group" aria-label="Difference">${lines}</pre>
  </div>`;
}

/** @param {{ versions: VersionRow[], chosen: VersionRow }} props */
function Version({ versions, chosen }) {
  const others = versions.filter((row) => row !== chosen);
  const compared = others.find((row) => String(row.version) === route().params.compare);
  const [own, other] = [useSchema(chosen), useSchema(compared)];
  const isOlder = compared && compared.version > chosen.version;
  const choices = [['', 'No version'], ...others.map((row) => [String(row.version), `Version ${row.version}`])];
  const tools = html`${others.length > 0 && html`<div class="beside"><${Field} label="Compare with" options=${choices} value=${String(compared?.version ?? '')}
      set=${(/** @type {string} */ compare) => setParams({ version: chosen.version, compare })} /></div>`}
    <${Button} kind="quiet" onClick=${() => own.data && copy(own.data.text, 'Schema')}>Copy schema<//>`;
  const numbers = compared && (isOlder ? [chosen, compared] : [compared, chosen]).map((row) => row.version);
  return html`<${Card} title=${numbers ? `From version ${numbers[0]} to version ${numbers[1]}` : `Version ${chosen.version}`} tools=${tools}>
    ${!own.data || (compared && !other.data) ? html`<${Pending} error=${own.error ?? other.error} />`
      : !compared ? html`<${Text} schema=${own.data} />`
      : html`<${Difference} before=${(isOlder ? own : other).data} after=${(isOlder ? other : own).data} />`}
  <//>`;
}

/** @param {{ subject: Subject, chosen: VersionRow }} props */
function Versions({ subject: { rows, total }, chosen }) {
  /** @param {VersionRow} row */
  const changes = (row) => {
    const earlier = rows[rows.indexOf(row) + 1];
    return earlier ? html`<a href=${hrefWith({ version: row.version, compare: earlier.version })}>Since version ${earlier.version}</a>` : none();
  };
  /** @type {import('../components/table.js').Column<VersionRow>[]} */
  const columns = [
    {
      label: 'Version',
      cell: (row) => html`<a href=${hrefWith({ version: row.version, compare: null })} aria-current=${row === chosen ? 'true' : null}>Version ${row.version}</a>${row.deleted && badge('deleted')}`,
    },
    { label: 'Id', kind: 'number', cell: (row) => row.id },
    { label: 'Registered', cell: (row) => html`<span class="muted">${dateTime(row.time_ms)}</span>` },
    { label: 'By', cell: (row) => (row.author ? name(row.author.replace(/^User:/, '')) : none()) },
    { label: 'Changes', kind: 'wide', cell: changes },
  ];
  return html`<${Card} title=${total > rows.length ? `The newest ${count(rows.length)} of ${plural(total, 'version')}` : 'Versions'}>
    <div class="limited"><${Table} label="Versions" columns=${columns} rows=${rows} id=${(/** @type {VersionRow} */ row) => row.version} /></div>
  <//>`;
}

/** Opens the dialog with the newest version's text. @param {{ subject: string, newest: VersionRow | undefined }} props */
function NewVersion({ subject, newest }) {
  const refusal = useRefusal('topic', subject.replace(/-(key|value)$/, ''));
  const { data, error } = useSchema(newest);
  const references = data?.references.map((one) => `${one.name}=${one.subject}:${one.version}`).join('\n');
  const like = data ? { subject, type: newest?.type, text: laidOut(data), references } : { subject };
  return html`<${Action} kind="primary" refusal=${refusal('write') ?? (newest && !data && !error ? 'The newest version is loading' : null)}
    dialog=${html`<${RegisterSchema} like=${like} />`}>New version<//>`;
}

/** @param {{ subject: string }} props */
export default function SubjectPage({ subject }) {
  /** @type {import('../poll.js').Polled<Subject>} */
  const { data, error } = usePoll('schema/describe', { subject });
  const { version } = route().params;
  const newest = data?.rows.find((row) => !row.deleted);
  const chosen = version ? data?.rows.find((row) => String(row.version) === version) : (newest ?? data?.rows[0]);
  const head = html`<${PageHead} title=${name(subject)} above=${['schemas', 'Schemas']} beside=${data && modeOf(data.rules)}
    command=${command('schema show', [subject], { version })}>${data && html`<${NewVersion} subject=${subject} newest=${newest} />`}<//>`;
  if (!data) return html`${head}<${Pending} error=${error} />`;
  return html`${head}
    <${Stats} items=${[
      ['Format', data.rows.length ? formatOf(chosen ?? data.rows[0]) : none()],
      ['Compatibility', html`${levelOf(data.rules)}${!data.rules.own_level && html`<small>default</small>`}`],
      ['Newest version', newest?.version ?? none()],
    ]} />
    ${data.rows.length > 0 && html`<${Versions} subject=${data} chosen=${chosen} />`}
    ${chosen ? html`<${Version} versions=${data.rows} chosen=${chosen} />` : html`<${Card}><${Empty} title="No such version" /><//>`}`;
}
