import { describe, expect, it } from '@jest/globals';
import { RECORD_HEADER_BYTES } from '../batch/batch-format.js';
import type { SegmentRecord, ShardRecord } from '../model/meta-records.js';
import { planNodeLoss } from './node-loss-plan.js';
import { OFFSETS_OF_SEGMENT_MAX, restoredOffset } from './restored-offset.js';

const NOW_MS = Date.UTC(2027, 0);
const disk = (node: number) => ({ node, incarnation: `disk-${node}` });
const shard: ShardRecord = {
  name: 's',
  uid: 7,
  config: { cleanup: 'keep' },
  epoch: 4,
  logStart: 5,
  replication: 3,
  writer: { node: 3, token: 'old' },
};
const given = (...nodes: number[]) => ({
  nodes: new Set(nodes),
  disks: new Set<string>(),
  home: disk(1),
  token: 'new',
  nowMs: NOW_MS,
});
const closed = (epoch: number, [base, end]: readonly [number, number], ...nodes: number[]): SegmentRecord => ({
  epoch,
  state: 'closed',
  base,
  end,
  bytes: 100,
  digest: 1,
  generation: 0,
  replicas: nodes.map(disk),
});
const open = (base: number, ...nodes: number[]): SegmentRecord => ({
  epoch: 4,
  state: 'open',
  base,
  generation: 0,
  replicas: nodes.map(disk),
});

describe('a shard after nodes are declared lost', () => {
  it('is unchanged if enough replicas remain, except for a lost writer', () => {
    const segments = [closed(3, [0, 10], 2, 3), open(10, 1, 2, 3)];
    expect(planNodeLoss({ ...shard, writer: { node: 1, token: 'old' } }, segments, given(3))).toBeUndefined();
    expect(planNodeLoss(shard, segments, given(3))).toEqual({
      shard: { ...shard, writer: { node: 1, token: 'new' } },
      put: [],
      lost: [],
    });
  });

  it('queries all remaining replicas if too few remain to determine its end', () => {
    const result = planNodeLoss(shard, [open(10, 3, 2, 1, 4, 5)], given(3, 4, 5));
    expect(result?.put).toEqual([{ ...open(10, 2, 1), votes: 'all' }]);
    expect(result?.shard.epoch).toBe(shard.epoch + 1); // the gap after it needs a number
  });

  it('counts neither disks that were declared lost at another time, nor replicas whose vote is no longer needed', () => {
    const twice = { ...given(2), disks: new Set(['disk-3']) };
    expect(planNodeLoss(shard, [open(10, 1, 2, 3)], twice)?.put).toEqual([{ ...open(10, 1), votes: 'all' }]);
    const all = { ...open(10, 1, 2), votes: 'all' } as const;
    expect(planNodeLoss(shard, [all], given(2))?.put).toEqual([{ ...open(10, 1), votes: 'all' }]);
  });

  it('has gaps where no replica remains, and continues after them', () => {
    const end = 10 + OFFSETS_OF_SEGMENT_MAX;
    const result = planNodeLoss(shard, [closed(3, [0, 10], 2, 3), open(10, 3, 2)], given(2, 3));
    expect(result?.lost).toEqual([
      { shard: 's', from: 5, to: 10, end: 'known', atMs: NOW_MS },
      { shard: 's', from: 10, to: end, end: 'unknown', atMs: NOW_MS },
    ]);
    expect(result?.put.map(({ state, base, replicas }) => [state, base, replicas])).toEqual([
      ['closed', 0, []],
      ['closed', 10, []],
      ['open', end, [disk(1)]],
    ]);
    expect(result?.shard).toMatchObject({ epoch: 5, writer: { node: 1, token: 'new' } });
  });

  it('leaves offloaded segments to the object store', () => {
    const tiered = { ...closed(3, [0, 10], 2, 3), tier: { objects: 'o', partBytes: 1 } };
    const result = planNodeLoss(shard, [tiered, open(10, 1, 2, 3)], given(2, 3));
    expect(result).toMatchObject({ put: [{ epoch: 3, tier: tiered.tier, replicas: [] }, { votes: 'all' }], lost: [] });
  });
});

describe('a shard that was restored, and then loses its open segment,', () => {
  const restoredAt = (nowMs: number) => restoredOffset(10, { backupMs: NOW_MS - 86_400_000, nowMs });
  const continuesAt = (base: number) => planNodeLoss(shard, [open(base, 2, 3)], given(2, 3))?.put.at(-1)?.base ?? 0;

  it.each([7, 30, 71, 73])('continues below the next restore, %i minutes after the first', (minutes) => {
    expect(continuesAt(restoredAt(NOW_MS - minutes * 60_000))).toBeLessThan(restoredAt(NOW_MS + 1));
  });

  it.each([-3_600_000, 0, 1])('skips the records of the largest segment, even %i ms after the restore', (agoMs) => {
    const base = restoredAt(NOW_MS - agoMs);
    expect(continuesAt(base) - base).toBeGreaterThan(2 ** 32 / RECORD_HEADER_BYTES);
  });
});
