// The work per event-loop iteration for new subscriptions over many retained messages. It is counted, not timed.

import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import type { SessionEngine } from '../../src/engine/contract/engine-contract.js';
import { type EngineOptions, resolveEngineOptions } from '../../src/engine/contract/engine-options.js';
import { createTestEngine } from '../support/create-test-engine.js';
import { settle } from '../support/engine-fixture.js';
import { ScriptedClient } from '../support/scripted-client.js';

/** A clock that advances on every read, to simulate slow code without waiting. */
class SlowClock extends ManualClock {
  msPerLook = 0;
  #spentMs = 0;

  override now(): number {
    this.#spentMs += this.msPerLook;
    return super.now() + this.#spentMs;
  }
}

const turn = () => new Promise((resolve) => setImmediate(resolve));

let clock: SlowClock;
let disk: MemoryShardStorage;
let meta: MemoryMeta;
let engine: SessionEngine;

async function open(options: EngineOptions, topics: readonly string[], payload = 'x'): Promise<void> {
  engine = await createTestEngine(resolveEngineOptions({ messageShards: 1, ...options }), {
    storage: disk,
    meta,
    clock,
  });
  for (const topicName of topics) {
    void engine.publish({ topicName, payload: Buffer.from(payload), qos: 0, retain: true });
  }
  await settle();
  expect(engine.stats.retainedMessages).toBe(topics.length);
}

const reader = (clientId: string) => new ScriptedClient(clock, { clientId }).connect(engine);

/** Runs until every reader has `each` messages. Returns the most messages delivered in one iteration. */
async function busiestTurn(readers: readonly ScriptedClient[], each: number): Promise<{ most: number; turns: number }> {
  const count = () => readers.reduce((sum, { received }) => sum + received.length, 0);
  let most = 0;
  let turns = 0;
  for (let before = count(); before < each * readers.length; turns++) {
    if (turns > 100_000) throw new RangeError('it does not come to an end');
    await turn();
    most = Math.max(most, count() - before);
    before = count();
  }
  return { most, turns };
}

const numbered = (count: number) => Array.from({ length: count }, (_, i) => `r/${i % 100}/${i}`);

beforeEach(() => {
  clock = new SlowClock();
  disk = new MemoryShardStorage({ clock });
  meta = createMemoryMeta({ clock });
});

afterEach(async () => {
  await engine.close();
  await meta.close();
  await disk.close();
});

describe('One event-loop iteration', () => {
  it('sends a bounded number of messages to all subscribers together, who progress equally', async () => {
    await open({ retainedPageMessages: 100 }, numbered(2000));
    const readers = await Promise.all(Array.from({ length: 5 }, (_, i) => reader(`r${i}`)));
    for (const each of readers) each.subscribe('#', { qos: 0 });
    await until(() => readers.some(({ received }) => received.length >= 1000));
    expect(Math.min(...readers.map(({ received }) => received.length))).toBeGreaterThan(700);
    const { most } = await busiestTurn(readers, 2000);
    expect(most).toBeLessThanOrEqual(100);
    for (const { received } of readers) expect(new Set(received.map(({ topic }) => topic)).size).toBe(2000);
  });

  it('ends after two milliseconds, regardless of progress', async () => {
    await open({}, numbered(500));
    const one = await reader('one');
    clock.msPerLook = 0.25; // a message costs one clock read
    one.subscribe('#', { qos: 0 });
    const { most } = await busiestTurn([one], 500);
    expect(most).toBeLessThanOrEqual(8);
    expect(most).toBeGreaterThan(1);
  });

  it('sends at least one message, however slow', async () => {
    await open({}, numbered(20));
    const one = await reader('one');
    clock.msPerLook = 50;
    one.subscribe('#', { qos: 0 });
    expect((await busiestTurn([one], 20)).most).toBe(1);
  });

  it('sends about a mebibyte', async () => {
    await open({}, numbered(64), 'x'.repeat(100_000));
    const one = await reader('one');
    one.subscribe('#', { qos: 0 });
    expect((await busiestTurn([one], 64)).most).toBeLessThanOrEqual(11);
  });

  // [attack 32]
  it('visits a bounded number of topics for all subscribers together, even if none matches (attack 32)', async () => {
    const topics = [...Array.from({ length: 20_000 }, (_, i) => `r/${i}/x`), 'r/last/y'];
    await open({}, topics);
    const readers = await Promise.all(Array.from({ length: 10 }, (_, i) => reader(`r${i}`)));
    for (const each of readers) each.subscribe('+/+/y', { qos: 0 });
    const { turns } = await busiestTurn(readers, 1);
    // Each visits more than 40,000 nodes. At 8,192 per iteration that takes 48 iterations or more, not the 5 of a
    // single reader.
    expect(turns).toBeGreaterThan(45);
  });
});
