// Runs the replicated shards that this node writes: their quorum writers, the push streams, and segment rolls.
//
// Invariants:
//   - Before a segment is closed, its writer freezes, which stops all commits. The segment ends at the committed end of
//     that moment. The transaction that closes the segment also opens the next segment, and no append is acknowledged
//     in between.
//   - A freeze starts only right after the metadata service has responded to a request. It ends only when the closing
//     transaction succeeds or fails with FENCED.
//   - A segment rolls as soon as another replica set has more disks on live, non-draining nodes, even if the shard is
//     idle. Otherwise an idle shard would stay under-replicated until the next node fails. Full disks do not count.
//   - A segment also rolls if one of its disks has left the cluster, because that disk could not vote in the next
//     takeover.
//   - A shard's replication factor changes only in the transaction that opens a segment. A takeover therefore applies
//     the same quorum as the segment's writer did.
//   - A segment rolls for size or age only once it has a committed record. Otherwise a record that is slow to write
//     would be resent in one new segment after another, and would never commit.

import { assert } from '@robustmq/stdx/assert';
import { Backoff } from '@robustmq/stdx/backoff';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import type { Prng } from '@robustmq/stdx/prng';
import type { ShardId } from '@robustmq/storage-adapter';
import { asSeenFrom } from '../model/broken-links.js';
import { JournalError } from '../model/errors.js';
import type { Replica, SegmentRecord } from '../model/meta-records.js';
import { type PlacedShard, shouldRelocate } from '../model/open-segment-placement.js';
import { isLate } from '../model/process-pause-detection.js';
import {
  countLive,
  countReliable,
  hasLeft,
  isSameDisk,
  isUsable,
  type NodeView,
  onePerNode,
  placeSegment,
} from '../model/replica-placement.js';
import type { ReplicaTransport, SegmentKey } from '../model/replica-transport.js';
import type { NodeListCache } from '../registry/node-list-cache.js';
import type { ReplicaClient } from '../replica/replica-client.js';
import { Segment } from '../segment/segment.js';
import type { HomeDisk, OpenShardHandles, ShardHandle } from '../shard/open-shard-handles.js';
import type { ShardLog } from '../shard/shard-log.js';
import { PeerPushStream } from './peer-push-stream.js';
import { QuorumWriter } from './quorum-writer.js';
import { type RollLimits, retryDelayMs } from './slow-replica-roll-policy.js';

export interface ReplicatorOptions extends RollLimits {
  readonly followerCheckIntervalMs: number;
  readonly closeGraceMs: number;
  readonly spareReplicaDelayMs: number;
}

export interface ReplicatorDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly prng: Prng;
  readonly shards: OpenShardHandles;
  readonly access: ReplicaClient;
  readonly directory: NodeListCache;
  readonly transport: ReplicaTransport;
  /** Called when a segment has been closed. */
  readonly closed: (handle: ShardHandle) => void;
  /** Returns whether shards should move off this disk. */
  readonly shouldLeave: (disk: HomeDisk) => boolean;
  /** Called when this node no longer writes the shard. */
  readonly deposed: (handle: ShardHandle) => void;
  /** Called when a stream to a peer ends. */
  readonly peerEnded: () => void;
  /** Called repeatedly while a follower does not acknowledge. */
  readonly onSilent: (node: number) => void;
}

/**
 * If a segment still has a quorum, it rolls to a better replica set only while at most this many bytes are in flight.
 * In-flight bytes must be resent after the roll.
 */
const MOVED_BYTES_MAX = 1024 * 1024;
/**
 * Maximum concurrent rolls to a better replica set. Each needs transactions, and a node may write thousands of shards.
 */
const MOVES_MAX = 16;
/** Poll interval while a frozen segment waits for its last acknowledgements. */
const CLOSE_POLL_MS = 5;

interface NextSegment {
  readonly replicas: readonly Replica[];
  readonly replication: number;
}

/** What follows from a node list. It is cached until the list is reloaded. */
interface Placements {
  readonly nodes: readonly NodeView[];
  readonly writable: readonly NodeView[];
  /** By disk, replica count and seed. */
  readonly placements: Map<string, readonly Replica[] | undefined>;
  /** The segments for which there is no better replica set. */
  readonly wellPlaced: WeakSet<Segment>;
}

