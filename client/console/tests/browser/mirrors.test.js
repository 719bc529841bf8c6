// Mirrors: a copy shows its progress, its groups and its problem.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { after, test } from 'node:test';
import { checkAccessibility, open, rowsOf, sees } from './browser.js';
import { Cluster, PROGRAM, eventually } from './cluster.js';

const [source, cluster] = [await Cluster.start(), await Cluster.start()];
after(() => [source, cluster].forEach((each) => each.stop()));
await source.run('topic create orders --partitions 1');
await source.run('produce orders', 'first\n');
await source.run('consume orders --group billing --exit-at-end');

test('a mirror topic shows that it has caught up, and later why it has stopped', async () => {
  const tab = await open(`${cluster.url()}#/mirrors`);
  await sees(tab, 'No topic is a mirror');
  const from = `127.0.0.1:${source.ports[0].kafka}`;
  cluster.children.push(spawn(PROGRAM, ['mirror', 'run', '--from', from], { env: cluster.env, stdio: 'ignore' }));
  await eventually(async () => assert.deepEqual((await rowsOf(tab, 'Mirror topics'))[0].slice(0, 3), ['orders', from, 'Caught up']));
  await eventually(async () => assert.deepEqual(await rowsOf(tab, 'Mirrored groups'), [['billing', 'Ready to move']]));
  await source.run('topic delete orders');
  await sees(tab, /the source no longer has this partition/);
  await checkAccessibility(tab);
});
