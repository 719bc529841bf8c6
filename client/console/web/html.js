// The tag of all templates. What they interpolate becomes a text node or an attribute, never markup.

import htm from 'htm';
import { h } from 'preact';

/** @type {(strings: TemplateStringsArray, ...values: unknown[]) => View} */
export const html = htm.bind(h);
