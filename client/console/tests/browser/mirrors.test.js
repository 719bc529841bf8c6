// Mirrors: a copy shows its progress, its groups and its problem.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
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

test('the page shows the role of a cluster in its pair', async () => {
  await cluster.run('topic delete orders');
  const folder = mkdtempSync(join(tmpdir(), 'pair-'));
  after(() => rmSync(folder, { recursive: true }));
  const tables = Object.entries({ east: cluster, west: source }).map(([name, each]) => {
    writeFileSync(join(folder, name), `bootstrap.servers=127.0.0.1:${each.ports[0].client}`);
    writeFileSync(join(folder, `${name}-kafka`), `bootstrap.servers=127.0.0.1:${each.ports[0].kafka}`);
    return `[standby.${name}]\nprofile = "${name}"\nkafka_profile = "${name}-kafka"\n`;
  });
  const config = join(folder, 'pair.toml');
  writeFileSync(config, tables.join(''));
  await cluster.run(`standby pair --main east --config ${config}`);
  await sees(await open(`${source.url()}#/mirrors`), /This is the standby in term 1, and its peer is .?east/);
  await cluster.run(`standby fence east --config ${config}`);
  const tab = await open(`${cluster.url()}#/mirrors`);
  await sees(tab, /This cluster is fenced/);
  await checkAccessibility(tab);
});
