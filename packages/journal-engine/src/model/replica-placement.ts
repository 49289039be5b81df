// Selects the disks for new segments and replicas. Pure and deterministic.
//
// Invariants:
//   - A node never holds two replicas of a segment, even if it has several disks.
//   - New replicas go to live nodes only. With too few live nodes the replica set is smaller, and it grows with the
//     next segment.
//   - Replicas are spread across zones as evenly as the usable nodes allow. A node without a zone is a zone of its own.
//   - Nearly full nodes are chosen last, unless their zone needs a replica. Draining and full nodes are chosen only if
//     a quorum needs them. The same holds for nodes that have a broken link with the writer.
//   - A replica set is always large enough to form a quorum.

import { assert } from '@robustmq/stdx/assert';
import { createPrng } from '@robustmq/stdx/prng';
import { asSeenFrom } from './broken-links.js';
import type { NodeMode, Replica } from './meta-records.js';
import { ackQuorum } from './quorum.js';

/** The free space and load of a disk. */
export interface DiskCapacity {
  readonly freeBytes: number;
  /** The number of open segments on the disk. */
  readonly open: number;
}

/** The known state of a disk and its node. */
export interface NodeView extends DiskCapacity {
  readonly replica: Replica;
  /** The disk's last known directory, for messages. */
  readonly directory?: string;
  readonly standing: 'live' | 'gone';
  readonly mode: NodeMode;
  readonly zone?: string | undefined;
  /** See JournalNodeRecord for these two. */
  readonly leftAlone?: 'goes on' | undefined;
  readonly waitsForPeer?: true | undefined;
  /** The number of shards that the node writes. */
  readonly leads: number;
  /** Set if the disk currently accepts no records, because it is full or hung. */
  readonly full?: true | undefined;
  readonly hangs?: 'now' | 'before' | undefined;
  /** Set if a journal client cannot reach this node. */
  readonly isUnreached?: true;
  /** Set if the journal client on this node cannot reach another node. */
  readonly missesOthers?: true;
  /** See LiveRecord.unreachable. */
  readonly unreachable?: readonly number[];
  /** Set if the node is down and peers should not wait for it (JournalNodeRecord.isAway). */
  readonly isAway?: true | undefined;
}

/** Free space is compared in steps of this size, so that small differences do not outweigh the shard count. */
const SPACE_STEP_BYTES = 4 * 1024 ** 3;
/**
 * A disk with less free space gets new segments only as a last resort. The disk needs its remaining space for its WAL
 * and open segments.
 */
export const NEARLY_FULL_BYTES = 2 * 1024 ** 3;

/** A number selects nodes by rendezvous hashing. `ring` selects the nodes whose ids follow the writer's. */
export type PlacementSeed = number | 'ring';

/**
 * Returns up to `count` disks: the writer's disk first, then the best of the others. Returns undefined if they cannot
 * form a quorum. A `seed` selects nodes regardless of their load, which is even and repeatable.
 */
export function placeSegment(
  writer: Replica,
  nodes: readonly NodeView[],
  count: number,
  seed?: PlacementSeed,
): readonly Replica[] | undefined {
  assert(count > 0, 'a segment has at least one replica');
  const isOther = ({ replica, standing }: NodeView) => replica.node !== writer.node && standing === 'live';
  const order = seed === 'ring' ? byRing(writer.node) : seed === undefined ? byFitness : byHash(seed);
  const ranked = onePerNode(asSeenFrom(writer.node, nodes).filter(isOther)).sort(order);
  const spread = spreadAcrossZones(ranked.filter(isUsable), viewsOf([writer], nodes), count - 1);
  const others = [...spread, ...ranked.filter((view) => !isUsable(view))];
  const needed = ackQuorum(count) - 1;
  const chosen = others.slice(0, count - 1).filter((view, at) => isUsable(view) || at < needed);
  if (chosen.length < needed) return undefined; // too few for a quorum
  const set = [writer, ...chosen.map(({ replica }) => replica)];
  assert(countNodes(set) === set.length, 'the replicas are on distinct nodes');
  return set;
}

