import { expect, it } from '@jest/globals';
import { threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';

it.each([
  ['the whole cluster does not count', 3, ['order']],
  ['one node counts', 1, []],
])('the downtime of %s toward the limits on queues', async (_, down, expected) => {
  const [cluster, ...lives] = await threeBrokers({ messageRetentionMs: 40_000 });
  const billing = await cluster.connect(lives[0], durable('billing'));
  billing.subscribe('orders');
  await cluster.pass(50);
  await cluster.stop(lives[0]);
  (await cluster.connect(lives[1], { clientId: 'shop' })).publish('orders', 'order');
  await cluster.pass(1000);
  for (const life of lives.slice(1, down)) await cluster.stop(life);
  await cluster.pass(45_000);
  const first = await cluster.start(1);
  for (let node = 2; node <= down; node++) await cluster.start(node);
  await cluster.pass(2000);
  const back = await cluster.connect(first, durable('billing'));
  await cluster.pass(500);
  expect(back.payloads).toEqual(expected);
  await cluster.close();
});
