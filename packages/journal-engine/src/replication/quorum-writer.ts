// Writes a shard's open segment to its replicas and commits the batches that a quorum has stored.
//
// Invariants:
//   - committedBytes is the size that is durable on an acknowledgement quorum of disks (Qa in model/quorum.ts). The
//     local disk counts like any other and may lag. Appends resolve in order, and only once committed.
//   - The local replica's vote reports the exact committedBytes. A takeover that finds less data can thus detect the
//     loss.
//   - A segment has one writer, one epoch and one replica set. Changing any of them starts a new segment.
//   - While `frozen`, nothing is committed or sent, so the end recorded in the metadata is final. Only the metadata
//     response ends the freeze.
//   - `deposed` is permanent. In-flight appends fail with UNKNOWN_OUTCOME.
//   - While the local disk and the same followers commit quickly, the other followers are spares. They get batches
//     together, which saves messages and syncs. If the quorum stalls, a spare is sent the batch after STALL_MS.
//   - A batch is retained until every active follower has it. A follower that lags too far is dropped.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { StorageError } from '@robustmq/storage-adapter';
import { extendDigest } from '../batch/batch-format.js';
import type { Replica, SegmentRecord } from '../model/meta-records.js';
import { ackQuorum, committedOf } from '../model/quorum.js';
import type { SegmentKey } from '../model/replica-transport.js';
import type { LocalReplica, SegmentWriter } from '../replica/local-replica.js';
import { closedRecordAt, type SegmentEnd } from '../segment/closed-segment-metadata.js';
import type { Segment } from '../segment/segment.js';
import type { BatchReplication, StoredBatch, WaitingAppends } from '../shard/pending-batch-types.js';
import type { ShardLog } from '../shard/shard-log.js';
import type { WalBatchWriter } from '../shard/wal-batch-writer.js';
import { type FollowerOwner, FollowerSender } from './follower-sender.js';
import type { PeerPushStream } from './peer-push-stream.js';
import { isFailing, isOverdue, type Moment, type RollLimits, shouldRoll } from './slow-replica-roll-policy.js';

/** A commit that takes longer counts as stalled, and ends the delay of the spare replicas. */
const STALL_MS = 20;

export interface QuorumWriterDeps {
  readonly clock: Clock;
  readonly writer: WalBatchWriter<ShardLog>;
  readonly self: Replica;
  readonly limits: RollLimits & { readonly spareReplicaDelayMs: number };
  readonly pushTo: (replica: Replica) => PeerPushStream;
  /** See ReplicaStore.logCommit(). */
  readonly logCommit: (local: LocalReplica) => void;
  /** Called when this node no longer writes the shard. */
  readonly deposed: (log: ShardLog) => void;
}

/** The segment to write and its replica set. */
export interface QuorumOf {
  readonly log: ShardLog;
  readonly local: LocalReplica;
  readonly replicas: readonly Replica[];
  /** The target number of replicas. */
  readonly replication: number;
}

interface Uncommitted extends WaitingAppends {
  readonly batch: StoredBatch;
  readonly sentMs: number;
}

/** `frozen`: the segment is being closed. `deposed`: another node may write the shard. */
type WriterState = 'open' | 'frozen' | 'deposed';

export class QuorumWriter implements BatchReplication, SegmentWriter, FollowerOwner {
  readonly clock: Clock;
  readonly #log: ShardLog;
  readonly #deps: QuorumWriterDeps;
  #replication: number;
  #state: WriterState = 'open';
  #segment: Segment;
  #local: LocalReplica;
  #replicas: readonly Replica[];
  #followers: readonly FollowerSender[] = [];
  /** The followers that the last commit did not need, if it was quick. */
  #spares: readonly FollowerSender[] = [];
  /** Set while there are spares and uncommitted batches. */
  #stallTimer: Timer | undefined;
  #uncommitted: Uncommitted[] = [];
  /** The batches that followers may still need, in position order. */
  #retained: StoredBatch[] = [];
  #sentBytes = 0;
  #end: SegmentEnd;
  #announcedBytes = 0;
  #committedMs = Number.NEGATIVE_INFINITY;

  constructor({ log, local, replicas, replication }: QuorumOf, deps: QuorumWriterDeps) {
    this.#replication = replication;
    this.#log = log;
    this.#deps = deps;
    this.clock = deps.clock;
    this.#segment = local.segment;
    this.#local = local;
    this.#replicas = replicas;
    this.#end = { bytes: 0, endOffset: local.segment.baseOffset, digest: 0, lastTimestampMs: 0 };
    this.#follow();
  }

