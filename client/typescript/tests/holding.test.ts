// Recalls, nacks, renewals, silence and stops, against a scripted node.

import assert from 'node:assert/strict';
import { hostname } from 'node:os';
import { test } from 'node:test';
import { status } from '@grpc/grpc-js';
import { fakeTime, start, until, warnings } from './scripted-node.js';

const group = 'billing';

/** Returns a function that takes the next item, as a loop would. */
function stepper<Item>(items: AsyncIterable<Item>): () => Promise<Item> {
  const loop = items[Symbol.asyncIterator]();
  return async () => (await loop.next()).value as Item;
}

for (const [knowsOptions, ticks] of [[true, 16], [false, 180]] as const) {
  test(`a stream that is silent for ${ticks} ticks is replaced`, async (t) => {
    const { node, app } = await start(t);
    const advance = fakeTime(t);
    node.knowsOptions = knowsOptions;
    node.firstRecords.push(['old-1', 'old-2'], ['new']);
    const next = stepper(await app.subscribe('orders', { group }));
    const first = await next();
    advance(0, ticks - 1);
    assert.ok(first.ack());
    advance(0);
    const second = await next();
    assert.deepEqual([String(second.value), second.ack()], ['new', true]);
    const { memberName, keepaliveMs, replaces } = node.streams[1]!.requests[0]!.options!;
    const name = `${hostname().slice(0, 40)}-${process.pid}`;
    assert.deepEqual([memberName, keepaliveMs, replaces], [name, 1000, knowsOptions ? 'm0' : '']);
  });
}

test('a recall is answered while the application is busy', async (t) => {
  const { node, app } = await start(t);
  const next = stepper(await app.subscribe('orders', { group }));
  const stream = node.streams[0]!;
  stream.deliverKeyed('a:0:0', 'a:0:1', 'b:1:0', 'a:0:2');
  const inHand = await next();
  stream.recall(0);
  await until(() => stream.unstarted().length > 0);
  assert.deepEqual(stream.unstarted(), ['a:0:1', 'a:0:2']);
  inHand.ack();
  const other = await next();
  assert.deepEqual([other.partition, other.ack()], [1, true]);
});

test('a nack stops its partition until the recall, and no other', async (t) => {
  const { node, app } = await start(t);
  const next = stepper(await app.subscribe('orders', { group }));
  const stream = node.streams[0]!;
  stream.deliverKeyed('a:0:0', 'a:0:1');
  const failed = await next();
  failed.nack();
  assert.equal(failed.ack(), false);
  stream.deliverKeyed('a:0:2', 'b:1:0');
  stream.recall(0);
  stream.deliverKeyed('a:0:0');
  for (const expected of ['b:1:0', 'a:0:0']) {
    const { value, ack } = await next(); // eslint-disable-line @typescript-eslint/unbound-method
    assert.deepEqual([String(value), ack()], [expected, true]);
  }
  await app.close();
  assert.deepEqual([stream.nacks(), stream.unstarted()], [['a:0:0'], ['a:0:1', 'a:0:2']]);
});

test('at an older node, a nack opens a new stream', async (t) => {
  const { node, app } = await start(t);
  node.knowsOptions = false;
  node.firstRecords.push(['a', 'b'], ['b']);
  for await (const batch of (await app.subscribe('orders', { group })).batches()) {
    batch[0]!.ack();
    if (node.streams.length === 2) break;
    batch.nack();
  }
  assert.deepEqual(node.streams.map((stream) => [stream.acks(), stream.nacks()]), [[['a'], []], [['b'], []]]);
});

