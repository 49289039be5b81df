// Decides whether a replicated shard needs a new writer, and selects it. Pure.

import type { Replica, SegmentRecord, ShardRecord } from '../model/meta-records.js';
import { ackQuorum } from '../model/quorum.js';
import { countNodes, isSameDisk, type NodeView, placeReplacement, placeWriter } from '../model/replica-placement.js';

/** Returns the next writer, or undefined if the current writer can stay or no other node is available. */
export function selectWriter(
  record: Pick<ShardRecord, 'writer' | 'replication'>,
  newest: Pick<SegmentRecord, 'replicas'> | undefined,
  nodes: readonly NodeView[],
): Replica | undefined {
  const writer = record.writer && viewOf(nodes, record.writer.node);
  const others = nodes.filter(({ replica }) => replica.node !== record.writer?.node);
  const peersWithSpace = others.filter(hasSpace);
  // A full disk accepts no replicas, so a move helps only if a quorum of nodes has space. Otherwise appends would hang
  // after the move instead of failing. Draining nodes count towards the quorum.
  const withSpace = countNodes(nodes.filter(hasSpace).map(({ replica }) => replica));
  const canWrite = peersWithSpace.length > 0 && withSpace >= ackQuorum(record.replication ?? 1);
  const isLive = writer?.standing === 'live';
  // Find the disk that the writer uses. It is the first replica of the newest segment.
  const home = nodes.find(({ replica }) => replica.node === record.writer?.node && isFirst(newest, replica));
  // A shard stays on a disk that has recovered from a hang. Otherwise, once every disk had hung, shards would keep
  // moving back and forth.
  const mustLeave = canWrite && (home?.hangs === 'now' || (writer?.full && writer.hangs !== 'before'));
  const fit = canWrite ? peersWithSpace : others; // a read-only writer is better than none
  const holders = newest?.replicas ?? [];
  const serving = fit.filter(({ mode }) => mode === 'serves');
  const reached = serving.filter(({ isUnreached }) => !isUnreached);
  const isPartitioned = canWrite && writer?.isUnreached && reached.length > 0;
  if (isLive && writer.mode === 'serves' && !mustLeave && !isPartitioned) return undefined;
  // If a node cannot reach a peer, the peer probably cannot reach the node either, even if no report says so yet.
  const connected = reached.filter(({ missesOthers }) => !missesOthers);
  const staying = [connected, reached].find((some) => some.length > 0) ?? serving;
  // Prefer nodes that are not draining, or the shard would have to move again.
  const target = placeWriter(holders, staying) ?? placeReplacement([], staying) ?? placeWriter(holders, fit);
  const isBetter = target && (!isLive || viewOf(nodes, target.node)?.mode === 'serves');
  return isBetter ? target : undefined;
}

function isFirst(segment: Pick<SegmentRecord, 'replicas'> | undefined, disk: Replica): boolean {
  const [first] = segment?.replicas ?? [];
  return first !== undefined && isSameDisk(first, disk);
}

const hasSpace = ({ standing, full }: NodeView): boolean => standing === 'live' && !full;

/** Returns the best disk of the node: a live disk with space, else a live disk, else any disk. */
export function viewOf(nodes: readonly NodeView[], node: number): NodeView | undefined {
  const disks = nodes.filter(({ replica }) => replica.node === node);
  const live = disks.filter(({ standing }) => standing === 'live');
  return live.find(({ full }) => !full) ?? live[0] ?? disks[0];
}
