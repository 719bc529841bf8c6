// Numbers, sizes and times as people read them. None of these functions takes an unknown value.

import { site } from './site.js';

/** Characters that are invisible, or that reorder the text around them. The joiner of emoji stays. */
export const INVISIBLE = /((?!\u200d)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}])/u;

/** @param {string} character */
export const codePoint = (character) => `U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0')}`;

/** For titles and options, which can hold no elements. @param {string} text */
export const visible = (text) => text.split(INVISIBLE).map((part, at) => (at % 2 ? `⟨${codePoint(part)}⟩` : part)).join('');

/** @param {number} value */
export const count = (value) => value.toLocaleString('en-US');

/** @param {number} value @param {string} one */
export const plural = (value, one) => `${count(value)} ${one}${value === 1 ? '' : 's'}`;

/** @param {number} value @param {number} base @param {string[]} units */
function scaled(value, base, units) {
  let [rest, at] = [value, 0];
  for (; rest >= 999.5 && at < units.length - 1; at += 1) rest /= base;
  return `${Number(rest.toFixed(rest < 9.95 ? 1 : 0))}${units[at]}`;
}

/** @param {number} value */
export const short = (value) => scaled(value, 1000, ['', 'k', 'M', 'G', 'T']);
/** @param {number} value */
export const bytes = (value) => scaled(value, 1024, [' B', ' KiB', ' MiB', ' GiB', ' TiB', ' PiB']);
/** @param {number} value */
export const byteRate = (value) => `${bytes(value)}/s`;

/** @param {number} ms */
export function duration(ms) {
  if (ms > 0 && ms < 1000) return `${Math.round(ms)} ms`;
  const seconds = Math.round(ms / 1000);
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172800 ? `${Number((seconds / 3600).toFixed(1))} h` : `${Number((seconds / 86400).toFixed(1))} d`;
}

/** Returns "2026-12-27T14:03:07.123" in the chosen zone, or null if there is no such date. @param {number} ms */
function iso(ms) {
  if (!(ms >= 0 && ms < 253402214400000)) return null;
  return new Date(site.utc ? ms : ms - new Date(ms).getTimezoneOffset() * 60000).toISOString().slice(0, -1);
}

/** @param {number} ms */
export const clock = (ms) => iso(ms)?.slice(11, 19) ?? '';
/** @param {number} ms */
export const dateTime = (ms) => iso(ms)?.slice(0, 19).replace('T', ' ') ?? '';
/** A record's timestamp, which may be any 64 bits. @param {string} ms */
export const timestamp = (ms) => iso(Number(ms))?.replace('T', ' ') ?? ms;
/** @param {number} ms */
export const toTimeInput = (ms) => iso(ms)?.slice(0, 19) ?? '';
/** @param {string} text */
export const fromTimeInput = (text) => new Date(site.utc ? `${text}Z` : text).getTime();

/** @param {number[]} ids */
export const nodeNames = (ids) => `node${ids.length === 1 ? '' : 's'} ${ids.join(', ')}`;

/** @param {string} text */
export const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** @param {Part} part */
export function bytesOf(part) {
  if (part?.base64 == null) return new TextEncoder().encode(part?.text ?? '');
  return Uint8Array.from(atob(part.base64), (character) => character.charCodeAt(0));
}

/** @param {Uint8Array} data @param {string} [between] */
export const hex = (data, between = ' ') => Array.from(data, (byte) => byte.toString(16).padStart(2, '0')).join(between);
