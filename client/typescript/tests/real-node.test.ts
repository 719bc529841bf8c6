// The package against the real node that WAYMARK_BOOTSTRAP names. `waymark` must be on the PATH.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { after, test } from 'node:test';
import { connect } from 'waymark';

const idleMs = 30_000;
const app = connect();
after(() => app.close());

function waymark(words: string, input = ''): void {
  execFileSync('waymark', words.split(' '), { input, stdio: 'pipe' });
}

test('records come back as they were written', async () => {
  waymark('topic create forms --partitions 1');
  const headers: [string, Buffer | null][] = [['a', Buffer.of(255)], ['a', null], ['b', Buffer.of()]];
  const first = { key: Buffer.from('änn'), value: Buffer.of(0, 255), headers, timestampMs: 7 };
  const placements = await app.publish('forms', [first, { key: '', value: null }, '']);
  assert.deepEqual(placements.map(({ offset }) => offset), [0, 1, 2]);
  const { records, cursor } = await app.read('forms', { maxRecords: 1 });
  assert.deepEqual(records, [{ topic: 'forms', partition: 0, offset: 0, ...first }]);
  const rest = (await app.read('forms', { cursor })).records;
  assert.deepEqual(rest.map(({ key, value }) => [key, value]), [[Buffer.of(), null], [null, Buffer.of()]]);
});

test('a record above the usual limit of gRPC arrives', async () => {
  waymark('topic create large -c max.message.bytes=8000000');
  waymark('produce large -X max.request.size=8000000', 'a'.repeat(5_000_000));
  assert.equal((await app.read('large', { waitMs: idleMs })).records[0]?.value?.length, 5_000_000);
});

test('bad records harm nobody else', async () => {
  waymark('topic create mixed --partitions 3 -c cleanup.policy=compact -c max.message.bytes=10000');
  const good = Array.from({ length: 30 }, (_, number) => ({ key: String(number), value: String(number) }));
  const bad = [
    { value: 'no key' },
    { key: 'a', value: Buffer.alloc(20_000) },
    { key: 'a', value: 'too early', timestampMs: Date.now() + 86_400_000 },
    { key: 'a', value: Buffer.alloc(5 << 20) },
  ];
  const outcomes = [...good, ...bad].map((one) => app.publish('mixed', one).then(() => '', (why: Error) => why.name));
  assert.deepEqual(await Promise.all(outcomes), [...good.map(() => ''), ...bad.map(() => 'WaymarkError')]);
  const stored = [];
  for (let page = await app.read('mixed'); page.records.length > 0; page = await app.read('mixed', page)) {
    stored.push(...page.records.map(({ value }) => String(value)));
  }
  assert.deepEqual(stored.sort(), good.map(({ value }) => value).sort());
});

test('a ticket that has become stale is replaced', async () => {
  await app.publish('lowered', 'tea');
  waymark('topic alter lowered --set max.message.bytes=1000');
  assert.equal((await app.publish('lowered', Array<Buffer>(50).fill(Buffer.alloc(100)))).length, 50);
});

test('a group resumes after its last acknowledgement', async () => {
  waymark('topic create orders --partitions 1');
  await app.publish('orders', ['a', 'b', 'c', 'd']);
  const seen = [];
  for (const count of [2, 4]) {
    for await (const order of await app.subscribe('orders', { group: 'billing', window: 10, idleMs })) {
      order.ack();
      if (seen.push(String(order.value)) === count) break;
    }
  }
  assert.deepEqual(seen, ['a', 'b', 'c', 'd']);
});

test('only a job that was seen counts as failed', async () => {
  waymark('topic create jobs --partitions 1');
  waymark('group alter workers --set share.auto.offset.reset=earliest');
  await app.publish('jobs', ['seen', 'unseen']);
  for await (const job of await app.work('jobs', { group: 'workers', window: 2, idleMs })) {
    assert.equal(String(job.value), 'seen');
    break;
  }
  const results = [];
  for await (const job of await app.work('jobs', { group: 'workers', idleMs })) {
    job.renew();
    if (results.push([job.value, job.deliveryCount, await job.accept()].join()) === 2) break;
  }
  assert.deepEqual(results.sort(), ['seen,2,true', 'unseen,1,true']);
});