/** Picks up to `count` candidates to join `holders`. Each is the first one in a zone with the fewest replicas. */
export function spreadAcrossZones(
  candidates: readonly NodeView[],
  holders: readonly NodeView[],
  count: number,
): NodeView[] {
  const left = [...candidates];
  const set = [...holders];
  while (set.length < holders.length + count && left.length > 0) {
    const counts = left.map((candidate) => countInZone(candidate, set));
    set.push(...left.splice(counts.indexOf(Math.min(...counts)), 1));
  }
  return set.slice(holders.length);
}

/** Counts the other nodes of `set` that are in the zone of the given disk. */
export function countInZone({ zone, replica }: NodeView, set: readonly NodeView[]): number {
  return zone === undefined ? 0 : set.filter((one) => one.zone === zone && one.replica.node !== replica.node).length;
}

/** Returns 0 if all replicas are in distinct zones, and a higher number the less evenly they are spread. */
export function zoneOverlap(replicas: readonly Replica[], nodes: readonly NodeView[]): number {
  const set = viewsOf(replicas, nodes);
  return set.reduce((sum, view) => sum + countInZone(view, set), 0);
}

/** Returns the state of those disks that are registered. */
export function viewsOf(replicas: readonly Replica[], nodes: readonly NodeView[]): NodeView[] {
  return replicas.flatMap((replica) => nodes.find((view) => isSameDisk(view.replica, replica)) ?? []);
}

/** Returns whether the disk accepts new replicas. */
export function isUsable({ standing, mode, full }: NodeView): boolean {
  return standing === 'live' && mode === 'serves' && !full;
}

/** Counts the replicas on live nodes that are not draining. */
export function countReliable(replicas: readonly Replica[], nodes: readonly NodeView[]): number {
  return countLive(
    replicas,
    nodes.filter(({ mode }) => mode === 'serves'),
  );
}

/** Counts the replicas on live disks. */
export function countLive(replicas: readonly Replica[], nodes: readonly NodeView[]): number {
  const isLive = (replica: Replica) =>
    nodes.some((view) => view.standing === 'live' && isSameDisk(view.replica, replica));
  return replicas.filter(isLive).length;
}

/** Counts the replicas whose disks are still registered, whether live or not. */
export function countRegistered(replicas: readonly Replica[], nodes: readonly NodeView[]): number {
  return replicas.filter((replica) => isRegistered(replica, nodes)).length;
}

/** Counts the replicas whose disks are live or expected to return. */
export function countExpected(replicas: readonly Replica[], nodes: readonly NodeView[]): number {
  return replicas.filter((replica) => !hasLeft(replica, nodes)).length;
}

/**
 * Returns whether the disk is not expected to return. That is the case if any of these holds:
 *   - The disk is unregistered.
 *   - Its node has the `isAway` flag.
 *   - Its node was drained and is down.
 */
export function hasLeft(replica: Replica, nodes: readonly NodeView[]): boolean {
  const view = nodes.find((one) => isSameDisk(one.replica, replica));
  return view === undefined || view.isAway === true || (view.standing === 'gone' && view.mode === 'drains');
}

const isRegistered = (replica: Replica, nodes: readonly NodeView[]) =>
  nodes.some((view) => isSameDisk(view.replica, replica));

/**
 * Returns the disks from `chosen` that extend a replica set to `count`. Prefers nodes without a disk in the set. If a
 * disk in the set has failed or was replaced, another disk of the same node may be added.
 */
export function placeAdded(
  set: readonly Replica[],
  {
    chosen,
    known,
    count,
  }: { readonly chosen: readonly Replica[]; readonly known: readonly NodeView[]; readonly count: number },
): readonly Replica[] {
  assert(set.length <= count, 'a replica set does not exceed its target size');
  const onNodeOf = ({ node }: Replica) => set.filter((replica) => replica.node === node);
  const isNew = (replica: Replica) => onNodeOf(replica).length === 0;
  const fit = chosen.filter((replica) => countLive(onNodeOf(replica), known) === 0);
  return [...fit.filter(isNew), ...fit.filter((replica) => !isNew(replica))].slice(0, count - set.length);
}

/**
 * Selects a disk for a missing replica, on a live, non-draining node that holds no replica yet. Avoids the zones of the
 * holders that are `staying`.
 */
