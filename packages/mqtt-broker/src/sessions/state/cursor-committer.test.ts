import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { type Offset, parseShardId, type ShardStorage } from '@robustmq/storage-adapter';
import type { CursorOwner } from '../../storage/log/cursor-owner-interface.js';
import { CursorCommitter } from './cursor-committer.js';

const start = 0 as Offset;
const settled = () => new Promise((resolve) => setImmediate(resolve));

/** Creates a committer whose commits complete only when the test resolves them. */
function committerOfOne(brokers = 1) {
  const clock = new ManualClock();
  const commits: (() => void)[] = [];
  const storage = {
    commitOffsets: () => new Promise<void>((resolve) => commits.push(resolve)),
    deleteGroup: async () => {},
  } as unknown as ShardStorage; // no other method is called
  const committer = new CursorCommitter({
    storage,
    clock,
    logger: nullLogger,
    endOf: () => 1,
    knownEndOf: () => 1,
    brokers: () => brokers,
    lowWatermarks: { beginTrim: () => {}, agree: async (needed) => needed },
    options: { cursorCommitIntervalMs: 1000, trimIntervalMs: 60_000 },
    shards: { ids: [parseShardId('messages')], starts: [start], ends: [start], trimmed: new Set([0]) },
  });
  const owner: CursorOwner = {
    consumer: 'one',
    cursorState: 'kept',
    committedAt: undefined,
    cursors: () => [1],
    needed: () => [1],
    committed: () => {},
  };
  return { clock, commits, committer, owner };
}

it('The periodic task does not wait for the commits of many sessions', async () => {
  const { clock, commits, committer, owner } = committerOfOne();
  let intervals = 0;
  committer.start({
    groups: () => [],
    sessions: () => [],
    settledEnds: () => [1],
    areComplete: () => true,
    beforeTrim: async (offsets) => offsets,
    trim: (_, run) => run(),
    onInterval: async () => {
      intervals++;
    },
  });
  committer.moved(owner, 0);
  await settled();
  expect(commits).toHaveLength(1);
  for (const expected of [1, 2]) {
    clock.advance(1000);
    await settled();
    expect(intervals).toBe(expected);
  }
});

it('A cursor that was deleted during its commit is rewritten when it is needed again', async () => {
  const { commits, committer, owner } = committerOfOne();
  const first = committer.commitAllShards(owner);
  await committer.forget(owner);
  commits[0]?.();
  await first;
  owner.cursorState = 'kept'; // a share group has a persistent member again
  void committer.commitAllShards(owner);
  await settled();
  expect(commits).toHaveLength(2);
});

/** Moves the cursors of many sessions. `run` completes each batch after `batchMs`, and returns the batch sizes. */
function fleetOf(sessions: number, brokers: number) {
  const { clock, commits, committer, owner } = committerOfOne(brokers);
  for (let i = 0; i < sessions; i++) committer.moved({ ...owner }, 0);
  committer.start({
    groups: () => [],
    sessions: () => [],
    settledEnds: () => [1],
    areComplete: () => true,
    beforeTrim: async (offsets) => offsets,
    trim: (_, run) => run(),
    onInterval: async () => {},
  });
  const run = async (forMs: number, batchMs: (size: number) => number) => {
    const sizes: number[] = [];
    for (const endMs = clock.now() + forMs; clock.now() < endMs; await settled()) {
      await settled();
      sizes.push(commits.length);
      clock.advance(batchMs(commits.length));
      for (const resolve of commits.splice(0)) resolve();
    }
    return sizes;
  };
  return { committer, run };
}
const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);

it('A broadcast to 15,000 sessions is committed within ten rounds of the journal', async () => {
  const { committer, run } = fleetOf(15_000, 1);
  expect(sum(await run(1000, () => 100))).toBe(15_000);
  expect(committer.lagMs).toBe(0);
});

it('The brokers share the commit budget, and report the lag above it', async () => {
  const { committer, run } = fleetOf(4000, 10);
  expect(sum(await run(1000, () => 100))).toBe(2000);
  expect(committer.lagMs).toBe(1000);
  expect(sum(await run(5000, () => 100))).toBe(2000);
  expect(committer.lagMs).toBe(0);
});

it('A storage that commits one cursor at a time gets small batches', async () => {
  const { run } = fleetOf(2000, 1);
  expect(Math.max(...(await run(2000, (size) => 2 * size)))).toBe(125);
});
