// Many delayed messages become due together while storage writes are slow.
// [alone: a large load]

import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { pause } from '@robustmq/stdx/pause';
import { StorageError } from '@robustmq/storage-adapter';
import { durable, settle, useEngine } from '../support/engine-fixture.js';

const APPEND_MS = 10;
let storage: 'fast' | 'slow' = 'fast';

afterEach(() => {
  storage = 'fast'; // the engine closes next, and the clock does not advance then
});
const fixture = useEngine();

/** Publishes them, and waits until they are due. */
async function delay(messages: readonly (readonly [topic: string, payload: string, qos: 0 | 1, retain: boolean])[]) {
  const device = await fixture.connect({ clientId: 'd' });
  for (const [topic, payload, qos, retain] of messages)
    device.publish(topic, payload, { qos, retain, terms: { delaySeconds: 60 } });
  await settle();
  expect(fixture.engine.stats.delayedMessages).toBe(messages.length);
  Object.defineProperty(fixture.storage, 'appendsWaitFor', {
    get: () => (storage === 'slow' ? pause(fixture.clock, APPEND_MS) : undefined),
  });
  storage = 'slow';
  await fixture.clock.advanceAndSettle(60_000);
}

async function pass(ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += APPEND_MS) {
    await fixture.clock.advanceAndSettle(APPEND_MS);
    await settle();
  }
}

it('Retained delayed messages on one topic do not block other topics, and the last one stays retained', async () => {
  const watcher = await fixture.connect({ clientId: 'w' });
  watcher.subscribe('#');
  const states = Array.from({ length: 600 }, (_, i) => `${i}`);
  await delay([...states.map((state) => ['state', state, 1, true] as const), ['other', 'next', 1, false]]);
  await pass(20 * APPEND_MS);
  expect(watcher.payloads).toContain('next');
  expect(watcher.payloads.filter((payload) => payload !== 'next')).toEqual(states);
  const late = await fixture.connect({ clientId: 'l' });
  late.subscribe('state');
  await pass(5 * APPEND_MS);
  expect(late.payloads).toEqual(['599']);
});

it.each([false, true])(
  'Delayed messages of one topic are delivered in order at any QoS (retained: %p)',
  async (retain) => {
    const watcher = await fixture.connect({ clientId: 'w' });
    watcher.subscribe('#');
    const levels = [1, 0, 1, 0, 0, 1, 1] as const;
    await delay(levels.map((qos, i) => ['state', `${i}`, qos, retain] as const));
    await pass(30 * APPEND_MS);
    expect(watcher.payloads).toEqual(levels.map((_, i) => `${i}`));
  },
);

it.each([0, 1, 2, 3, 4, 5])(
  'Delayed messages are delivered once and the last one stays retained, if storage fails after %i writes',
  async (writes) => {
    const reader = await fixture.connect(durable('r'));
    reader.subscribe('state');
    await delay(['a', 'b', 'c', 'd'].map((state) => ['state', state, 1, true] as const));
    await pass(writes * APPEND_MS);
    fixture.storage.failAppends = 'UNAVAILABLE';
    await pass(10 * APPEND_MS);
    fixture.storage.failAppends = undefined;
    await pass(200 * APPEND_MS);
    expect(fixture.engine.stats).toMatchObject({ delayedMessages: 0, delayedFired: 4 });
    const late = await fixture.connect({ clientId: 'l' });
    late.subscribe('state');
    await pass(5 * APPEND_MS);
    expect([reader.payloads, late.payloads]).toEqual([['a', 'b', 'c', 'd'], ['d']]);
  },
);

/** The default. The fixture spreads topics over shards, between which there is no order. */
const BY_PUBLISHER = {};
const STEPS = Array.from({ length: 300 }, (_, i) => `${i}`);
const valveOrPump = (i: number): string => (i % 5 < 3 ? 'steps/valve' : 'steps/pump');

