// Plans how a shard continues after nodes that held its replicas are declared lost. Pure.
//
// Invariants:
//   - Data on surviving disks stays in place, at the same offsets.
//   - If enough replicas of an open segment survive to determine its end, the segment is left to the normal takeover
//     and repair. If fewer survive, all of them must vote on the end, because an acknowledged record may be on only one
//     replica.
//   - Offsets that may have existed only on lost disks become a hole. These offsets are never reused, because sessions
//     store offsets.

import { assert } from '@robustmq/stdx/assert';
import type { LostRange, Replica, SegmentRecord, ShardRecord } from '../model/meta-records.js';
import { fenceQuorum } from '../model/quorum.js';
import { endOfHole } from './restored-offset.js';

export interface LostNodes {
  readonly nodes: ReadonlySet<number>;
  /**
   * The incarnations of all disks ever declared lost. Metadata records may still refer to disks that were declared lost
   * earlier.
   */
  readonly disks: ReadonlySet<string>;
  /** A surviving disk, which receives the shards that have no surviving replica. */
  readonly home: Replica;
  /** A unique token for this change of writers. */
  readonly token: string;
  readonly nowMs: number;
}

export interface NodeLossPlan {
  readonly shard: ShardRecord;
  /** The changed and new segment records. */
  readonly put: readonly SegmentRecord[];
  readonly lost: readonly LostRange[];
}

/** Returns the change, or undefined if none is needed. `segments` lists all segments of the shard in epoch order. */
export function planNodeLoss(
  shard: ShardRecord,
  segments: readonly SegmentRecord[],
  { nodes, disks, home, token, nowMs }: LostNodes,
): NodeLossPlan | undefined {
  assert(!nodes.has(home.node), 'the fallback disk is on a surviving node');
  const put: SegmentRecord[] = [];
  const lost: LostRange[] = [];
  let end = shard.logStart;
  /** The surviving replicas of the open segment. */
  let holders: readonly Replica[] = [];
  let isOpenLeft = false;
  let isEndKnown = true;
  let isWriterGone = shard.writer !== undefined && nodes.has(shard.writer.node);
  for (const segment of segments) {
    const { state, replicas, votes } = segment;
    const surviving = replicas.filter(({ node, incarnation }) => !nodes.has(node) && !disks.has(incarnation));
    const isHole = surviving.length === 0 && replicas.length > 0 && !segment.tier;
    const base = state === 'prepared' ? end : segment.base;
    end = segment.end ?? (isHole ? endOfHole(base, nowMs) : base);
    isOpenLeft = state !== 'closed' && !isHole;
    holders = surviving;
    if (isHole) {
      put.push(holeOf(segment, { base, end }));
      const from = Math.max(base, shard.logStart);
      const known = state === 'closed' ? 'known' : 'unknown';
      if (from < end) lost.push({ shard: shard.name, from, to: end, end: known, atMs: nowMs });
    } else if (surviving.length === 0 && replicas.length > 0) {
      put.push({ ...segment, replicas: [] }); // the object store has the segment
    } else if (
      state !== 'closed' &&
      surviving.length < (votes === 'all' ? replicas.length : fenceQuorum(replicas.length))
    ) {
      put.push({ ...segment, replicas: surviving, votes: 'all' });
      // Replace the writer, because it would wait forever for acknowledgements from the lost disks.
      isWriterGone = true;
      isEndKnown = false;
    }
  }
  if (isOpenLeft && !isWriterGone && put.length === 0) return undefined;
  // The epoch of the next segment. If recovery/writer-takeover.ts adds a hole after the open segment, the hole gets
  // this epoch.
  const epoch = isOpenLeft && isEndKnown ? shard.epoch : shard.epoch + 1;
  if (!isOpenLeft) put.push({ epoch, state: 'open', base: end, generation: 0, replicas: [home] });
  const target = isOpenLeft ? (holders.find(({ node }) => node === home.node) ?? holders[0] ?? home) : home;
  const changesWriter = shard.writer !== undefined && (isWriterGone || !isOpenLeft);
  const writer = changesWriter ? { writer: { node: target.node, token } } : {};
  assert(
    put.every((record, i) => i === 0 || record.epoch > (put[i - 1]?.epoch ?? 0)),
    'a transaction writes each segment once',
  );
  return { shard: { ...shard, epoch, ...writer }, put, lost };
}

/** Returns the record of a hole: a closed segment with no data and no replicas. */
export function holeOf(
  { epoch, generation }: Pick<SegmentRecord, 'epoch' | 'generation'>,
  { base, end }: { readonly base: number; readonly end: number },
): SegmentRecord {
  assert(end >= base, 'a hole does not end before it starts');
  return { epoch, generation, state: 'closed', base, end, bytes: 0, digest: 0, replicas: [] };
}

export const ROLLBACK_LOSS = 'records may be lost: the disks that could have them have lost data';

/** Returns the loss of whatever followed `from` on disks that were rolled back. */
export function rollbackLoss(shard: string, from: number, atMs: number): LostRange {
  return { shard, from, to: endOfHole(from, atMs), end: 'unknown', atMs, cause: 'rollback' };
}

export const POSSIBLE_LOSS = 'records may be lost: a quorum of the replicas was declared lost';

/** Returns the loss of whatever the lost disks had acknowledged after `from`, where the surviving replicas end. */
export function possibleLoss(shard: string, from: number, atMs: number): LostRange {
  return { shard, from, to: endOfHole(from, atMs), end: 'unknown', atMs, isPossible: true };
}
