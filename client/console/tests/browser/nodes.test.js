// Nodes that are drained, removed and killed, and what the pages show meanwhile.

import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { button, checkAccessibility, dialogOf, open, rowsOf, sees, show } from './browser.js';
import { Cluster, eventually } from './cluster.js';

const cluster = await Cluster.start({ nodes: 4 });
after(() => cluster.stop());
await cluster.run('topic create orders --partitions 4');
await cluster.run('produce orders --key-separator :', Array.from({ length: 20000 }, (_, n) => `${n}:${'x'.repeat(400)}`).join('\n'));

/** @param {import('./browser.js').Tab} tab @param {number} node */
const nodeRow = async (tab, node) => (await rowsOf(tab, 'Nodes'))[node - 1];

test('a new tab has charts of what happened before it was opened', async () => {
  const tab = await open(`${cluster.url(2)}#/overview?samples=1`);
  await eventually(async () => {
    const rates = (await rowsOf(tab, 'Samples')).map((row) => row[1]);
    assert.ok(rates.some((rate) => /[KM]iB\/s/.test(rate)));
    assert.equal(rates.at(-1), 'unknown');
  });
});

test('a drain ends with "Safe to stop", and a second one is refused with the cure', async () => {
  const tab = await open(`${cluster.url()}#/nodes`);
  await button(await dialogOf(tab, 'Drain, node 2'), 'Drain').click();
  await sees(tab, 'Safe to stop');
  await button(await dialogOf(tab, 'Drain, node 3'), 'Drain').click();
  await sees(tab, 'waymark cluster undrain 2');
  await tab.keyboard.press('Escape');
  await button(await dialogOf(tab, 'Undrain, node 2'), 'Undrain').click();
  await eventually(async () => assert.equal((await nodeRow(tab, 2))[1], 'Active'));
});

test('a removal is previewed, shows its progress in any console, and can be taken back', async () => {
  await cluster.run('cluster balance --rate 64KiB');
  const tab = await open(`${cluster.url()}#/nodes`);
  const dialog = await dialogOf(tab, 'Remove, node 4', { confirm: 'node 4' });
  assert.ok((await rowsOf(dialog, 'Targets')).every((row) => /MiB$/.test(row[2])));
  await checkAccessibility(tab);
  await button(dialog, 'Remove node').click();
  await sees(tab, 'Leaving');
  const other = await open(`${cluster.url(3)}#/nodes`);
  await sees(other.getByRole('table', { name: 'Moves' }), 'Copying');
  await sees(other.locator('.map'), /[1-9]\d? %/);
  await button(await dialogOf(other, 'Keep node, node 4'), 'Keep node').click();
  await eventually(async () => assert.equal((await nodeRow(tab, 4))[1], 'Active'));
});

test('a moving partition shows with its nodes until its move is cancelled', async () => {
  await cluster.run('topic move orders/0 --to-nodes 2,1');
  const tab = await open(`${cluster.url()}#/nodes`);
  const table = tab.getByRole('table', { name: 'Moving partitions' });
  await sees(table, 'orders/0');
  await sees(table, 'to nodes 2, 1');
  await checkAccessibility(tab);
  await cluster.run('topic cancel orders');
  await table.waitFor({ state: 'detached' });
});

test('a killed node shows as offline and its values as unknown, and a silent console as stale', async () => {
  const tab = await open(`${cluster.url()}#/nodes`);
  cluster.kill(4);
  await eventually(async () => assert.deepEqual((await nodeRow(tab, 4)).slice(3, 7), Array(4).fill('unknown')));
  assert.equal((await nodeRow(tab, 4))[1], 'Offline');
  assert.ok(await tab.locator('.map').getByLabel('Offline').count());
  await show(tab, 'overview');
  await sees(tab, '3 of 4');
  await tab.locator('.plot .partial').first().waitFor();
  cluster.kill(1);
  await sees(tab, /values are \d+ m?s old/);
  await sees(tab, '3 of 4');
});