export function placeReplacement(
  holders: readonly Replica[],
  nodes: readonly NodeView[],
  staying: readonly NodeView[] = [],
): Replica | undefined {
  const taken = new Set(holders.map(({ node }) => node));
  const fit = nodes.filter(
    ({ replica, standing, mode }) => !taken.has(replica.node) && standing === 'live' && mode === 'serves',
  );
  return spreadAcrossZones(onePerNode(fit).sort(byFitness), staying, 1)[0]?.replica;
}

/**
 * Selects a new writer from the live holders of the shard's newest segment. Picks the node that writes the fewest
 * shards.
 */
export function placeWriter(holders: readonly Replica[], nodes: readonly NodeView[]): Replica | undefined {
  const fit = nodes.filter(
    ({ replica, standing }) => standing === 'live' && holders.some((holder) => isSameDisk(holder, replica)),
  );
  return fit.sort((a, b) => a.leads - b.leads || a.replica.node - b.replica.node)[0]?.replica;
}

/** Returns the number of non-draining nodes if all of them have `leftAlone: 'goes on'`, otherwise undefined. */
export function countNodesWithContinuePolicy(
  nodes: readonly { readonly node: number; readonly mode?: NodeMode; readonly leftAlone?: 'goes on' | undefined }[],
): number | undefined {
  const staying = nodes.filter(({ mode }) => mode !== 'drains');
  if (staying.length === 0 || staying.some(({ leftAlone }) => leftAlone !== 'goes on')) return undefined;
  return new Set(staying.map(({ node }) => node)).size;
}

/**
 * Returns the target replica count for a shard with replication factor `wanted`. If all nodes have `leftAlone: 'goes
 * on'`, the target is capped at the number of nodes. The cap is never below two.
 */
export function targetReplicaCount(wanted: number, goingOnAlone: number | undefined): number {
  return goingOnAlone === undefined ? wanted : Math.min(wanted, Math.max(goingOnAlone, 2));
}

export function countNodes(disks: readonly Replica[]): number {
  return new Set(disks.map(({ node }) => node)).size;
}

export function isSameDisk(a: Replica, b: Replica): boolean {
  return a.node === b.node && a.incarnation === b.incarnation;
}

/** Returns the share of the free space that one more segment would get, in bytes. */
export function spacePerSegment({ freeBytes, open }: DiskCapacity): number {
  return freeBytes / (open + 1);
}

/** Returns the disk with the most space per open segment. */
export function withMostSpace<Disk extends DiskCapacity>(disks: readonly Disk[]): Disk | undefined {
  return disks.reduce<Disk | undefined>(
    (best, disk) => (best && spacePerSegment(best) >= spacePerSegment(disk) ? best : disk),
    undefined,
  );
}

/** Returns the best disk of each node. */
export function onePerNode(disks: readonly NodeView[]): NodeView[] {
  const nodes = [...new Set(disks.map(({ replica }) => replica.node))];
  return nodes.flatMap((node) => {
    const own = disks.filter(({ replica }) => replica.node === node);
    const best = Math.min(...own.map(rank));
    return withMostSpace(own.filter((disk) => rank(disk) === best)) ?? [];
  });
}

/** Orders disks by rank, then free space, then shard count, and finally node id, which makes the order total. */
function byFitness(a: NodeView, b: NodeView): number {
  return (
    rank(a) - rank(b) ||
    Math.floor(b.freeBytes / SPACE_STEP_BYTES) - Math.floor(a.freeBytes / SPACE_STEP_BYTES) ||
    a.leads - b.leads ||
    a.replica.node - b.replica.node
  );
}

function byHash(seed: number): (a: NodeView, b: NodeView) => number {
  const weight = ({ replica }: NodeView): number => createPrng(`${seed}/${replica.node}`).next();
  return (a, b) => rank(a) - rank(b) || weight(a) - weight(b);
}

function byRing(writer: number): (a: NodeView, b: NodeView) => number {
  const wraps = ({ replica }: NodeView): number => Number(replica.node < writer);
  return (a, b) => rank(a) - rank(b) || wraps(a) - wraps(b) || a.replica.node - b.replica.node;
}

function rank({ standing, mode, freeBytes, full }: NodeView): number {
  if (standing === 'gone') return 4;
  if (full) return 3;
  if (mode === 'drains') return 2;
  return freeBytes < NEARLY_FULL_BYTES ? 1 : 0;
}
