// A bulk deletion of retained messages takes several batches, between which clients go on publishing.

import { describe, expect, it } from '@jest/globals';
import type { Engine } from '../../src/engine.js';
import { settle, useEngine } from '../support/engine-fixture.js';

/** More than two batches. */
const STALE = 2500;

describe('A deletion of retained messages [alone: it holds appends]', () => {
  const fixture = useEngine();
  const retain = (topicName: string, payload: string, qos: 0 | 1 = 1) =>
    fixture.engine.publish({ topicName, payload: Buffer.from(payload), qos, retain: true });
  const retainStale = () =>
    Promise.all(Array.from({ length: STALE }, (_, i) => retain(`d/${i % 5}/${i}`, `stale ${i}`)));
  const queries = () => (fixture.engine as Engine).admin.retained;
  const remove = (filter: string, max: number) => queries().remove(filter, max);

  async function remaining() {
    const { messages } = await queries().list({ filter: 'd/#', limit: 100 });
    return messages.map(({ topicName, payload }) => `${topicName} ${payload}`);
  }

  it.each([0, 1] as const)('skips the topics that are created or updated meanwhile, at QoS %i', async (qos) => {
    await retainStale();
    const deletion = remove('d/#', STALE);
    await Promise.all([retain('d/3/new', 'created', qos), retain('d/4/2499', 'updated', qos)]);
    expect(await deletion).toBe(STALE - 1);
    expect(await remaining()).toEqual(['d/3/new created', 'd/4/2499 updated']);
  });

  it('skips a topic whose update is still being stored at its batch', async () => {
    await retainStale();
    let store = () => {};
    const deletion = remove('d/#', STALE);
    while (fixture.engine.stats.retainedMessages === STALE) await new Promise(setImmediate);
    fixture.storage.appendsWaitFor = new Promise((resolve) => {
      store = resolve;
    });
    const update = retain('d/2/1002', 'updated');
    await settle();
    store();
    await update;
    expect(await deletion).toBe(STALE - 1);
    expect(await remaining()).toEqual(['d/2/1002 updated']);
  });

  it('deletes a single topic whose update was published before it', async () => {
    await retain('d/busy', 'first');
    const update = retain('d/busy', 'second');
    expect(await remove('d/busy', 1)).toBe(1);
    await update;
    expect(await remaining()).toEqual([]);
  });

  it('deletes no more than were confirmed', async () => {
    await retainStale();
    expect(await remove('d/#', STALE - 2)).toBe(STALE - 2);
    expect(await remaining()).toHaveLength(2);
  });
});
