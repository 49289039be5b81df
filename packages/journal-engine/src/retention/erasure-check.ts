// Decides whether an erasure can keep its promise, and on which nodes the old files will stay for now. Pure.

import type { DelayedNode, ErasureCheck, ErasureRefusal } from '@robustmq/storage-adapter/internal';
import type { DiskReport } from '../disk/node-disk-set.js';
import { countLive, countNodes, type NodeView } from '../model/replica-placement.js';
import { type Segment, sizeOf } from '../segment/segment.js';
import type { ShardLog } from '../shard/shard-log.js';

interface ShardResources {
  /** The disks of the cluster. */
  readonly disks: readonly NodeView[];
  /** The number of nodes that must store a rewritten segment. */
  readonly quorum: number;
  /** The bytes that can be written before the fullest disk rejects appends. */
  readonly spareBytes: number;
}

/** Twice the size, because a follower may not have deleted the previous segment's old file yet. */
export const spaceToRewrite = (segments: readonly Segment[]): number => 2 * sizeOf(segments);

export function checkShard(log: ShardLog, { disks, quorum, spareBytes }: ShardResources): Partial<ErasureCheck> {
  const { id: shard, segments, config, isReplicated } = log;
  const refusals: ErasureRefusal[] = [];
  if (segments.some(({ tier }) => tier !== undefined)) refusals.push({ kind: 'tiered-storage' });
  const live = countNodes(disks.flatMap(({ standing, replica }) => (standing === 'live' ? replica : [])));
  const isAway = ({ isLocal, bytes, holders }: Segment) => !isLocal && bytes > 0 && countLive(holders, disks) === 0;
  if (isReplicated && (live < quorum || segments.some(isAway))) refusals.push({ kind: 'no-quorum', shard });
  const merges = config.cleanup === 'compact' ? [segments] : segments.map((segment) => [segment]);
  const neededBytes = merges.reduce((most, merged) => Math.max(most, spaceToRewrite(merged)), 0);
  if (neededBytes > spareBytes) refusals.push({ kind: 'no-space', shard, neededBytes, freeBytes: spareBytes });
  const fileEnds = segments.filter(({ state, isEmpty }) => state === 'closed' && !isEmpty).map((one) => one.endOffset);
  return { refusals, shards: [{ shard, bytes: sizeOf(segments), fileEnds }] };
}

/** Names the nodes that delete no files, or cannot replace their WAL. */
export function delayedPeers(disks: readonly NodeView[]): DelayedNode[] {
  return disks.flatMap(({ replica: { node }, standing, full, hangs }): DelayedNode[] => {
    if (!disks.some((one) => one.replica.node === node && one.standing === 'live')) return [{ node, reason: 'down' }];
    if (standing !== 'live' || hangs === 'now') return [{ node, reason: 'disk-failed' }];
    return full && !hangs ? [{ node, reason: 'disk-full' }] : [];
  });
}

/** Like delayedPeers(). A standalone node reports no disks to the metadata. */
export function delayedSelf(node: number, disks: readonly DiskReport[]): DelayedNode[] {
  return disks.flatMap(({ status: { kind } }) =>
    kind === 'writable' ? [] : { node, reason: kind === 'failed' ? 'disk-failed' : 'disk-full' },
  );
}