test('records and buffered jobs are renewed until maxProcessingMs', async (t) => {
  const { node, app } = await start(t);
  const [advance, warned] = [fakeTime(t), warnings(t)];
  node.firstRecords.push(['record'], ['job', 'buffered']);
  const options = { group, window: 2, maxProcessingMs: 600_000 };
  await stepper(await app.subscribe('orders', options))();
  const job = await stepper(await app.work('jobs', options))();
  advance(590_000);
  await until(() => node.streams.every(({ requests }) => requests.length === 2));
  assert.ok(node.streams[0]!.requests[1]!.renew);
  assert.deepEqual(node.streams[1]!.requests[1]!.outcomes?.renew, ['job', 'buffered']);
  job.renew();
  advance(20_000);
  await until(() => node.streams[0]!.call.cancelled);
  assert.match(warned.join(), /^offset 0 of \/0 is unfinished after 6\d\d s[^;]*; see maxProcessingMs and renew\(\)$/);
  void job.accept();
  await until(() => node.streams[1]!.requests.some(({ outcomes }) => outcomes?.accept.length));
  node.streams[1]!.call.write({ settled: { confirmed: ['job'] } });
});

test('a forgotten record is named, and the one in hand is not', async (t) => {
  const { node, app } = await start(t);
  const [advance, warned] = [fakeTime(t), warnings(t)];
  const next = stepper(await app.subscribe('orders', { group }));
  node.streams[0]!.deliverKeyed('a:2:7', 'a:2:8');
  await next();
  const inHand = await next();
  advance(11_000);
  await until(() => warned.length > 0);
  assert.match(warned[0]!, /left offset 7 of orders\/2 unfinished/);
  inHand.ack();
});

test('after stop, leaving waits for the running handlers', async (t) => {
  const { node, app } = await start(t);
  node.firstRecords.push(['a', 'b', 'unseen']);
  const orders = await app.subscribe('orders', { group });
  const running = [];
  for await (const order of orders) {
    const handling = new Promise((resolve) => setTimeout(() => resolve(order.ack()), 100));
    if (running.push(handling) === 2) orders.stop();
  }
  assert.deepEqual([node.streams[0]!.acks(), await Promise.all(running)], [['a', 'b'], [true, true]]);
});

test('a timeout ends that wait, and a late acknowledgement is reported', async (t) => {
  const { node, app } = await start(t);
  const warned = warnings(t);
  node.firstRecords.push(['a']);
  const orders = await app.subscribe('orders', { group });
  const order = await stepper(orders)();
  orders.stop();
  await orders.close({ timeoutMs: 100 });
  assert.equal(order.ack(), false);
  await until(() => warned.some((text) => /cannot acknowledge offset 0.*has left its group/.test(text)));
});

test('after stop, the body of a loop that closes stops waiting for its own record', { timeout: 15_000 }, async (t) => {
  const { node, app } = await start(t);
  node.firstRecords.push(['a']);
  const orders = await app.subscribe('orders', { group });
  await stepper(orders)();
  orders.stop();
  const closed = orders.close();
  const now = performance.now.bind(performance);
  t.mock.method(performance, 'now', () => now() + 21_000);
  await closed;
  assert.deepEqual(node.streams[0]!.acks(), []);
});

test('closing the application makes its members leave', async (t) => {
  const { node, app } = await start(t);
  node.firstRecords.push(['a']);
  const order = await stepper(await app.subscribe('orders', { group }))();
  await app.work('jobs', { group });
  setTimeout(() => order.ack(), 50);
  await app.close();
  const ends = node.streams.map((stream) => [stream.acks(), stream.call.readableEnded]);
  assert.deepEqual(ends, [[['a'], true], [[], true]]);
});

test('a signal ends the attempt to join, and later the loop', async (t) => {
  const { node, app } = await start(t);
  await assert.rejects(app.subscribe('orders', { group, signal: AbortSignal.abort() }), { code: 'CANCELLED' });
  const stopping = new AbortController();
  const next = stepper(await app.subscribe('orders', { group, signal: stopping.signal }));
  setImmediate(() => stopping.abort());
  assert.equal(await next(), undefined);
  node.refusals.push(...Array<status>(100).fill(status.UNAVAILABLE));
  await assert.rejects(app.work('jobs', { group, timeoutMs: 200 }), /gave up on 127/);
});
