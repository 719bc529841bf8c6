// Drives the pages in Chromium. A script error, a violation of the content security policy or a
// request to another origin fails the test in which it happens.

import assert from 'node:assert/strict';
import { after, afterEach } from 'node:test';
import axe from 'axe-core';
import { PATIENCE_MS } from './cluster.js';
import { chromium, executablePath } from './tools.js';

/** @typedef {import('playwright-core').Page} Tab */
/** @typedef {Tab | import('playwright-core').Locator} Scope */

const browser = await chromium.launch({ executablePath, args: ['--disable-background-networking'] });
/** @type {string[]} */
const faults = [];

afterEach(async () => {
  await Promise.all(browser.contexts().map((context) => context.close()));
  assert.deepEqual(faults.splice(0), []);
});
after(() => browser.close());

/** Opens a page in a browser of its own. @param {string} url @param {import('playwright-core').BrowserContextOptions} [options] @param {string} [provider] The origin of a sign-on. */
export async function open(url, options = {}, provider = '') {
  const usual = { viewport: { width: 1440, height: 900 }, timezoneId: 'UTC', permissions: ['clipboard-read', 'clipboard-write'] };
  const tab = await (await browser.newContext({ ...usual, ...options })).newPage();
  tab.setDefaultTimeout(PATIENCE_MS);
  tab.on('pageerror', (error) => faults.push(error.stack ?? error.message));
  tab.on('console', (message) => message.type() === 'error' && !message.text().startsWith('Failed to load resource') && faults.push(message.text()));
  tab.on('request', (request) => ![new URL(url).origin, provider].includes(new URL(request.url()).origin) && faults.push(request.url()));
  await tab.goto(url);
  return tab;
}

/** @param {Tab} tab @param {string} view The fragment after "#/". */
export const show = (tab, view) => tab.goto(`${tab.url().split('#')[0]}#/${view}`);

/** @param {Scope} scope @param {string | RegExp} text */
export async function sees(scope, text) {
  await scope.getByText(text).first().waitFor().catch(async () => {
    const shown = await ('goto' in scope ? scope.locator('body') : scope).innerText();
    assert.fail(`the page does not show ${text}, but: ${shown.length > 2000 ? `${shown.slice(0, 1000)} … ${shown.slice(-1000)}` : shown}`);
  });
}

/** @param {Scope} scope @param {string} name */
export const button = (scope, name) => scope.getByRole('button', { name, exact: true });

/** @param {Scope} scope @param {string} label */
export const field = (scope, label) => scope.getByLabel(label, { exact: true });

/** Returns the cells of a table's rows. @param {Scope} scope @param {string} name */
export async function rowsOf(scope, name) {
  const rows = scope.getByRole('table', { name, exact: true }).locator('tbody tr');
  await rows.first().waitFor();
  return rows.evaluateAll((all) => all.map((row) => [...row.children].map((cell) => /** @type {HTMLElement} */ (cell).innerText.trim())));
}

/** Presses a button that opens a dialog, and fills that in. @param {Tab} tab @param {string} name @param {Record<string, string>} [values] */
export async function dialogOf(tab, name, values = {}) {
  await button(tab, name).first().click();
  const dialog = tab.getByRole('dialog');
  for (const [label, value] of Object.entries(values)) {
    const input = label === 'confirm' ? dialog.getByLabel('to confirm') : field(dialog, label);
    await ((await input.evaluate((it) => it.tagName)) === 'SELECT' ? input.selectOption(value) : input.fill(value));
  }
  return dialog;
}

/** Returns what "Copy as command" copies. @param {Tab} tab @param {Scope} [scope] */
export async function copiedCommand(tab, scope = tab) {
  await button(scope, 'Copy as command').first().click();
  return tab.evaluate(() => navigator.clipboard.readText());
}

/** Checks the page with axe-core, against WCAG 2.2 AA and its best practices. @param {Tab} tab */
export async function checkAccessibility(tab) {
  if (!(await tab.evaluate('"axe" in window'))) await tab.evaluate(axe.source);
  const tags = ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'wcag22aa', 'best-practice'];
  /** @type {axe.Result[]} */
  const violations = await tab.evaluate(`axe.run({ runOnly: ${JSON.stringify(tags)}, resultTypes: ['violations'], preload: false }).then((it) => it.violations)`);
  faults.push(...violations.map(({ id, nodes }) => `${tab.url()}: ${id}: ${nodes[0].html.slice(0, 200)}: ${nodes[0].failureSummary}`));
}
