// Retained messages are replaced while others are in flight. The last message that a client gets on a topic must be the
// retained one.

import { expect, it } from '@jest/globals';
import { until } from '@robustmq/stdx/internal/waits';
import { durable, settle, useEngine } from '../support/engine-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

const run = useEngine();

const TOPICS = Array.from({ length: 300 }, (_, i) => `r/${i}`);
const last = 'r/299';

function holdAppends(): () => void {
  let store = () => {};
  run.storage.appendsWaitFor = new Promise((resolve) => {
    store = resolve;
  });
  return store;
}

const latest = ({ received }: ScriptedClient) => received.findLast(({ topic }) => topic === last)?.payload;

it.each([0, 1] as const)(
  'An older state is not delivered after a new QoS %i message that is still being stored',
  async (qos) => {
    await run.killAndRestart({ messageShards: 4, retainedPageMessages: 10 });
    for (const topicName of TOPICS)
      void run.engine.publish({ topicName, payload: Buffer.from('old'), qos: 0, retain: true });
    await settle();
    const publisher = await run.connect({ clientId: 'p' });
    const reader = await run.connect({ clientId: 'r' });
    reader.subscribe('r/+');
    await until(() => reader.received.length > 0);
    let store = () => {};
    run.storage.appendsWaitFor = new Promise((resolve) => {
      store = resolve;
    });
    publisher.publish(last, 'new', { qos, retain: true });
    await until(() => reader.received.length >= TOPICS.length);
    await settle();
    const before = latest(reader);
    store();
    await settle();
    await run.clock.advanceAndSettle(2_000);
    // Without peers, QoS 0 is retained at once, so the listing has it too.
    const repeats = qos === 0 && !process.env['BESIDE_PEERS'] ? 1 : 0;
    expect([before, latest(reader), reader.received.length]).toEqual(['new', 'new', TOPICS.length + repeats]);
  },
);

/** Returns the messages that a new subscriber receives. */
async function retainedOn(topic: string): Promise<readonly string[]> {
  const reader = await run.connect({ clientId: 'later' });
  reader.subscribe(topic);
  await settle();
  return reader.payloads;
}

it('A message that needs no storage does not overtake an earlier retained message of another client', async () => {
  const kept = await run.connect(durable('kept'));
  kept.subscribe('lamp');
  const viewer = await run.connect({ clientId: 'viewer' });
  viewer.subscribe('lamp');
  const [one, other] = [await run.connect({ clientId: 'one' }), await run.connect({ clientId: 'other' })];
  await settle();
  const store = holdAppends();
  one.publish('lamp', 'off', { qos: 1, retain: true });
  await settle();
  other.publish('lamp', 'on', { qos: 0, retain: true });
  await settle();
  store();
  await settle();
  expect([viewer.payloads, await retainedOn('lamp')]).toEqual([['off', 'on'], ['on']]);
});

it.each([0, 1] as const)(
  'A delayed QoS %i message does not replace a retained message that arrives when it is due',
  async (qos) => {
    const viewer = await run.connect({ clientId: 'viewer' });
    viewer.subscribe('lamp');
    const publisher = await run.connect({ clientId: 'p' });
    publisher.publish('lamp', 'off', { qos, retain: true, terms: { delaySeconds: 5 } });
    await settle();
    await run.clock.advanceAndSettle(4_500);
    const store = holdAppends();
    let read = () => {};
    const readsWaitFor = new Promise<void>((resolve) => {
      read = resolve;
    });
    if (qos === 1) Object.assign(run.storage, { readsWaitFor, readsHeldOf: '/delayed' });
    await run.clock.advanceAndSettle(600);
    await settle();
    publisher.publish('lamp', 'on', { qos, retain: true });
    await settle();
    read();
    await settle();
    store();
    await run.clock.advanceAndSettle(1_000);
    await settle();
    expect([[...viewer.payloads].sort(), await retainedOn('lamp')]).toEqual([['off', 'on'], ['on']]);
  },
);

it('A client that was offline during its retained delivery gets the message that replaced an earlier one', async () => {
  const publisher = await run.connect({ clientId: 'p' });
  for (const topic of ['r/1', 'r/2', 'r/3']) publisher.publish(topic, 'old', { retain: true });
  await settle();
  const terms = durable('slow', { acks: 'manual', receiveMaximum: 1 });
  const before = await run.connect(terms);
  before.subscribe('r/+');
  await settle();
  expect(before.received).toHaveLength(1);
  await before.drop();
  await settle();
  publisher.publish('r/3', 'new', { qos: 0, retain: true });
  await settle();
  const back = await run.connect(durable('slow'));
  await settle();
  expect(back.received.findLast(({ topic }) => topic === 'r/3')?.payload).toBe('new');
});

/** Creates a client that will receive `off`, retained at QoS 2, once the session log has stored its packet id. */
async function waitingViewer(): Promise<{ viewer: ScriptedClient; publisher: ScriptedClient; store: () => void }> {
  const publisher = await run.connect({ clientId: 'p' });
  publisher.publish('lamp', 'off', { qos: 2, retain: true });
  await settle();
  const store = holdAppends();
  const viewer = await run.connect(durable('viewer'));
  viewer.subscribe('lamp', { qos: 2 });
  await settle();
  return { viewer, publisher, store };
}

it.each([true, false])('A message of QoS 0 does not overtake an older state (retained: %s)', async (retain) => {
  const { viewer, publisher, store } = await waitingViewer();
  publisher.publish('lamp', 'on', { qos: 0, retain });
  await settle();
  expect(viewer.payloads).toEqual([]);
  store();
  await settle();
  publisher.publish('lamp', 'dim', { qos: 0, retain });
  await settle();
  expect(viewer.payloads).toEqual(['off', 'on', 'dim']);
});

it('Many QoS 0 messages do not wait for the session log, and stay in order', async () => {
  const { viewer, publisher, store } = await waitingViewer();
  const payloads = ['1', '2', '3'].map((digit) => digit.repeat(100_000));
  for (const payload of [...payloads, 'on']) publisher.publish('lamp', payload, { qos: 0 });
  await settle();
  expect(viewer.payloads).toEqual(payloads);
  store();
  await settle();
  expect(viewer.payloads.slice(3)).toEqual(['off', 'on']);
});

it('A QoS 0 message that waits for the session log is discarded with its connection', async () => {
  const { viewer, publisher, store } = await waitingViewer();
  publisher.publish('lamp', 'on', { qos: 0 });
  await viewer.drop();
  const back = await run.connect(durable('viewer'));
  store();
  await settle();
  publisher.publish('lamp', 'dim', { qos: 0 });
  await settle();
  expect(back.payloads).toEqual(['off', 'dim']);
});

it('Retained messages get a turn on a socket that other messages fill whenever it has drained', async () => {
  const payload = Buffer.alloc(1024);
  for (const topicName of TOPICS) void run.engine.publish({ topicName, payload, qos: 0, retain: true });
  await settle();
  const reader = await run.connect({ clientId: 'r' });
  reader.congested = true;
  reader.subscribe('r/+');
  await settle();
  expect(reader.received).toEqual([]);
  reader.congested = false;
  reader.link.onWritable();
  reader.congested = true;
  await settle();
  expect(reader.received).toHaveLength(16);
});