function placementsAmong(nodes: readonly NodeView[], writer: number): Placements {
  return {
    nodes,
    writable: asSeenFrom(writer, nodes).filter(isWritable),
    placements: new Map(),
    wellPlaced: new WeakSet(),
  };
}

/** Holds a QuorumWriter for each replicated shard that this node writes. */
export class Replicator {
  readonly #options: ReplicatorOptions;
  readonly #deps: ReplicatorDeps;
  readonly #quorums = new Map<ShardLog, QuorumWriter>();
  readonly #pushes = new Map<string, PeerPushStream>();
  readonly #rolling = new Set<QuorumWriter>();
  /** The writers that roll as soon as their segment has a committed record. */
  readonly #due = new WeakSet<QuorumWriter>();
  /** The writers whose delayed roll has already been logged. */
  readonly #loggedDelay = new WeakSet<QuorumWriter>();
  /** The consecutive rolls of each writer to the same failing followers, and the time of the last. */
  readonly #retries = new WeakMap<QuorumWriter, { readonly count: number; readonly atMs: number }>();
  /** The shards queued to roll to a better replica set. */
  #toMove: ShardHandle[] = [];
  #moving = 0;
  #placed = placementsAmong([], 0);
  #timer: Timer | undefined;
  #stopped = false;
  rolls = 0;

