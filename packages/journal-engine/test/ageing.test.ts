import { expect, it, jest } from '@jest/globals';
import { Scrubber } from '../src/retention/scrubber.js';
import { SimulatedJournal, texts } from './simulated-journal.js';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

it('a quiet shard with a retention of 30 days gains one segment a day', async () => {
  const world = new SimulatedJournal();
  const journal = await world.start();
  const shard = await journal.storage.createShard('s', { cleanup: 'delete', retentionMs: 30 * DAY_MS });
  for (let hour = 0; hour < 60; hour++) {
    await journal.storage.append(shard, texts('reading'));
    world.clock.advance(HOUR_MS);
    await journal.runMaintenance();
  }
  await journal.checkpoint();
  expect(await world.files('log')).toHaveLength(3);
  await journal.close();
});

it('a node that restarts weekly is scrubbed every second week', async () => {
  using passes = jest.spyOn(Scrubber.prototype, 'runOnce');
  const world = new SimulatedJournal();
  const counts = [];
  for (let week = 0; week < 5; week++) {
    const journal = await world.start();
    if (week === 0)
      await journal.storage.append(await journal.storage.createShard('s', { cleanup: 'delete' }), texts('a'));
    await world.clock.advanceAndSettle(HOUR_MS / 4);
    await journal.close();
    counts.push(passes.mock.calls.length);
    world.clock.advance(7 * DAY_MS);
  }
  expect(counts).toEqual([0, 0, 1, 1, 2]);
});
