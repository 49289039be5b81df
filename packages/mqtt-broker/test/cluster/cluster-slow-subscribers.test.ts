// A subscriber on one broker is slower than a publisher on another. Backpressure works as on a single broker.

import { expect, it } from '@jest/globals';
import type { EngineOptions } from '../../src/engine/contract/engine-options.js';
import { type Cluster, type Life, threeBrokers } from '../support/cluster-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

const PLACES = 100;
const BURST = 300;

const SLOW = { clientId: 'slow', receiveMaximum: 1, acks: 'manual' } as const;

async function start(options: EngineOptions = { queuedMessagesMax: PLACES }) {
  const [cluster, a, b, c] = await threeBrokers(options);
  const subscriber = await cluster.connect(b, SLOW);
  subscriber.subscribe('t');
  await cluster.pass(50);
  const publisher = await cluster.connect(a, { clientId: 'p', acks: 'manual' });
  const publish = (from: number, to: number) => {
    for (let n = from; n < to; n++) publisher.publish('t', String(n));
  };
  return { cluster, a, b, c, subscriber, publisher, publish };
}

/** Acknowledges received messages until no more arrive. */
async function catchUp(cluster: Cluster, { received, link }: ScriptedClient): Promise<void> {
  for (let acked = 0; acked < received.length; ) {
    for (; acked < received.length; acked++) link.onPuback(received[acked]?.packetId ?? 0, 0);
    await cluster.pass(5);
  }
}

const dropped = ({ engine }: Life) => engine.stats.messagesDropped.queueFull;

it('a publisher that fills a remote queue is paused, and messages in flight are not dropped', async () => {
  const { cluster, a, b, subscriber, publisher, publish } = await start();
  publish(0, BURST); // in one burst, before its broker is told to pause it
  await cluster.pass(50);
  expect(publisher.paused).toBe(1);
  expect(a.engine.stats.publishersPaused.elsewhere).toBe(1);
  await catchUp(cluster, subscriber);
  expect(subscriber.payloads).toEqual(Array.from({ length: BURST }, (_, n) => String(n)));
  expect([publisher.paused, dropped(b)]).toEqual([0, 0]);
  await cluster.close();
});

it('a publisher waits one second for a stalled remote subscriber, and only once', async () => {
  const { cluster, b, publisher, publish } = await start();
  publish(0, PLACES);
  await passes(cluster, 900);
  expect(publisher.paused).toBe(1);
  await passes(cluster, 200);
  expect(publisher.paused).toBe(0);
  publish(PLACES, BURST);
  await cluster.pass(50);
  expect(publisher.paused).toBe(0);
  expect(dropped(b)).toBe(BURST - PLACES - 1);
  await cluster.close();
});

it('a publisher waits for subscribers on two peers until both have capacity', async () => {
  const { cluster, c, subscriber, publisher, publish } = await start();
  const third = await cluster.connect(c, { ...SLOW, clientId: 'slow too' });
  third.subscribe('t');
  await cluster.pass(50);
  publish(0, PLACES);
  await cluster.pass(50);
  await catchUp(cluster, subscriber);
  expect(publisher.paused).toBe(1);
  await catchUp(cluster, third);
  expect(publisher.paused).toBe(0);
  await cluster.close();
});

it.each([
  ['a queue', { queuedMessagesMax: PLACES }],
  ['all queues together', { queuedNodeBytesMax: 150 * PLACES }], // each message counts about 130
])('a publisher with pending acknowledgements waits for %s on a peer after it has sent them', async (_, options) => {
  const { cluster, publisher, publish } = await start(options);
  publisher.subscribe('own');
  await cluster.pass(50);
  publisher.publish('own', 'to itself');
  publish(0, PLACES);
  await cluster.pass(50);
  expect(publisher.paused).toBe(0);
  await catchUp(cluster, publisher);
  await cluster.pass(50); // it is not paused again immediately
  publish(PLACES, PLACES + 1);
  await cluster.pass(50);
  expect(publisher.paused).toBe(1);
  await cluster.close();
});

it('a paused publisher resumes when the broker of the subscriber stops', async () => {
  const { cluster, b, publisher, publish } = await start();
  publish(0, PLACES);
  await cluster.pass(50);
  expect(publisher.paused).toBe(1);
  cluster.kill(b);
  await passes(cluster, 2_000);
  expect(publisher.paused).toBe(0);
  await cluster.close();
});

async function passes(cluster: Cluster, ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 100) await cluster.pass(100);
}
