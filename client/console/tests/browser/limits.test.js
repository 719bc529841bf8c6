// The limits of tenants: an administrator sets them, and a tenant sees its own.

import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { button, checkAccessibility, copiedCommand, dialogOf, field, open, rowsOf, sees } from './browser.js';
import { Cluster } from './cluster.js';

const cluster = await Cluster.start({ secure: true, consoleHost: '0.0.0.0' });
after(() => cluster.stop());
const PASSWORD = 'twelve letters';
await cluster.run('topic create sales.orders --partitions 4');
await cluster.run('produce sales.orders', `${'an order '.repeat(9)}\n`);
for (const user of ['admin', 'sales']) await cluster.run(`user add ${user} --password-file -`, PASSWORD);
await cluster.run('acl allow sales read --topic sales.*');
await cluster.run('quota set --prefix staff. --partitions 3');

/** @param {string} user */
async function logIn(user) {
  const tab = await open(`${cluster.url().replace('http', 'https')}#/access?tab=limits`, { ignoreHTTPSErrors: true });
  await field(tab, 'User').fill(user);
  await field(tab, 'Password').fill(PASSWORD);
  await tab.keyboard.press('Enter');
  return tab;
}

test('a limit is set, reached and removed, and its tenant sees no other', async () => {
  const [admin, sales] = [await logIn('admin'), await logIn('sales')];
  const added = await dialogOf(admin, 'Add limits', { Prefix: 'sales.*', Partitions: '5', 'Stored bytes': '2' });
  assert.match(await copiedCommand(admin, added), /quota set --prefix sales\. --partitions 5 --stored-bytes 2GiB/);
  await button(added, 'Set limits').click();
  await sees(sales, 'Nearly full');
  assert.deepEqual((await rowsOf(sales, 'Limits')).map((row) => [row[0], row[2]]), [['sales.', '4 of 5']]);
  await checkAccessibility(sales);

  const change = async (/** @type {Record<string, string>} */ values) => {
    await admin.getByRole('row').filter({ hasText: 'sales.' }).getByRole('button').click();
    for (const [label, value] of Object.entries(values)) await (label === 'Unit' ? field(admin, label).selectOption(value) : field(admin, label).fill(value));
    await button(admin.getByRole('dialog'), 'Set limits').click();
  };
  await change({ Unit: 'B' });
  await sees(sales, 'Refuses records');
  await sees(admin, 'Refuses records');
  await change({ Partitions: '', 'Stored bytes': '' });
  await sees(sales, 'No limits');
});
