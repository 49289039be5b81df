// A client subscribes to a new filter and unsubscribes from the old one. What both match is neither lost nor recorded.

import { afterEach, expect, it } from '@jest/globals';
import { DeletionStore } from '../../src/storage/losses/deletion-store.js';
import { type Cluster, hold, threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';

let running: Cluster;

afterEach(() => running.close());

async function start(root = 't') {
  const [cluster, a, b, c] = await threeBrokers({ streams: ['s s/#'] });
  running = cluster;
  (await cluster.connect(a, durable('archive'))).subscribe('#');
  const publisher = await cluster.connect(a, { clientId: 'publisher' });
  const device = await cluster.connect(b, durable('device', { receiveMaximum: 1, acks: 'manual' }));
  device.subscribe(`${root}/7/#`);
  await cluster.pass(50);
  const publish = async (...topics: string[]) => {
    for (const topic of topics) publisher.publish(`${root}/${topic}`, topic);
    await cluster.pass(50);
  };
  const replace = async (old: string, by: string, qos: 0 | 1 = 1) => {
    device.subscribe(`${root}/${by}`, { qos });
    device.unsubscribe(`${root}/${old}`);
    await cluster.pass(50);
  };
  const fetch = async (life = b) => {
    const resumed = await cluster.connect(life, durable('device'));
    for (let step = 0; step < 10; step++) await cluster.pass(300);
    const records = await new DeletionStore(cluster.meta).list('all');
    return [resumed.payloads.join(' '), records.flatMap(({ queues }) => queues.map(({ messages }) => messages))];
  };
  return { cluster, b, c, device, publish, replace, fetch };
}

it.each(
  ['t', 's'].flatMap((root) =>
    ['keeps up', 'lags'].flatMap((broker) => ['stays', 'moves', 'is adopted'].map((then) => [root, broker, then])),
  ),
)('on %s, on a broker that %s, if the session then %s', async (root, broker, then) => {
  const { cluster, b, c, publish, replace, fetch } = await start(root);
  const release = broker === 'lags' ? hold(b, 'endsWaitFor') : undefined;
  await publish('7/alarm/1', '7/state', '8/alarm/2', '7/alarm/3');
  await replace('7/#', '+/alarm/+');
  await publish('8/alarm/4', '7/alarm/5');
  release?.();
  await cluster.pass(1500);
  if (then === 'is adopted') cluster.kill(b);
  expect(await fetch(then === 'stays' ? b : c)).toEqual(['7/alarm/1 7/alarm/3 8/alarm/4 7/alarm/5', [1]]);
});

it('a new filter at QoS 0 keeps the queued messages too', async () => {
  const { c, publish, replace, fetch } = await start();
  await publish('7/a', '7/b', '8/c');
  await replace('7/#', '+/+', 0);
  expect(await fetch(c)).toEqual(['7/a 7/b', []]);
});

it('a third filter keeps what all three match, and a repeated SUBSCRIBE changes nothing', async () => {
  const { cluster, c, device, publish, replace, fetch } = await start();
  await publish('7/a/x', '7/a/y', '8/a/x');
  await replace('7/#', '+/a/+');
  await publish('9/a/x', '9/b/x');
  await replace('+/a/+', '+/+/x');
  device.subscribe('t/+/+/x');
  await cluster.pass(50);
  expect(await fetch(c)).toEqual(['7/a/x 9/a/x', [1]]);
});

it('changing back and forth does not grow the stored subscription', async () => {
  const { cluster, c, publish, replace, fetch } = await start();
  for (let round = 0; round < 10; round++) {
    await publish('7/a');
    await replace('7/#', '+/a');
    await publish('7/a');
    await replace('+/a', '7/#');
  }
  const { kvs } = await cluster.meta.range({ prefix: 'mqtt/default/subs/device/' });
  expect(kvs.map(({ value }) => JSON.parse(String(value)).earlier.length)).toEqual([1]);
  expect(await fetch(c)).toEqual([Array(20).fill('7/a').join(' '), []]);
});

it('a message that waits behind its publisher is not owed to a new subscription, and is no loss', async () => {
  const { cluster, b, device, publish, fetch } = await start();
  await publish('7/first');
  const local = await cluster.connect(b, { clientId: 'local' });
  const release = hold(b, 'answersWaitFor');
  local.publish('t/7/second', 'second');
  local.publish('$commands', 'reboot');
  device.subscribe('$commands');
  await cluster.pass(50);
  release();
  await cluster.pass(50);
  expect(await fetch()).toEqual(['7/first second', []]);
});
