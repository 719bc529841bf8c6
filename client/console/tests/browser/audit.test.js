// The audit topic: it is enabled from the page, names the browser, and needs its own right.

import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { button, checkAccessibility, copiedCommand, dialogOf, field, open, rowsOf, sees } from './browser.js';
import { Cluster, eventually } from './cluster.js';

const cluster = await Cluster.start({ secure: true, consoleHost: '0.0.0.0' });
after(() => cluster.stop());
const PASSWORD = 'twelve letters';
for (const user of ['admin', 'sales']) await cluster.run(`user add ${user} --password-file -`, PASSWORD);
await cluster.run('acl allow sales read --topic *');

/** @param {string} user */
async function logIn(user, password = PASSWORD) {
  const tab = await open(`${cluster.url().replace('http', 'https')}#/audit`, { ignoreHTTPSErrors: true });
  await field(tab, 'User').fill(user);
  await field(tab, 'Password').fill(password);
  await tab.keyboard.press('Enter');
  return tab;
}

test('the page enables the topic, shows its records as text, and hides them from a wildcard', async () => {
  const tab = await logIn('admin');
  await sees(tab, 'The cluster has no audit topic');
  await button(await dialogOf(tab, 'Enable'), 'Enable').click();
  await cluster.run('acl allow <b>x</b> read --group g');
  await sees(tab, 'add ACL: allow User:<b>x</b> read on group "g"');
  await checkAccessibility(tab);

  /** @param {string} text */
  const rowWith = (text) => eventually(async () => {
    const row = (await rowsOf(tab, 'Audit records')).find((cells) => cells[4].includes(text));
    assert.ok(row, text);
    assert.match(row[3], /^127\.0\.0\.1\s*through /, 'the browser comes before the console');
  });
  await rowWith('enable the audit topic');
  await sees(await logIn('sales'), /may not (read|describe) topic/);
  await (await logIn('sales', 'not the password')).getByRole('alert').waitFor();
  await button(tab, 'Refusals').click();
  await rowWith('the password is wrong');
  await field(tab, 'Filter by text').fill('__AUDIT');
  await eventually(async () => assert.deepEqual([...new Set((await rowsOf(tab, 'Audit records')).map((row) => row[1]))], ['Refusal']));
  assert.match(await cluster.shell(await copiedCommand(tab)), /User:sales may not/);

  await button(await dialogOf(tab, 'Disable'), 'Disable').click();
  await sees(tab, 'The audit topic is disabled');
});
