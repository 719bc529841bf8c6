// Writes the command that does what a page does. Users' text stays text when a shell reads it.

import { INVISIBLE } from './format.js';
import { site } from './site.js';

const DEFAULT_BOOTSTRAP = '127.0.0.1:7001';

/** A backslash stands outside the quotes, because fish reads it within them too. @param {string} word */
function quoted(word) {
  return /^[\w@+:,./-][\w@+=:,./-]*$/.test(word) ? word : `'${word.replace(/['\\]/g, (special) => `'\\${special}'`)}'`;
}

/**
 * Returns a command, or null if it would have a character that a terminal could act on.
 * @param {string} words The subcommand.
 * @param {(string | number)[]} [operands]
 * @param {Record<string, Params[string] | boolean | string[]>} [options] Empty ones are left out.
 * @param {string[]} [input] Lines for standard input.
 */
export function command(words, operands = [], options = {}, input = []) {
  const bootstrap = site.info.bootstrap?.split(',')[0] === DEFAULT_BOOTSTRAP ? null : site.info.bootstrap;
  /** @type {typeof options} */
  const all = { ...options, bootstrap };
  const flags = Object.entries(all).flatMap(([name, given]) => {
    if (given === true) return [`--${name}`];
    const values = [given].flat().filter((value) => value != null && value !== '' && value !== false).map(String);
    return values.flatMap((value) => (/^-./.test(value) ? [`--${name}=${value}`] : [`--${name}`, value]));
  });
  const names = operands.map(String);
  const rest = names.some((name) => name.startsWith('-')) ? [...flags, '--', ...names] : [...names, ...flags];
  if ([...rest, ...input].some((word) => INVISIBLE.test(word))) return null;
  const pipe = input.length ? `printf '%s\\n' ${input.map(quoted).join(' ')} | ` : '';
  return `${pipe}waymark ${[words, ...rest.map(quoted)].join(' ')}`;
}
