// The segment replicas on one disk. Handles appends, fences and closes for them, all through the disk's WAL.
//
// Invariants:
//   - Bytes are acknowledged as `durable` only after a datasync covers them.
//   - A fence takes effect immediately, and is acknowledged only after it is synced to the WAL.
//   - Fencing an unknown segment creates an empty, fenced replica, so that a delayed append cannot create the segment
//     later.
//   - A removed replica's fence stays in effect. Its segment was closed, so any node that still writes to it has been
//     deposed and must be rejected.
//   - A corrupt replica accepts nothing. The writer continues without it in a new segment, and the replica is
//     re-created.
//   - A partial replica does not vote, and accepts nothing from the segment's writer, whose fence it may have lost.
//   - Accepted bytes that are not yet durable are bounded. Beyond the bound, appends are rejected rather than queued.
//   - A full disk accepts batches into its reserve only while no quorum has space. Writers then admit only the appends
//     that free space. Otherwise the other replicas form the quorum, and the reserve is kept for that case.

import { assert } from '@robustmq/stdx/assert';
import type { Logger } from '@robustmq/stdx/logger';
import type { Wal, WalError } from '@robustmq/wal';
import { bodyIsIntact, readHeader, walParts } from '../batch/batch-format.js';
import { StoredProducers } from '../batch/producer-table.js';
import type { DiskState } from '../model/disk-state.js';
import type { SegmentRecord } from '../model/meta-records.js';
import type { PushFrame, PushReply, RefusalReason, ReplicaReply, SegmentKey } from '../model/replica-transport.js';
import { Segment } from '../segment/segment.js';
import { encodeCommits, encodeFences, type ReplicaCommit, type ReplicaFence } from '../wal-frames/fence-frame.js';
import { WAL_KIND } from '../wal-frames/frame-kind.js';
import { LocalReplica, type LocalReplicaOptions } from './local-replica.js';

export interface ReplicaStoreOptions extends LocalReplicaOptions {
  readonly replicaBytesMax: number;
}

export interface ReplicaStoreDeps {
  readonly wal: Wal;
  readonly state: DiskState;
  readonly logger: Logger;
  /** Returns whether too few nodes have space for a quorum. */
  readonly isClusterFull: () => boolean;
  /** Called when a batch is durable and ready to be written to its segment file. */
  readonly stored: (segment: Segment, bytes: number) => void;
}

/** Bounds the cost of logging commits under load. */
const COMMITS_PER_SECOND_MAX = 100;

type GenerationKey = SegmentKey & { readonly generation?: number };
type Answer = (answer: PushReply) => void;

export class ReplicaStore {
  readonly #options: ReplicaStoreOptions;
  readonly #deps: ReplicaStoreDeps;
  readonly #replicas = new Map<string, LocalReplica>();
  /** The lowest epoch that may still write each shard. */
  readonly #lowestEpochs = new Map<number, number>();
  #pendingBytes = 0;
  /** The commits logged in the current second of batch time. */
  readonly #logged = { second: 0, commits: 0 };

