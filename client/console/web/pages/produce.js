// The dialog that produces one record, and shows how safe it is.

import { useState } from 'preact/hooks';
import { change } from '../api.js';
import { command } from '../command.js';
import { Banner, Button, Field, name } from '../components/basics.js';
import { ChangeDialog } from '../components/dialog.js';
import { INVISIBLE, bytesOf, count, hex } from '../format.js';
import { html } from '../html.js';
import { href } from '../router.js';
import { closeDialog } from '../site.js';

/** @typedef {{ format: string, text: string }} Typed The format is text, hex or none. */

const FORMATS = [['text', 'Text'], ['hex', 'Hex']];
/** @type {Typed} */
const BLANK = { format: 'text', text: '' };

/** An input would change some control characters, so text with those becomes hex. @param {Part} part @param {boolean} [hasLines] @returns {Typed} */
function typedFrom(part, hasLines) {
  if (!part) return { format: 'none', text: '' };
  const isPlain = part.text != null && !INVISIBLE.test(hasLines ? part.text.replace(/[\n\t]/g, '') : part.text);
  return isPlain ? { format: 'text', text: part.text ?? '' } : { format: 'hex', text: hex(bytesOf(part)) };
}

/** @param {Typed} typed */
function forServer({ format, text }) {
  if (format !== 'hex') return format === 'text' ? { text } : null;
  const digits = text.replace(/\s/g, '');
  if (digits.length % 2 || /[^\da-f]/i.test(digits)) throw new Error('hex needs two digits for each byte, such as 0a ff');
  return { base64: btoa(digits.replace(/../g, (pair) => String.fromCharCode(parseInt(pair, 16)))) };
}

/** Returns the fields of `waymark produce --input json`. @param {string} field @param {Typed} typed */
const forCommand = (field, { format, text }) =>
  (format === 'hex' ? { [field]: null, [`${field}_hex`]: text.replace(/\s/g, '') } : { [field]: format === 'text' ? text : null });

/** @param {unknown} value */
const asciiJson = (value) => JSON.stringify(value).replace(/[^ -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** @param {{ label: string, typed: Typed, set: (typed: Typed) => void, absent?: string, rows?: number }} props */
const BytesField = ({ label, typed, set, absent, rows }) => html`<div class="row grow">
  <${Field} grow label=${label} rows=${rows} value=${typed.text}
    set=${(/** @type {string} */ text) => set({ text, format: typed.format === 'none' ? 'text' : typed.format })} />
  <${Field} label="${label} as" options=${absent ? [...FORMATS, ['none', absent]] : FORMATS} value=${typed.format}
    set=${(/** @type {string} */ format) => set({ format, text: format === 'none' ? '' : typed.text })} />
</div>`;

/** @param {{ topic: string, partition: number, offset: Maybe<number>, durable_replicas: number, replicas: number }} receipt */
function receiptOf({ topic, partition, offset, durable_replicas: durable, replicas }) {
  const link = href('topic', { name: topic, record: `${partition}:${offset}` });
  const action = offset != null && html`<a class="button" href=${link} onClick=${closeDialog}>Open record</a>`;
  return html`<${Banner} tone="healthy" action=${action}>
    ${name(`${topic}/${partition}`)}${offset != null && `, offset ${count(offset)}`}, on at least ${durable} of ${replicas} disks
  <//>`;
}

/** @param {{ topic: string, like?: LogRecord }} props */
export function ProduceRecord({ topic, like }) {
  const originalKey = typedFrom(like?.key ?? null);
  const [key, setKey] = useState(originalKey);
  const [value, setValue] = useState(like ? typedFrom(like.value, true) : BLANK);
  const [headers, setHeaders] = useState((like?.headers ?? []).map((it) => [it.key, it.value ?? { text: '' }].map((part) => typedFrom(part))));
  const [typedPartition, setPartition] = useState(/** @type {string | null} */ (null));
  // Another partitioner may have chosen the partition, and the records of one key must stay together.
  const isSameKey = like && key.format === originalKey.format && key.text === originalKey.text;
  const partition = typedPartition ?? (isSameKey ? String(like.partition) : '');
  const submit = async () => receiptOf(await change('produce', {
    topic, partition: partition === '' ? null : Number(partition), key: forServer(key), value: forServer(value), headers: headers.map((pair) => pair.map(forServer)),
  }));
  const written = headers.map(([own, its]) => ({ ...forCommand('key', own), ...forCommand('value', its) }));
  const line = asciiJson({ ...forCommand('key', key), ...forCommand('value', value), ...(written.length && { headers: written }) });
  return html`<${ChangeDialog} title=${html`Produce to ${name(topic)}`} verb="Produce" kind="large" submit=${submit}
    command=${command('produce', [topic], { input: 'json', partition }, [line])}>
    <${BytesField} label="Key" typed=${key} set=${setKey} absent="No key" />
    <${BytesField} label="Value" rows=${8} typed=${value} set=${setValue} absent="Tombstone" />
    ${headers.map((pair, at) => html`<div class="row">
      ${['Header', 'Its value'].map((label, side) => html`<${BytesField} label=${label} typed=${pair[side]}
        set=${(/** @type {Typed} */ typed) => setHeaders(headers.with(at, pair.with(side, typed)))} />`)}
      <${Button} kind="quiet" label="Remove header ${at + 1}" onClick=${() => setHeaders(headers.toSpliced(at, 1))}>Remove<//>
    </div>`)}
    <div class="row">
      <${Field} label="Partition" type="number" min="0" placeholder="As in Java" value=${partition} set=${setPartition} />
      <${Button} onClick=${() => setHeaders([...headers, [BLANK, BLANK]])}>Add header<//>
    </div>
  <//>`;
}
