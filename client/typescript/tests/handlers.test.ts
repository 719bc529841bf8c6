// The handler form, against a scripted node.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { status } from '@grpc/grpc-js';
import type { App, Delivery } from 'waymark';
import { gate, type ScriptedNode, start, until, warnings } from './scripted-node.js';

const group = 'billing';

/** Runs a subscriber whose handler waits for the gate on the record `a:0:0`. */
async function runBlocked(node: ScriptedNode, app: App, signal?: AbortSignal) {
  const { opened, open } = gate();
  const started: string[] = [];
  const handler = ({ value }: Delivery) => started.push(String(value)) && String(value) === 'a:0:0' && opened;
  const run = app.runSubscriber('orders', handler, { group, concurrency: 2, signal });
  await until(() => node.streams[0]?.requests.length);
  return { run, open, started, stream: node.streams[0]! };
}

test('a busy key is passed over, and keeps its order', async (t) => {
  const { node, app } = await start(t);
  const { run, open, started, stream } = await runBlocked(node, app);
  assert.equal(stream.requests[0]!.minWindow, 8);
  stream.deliverKeyed('a:0:0', 'a:0:1', 'a:0:2', 'b:0:3', 'c:0:4');
  await until(() => stream.acks().length === 2);
  assert.deepEqual(started, ['a:0:0', 'b:0:3', 'c:0:4']);
  open();
  await until(() => stream.acks().length === 5);
  assert.deepEqual(started.slice(3), ['a:0:1', 'a:0:2']);
  await Promise.all([app.close(), run]);
});

test('other keys pass over only two waiting records of a busy one', async (t) => {
  const { node, app } = await start(t);
  const { run, open, started, stream } = await runBlocked(node, app);
  stream.deliverKeyed('a:0:0', 'a:0:1', 'a:0:2', 'a:0:3', 'b:0:4', 'c:1:0');
  await until(() => stream.acks().length === 1);
  assert.deepEqual(started, ['a:0:0', 'c:1:0']);
  open();
  await until(() => stream.acks().length === 6);
  await Promise.all([app.close(), run]);
});

test('a handler that hangs makes its member leave', async (t) => {
  const { node, app } = await start(t);
  const run = app.runSubscriber('orders', () => gate().opened, { group, maxProcessingMs: 300 });
  await until(() => node.streams[0]?.requests.length);
  node.streams[0]!.deliverKeyed('a:0:0');
  await assert.rejects(run, /longer than maxProcessingMs/);
  assert.equal(node.streams.length, 1);
});

for (const cause of ['recall', 'signal', 'SIGTERM', 'close']) {
  test(`after a ${cause}, only the records that were passed over are still handled`, async (t) => {
    const { node, app } = await start(t);
    const stopping = new AbortController();
    const listeners = process.listenerCount('SIGTERM');
    const { run, open, stream } = await runBlocked(node, app, stopping.signal);
    stream.deliverKeyed('a:0:0', 'a:0:1', 'b:0:2', 'a:0:3');
    await until(() => stream.acks().length === 1);
    if (cause === 'recall') stream.recall(0);
    if (cause === 'recall') await until(() => stream.unstarted().includes('a:0:3'));
    if (cause === 'SIGTERM') process.emit('SIGTERM');
    else if (cause === 'close') void app.close();
    else stopping.abort();
    open();
    await run;
    assert.deepEqual(stream.acks(), ['b:0:2', 'a:0:0', 'a:0:1']);
    assert.equal(process.listenerCount('SIGTERM'), listeners);
  });
}

test('an exception hands the record back, and an outcome of the handler stands', async (t) => {
  const { node, app } = await start(t);
  const warned = warnings(t);
  const handler = (order: Delivery) => {
    if (order.partition === 0) throw new RangeError('too large');
    if (order.partition === 1) order.nack();
  };
  const run = app.runSubscriber('orders', handler, { group });
  await until(() => node.streams[0]?.requests.length);
  const stream = node.streams[0]!;
  stream.deliverKeyed('a:0:5', 'b:0:6', 'c:1:0', 'd:2:0');
  await until(() => stream.acks().length > 0);
  assert.deepEqual([stream.nacks(), stream.unstarted(), stream.acks()], [['a:0:5', 'c:1:0'], ['b:0:6'], ['d:2:0']]);
  assert.ok(warned.some((text) => text.includes('failed on offset 5 of orders/0')));
  await Promise.all([app.close(), run]);
});

test('a key stays busy when its stream is replaced', async (t) => {
  const { node, app } = await start(t);
  const { run, open, started, stream } = await runBlocked(node, app);
  stream.deliverKeyed('a:0:0');
  await until(() => started.length === 1);
  stream.end(status.UNAVAILABLE);
  await until(() => node.streams[1]?.requests.length);
  node.streams[1]!.deliverKeyed('a:0:0', 'b:0:1');
  await until(() => started.length === 2);
  assert.deepEqual(started, ['a:0:0', 'b:0:1']);
  open();
  await until(() => node.streams[1]!.acks().length === 2);
  await Promise.all([app.close(), run]);
});

test('a final status ends the run with its error, and idleness or an early abort without one', async (t) => {
  const { node, app } = await start(t);
  const { run, stream } = await runBlocked(node, app);
  stream.end(status.PERMISSION_DENIED);
  await assert.rejects(run, { code: 'PERMISSION_DENIED' });
  await app.runWorker('jobs', () => {}, { group, idleMs: 50 });
  await app.runWorker('jobs', () => {}, { group, signal: AbortSignal.abort() });
  await assert.rejects(app.runWorker('jobs', () => {}, { group, concurrency: 0 }), /concurrency/);
  await assert.rejects(app.runWorker('jobs', () => {}, { group, idleMs: '500' as never }), /idleMs must be a number/);
  await assert.rejects(app.runSubscriber('orders', () => {}, undefined as never), /third argument/);
});
