import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { LossStore } from '@robustmq/mqtt-broker/access';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { parseShardId } from '@robustmq/storage-adapter';
import { ROLLBACK_MARGIN, type Rollback } from '@robustmq/storage-adapter/external';
import { StorageRollbackDetector } from './storage-rollback-detector.js';

const shard = parseShardId('mqtt/default/messages/0');

function cluster() {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const store = new LossStore(meta, clock);
  const start = () => StorageRollbackDetector.read('redis', { meta, clock, logger: nullLogger });
  /** Runs a broker that sees this log end, and then shuts down. */
  const run = async (end: number, rollbacks: readonly Rollback[] = [], of = shard) => {
    const offsets = await start();
    offsets.follow({ confirmedEnds: new Map([[of, end]]), rollbacks });
    await offsets.close();
  };
  const resumeAt = async (end: number, of = shard) => await (await start()).resumeAt(of, end);
  return { clock, meta, store, start, run, resumeAt };
}

it('does not modify a complete storage', async () => {
  const { store, run, resumeAt } = cluster();
  await run(110);
  expect([await resumeAt(110), await resumeAt(120), await store.list()]).toEqual([0, 0, []]);
});

it('finds a storage that was restored while the brokers were down, from the periodic checkpoint', async () => {
  const { clock, store, start, resumeAt } = cluster();
  const killed = await start();
  killed.follow({ confirmedEnds: new Map([[shard, 110]]), rollbacks: [] });
  await clock.advanceAndSettle(5_000);
  expect(await resumeAt(10)).toBe(110 + ROLLBACK_MARGIN);
  expect(await store.list()).toMatchObject([{ shard, from: 10, to: 110, why: expect.stringContaining('redis lost') }]);
});

it('records one loss for a rollback that several brokers report, and another for the next rollback', async () => {
  const { store, run, resumeAt } = cluster();
  await run(108, [{ shard, from: 10, to: 108 }]);
  await run(110, [{ shard, from: 11, to: 110 }]);
  const resumed = await resumeAt(12);
  expect(resumed).toBe(108 + ROLLBACK_MARGIN);
  expect(await store.confirm()).toMatchObject([{ from: 10, to: 110 }]);

  await run(resumed, [{ shard, from: 12, to: resumed }]); // only the gap is lost
  expect([await resumeAt(12), await store.list()]).toEqual([resumed, []]);

  await run(resumed + 5);
  expect(await resumeAt(resumed + 2)).toBe(resumed + 5 + ROLLBACK_MARGIN);
  expect(await store.list()).toMatchObject([{ from: resumed + 2, to: resumed + 5 }]);
});

it("does not treat another broker's checkpoint as a loss if it is newer than the log end that was read", async () => {
  const { store, start, run } = cluster();
  const starting = await start();
  await run(110);
  expect([await starting.resumeAt(shard, 100), await store.list()]).toEqual([0, []]);
});

it('continues the offsets of a stream that gets another slot in an empty storage', async () => {
  const { run, resumeAt } = cluster();
  await run(7, [], parseShardId('mqtt/default/streams/3-sensors'));
  expect(await resumeAt(0, parseShardId('mqtt/default/streams/0-sensors'))).toBe(7 + ROLLBACK_MARGIN);
});

it('does not lower a checkpoint for a broker that has seen less', async () => {
  const { run, resumeAt } = cluster();
  await run(110);
  await run(50);
  expect(await resumeAt(60)).toBe(110 + ROLLBACK_MARGIN);
});

it('keeps the checkpoints of brokers that write at the same time', async () => {
  const { run, resumeAt } = cluster();
  const other = parseShardId('mqtt/default/messages/1');
  await Promise.all([run(110), run(70, [], other)]);
  expect([await resumeAt(0), await resumeAt(0, other)]).toEqual([110 + ROLLBACK_MARGIN, 70 + ROLLBACK_MARGIN]);
});

it('waits for slow metadata at shutdown when it has a rollback to record', async () => {
  const { clock, meta, store, run } = cluster();
  const transact = meta.transact.bind(meta);
  meta.transact = async (transaction, options) => {
    await pause(clock, 2_000);
    options?.signal?.throwIfAborted();
    return await transact(transaction, options);
  };
  const stopping = run(110, [{ shard, from: 10, to: 110 }]);
  await clock.advanceAndSettle(3_000);
  await stopping;
  expect(await store.list()).toMatchObject([{ from: 10, to: 110 }]);
});

it('records what an older backup lacks in addition, when it is restored right after a rollback', async () => {
  const { store, run, resumeAt } = cluster();
  await run(110);
  const resumed = await resumeAt(50);
  await store.confirm();
  await run(resumed);
  expect(await resumeAt(20)).toBe(resumed);
  expect(await store.list()).toMatchObject([{ from: 20, to: 50 }]);
});

it('reports that deleted retained messages have reappeared', async () => {
  const { store, run } = cluster();
  const retained = parseShardId('mqtt/default/retained');
  await run(5, [{ shard: retained, from: 2, to: 5 }], retained);
  expect(await store.list()).toMatchObject([{ why: expect.stringContaining('reverted to earlier retained messages') }]);
});
