// Indents and colours JSON without parsing its numbers, so that 64-bit values stay exact.

import { html } from './html.js';

/** Deeper levels are not indented further, or a small value could become a huge text. */
const MOST_INDENT = 32;

/** Returns the position after the string that begins at `start`. @param {string} text @param {number} start */
function endOfString(text, start) {
  let at = start + 1;
  while (at < text.length && text[at] !== '"') at += text[at] === '\\' ? 2 : 1;
  return at + 1;
}

/** @param {string} text */
function* tokens(text) {
  const other = /\s+|[{}[\],:]|[^\s{}[\],:"]+/y;
  for (let at = 0; at < text.length; ) {
    other.lastIndex = at;
    const end = other.test(text) ? other.lastIndex : endOfString(text, at);
    yield text.slice(at, end);
    at = end;
  }
}

/** Returns an object or an array with one member on each line, and null for any other text. @param {string} text */
export function indented(text) {
  try {
    if (!/^\s*[{[]/.test(text) || !JSON.parse(text)) return null;
  } catch {
    return null;
  }
  let [result, depth, last] = ['', 0, ''];
  for (const token of tokens(text)) {
    if (!token.trim()) continue;
    const [opened, closes] = [last === '{' || last === '[', token === '}' || token === ']'];
    depth += Number(opened) - Number(closes);
    if (opened !== closes || last === ',') result += `\n${'  '.repeat(Math.min(depth, MOST_INDENT))}`;
    result += token === ':' ? ': ' : token;
    last = token;
  }
  return result;
}

/** Colours the start of a JSON text. @param {string} text @param {(token: string) => View} show */
export function coloured(text, show) {
  return [...tokens(text)].map((token, at, all) => {
    if (token[0] === '"') return html`<span class=${all[at + 1] === ':' ? 'json-key' : 'json-string'}>${show(token)}</span>`;
    return /^[\w-]/.test(token) ? html`<span class="json-literal">${show(token)}</span>` : show(token);
  });
}
