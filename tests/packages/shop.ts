// Publishes, bills, ships and invoices orders at once, and prints each step. shop.py does the same.
// A line of input ends the publishing, and the end of input ends the rest.

import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'waymark';

const CUSTOMERS = [0, 1, 2];
const MOST_ORDERS = 5000;
const PAUSE_MS = 200;
// A record is often in hand when its node stops.
const HANDLING_MS = 20;

const app = connect();
const billing = await app.subscribe('orders', { group: 'billing' });
const shipping = await app.work('orders', { group: 'shipping', window: 10 });
const invoicing = await app.subscribe('orders', { group: 'invoicing', writer: 'invoicing-typescript' });
let hasClosed = false;

function report(step: string, order: unknown): void {
  console.log(step, String(order));
}

async function publish(customer: number): Promise<void> {
  for (let number = 0; number < MOST_ORDERS && !hasClosed; number++) {
    const order = `typescript-${customer}-${number}`;
    await app.publish('orders', { key: number % 2 ? order : null, value: order });
    report('published', order);
    await sleep(PAUSE_MS);
  }
  report('finished', `typescript-${customer}`);
}

async function bill(): Promise<void> {
  for await (const order of billing) {
    report('billed', order.value);
    await sleep(HANDLING_MS);
    order.ack();
  }
}

async function ship(): Promise<void> {
  for await (const job of shipping) {
    report('shipped', job.value);
    if (await job.accept()) report('confirmed', job.value);
  }
}

async function invoice(): Promise<void> {
  for await (const batch of invoicing.batches()) {
    await sleep(PAUSE_MS);
    if (await batch.transact('invoices', batch.map(({ value }) => ({ key: value, value })))) {
      for (const order of batch) report('invoiced', order.value);
    }
  }
}

process.stdin.on('data', () => (hasClosed = true));
process.stdin.on('end', () => [billing, shipping, invoicing].forEach((member) => member.stop()));
const tasks = [bill(), ship(), invoice(), ...CUSTOMERS.map(publish)];
await Promise.all(tasks.map((task) => task.catch((error) => report('failed', error))));