  constructor(options: ReplicaStoreOptions, deps: ReplicaStoreDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  get size(): number {
    return this.#replicas.size;
  }

  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  /** Finds a replica. The generation defaults to 0, the only one that can be open. */
  find(key: GenerationKey): LocalReplica | undefined {
    return this.#replicas.get(nameOf(key));
  }

  all(): IterableIterator<LocalReplica> {
    return this.#replicas.values();
  }

  add(replica: LocalReplica): void {
    this.#replicas.set(nameOf(replica.segment), replica);
  }

  /** Drops the replica of a segment that is closed or removed in the metadata. */
  forget(key: GenerationKey): void {
    this.#replicas.delete(nameOf(key));
    this.refuseBelow(key.shardUid, key.epoch + 1);
  }

  /** Rejects writers of the shard with a lower epoch from now on. */
  refuseBelow(shardUid: number, epoch: number): void {
    this.#lowestEpochs.set(shardUid, Math.max(epoch, this.#lowestEpochs.get(shardUid) ?? 0));
  }

  /**
   * Creates the replica of a segment that this node writes, so that peers can fence and read it. The caller sets its
   * `writer`. Returns undefined if the segment is already fenced, because another node may then be writing the shard.
   */
  lead(segment: Segment): LocalReplica | undefined {
    assert(segment.bytes === 0, 'a writer starts with an empty segment');
    const known = this.find(segment);
    assert(!known || known.fencedEpoch > segment.epoch, 'the epochs of a shard are unique');
    if (known || segment.epoch < (this.#lowestEpochs.get(segment.shardUid) ?? 0)) return undefined;
    const led = new LocalReplica(segment, new StoredProducers(this.#options.producersMax));
    this.add(led);
    return led;
  }

  /** Yields the replicas that this node does not know to be closed. */
  *unfinished(): Generator<LocalReplica> {
    for (const replica of this.#replicas.values()) if (!replica.isClosed) yield replica;
  }

  /** Returns the fences that a checkpoint must carry forward. */
  fences(): ReplicaFence[] {
    return [...this.unfinished()].filter(({ fencedEpoch, segment }) => fencedEpoch > segment.epoch).map(fenceOf);
  }

  /** Appends the batches of a frame. Calls `answer` when they are durable or rejected. */
  append(frame: PushFrame, answer: Answer): void {
    const { shardUid, epoch } = frame;
    const refuse = (reason: RefusalReason, bytes: number) =>
      answer({ kind: 'refused', shardUid, epoch, reason, bytes });
    if (frame.writerEpoch < (this.#lowestEpochs.get(shardUid) ?? 0)) {
      refuse('fenced', 0); // the writer with that epoch was deposed
      return;
    }
    const replica = this.find(frame) ?? this.#created(frame);
    if (!replica) {
      refuse('gap', 0);
      return;
    }
    if (frame.writerEpoch < replica.fencedEpoch || replica.isClosed || replica.writer) {
      refuse('fenced', replica.segment.bytes); // fenced, closed, or written by this node
      return;
    }
    if (replica.isCorrupt || (replica.isPartial && frame.writerEpoch === epoch)) {
      refuse('unknown', 0); // the replica is re-created after its segment is closed
      return;
    }
    const { segment, nextPosition } = replica;
    if (segment.bytes > 0 && frame.committedBytes >= segment.bytes) replica.committedOffset = segment.endOffset;
    for (const batch of frame.batches) {
      const refusal = this.#accept(replica, batch, answer);
      if (!refusal) continue;
      refuse(refusal, replica.nextPosition);
      return;
    }
    if (frame.committedBytes > replica.committedBytes)
      replica.committedBytes = Math.min(frame.committedBytes, replica.nextPosition);
    if (replica.nextPosition > nextPosition) this.logCommit(replica);
  }

  /** Logs how far the replica is committed. Call it only right after submitting a batch, whose sync it then shares. */
  logCommit(replica: LocalReplica): void {
    if (replica.committedOffset <= Math.max(replica.loggedCommittedOffset, replica.segment.baseOffset)) return;
    const second = Math.floor(replica.segment.lastTimestampMs / 1000);
    if (second > this.#logged.second) Object.assign(this.#logged, { second, commits: 0 });
    if (this.#logged.commits++ >= COMMITS_PER_SECOND_MAX) return;
    replica.loggedCommittedOffset = replica.committedOffset;
    appendCommits(this.#deps.wal, [replica]);
  }

  /** Appends batches for a recovering node. Resolves when they are durable. */
  copy(frame: Omit<PushFrame, 'committedBytes'>): Promise<ReplicaReply> {
    return new Promise((resolve) => {
      let left = frame.batches.length;
      this.append({ ...frame, committedBytes: 0 }, (answer) => {
        if (answer.kind === 'refused') resolve({ kind: 'refused', reason: answer.reason, bytes: answer.bytes });
        else if (--left === 0) resolve({ kind: 'durable', bytes: answer.bytes });
      });
      if (left === 0) resolve({ kind: 'durable', bytes: this.find(frame)?.segment.bytes ?? 0 });
    });
  }

  /** Fences a segment and returns a vote once the fence is durable. */
  fence(request: SegmentKey & { readonly writerEpoch: number; readonly baseOffset: number }): Promise<ReplicaReply> {
    const { writerEpoch, baseOffset } = request;
    const known = this.find(request);
    // The requester's epoch may be outdated. It may have read the shard record before another node's takeover, but the
    // segment records after that takeover.
    const fencedEpoch = known?.fencedEpoch ?? request.epoch;
    if (fencedEpoch > writerEpoch) return Promise.resolve({ kind: 'higher-epoch', fencedEpoch });
    // Create the replica, so that a delayed append cannot create the segment later.
    const replica = known ?? LocalReplica.empty(request, baseOffset, this.#options);
    if (!known) this.add(replica);
    replica.fencedEpoch = writerEpoch;
    replica.writer?.depose(writerEpoch);
    return this.#durableFence(replica, writerEpoch);
  }

  /**
   * Closes a replica to match the metadata. Batches beyond the end are ignored, and missing batches are left to repair.
   * If the record lists this disk, the disk had those batches, so their absence is corruption.
   */
  close(shardUid: number, record: SegmentRecord, { isListed = false } = {}): void {
    const { epoch, base, end = base } = record;
    let replica = this.find({ shardUid, epoch });
    if (replica?.writer || record.state !== 'closed' || replica?.isClosed) return;
    if (replica) closeReplica(replica, record);
    // A late hint must not bring back a replica that was removed.
    const isRemoved = !replica && epoch < (this.#lowestEpochs.get(shardUid) ?? 0);
    if (replica?.isClosed || !isListed || isRemoved) return;
    replica ??= new LocalReplica(Segment.closed(shardUid, record), new StoredProducers(1));
    replica.segment.markCorrupt(replica.isClosed ? base : Math.min(replica.segment.endOffset, end), end);
    this.add(replica);
  }

  #durableFence(replica: LocalReplica, writerEpoch: number): Promise<ReplicaReply> {
    return new Promise((resolve) => {
      const settled = (error?: unknown) => {
        if (error) return resolve({ kind: 'failed', reason: 'the fence could not be written' });
        replica.durableFencedEpoch = Math.max(replica.durableFencedEpoch, writerEpoch);
        assert(replica.durableFencedEpoch <= replica.fencedEpoch, 'a fence takes effect before it is durable');
        replica.becomeCopy(); // all previously accepted batches are now durable or lost
        if (replica.fencedEpoch > writerEpoch)
          return resolve({ kind: 'higher-epoch', fencedEpoch: replica.fencedEpoch });
        if (replica.isCorrupt) return resolve({ kind: 'corrupt' });
        resolve(replica.isIncomplete ? { kind: 'corrupt', prefix: replica.vote() } : replica.vote());
      };
      try {
        this.#deps.wal.append(WAL_KIND.fence, [encodeFences([fenceOf(replica)])], (error) => {
          if (error && error.code !== 'DISK_FULL') this.#deps.state.fail(error);
          settled(error);
        });
      } catch (error) {
        settled(error);
      }
    });
  }

  /** Creates a replica if the frame starts with the segment's first batch. */
  #created({ shardUid, epoch, batches }: PushFrame): LocalReplica | undefined {
    const header = batches[0] && readHeader(batches[0]);
    if (header?.position !== 0) return undefined;
    const replica = LocalReplica.empty({ shardUid, epoch }, header.baseOffset, this.#options);
    this.add(replica);
    return replica;
  }

  #accept(replica: LocalReplica, batch: Buffer, answer: Answer): RefusalReason | undefined {
    const { segment } = replica;
    const { shardUid, epoch } = segment;
    const header = readHeader(batch);
    if (!header || !bodyIsIntact(batch) || header.shardUid !== shardUid || header.epoch !== epoch) return 'invalid';
    const end = header.position + batch.length;
    const durable = () => answer({ kind: 'durable', shardUid, epoch, bytes: segment.bytes }); // covered by a datasync
    const lost = () => answer({ kind: 'refused', shardUid, epoch, reason: 'busy', bytes: segment.bytes });
    if (end <= segment.bytes) {
      durable(); // duplicate
      return undefined;
    }
    if (end <= replica.nextPosition) {
      // duplicate of an in-flight batch
      replica.whenDurable(end, (outcome) => (outcome === 'durable' ? durable() : lost()));
      return undefined;
    }
    if (header.position !== replica.nextPosition || header.baseOffset !== replica.nextOffset) return 'gap';
    if (this.#pendingBytes > 0 && this.#pendingBytes + batch.length > this.#options.replicaBytesMax) return 'busy';
    const { state, isClusterFull } = this.#deps;
    if (state.refusal() && (state.reserveRefusal() || !isClusterFull())) return 'busy';
    try {
      const { parts, lastCrc } = walParts(batch);
      const onDurable = (error?: WalError) => {
        this.#pendingBytes -= batch.length;
        assert(this.#pendingBytes >= 0, 'the pending byte count is not negative');
        if (error) {
          if (error.code !== 'DISK_FULL') state.fail(error);
          replica.takeBack();
          return lost();
        }
        if (replica.isClosed) return lost(); // the segment was closed before this batch
        replica.stored(header, batch);
        this.#deps.stored(segment, batch.length);
        durable();
      };
      this.#deps.wal.append(WAL_KIND.batch, parts, onDurable, lastCrc);
    } catch {
      return 'busy';
    }
    this.#pendingBytes += batch.length;
    replica.accept(header, batch.length);
    return undefined;
  }
}

/** Closes a complete replica. An incomplete replica stays open until it is repaired. */
export function closeReplica(replica: LocalReplica, record: SegmentRecord): void {
  const { segment, producers } = replica;
  const { bytes = segment.bytes } = record;
  if (segment.bytes < bytes) return;
  segment.close(record, segment.bytes === bytes ? producers.encode() : undefined);
  producers.load([]); // frees memory, as there may be thousands of closed replicas
  replica.takeBack(); // in-flight batches are beyond the end
}

/** Submits the committed offsets of the replicas to the WAL, without waiting for a sync. */
export function appendCommits(wal: Wal, replicas: Iterable<LocalReplica>): void {
  const commits: ReplicaCommit[] = [];
  for (const { segment, committedOffset } of replicas)
    if (committedOffset > segment.baseOffset)
      commits.push({ shardUid: segment.shardUid, epoch: segment.epoch, committedOffset });
  try {
    if (commits.length > 0) wal.append(WAL_KIND.fence, [encodeCommits(commits)], () => {});
  } catch {
    // The frame that shares the sync reports a full or failed disk.
  }
}

export function fenceOf({ segment, fencedEpoch }: LocalReplica): ReplicaFence {
  const { shardUid, epoch, baseOffset } = segment;
  return { shardUid, epoch, fencedEpoch, baseOffset };
}

const nameOf = ({ shardUid, epoch, generation = 0 }: GenerationKey) => `${shardUid}/${epoch}/${generation}`;
