// The load of a small shop, which fills the pages for their pictures. Its data follows from a seed.

/** @type {[string, number, number][]} Each topic with its partitions and its records per second. */
const TOPICS = [['orders', 6, 120], ['payments', 6, 70], ['page-views', 12, 420], ['stock', 3, 30], ['shipments', 3, 18], ['emails', 1, 4]];
const CITIES = ['Lisbon', 'Oslo', 'Kraków', 'Lyon', 'Graz', 'Porto', 'Leeds'];
const TICK_MS = 250;

let seed = 7;
/** @param {number} bound */
const below = (bound) => (seed = (seed * 48271) % 2147483647) % bound;

/** @param {string} topic */
function record(topic) {
  const [id, customer, sku] = [`${7243018562900000000n + BigInt(below(1e9))}`, 1000 + below(9000), `SKU-${100 + below(400)}`];
  const total = `${5 + below(240)}.${10 + below(90)}`;
  const items = `[{"sku":"${sku}","quantity":${1 + below(3)}}]`;
  const values = {
    orders: `{"id":${id},"status":"${['placed', 'paid', 'packed'][below(3)]}","total":${total},"currency":"EUR","city":"${CITIES[below(7)]}","items":${items}}`,
    stock: `{"sku":"${sku}","available":${below(500)}}`,
  }[topic] ?? `{"id":${id},"customer":${customer},"sku":"${sku}","amount":${total},"city":"${CITIES[below(7)]}"}`;
  return JSON.stringify({ key: topic === 'stock' ? sku : `customer-${customer}`, value: values, headers: [{ key: 'trace', value: below(1e9).toString(16) }] });
}

/** Starts producers and groups. Returns a function that makes the group billing fall behind. @param {import('./cluster.js').Cluster} cluster */
export async function openShop(cluster) {
  for (const [topic, partitions, rate] of TOPICS) {
    await cluster.run(`topic create ${topic} --partitions ${partitions}${topic === 'stock' ? ' -c cleanup.policy=compact' : ''}`);
    const [{ stdin }, began] = [cluster.spawn(`produce ${topic} --input json`), Date.now()];
    setInterval(() => {
      const minutes = (Date.now() - began) / 60000;
      const wave = 1 + 0.28 * Math.sin(minutes / 1.4 + partitions) + 0.1 * Math.sin(minutes * 2.3) + (below(100) - 50) / 250;
      stdin.write(Array.from({ length: Math.round((rate * wave * TICK_MS) / 1000) }, () => `${record(topic)}\n`).join(''));
    }, TICK_MS).unref();
  }
  /** @param {string} group @param {string} topic @param {number} number */
  const member = (group, topic, number) => cluster.spawn(`consume ${topic} --group ${group} -X client.id=${group}-${number} -X auto.commit.interval.ms=1000`);
  for (const [group, topic] of [['fulfilment', 'orders'], ['fraud-check', 'payments'], ['analytics', 'page-views'], ['search-index', 'stock']]) {
    member(group, topic, 1).stdout.resume();
  }
  const billing = [1, 2].map((number) => member('billing', 'orders', number).stdout.resume());
  await cluster.run('user add billing');
  await cluster.run('user add checkout');
  await cluster.run('acl allow billing read --topic orders --group billing');
  await cluster.run('acl allow checkout write --topic orders --topic payments');
  return () => billing.forEach((output) => {
    output.pause();
    setInterval(() => output.read(Math.min(output.readableLength, 2500) || 0), 1000).unref();
  });
}
