// Many delayed messages become due together while storage writes are slow.
// [alone: a large load]

import { afterEach, expect, it } from '@jest/globals';
import { pause } from '@robustmq/stdx/pause';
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