  constructor(options: ReplicatorOptions, deps: ReplicatorDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  get quorums(): Iterable<QuorumWriter> {
    return this.#quorums.values();
  }

  /** The number of this node's shards whose open segment is known to be under-replicated. */
  get degraded(): number {
    const nodes = this.#deps.directory.known;
    const isDegraded = (quorum: QuorumWriter) =>
      quorum.isUnderReplicated || countReliable(quorum.replicas, nodes) < quorum.replication;
    return [...this.#quorums.values()].filter(isDegraded).length;
  }

  get pushes(): Iterable<PeerPushStream> {
    return this.#pushes.values();
  }

  /** The nodes to which the link is too slow for the batches that wait. */
  get slowNodes(): number[] {
    return [...this.#pushes.values()].flatMap(({ isSlow, to }) => (isSlow ? to.node : []));
  }

  /** Returns when the shard's replication last made progress, or undefined if this node does not replicate it. */
  progressOf(shard: string): number | undefined {
    const handle = this.#deps.shards.find(shard as ShardId); // an invalid name has no handle
    return handle && this.#quorums.get(handle.log)?.progressMs;
  }

  start(): void {
    this.#schedule({ isIdle: false });
  }

  #schedule({ isIdle }: { readonly isIdle: boolean }): void {
    const { clock } = this.#deps;
    const delayMs = this.#options.followerCheckIntervalMs * (isIdle ? 2 : 1);
    const dueMs = clock.now() + delayMs;
    const check = (): void => {
      if (isLate(clock, dueMs)) for (const quorum of this.#quorums.values()) quorum.onProcessPause();
      const found = this.#checkWriters();
      if (!this.#stopped) this.#schedule(found);
    };
    this.#timer = clock.setTimer(delayMs, check, 'aligned');
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
    for (const quorum of this.#quorums.values()) quorum.stop();
    for (const push of this.#pushes.values()) push.close();
  }

  /**
   * Starts writing the shard to the replicas of its open segment. Returns `deposed` if another node has already fenced
   * the segment. The shard is then taken over again if it is still assigned to this node.
   */
  lead({ log, disk, registration }: ShardHandle, replicas: readonly Replica[]): 'leads' | 'deposed' {
    const { clock } = this.#deps;
    const { replication = replicas.length } = registration.current.record;
    assert(
      replicas.some((replica) => isSameDisk(replica, disk.replica)),
      'the writer holds a replica of its segment',
    );
    const local = disk.store.lead(log.active);
    if (!local) {
      this.#deposed(log);
      return 'deposed';
    }
    const quorum = new QuorumWriter(
      { log, local, replicas, replication },
      {
        clock,
        writer: disk.writer,
        self: disk.replica,
        limits: this.#options,
        pushTo: (replica) => this.#pushTo(replica),
        logCommit: (replica) => disk.store.logCommit(replica),
        deposed: () => this.#deposed(log),
      },
    );
    local.writer = quorum;
    log.commits.replicateBy(quorum);
    assert(!this.#quorums.has(log), 'a shard has one writer on this node');
    this.#quorums.set(log, quorum);
    return 'leads';
  }

  /** Voluntarily stops writing a shard. */
  resign(log: ShardLog): void {
    this.#quorums.get(log)?.depose();
  }

  /**
   * Rolls a non-empty open segment for its size or age. Resolves when the roll has completed, failed or been deferred.
   */
  async roll(handle: ShardHandle): Promise<void> {
    const quorum = this.#quorums.get(handle.log);
    if (quorum?.hasCommitted) await this.#roll(handle, isBegun);
    else if (quorum && isBegun(quorum)) this.#due.add(quorum);
  }

  /** Rolls the segment, even if it is empty. Does nothing unless this node writes it. */
  async rollSegment({ shardUid, epoch }: SegmentKey): Promise<void> {
    const isWanted = ({ segment }: QuorumWriter) => segment.shardUid === shardUid && segment.epoch === epoch;
    const [log] = [...this.#quorums].find(([, quorum]) => isWanted(quorum)) ?? [];
    const handle = log && this.#deps.shards.handleOf(log);
    if (handle) await this.#roll(handle, isWanted);
  }

  async #roll(
    handle: ShardHandle,
    isWorthIt: (quorum: QuorumWriter, replicas: readonly Replica[]) => boolean,
  ): Promise<void> {
    const quorum = this.#quorums.get(handle.log);
    if (quorum?.state !== 'open' || this.#rolling.has(quorum)) return;
    this.#rolling.add(quorum);
    try {
      const replication = this.#nextFactor(quorum);
      // The metadata service has just responded, so the freeze will be short.
      const replicas = await this.#deps.directory.place(handle.disk.replica, replication, placed(handle.log));
      const isCurrent = replication === this.#nextFactor(quorum);
      if (replicas && isCurrent && isWorthIt(quorum, replicas))
        await this.#rollTo(handle, quorum, { replicas, replication });
    } catch (error) {
      this.#logDelay(quorum, handle.log, `a segment roll is delayed: ${errorMessage(error)}`);
    } finally {
      this.#rolling.delete(quorum);
    }
  }

  /** A higher factor waits for all its nodes. With fewer, its larger quorum could tolerate fewer failures than now. */
  #nextFactor({ replication }: QuorumWriter): number {
    const { directory } = this.#deps;
    const { replicationFactor: target = replication } = directory.policy;
    if (target <= replication) return target;
    return onePerNode(directory.known.filter(isUsable)).length >= directory.plannedFor(target) ? target : replication;
  }

  async #rollTo(handle: ShardHandle, quorum: QuorumWriter, { replicas, replication }: NextSegment): Promise<void> {
    const { log, disk } = handle;
    quorum.freeze();
    await this.#settle(quorum);
    if (quorum.state === 'deposed') return;
    const closed = quorum.closedRecord();
    const open = await this.#change(handle, quorum, closed, { replicas, replication });
    if (!open) return;
    const old = quorum.segment;
    old.close(closed);
    old.noteHolders(closed.replicas.filter((replica) => !isSameDisk(replica, disk.replica)));
    const next = new Segment({ shardUid: log.uid, epoch: open.epoch, generation: 0 }, open.base);
    const local = disk.store.lead(next);
    if (!local) {
      disk.store.find(old)?.becomeCopy(); // the closed replica is retained
      quorum.depose();
      return;
    }
    local.writer = quorum;
    const isEmpty = closed.end === closed.base;
    const before = quorum.replicas.filter((replica) => !isSameDisk(replica, disk.replica));
    if (isEmpty) disk.store.forget(old);
    quorum.continueIn(local, replicas, replication);
    this.#due.delete(quorum);
    this.#loggedDelay.delete(quorum);
    this.rolls++;
    if (isEmpty) return;
    this.#deps.access.notify(before, { kind: 'close', shardUid: log.uid, record: closed });
    this.#deps.closed(handle);
  }

  /** Logs a delayed roll once, however often it is retried. */
  #logDelay(quorum: QuorumWriter, { id: shard }: ShardLog, what: string): void {
    if (this.#loggedDelay.has(quorum)) return;
    this.#loggedDelay.add(quorum);
    this.#deps.logger.warn({ shard }, what);
  }

  /**
   * Waits until the local disk has all committed batches. Gives followers closeGraceMs to catch up, which avoids a
   * repair.
   */
  async #settle(quorum: QuorumWriter): Promise<void> {
    const untilMs = this.#deps.clock.now() + this.#options.closeGraceMs;
    while (quorum.state === 'frozen' && quorum.completeness !== 'complete') {
      if (quorum.completeness === 'waits for followers' && this.#deps.clock.now() >= untilMs) return;
      await pause(this.#deps.clock, CLOSE_POLL_MS);
    }
  }

  /**
   * Closes the segment and opens the next one in the metadata. Returns the new record, or undefined if this node no
   * longer writes the shard.
   */
  async #change(
    { log, registration }: ShardHandle,
    quorum: QuorumWriter,
    closed: SegmentRecord,
    { replicas, replication }: NextSegment,
  ): Promise<SegmentRecord | undefined> {
    const backoff = new Backoff({ firstMs: 50, longestMs: 2_000 }, this.#deps.prng);
    const isEmpty = closed.end === closed.base;
    let open: SegmentRecord | undefined;
    while (!this.#stopped && quorum.state === 'frozen' && !log.isDeleted) {
      try {
        await registration.change((record) => {
          if (record.epoch === open?.epoch) return undefined; // already applied, but the response was lost
          const epoch = record.epoch + 1;
          open = { epoch, state: 'open', base: closed.end ?? closed.base, generation: 0, replicas };
          const put = isEmpty ? [open] : [closed, open];
          return { to: { ...record, epoch, replication }, put, drop: isEmpty ? [closed] : [], tombstones: [] };
        });
        return quorum.state === 'frozen' ? open : undefined; // the writer may have been deposed meanwhile
      } catch (error) {
        if (error instanceof JournalError && error.code === 'FENCED') quorum.depose();
        else
          this.#logDelay(quorum, log, `closing a segment is waiting for the metadata service: ${errorMessage(error)}`);
      }
      await pause(this.#deps.clock, backoff.nextDelayMs());
    }
    return undefined;
  }

  #checkWriters(): { readonly isIdle: boolean } {
    let isIdle = true;
    const nodes = this.#deps.directory.known;
    if (this.#placed.nodes !== nodes) this.#placed = placementsAmong(nodes, this.#deps.access.node);
    const { writable, placements, wellPlaced } = this.#placed;
    this.#toMove = [];
    for (const [log, quorum] of [...this.#quorums]) {
      const handle = this.#deps.shards.handleOf(log);
      if (!handle) continue;
      if (this.#deps.shouldLeave(handle.disk)) {
        quorum.depose(); // another local disk or another node takes over
        continue;
      }
      if (wellPlaced.has(quorum.segment) && quorum.isIdle && !this.#due.has(quorum)) continue;
      isIdle = false;
      const count = this.#deps.directory.copiesFor(this.#nextFactor(quorum));
      const seed = this.#deps.directory.seedFor(placed(log));
      const { replica } = handle.disk;
      const cacheKey = `${replica.incarnation}/${count}/${seed}`;
      if (!placements.has(cacheKey)) placements.set(cacheKey, placeSegment(replica, nodes, count, seed));
      const replicas = placements.get(cacheKey);
      if (this.#checkFollowers(quorum, replicas ?? [], writable) === 'roll') void this.#roll(handle, isBegun);
      else if (this.#due.has(quorum) && quorum.hasCommitted) void this.roll(handle);
      else if (replicas && this.#isBetter(log, quorum, replicas)) this.#toMove.push(handle);
      else if (quorum.isIdle) wellPlaced.add(quorum.segment);
    }
    this.#moveNext();
    for (const [name, push] of this.#pushes) {
      if (!push.isIdle) continue;
      push.close();
      this.#pushes.delete(name);
    }
    return { isIdle };
  }

  /** `next` is the replica set that a new segment would get. */
  #checkFollowers(quorum: QuorumWriter, next: readonly Replica[], writable: readonly NodeView[]): 'stay' | 'roll' {
    const nowMs = this.#deps.clock.now();
    const verdict = quorum.checkFollowers(countLive(next, writable));
    const { failingNodes: failing } = quorum;
    const { count = 0, atMs = nowMs } = this.#retries.get(quorum) ?? {};
    for (const node of failing) this.#deps.onSilent(node);
    if (failing.length === 0 && nowMs - atMs > 2 * this.#options.followerTimeoutMs && quorum.isOnAllFollowers)
      this.#retries.delete(quorum);
    if (verdict === 'stay' || this.#rolling.has(quorum)) return 'stay';
    const hasQuorum = quorum.replicas.length - failing.length >= quorum.needed;
    if (!hasQuorum || !next.every((replica) => quorum.replicas.some((one) => isSameDisk(one, replica)))) return 'roll';
    // This roll would only retry the same followers, and would resend the batch in transfer from its first byte.
    if (quorum.isCommittingSlowly) return 'stay';
    if (nowMs - atMs < retryDelayMs(count, this.#options)) return 'stay';
    this.#retries.set(quorum, { count: count + 1, atMs: nowMs });
    return 'roll';
  }

  /** Returns whether `replicas` has more usable disks than the current set, or suits the zones or the policy better. */
  #isBetter(log: ShardLog, quorum: QuorumWriter, replicas: readonly Replica[]): boolean {
    const nodes = asSeenFrom(this.#deps.access.node, this.#deps.directory.known);
    // If the current set has lost its quorum, any new set is better, because placement always provides a quorum.
    if (countLive(quorum.replicas, nodes) < quorum.needed) return true;
    const writable = nodes.filter(isWritable);
    const isBetter =
      countReliable(replicas, writable) > countReliable(quorum.replicas, writable) ||
      quorum.replicas.some((replica) => hasLeft(replica, nodes)) ||
      this.#nextFactor(quorum) !== quorum.replication ||
      shouldRelocate(quorum.replicas, replicas, nodes, this.#deps.directory.seedFor(placed(log)));
    return isBetter && quorum.lagBytes <= MOVED_BYTES_MAX;
  }

  #moveNext(): void {
    assert(this.#moving >= 0, 'the count of running rolls is not negative');
    while (this.#moving < MOVES_MAX && !this.#stopped) {
      const next = this.#toMove.shift();
      if (!next) return;
      this.#moving++;
      const isWorthIt = (quorum: QuorumWriter, replicas: readonly Replica[]) =>
        this.#isBetter(next.log, quorum, replicas);
      void this.#roll(next, isWorthIt).finally(() => {
        this.#moving--;
        this.#moveNext();
      });
    }
  }

  #deposed(log: ShardLog): void {
    this.#quorums.delete(log);
    const handle = this.#deps.shards.handleOf(log);
    if (!handle) return;
    this.#deps.shards.remove(handle);
    this.#deps.deposed(handle);
  }

  #pushTo(replica: Replica): PeerPushStream {
    const name = `${replica.node}/${replica.incarnation}`;
    const known = this.#pushes.get(name);
    if (known) return known;
    const { clock, transport, prng } = this.#deps;
    const push = new PeerPushStream(replica, {
      clock,
      transport,
      backoff: new Backoff({ firstMs: 50, longestMs: 1_000 }, prng),
      ended: this.#deps.peerEnded,
    });
    this.#pushes.set(name, push);
    return push;
  }
}

function isWritable({ full }: NodeView): boolean {
  return !full;
}

function isBegun({ sentBytes }: QuorumWriter): boolean {
  return sentBytes > 0;
}

const placed = ({ id, uid }: ShardLog): PlacedShard => ({ name: id, uid });
