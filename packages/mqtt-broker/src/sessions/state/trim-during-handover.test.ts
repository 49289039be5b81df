import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { type Offset, parseShardId, type ShardStorage } from '@robustmq/storage-adapter';
import type { CursorOwner } from '../../storage/log/cursor-owner-interface.js';
import { CursorCommitter } from './cursor-committer.js';

const start = 0 as Offset;

it('a message that moves from a shared group to a session during a trim stays in the log', async () => {
  const clock = new ManualClock();
  const trimmed: number[] = [];
  const storage = {
    capabilities: {},
    commitOffsets: async () => {},
    trim: async (_shard: unknown, before: number) => void trimmed.push(before),
  } as unknown as ShardStorage; // no other method is called
  const committer = new CursorCommitter({
    storage,
    clock,
    logger: nullLogger,
    endOf: () => 20,
    knownEndOf: () => 20,
    lowWatermarks: { beginTrim: () => {}, agree: async (needed) => needed },
    options: { cursorCommitIntervalMs: 1000, trimIntervalMs: 60_000 },
    shards: { ids: [parseShardId('messages')], starts: [start], ends: [start], trimmed: new Set([0]) },
  });
  // The message at offset 5 passes from the group to the session as soon as either is queried.
  let owner: 'group' | 'session' = 'group';
  const ownerOf = (name: typeof owner): CursorOwner => ({
    consumer: name,
    cursorState: 'kept',
    committedAt: [20],
    cursors: () => [20],
    committed: () => {},
    needed: () => {
      const needed = [owner === name ? 5 : 20];
      owner = 'session';
      return needed;
    },
  });
  const [group, session] = [ownerOf('group'), ownerOf('session')];
  committer.start({
    groups: () => [group],
    sessions: () => [session],
    settledEnds: () => [20],
    areComplete: () => true,
    beforeTrim: async (offsets) => offsets,
    trim: (_, run) => run(),
    onInterval: async () => {},
  });
  clock.advance(60_000);
  for (let i = 0; i < 20 && trimmed.length === 0; i++) {
    await new Promise((resolve) => setImmediate(resolve));
    clock.advance(1);
  }
  expect(trimmed).toEqual([5]);
});