it.each([
  ['QoS 1', (i: number) => [valveOrPump(i), 1] as const],
  ['QoS 0', (i: number) => [valveOrPump(i), 0] as const],
  ['a QoS for each topic', (i: number) => [valveOrPump(i), i % 5 < 3 ? 1 : 0] as const],
  ['pairs on many topics', (i: number) => [`steps/${i >> 1}`, 1] as const],
])("A publisher's delayed messages keep their order across topics, with few writes in sequence: %s", async (_, of) => {
  await fixture.killAndRestart(BY_PUBLISHER);
  const reader = await fixture.connect(durable('r'));
  reader.subscribe('steps/#');
  const watcher = await fixture.connect({ clientId: 'w' });
  watcher.subscribe('steps/#');
  await delay(STEPS.map((step, i) => [of(i)[0], step, of(i)[1], false] as const));
  await pass(15 * APPEND_MS);
  expect(watcher.payloads).toEqual(STEPS);
});

describe('Delayed messages on several topics', () => {
  const publishAll = async (topics: readonly string[], delaySeconds: number, first = 0): Promise<void> => {
    const device = await fixture.connect({ clientId: 'd' });
    for (const [i, topic] of topics.entries())
      device.publish(topic, `${first + i}`, { qos: 1, terms: { delaySeconds } });
    await settle();
  };
  const steps = STEPS.slice(0, 20);
  beforeEach(() => fixture.killAndRestart(BY_PUBLISHER));

  it('keep their order after a restart', async () => {
    (await fixture.connect(durable('r'))).subscribe('steps/#');
    await publishAll(steps.map(Number).map(valveOrPump), 1);
    await fixture.killAndRestart(BY_PUBLISHER);
    const reader = await fixture.connect(durable('r'));
    await pass(110 * APPEND_MS);
    expect(reader.payloads).toEqual(steps);
  });

  it('keep their order if an outage has failed them at different times', async () => {
    const reader = await fixture.connect(durable('r'));
    reader.subscribe('steps/#');
    await publishAll(['steps/valve'], 1);
    await pass(30 * APPEND_MS);
    await publishAll(['steps/pump', 'steps/valve'], 1, 1);
    fixture.storage.failAppends = 'UNAVAILABLE';
    await pass(150 * APPEND_MS);
    fixture.storage.failAppends = undefined;
    await pass(100 * APPEND_MS);
    expect(reader.payloads).toEqual(['0', '1', '2']);
  });

  it.each(['fails', 'does not respond'] as const)('are not delayed by a topic whose storage %s', async (fault) => {
    await fixture.killAndRestart({ streams: ['logs logs/#'] });
    const reader = await fixture.connect(durable('r'));
    reader.subscribe('#');
    await publishAll(['logs/a', 'steps/a', 'logs/b', 'logs/a', 'steps/b'], 1);
    await publishAll(['logs/c', 'logs/a', 'steps/a'], 3, 5);
    let recover = (): void => {};
    const recovered = new Promise<void>((resolve) => {
      recover = resolve;
    });
    const append = fixture.storage.append.bind(fixture.storage);
    const faulty = jest.spyOn(fixture.storage, 'append').mockImplementation(async (shard, records, options) => {
      if (shard.includes('logs') && fault === 'fails') throw new StorageError('UNAVAILABLE', 'injected by a test');
      if (shard.includes('logs')) await recovered;
      return await append(shard, records, options);
    });
    await pass(101 * APPEND_MS);
    const seen = [[...reader.payloads]];
    await pass(200 * APPEND_MS);
    seen.push([...reader.payloads]);
    faulty.mockRestore();
    recover();
    await pass(110 * APPEND_MS);
    expect(seen).toEqual([
      ['1', '4'],
      ['1', '4', '7'],
    ]);
    expect(reader.payloads.slice(3)).toEqual(['0', '2', '3', '5', '6']);
  });
});
