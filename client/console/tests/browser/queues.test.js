// Share groups: their counts, their settings, their dead letters and a redrive.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, test } from 'node:test';
import { button, checkAccessibility, copiedCommand, dialogOf, field, open, rowsOf, sees } from './browser.js';
import { Cluster, eventually } from './cluster.js';

const GROUP = '<b>workers&';
const cluster = await Cluster.start();
after(() => cluster.stop());
await cluster.run('topic create jobs failed --partitions 1');
const settings = ['share.auto.offset.reset=earliest', 'share.delivery.count.limit=1', 'share.record.lock.duration.ms=1s', 'errors.deadletterqueue.topic.name=failed'];
await cluster.run(`group alter ${GROUP} --set ${settings.join(' --set ')}`);
// No pipe holds this job, so the member dies while it has the lock.
await cluster.run('produce jobs', `${'j'.repeat(900000)}\n`);
const member = cluster.spawn(`consume jobs --share ${GROUP}`);
await once(member.stdout, 'readable');
member.kill('SIGKILL');

test('a letter waits for its topic, is found by the link, and is redriven', async () => {
  const tab = await open(`${cluster.url()}#/groups`);
  assert.equal((await rowsOf(tab, 'Consumer groups'))[0][2], 'share');
  await tab.getByRole('link', { name: GROUP }).click();
  await sees(tab, 'They have to wait');
  /** @param {string[]} cells Start offset, log end, locked, waiting and dead records, and lag. */
  const shows = (cells) => eventually(async () => assert.deepEqual((await rowsOf(tab, 'Partitions'))[0].slice(2, 8), cells));
  await shows(['0', '1', '0', '0', '1', '1']);
  await checkAccessibility(tab);
  await tab.getByRole('link', { name: 'Events' }).click();
  await sees(tab, '1 dead letter cannot be written');
  await tab.goBack();

  await cluster.run('topic alter failed --set errors.deadletterqueue.group.enable=true');
  await shows(['1', '1', '0', '0', '0', '0']);
  await cluster.run('produce failed', 'no letter\n');
  await tab.getByRole('link', { name: 'dead letters in failed' }).click();
  assert.equal((await rowsOf(tab, 'Records')).length, 1);
  await tab.goBack();

  const dialog = await dialogOf(tab, 'Redrive');
  await sees(dialog, '1 record to redrive');
  assert.match(await cluster.shell(`${await copiedCommand(tab, dialog)} --dry-run`), /would redrive 1 record/);
  await button(dialog, 'Redrive').click();
  await sees(dialog, 'The group gets 1 record again');
  assert.equal((await cluster.json(`group lag ${GROUP}`)).lag, 1);
});

test('a setting is changed, unless its value is out of range', async () => {
  const tab = await open(`${cluster.url()}#/group?${new URLSearchParams({ name: GROUP, tab: 'settings' })}`);
  const dialog = await dialogOf(tab, 'Edit share.delivery.count.limit', { Value: '0' });
  await button(dialog, 'Save').click();
  await sees(dialog.getByRole('alert'), 'share.delivery.count.limit');
  await field(dialog, 'Value').fill('7');
  await button(dialog, 'Save').click();
  await sees(tab, 'share.delivery.count.limit changed');
  assert.match(await cluster.run(`group describe ${GROUP}`), /share.delivery.count.limit +7/);
});
