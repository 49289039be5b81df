// Decides whether a replicated shard needs a new writer, and selects it. Pure.

import { bestConnected, cutOffFrom } from '../model/broken-links.js';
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
  if (isLive && writer.mode === 'serves' && !mustLeave && !isPartitioned)
    return canWrite ? betterConnected(writer, reached, holders, nodes) : undefined;
  // If a node cannot reach a peer, the peer probably cannot reach the node either, even if no report says so yet.
  const linked = bestConnected(reached.length > 0 ? reached : serving, nodes);
  const connected = linked.filter(({ isUnreached, missesOthers }) => !isUnreached && !missesOthers);
  const staying = connected.length > 0 ? connected : linked;
  // Prefer nodes that are not draining, or the shard would have to move again.
  const target = placeWriter(holders, staying) ?? placeReplacement([], staying) ?? placeWriter(holders, fit);
  const isBetter = target && (!isLive || viewOf(nodes, target.node)?.mode === 'serves');
  return isBetter ? target : undefined;
}

/** Returns a candidate with fewer broken links than the writer. A takeover needs the holders, so it must reach as many. */
function betterConnected(
  writer: NodeView,
  candidates: readonly NodeView[],
  holders: readonly Replica[],
  nodes: readonly NodeView[],
): Replica | undefined {
  const best = bestConnected([writer, ...candidates], nodes);
  if (best.includes(writer)) return undefined;
  const missed = ({ replica }: NodeView) =>
    holders.filter(({ node }) => cutOffFrom(replica.node, nodes).has(node)).length;
  const able = best.filter((candidate) => missed(candidate) <= missed(writer));
  return placeWriter(holders, able) ?? placeReplacement([], able);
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