  get key(): SegmentKey {
    return this.#segment;
  }

  get segment(): Segment {
    return this.#segment;
  }

  get replicas(): readonly Replica[] {
    return this.#replicas;
  }

  /** The replication factor of the open segment. */
  get replication(): number {
    return this.#replication;
  }

  get sentBytes(): number {
    return this.#sentBytes;
  }

  get committedBytes(): number {
    return this.#end.bytes;
  }

  /** Whether the open segment has a committed record. */
  get hasCommitted(): boolean {
    return this.#end.endOffset > this.#segment.baseOffset;
  }

  get state(): WriterState {
    return this.#state;
  }

  /** Whether every follower has every record and knows that it is committed, so that checkFollowers() has nothing to do. */
  get isIdle(): boolean {
    const isAnnounced = this.#announcedBytes >= this.#sentBytes && this.#retained.length === 0;
    return this.#state === 'open' && isAnnounced && this.#followers.every((follower) => follower.isIdle);
  }

  /** Bytes sent but not committed. */
  get lagBytes(): number {
    return this.#sentBytes - this.#end.bytes;
  }

  /**
   * The acknowledgement quorum, Qa. An undersized replica set uses the quorum of a full set. If it has fewer replicas
   * than that, all of them must acknowledge.
   */
  get needed(): number {
    return Math.min(ackQuorum(this.replication), this.#replicas.length);
  }

  /** When a batch was last committed, or all replicas that the next commit needs came closer to it. */
  get progressMs(): number {
    if (this.#state !== 'open' || this.lagBytes === 0) return this.#committedMs;
    const timeOf = (bytes: number, progressMs: number) =>
      bytes > this.committedBytes ? Number.POSITIVE_INFINITY : progressMs;
    const times = this.#followers.map(({ ackedBytes, progressMs }) => timeOf(ackedBytes, progressMs));
    times.push(timeOf(this.#segment.bytes, Number.NEGATIVE_INFINITY));
    const latestFirst = times.sort((one, other) => Number(one < other) - Number(one > other));
    return Math.max(this.#committedMs, at(latestFirst, this.needed - 1));
  }

  /** Whether nothing was committed for a follower timeout, although a quorum is still receiving the next batch. */
  get isCommittingSlowly(): boolean {
    const sinceMs = this.clock.now() - this.#deps.limits.followerTimeoutMs;
    return this.#committedMs <= sinceMs && this.progressMs > sinceMs;
  }

  get isUnderReplicated(): boolean {
    return this.#followers.some(({ isActive }) => !isActive);
  }

  send(batch: StoredBatch, waiting: WaitingAppends): void {
    if (this.#state === 'deposed') {
      this.#reject(waiting, unknownOutcome(this.#log));
      return;
    }
    assert(batch.segment === this.#segment, 'the batch belongs to the open segment');
    this.#uncommitted.push({ batch, appends: waiting.appends, bytes: waiting.bytes, sentMs: this.clock.now() });
    if (this.#state === 'frozen') return; // the batch moves to the next segment
    this.#retained.push(batch);
    assert(batch.position === this.#sentBytes, 'batches are sent contiguously');
    this.#sentBytes = batch.position + batch.buffer.length;
    this.#deps.writer.write(this.#log, batch, (error) => this.#settledHere(batch, error));
    this.#deps.logCommit(this.#local);
    const { spareReplicaDelayMs, followerTimeoutMs } = this.#deps.limits;
    const delayMs = Math.min(spareReplicaDelayMs, followerTimeoutMs / 4); // the delay counts toward the timeout
    for (const follower of this.#followers) follower.add(batch, this.#spares.includes(follower) ? delayMs : 0);
    this.#watchForStall();
    if (this.#followers.some(({ peerUnackedBytes }) => peerUnackedBytes > this.#deps.limits.followerBytesMax))
      this.#dropOverdue();
  }

  #watchForStall(): void {
    const [oldest] = this.#uncommitted;
    if (oldest === undefined || this.#spares.length === 0) return;
    this.#stallTimer ??= this.clock.setTimer(Math.ceil(oldest.sentMs + STALL_MS - this.clock.now()), () =>
      this.#setSpares([]),
    );
  }

  #setSpares(spares: readonly FollowerSender[]): void {
    for (const follower of this.#spares) if (!spares.includes(follower)) follower.flush();
    this.#spares = spares;
    this.#stallTimer?.cancel();
    this.#stallTimer = undefined;
  }

  *batchesFrom(position: number): Iterable<StoredBatch> {
    let low = 0;
    let high = this.#retained.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (at(this.#retained, middle).position < position) low = middle + 1;
      else high = middle;
    }
    for (let i = low; i < this.#retained.length; i++) yield at(this.#retained, i);
  }

  acknowledged(): void {
    this.#advance();
    this.#trimRetained();
  }

  /** Called when a replica reports a higher epoch, which means that another node has taken over. */
  fenced(): void {
    this.depose();
  }

  /**
   * Stops this writer permanently, because another node may have taken over. In-flight batches have an unknown outcome.
   */
  depose(): void {
    if (this.#state === 'deposed') return;
    this.stop();
    this.#deps.deposed(this.#log);
  }

  /** Stops this writer for a shutdown, without starting a new takeover. In-flight batches have an unknown outcome. */
  stop(): void {
    if (this.#state === 'deposed') return;
    this.#state = 'deposed';
    this.#setSpares([]);
    const error = unknownOutcome(this.#log);
    this.#log.fence(error);
    for (const follower of this.#followers) follower.end();
    for (const waiting of this.#uncommitted) this.#reject(waiting, error);
    this.#uncommitted = [];
    this.#retained = [];
    this.#log.abandon(error);
  }

  producersAtDurableEnd(): Buffer {
    return this.#log.producers.encodeAt(this.#segment.endOffset);
  }

  /** Restarts the followers' timeouts after this process was paused. */
  onProcessPause(): void {
    for (const follower of this.#followers) follower.onProcessPause();
  }

  /** The periodic follower check. Returns `roll` if the shard should move to a new segment. */
  checkFollowers(placeableLive: number): 'stay' | 'roll' {
    this.#dropOverdue();
    if (this.#state !== 'open') return 'stay';
    if (this.#announcedBytes < this.committedBytes && this.#sentBytes === this.committedBytes) {
      this.#announcedBytes = this.committedBytes;
      for (const follower of this.#followers) follower.sendCommitted();
    }
    const followers = this.#followers.map(({ state }) => state);
    const input = { followers, quorum: this.needed, placeableLive, now: this.#now() };
    return shouldRoll(input, this.#deps.limits) ? 'roll' : 'stay';
  }

  /** Whether every follower has stored a part of the open segment. */
  get isOnAllFollowers(): boolean {
    return this.#followers.every(({ ackedBytes }) => ackedBytes > 0);
  }

  /** The nodes of the followers that were dropped or are overdue. */
  get failingNodes(): number[] {
    const now = this.#now();
    return this.#followers.flatMap(({ state }) => (isFailing(state, this.#deps.limits, now) ? state.node : []));
  }

  /** Drops followers that are overdue and not needed for a quorum. */
  #dropOverdue(): void {
    const now = this.#now();
    for (const follower of this.#followers) {
      follower.creditProgress();
      const serving = 1 + this.#followers.filter(({ isActive }) => isActive).length;
      if (serving > this.needed && isOverdue(follower.state, this.#deps.limits, now)) follower.drop();
    }
    this.#trimRetained();
  }

  #now(): Moment {
    return { nowMs: this.clock.now(), uncommittedBytes: this.#deps.writer.budget.inflightBytes };
  }

  /** Stops committing and sending, so that the end recorded in the metadata is final. continueIn() resumes. */
  freeze(): SegmentEnd {
    if (this.#state === 'open') this.#state = 'frozen';
    this.#setSpares([]); // the segment should close on all replicas
    return this.#end;
  }

  /**
   * Reports which replicas still lack committed batches. The segment cannot be closed until the local disk has all
   * committed batches.
   */
  get completeness(): 'waits for this disk' | 'waits for followers' | 'complete' {
    if (this.#segment.bytes < this.committedBytes) return 'waits for this disk';
    const complete = this.#followers.every(
      ({ isActive, ackedBytes }) => !isActive || ackedBytes >= this.committedBytes,
    );
    return complete ? 'complete' : 'waits for followers';
  }

  /** Returns the metadata record that closes the frozen segment. */
  closedRecord(): SegmentRecord {
    assert(this.#state === 'frozen', 'only a frozen segment has an end');
    const { bytes } = this.#end;
    assert(this.#segment.bytes >= bytes, 'the writer has all committed bytes of a closing segment');
    const complete = this.#followers.filter(({ ackedBytes }) => ackedBytes >= bytes).map(({ replica }) => replica);
    const replicas = [this.#deps.self, ...complete];
    assert(replicas.length >= this.needed, 'a segment is closed on a quorum of disks');
    return closedRecordAt(this.#segment, { ...this.#end, firstTimestampMs: this.#segment.firstTimestampMs }, replicas);
  }

  /** Ends the freeze after the metadata has closed the segment and opened the next one. */
  continueIn(local: LocalReplica, replicas: readonly Replica[], replication: number): void {
    assert(this.#state === 'frozen', 'the writer is frozen until the next segment is open');
    assert(local.segment.baseOffset === this.#end.endOffset, 'the next segment starts where this one ends');
    assert(local.segment.epoch > this.#segment.epoch, 'segment epochs increase');
    const uncommitted = this.#uncommitted;
    const old = this.#local;
    for (const follower of this.#followers) follower.end();
    old.writer = undefined;
    this.#uncommitted = [];
    this.#retained = [];
    this.#sentBytes = 0;
    this.#announcedBytes = 0;
    this.#segment = local.segment;
    this.#local = local;
    this.#replicas = replicas;
    this.#end = { bytes: 0, endOffset: local.segment.baseOffset, digest: 0, lastTimestampMs: 0 };
    this.#replication = replication;
    this.#state = 'open';
    this.#follow();
    this.#log.moveTo(local.segment, uncommitted);
  }

  #follow(): void {
    const others = this.#replicas.filter(({ node }) => node !== this.#deps.self.node);
    assert(others.length === this.#replicas.length - 1, 'the writer holds exactly one replica');
    this.#followers = others.map((replica) => new FollowerSender(replica, this.#deps.pushTo(replica), this));
  }

  #settledHere(batch: StoredBatch, error: StorageError | undefined): void {
    // A rejected batch is never written to the file. Mark it as written anyway, so that the cache can evict it.
    if (error) batch.written = true;
    // The segment was closed before this batch became durable here, so the batch is beyond its end.
    if (batch.segment.state === 'closed') return;
    if (error) {
      this.depose(); // the local WAL rejected a batch that followers may have stored
      return;
    }
    this.#log.commits.stored(batch);
    this.#advance();
  }

  #advance(): void {
    // A frozen writer must not commit more, because it may already have sent the segment's end to the metadata service.
    if (this.#state !== 'open') return;
    const committed = committedOf(
      [this.#segment.bytes, ...this.#followers.map(({ ackedBytes }) => ackedBytes)],
      this.needed,
    );
    assert(committed >= this.#end.bytes, 'the committed size never decreases');
    assert(committed <= this.#sentBytes, 'only sent bytes are committed');
    while (this.#uncommitted.length > 0) {
      const next = at(this.#uncommitted, 0);
      const { batch } = next;
      if (batch.position + batch.buffer.length > committed) break;
      assert(batch.position === this.#end.bytes, 'batches are committed contiguously');
      this.#uncommitted.shift();
      this.#end = {
        bytes: batch.position + batch.buffer.length,
        endOffset: batch.endOffset,
        digest: extendDigest(this.#end.digest, batch.buffer),
        lastTimestampMs: batch.timestampMs,
      };
      // Update the local replica before acknowledging the appends, so that its vote in a takeover covers them.
      this.#local.committedBytes = this.#end.bytes;
      this.#local.committedOffset = this.#end.endOffset;
      this.#committedMs = this.clock.now();
      this.#setSpares(this.#sparesAfter(next));
      this.#log.commits.committed(batch, next);
    }
    this.#watchForStall();
    this.#trimRetained();
  }

  #sparesAfter({ sentMs }: Uncommitted): readonly FollowerSender[] {
    const { bytes } = this.#end;
    const isQuick = this.#committedMs - sentMs < Math.min(STALL_MS, this.#deps.limits.spareReplicaDelayMs / 2);
    return isQuick && this.#segment.bytes >= bytes
      ? this.#followers.filter(({ ackedBytes }) => ackedBytes < bytes)
      : [];
  }

  #trimRetained(): void {
    const served = this.#followers.filter(({ isActive }) => isActive);
    const needed = Math.min(this.committedBytes, ...served.map(({ ackedBytes }) => ackedBytes));
    let gone = 0;
    while (gone < this.#retained.length) {
      const { position, buffer } = at(this.#retained, gone);
      if (position + buffer.length > needed) break;
      gone++;
    }
    if (gone > 0) this.#retained.splice(0, gone);
  }

  #reject({ appends, bytes }: WaitingAppends, error: StorageError): void {
    this.#deps.writer.budget.release(bytes);
    for (const { reject } of appends) reject(error);
  }
}

function unknownOutcome({ id }: ShardLog): StorageError {
  return new StorageError(
    'UNKNOWN_OUTCOME',
    `shard ${id} was taken over by another writer, so the outcome of in-flight appends is unknown. Retry them with the same producer`,
  );
}
