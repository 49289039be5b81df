import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { FreeSpaceMonitor } from './disk/free-space-monitor.js';
import { Compactor } from './retention/compactor.js';
import { RetentionScheduler } from './retention/retention-scheduler.js';
import { Scrubber } from './retention/scrubber.js';
import { SegmentRepair } from './retention/segment-repair.js';
import { Segment } from './segment/segment.js';
import { ShardMover } from './shard/move-to-healthy-disk.js';
import { SegmentRoller } from './shard/segment-roller.js';
import { TieringScheduler } from './tier/tiering-scheduler.js';

const ROUNDS = 50;
const fails = () => Promise.reject(new Error('the disk does not answer'));

/** Returns a closed segment with a damaged range. */
function newSegment(epoch: number): Segment {
  const record = { epoch, state: 'closed', base: 0, end: 5, bytes: 500, generation: 0, replicas: [] } as const;
  const segment = Segment.closed(7, record);
  segment.noteWritten(500);
  return segment;
}

function newShard() {
  const segments = [1, 2, 3, 4].map(newSegment);
  const config = { cleanup: 'compact' };
  const log = { id: 's', uid: 7, config, segments, active: { isEmpty: true }, commits: {}, fence: () => {} };
  return { log, disk: { state: {} }, registration: { current: { record: {} }, exclusively: fails } };
}

/** One round of each component, with a dependency that always fails. */
const WORK: Readonly<Record<string, (deps: object, clock: ManualClock) => () => Promise<unknown>>> = {
  retention: (deps) => {
    const rounds = new RetentionScheduler({ retentionIntervalMs: 1, segmentAgeMs: 1, compactSegmentAgeMs: 1 }, {
      ...deps,
      trimmer: { enforce: fails },
      disks: { all: [] },
    } as never);
    return () => rounds.rounds.runOnce();
  },
  compaction: (deps) => {
    const disks = { isDoneWith: () => true };
    const compactor = new Compactor({ ...deps, disks } as never);
    return () => compactor.compactIfDirty(newShard() as never);
  },
  'a check of segments': (deps) => {
    const segments = () => [newSegment(1)];
    const files = { read: fails };
    const scrubber = new Scrubber({ scrubIntervalMs: 1, scrubBytesPerSecond: 1 }, {
      ...deps,
      files,
      segments,
      repair: async () => {},
      record: { write: async () => {} },
    } as never);
    return () => scrubber.runOnce();
  },
  'a repair': (deps) => {
    const segment = newSegment(1);
    segment.markCorrupt(0, 1);
    const repair = new SegmentRepair({ ...deps, segments: () => [segment], repair: fails } as never);
    return () => repair.rounds.runOnce();
  },
  'a change of a segment': (deps, clock) => {
    const roller = new SegmentRoller({ ...deps, newBackoff: () => ({ nextDelayMs: () => 1 }) } as never);
    void roller.untilDone(newShard() as never, fails);
    return () => clock.advanceAndSettle(1);
  },
  'a change of the disk': (deps) => {
    const mover = new ShardMover({ ...deps, shouldLeave: () => true, next: () => ({}) } as never);
    return () => mover.run();
  },
  tiering: (deps) => {
    const options = {
      tierAfterMs: 1,
      tierKeepLocalBytes: 1,
      tierKeepShardBytes: 1,
      tierIntervalMs: 1,
      tierPartBytes: 1,
    };
    const tierer = new TieringScheduler(options, { ...deps, prng: createPrng(1), cleanUp: fails } as never);
    return () => tierer.rounds.runOnce();
  },
  'a look at the free space': (deps) => {
    const options = { directory: '/data', diskReserveBytes: 0, diskCheckIntervalMs: 1 };
    const space = new FreeSpaceMonitor(options, { ...deps, disk: { freeBytes: fails } } as never);
    return () => space.check();
  },
};

it.each(Object.keys(WORK))('%s that fails in every round is logged a few times, and then as a count', async (name) => {
  const clock = new ManualClock();
  const lines: unknown[][] = [];
  const logger = { ...nullLogger, warn: (...line: unknown[]) => void lines.push(line) };
  const shards = { all: () => [newShard()] };
  const round = WORK[name]?.({ clock, logger, shards }, clock);
  for (let n = 0; n < ROUNDS; n++) await round?.();
  expect(lines).toHaveLength(3);
  clock.advance(600_000);
  expect(lines[3]).toEqual([{ leftOut: expect.any(Number), like: expect.any(String) }, expect.any(String)]);
});
