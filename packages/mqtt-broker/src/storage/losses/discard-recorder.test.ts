import { expect, it, jest } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { DeletionStore, sumOf } from './deletion-store.js';
import { DiscardRecorder } from './discard-recorder.js';

function setUp() {
  const [clock, meta] = [new ManualClock(), createMemoryMeta()];
  const store = new DeletionStore(meta);
  const deps = { clock, logger: nullLogger, store, epoch: 1, isCleanSession: () => false, onDiscard: undefined };
  return { clock, meta, store, recorder: new DiscardRecorder(deps) };
}

it('writes 100,000 queues in 40 records, with their total and the largest queue', async () => {
  const { store, recorder } = setUp();
  for (let n = 0; n < 100_000; n++)
    recorder.record({ queue: `c${n}`, cause: 'sessionExpired', messages: n === 77_777 ? 9 : 1 });
  await recorder.flush();
  const records = await store.list('all');
  expect([records.length, sumOf(records)]).toEqual([40, 100_008]);
  expect(records[0]?.queues[0]).toMatchObject({ name: 'c77777', messages: 9 });
  expect(await store.confirm()).toEqual([]);
});

it('keeps one entry per hour for a queue that keeps discarding, and does not revive a confirmed one', async () => {
  const { clock, store, recorder } = setUp();
  const discard = async () => {
    recorder.record({ queue: 'c', cause: 'queueFull' });
    await recorder.flush();
    clock.advance('25m');
  };
  for (let n = 0; n < 5; n++) await discard();
  expect(await store.confirm()).toMatchObject([{ queues: [{ messages: 3 }, { messages: 2 }] }]);
  await discard();
  expect(sumOf(await store.list())).toBe(1);
});

it('counts a discard once if the response to its write is lost', async () => {
  const { clock, meta, store, recorder } = setUp();
  recorder.record({ queue: 'c', cause: 'queueFull' });
  await recorder.flush();
  jest.spyOn(meta, 'transact').mockImplementationOnce(async (transaction) => {
    await meta.transact(transaction);
    throw new MetaError('UNAVAILABLE', 'no response');
  });
  for (let n = 0; n < 2; n++) {
    recorder.record({ queue: 'c', cause: 'queueFull' });
    await clock.advanceAndSettle('10s');
  }
  expect(await store.list()).toMatchObject([{ messages: 3 }]);
});
