// Compacts shards: merges runs of closed segments into one segment with only the latest record of each key. The shard's
// writer does the merge, and other replicas copy the result.
//
// Invariants:
//   - The new file is synced on a quorum of disks before the metadata lists it. The old files are deleted afterwards,
//     by tombstone.
//   - One transaction swaps the segments. It succeeds only if the shard and the segments are unchanged, and no node
//     that holds the new file has restarted or revoked its confirmation. A deposed writer therefore changes nothing,
//     and no trim, repair or takeover is overwritten.
//   - A crash or failure leaves either the old segments or the new one. Unlisted files are deleted once they are
//     obsolete (cluster/segment-file-cleanup.ts).

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import { type Clock, timeAgo } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { TOMBSTONE_MS } from '@robustmq/storage-adapter';
import { StoredProducers } from '../batch/producer-table.js';
import type { JournalDisk } from '../disk/journal-disk.js';
import type { NodeDiskSet } from '../disk/node-disk-set.js';
import { JournalError } from '../model/errors.js';
import { isReplicated } from '../model/meta-records.js';
import { RETRY_LOG_LIMITS } from '../model/warning-rate-limit.js';
import type { JournalMetadataStore, RegisteredSegment } from '../registry/journal-metadata-store.js';
import type { NodeInstance } from '../registry/replica-set-updates.js';
import { countPerTransaction } from '../registry/transaction-builders.js';
import { LocalReplica } from '../replica/local-replica.js';
import type { SegmentDistributor } from '../replica/segment-distributor.js';
import { closedRecord } from '../segment/closed-segment-metadata.js';
import { filesOfSegment, type Segment, type SegmentName, segmentFileName, tempFileName } from '../segment/segment.js';
import type { ShardHandle } from '../shard/open-shard-handles.js';
import type { SegmentRoller } from '../shard/segment-roller.js';
import type { ShardLog } from '../shard/shard-log.js';
import { compactionRun } from './compaction-plan.js';
import { type MergeInput, SegmentMerger, type SegmentMergerDeps } from './segment-merger.js';
import type { ShardTrimmer } from './shard-trimmer.js';

export interface CompactorDeps extends Omit<SegmentMergerDeps, 'isStopped'> {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly registry: JournalMetadataStore;
  readonly disks: NodeDiskSet;
  readonly spreader: SegmentDistributor;
  readonly roller: SegmentRoller;
  readonly trimmer: ShardTrimmer;
}

export class Compactor {
  readonly #deps: CompactorDeps;
  readonly #merger: SegmentMerger;
  /**
   * The compactions in progress. Keyed by uid, because a shard that moves to another disk gets a new handle but keeps
   * its files.
   */
  readonly #running = new Map<number, Promise<void>>();
  readonly #failures: RateLimitedLog;
  #stopped = false;
  compactions = 0;

  constructor(deps: CompactorDeps) {
    this.#deps = deps;
    this.#failures = new RateLimitedLog(deps.clock, deps.logger, RETRY_LOG_LIMITS);
    this.#merger = new SegmentMerger({ ...deps, isStopped: () => this.#stopped });
  }

  /**
   * Compacts the shard if that is worthwhile and no compaction of it is running. Never rejects; the next round retries.
   */
  async compactIfDirty(handle: ShardHandle): Promise<void> {
    const { log } = handle;
    if (log.config.cleanup !== 'compact' || this.#running.has(log.uid) || this.#stopped) return;
    const run = this.#runOf(handle);
    if (!run) return;
    // A full disk may lack the space for such a merge, and is freed segment by segment (full-disk-cleaner.ts).
    const disk = this.#deps.disks.next;
    const bytes = run.segments.reduce((sum, segment) => sum + segment.bytes, 0);
    if (disk?.state.refusal() && bytes > disk.freeBytes / 2) return;
    await this.exclusively(log, () => this.merge(handle, run)).catch((error: unknown) =>
      this.#failures.log({ shard: log.id }, `compaction failed: ${errorMessage(error)}`),
    );
  }

  /** Runs work that merges segments of the shard. Throws JournalError UNAVAILABLE if such work is already running. */
  async exclusively({ uid, id }: ShardLog, work: () => Promise<void>): Promise<void> {
    if (this.#stopped) throw new JournalError('UNAVAILABLE', 'the journal is closing');
    if (this.#running.has(uid)) throw new JournalError('UNAVAILABLE', `shard ${id} is already being compacted`);
    const running = work().finally(() => this.#running.delete(uid));
    this.#running.set(uid, running);
    await running;
  }

  /** Like exclusively(), but waits for the work that is running. */
  async inTurn(log: ShardLog, work: () => Promise<void>): Promise<void> {
    while (this.#running.has(log.uid)) await Promise.allSettled([this.#running.get(log.uid)]);
    await this.exclusively(log, work);
  }

  isCompacting({ uid }: ShardLog): boolean {
    return this.#running.has(uid);
  }

  get isStopped(): boolean {
    return this.#stopped;
  }

  /** Aborts the running compactions and waits for them. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.allSettled(this.#running.values());
  }

  #runOf({ log, registration }: ShardHandle): MergeInput | undefined {
    const { replication = 1 } = registration.current.record;
    const { tombstoneMs = TOMBSTONE_MS } = log.config;
    const nowMs = timeAgo(this.#deps.clock, tombstoneMs) + tombstoneMs; // without recent clock steps
    const segments = this.#compactable(log);
    const run = compactionRun(segments, { nowMs, tombstoneMs });
    if (!run) return undefined;
    const all = segments.slice(run.from, run.to);
    assert(all.length > 0, 'a run has a segment');
    const atOnce = countPerTransaction(all.map(({ holders }) => Math.max(replication, holders.length + 1)));
    assert(atOnce > 0, 'a segment fits into a transaction');
    return { segments: all.slice(0, atOnce), expiredBeforeMs: run.from === 0 ? nowMs - tombstoneMs : 0 };
  }

  #compactable({ segments }: ShardLog): readonly Segment[] {
    const stop = segments.findIndex((segment) => !this.canMerge(segment));
    return segments.slice(0, stop < 0 ? segments.length : stop);
  }

  /**
   * Returns whether the segment is closed and can be read. A hole counts as readable. Batches that a failed disk never
   * wrote are read from memory.
   */
  canMerge(segment: Segment): boolean {
    const { state, tier, isLocal, corrupt, holders, bytes } = segment;
    const isHere = (isLocal && corrupt.length === 0) || bytes === 0;
    const isSettled = state === 'closed' && this.#deps.disks.isDoneWith(segment);
    return isSettled && tier === undefined && (isHere || holders.length > 0);
  }

  /** Replaces the segments with their merge, unless they change meanwhile. Must be called within exclusively(). */
  async merge(handle: ShardHandle, run: MergeInput): Promise<void> {
    const name = await this.#newName(handle, at(run.segments, run.segments.length - 1));
    if (!name) return;
    const disk = this.#deps.disks.next;
    if (!disk) throw new JournalError('FAILED', 'all disks of this node have failed');
    const made = await this.#writeMerged(handle, { name, disk }, run);
    const outcome = await this.#replace(handle, run.segments, made);
    if (outcome === 'changed') return await discard(made);
    // The swap may have succeeded, so keep both the old and the new files. The next startup or the next writer learns
    // the outcome from the metadata.
    if (outcome === 'unknown') return;
    this.compactions++;
    await this.#deps.trimmer.removeFiles(run.segments);
  }

  /**
   * Allocates a unique name for the merged segment. Returns undefined if the metadata's segment differs from the local
   * one.
   */
  async #newName({ log, registration }: ShardHandle, last: Segment): Promise<SegmentName | undefined> {
    const { registry } = this.#deps;
    return await registration.exclusively(async () => {
      const from = await registry.findSegment(log.uid, last.epoch);
      if (!from || !isRecordOf(last)(from)) return undefined;
      const generation = await registry.copies.beginGeneration(registration.current, from);
      return generation === undefined ? undefined : { shardUid: log.uid, epoch: last.epoch, generation };
    });
  }

  /**
   * Writes the merged segment and resolves when it is synced on a quorum of disks. Deletes the local file on failure.
   */
  async #writeMerged(
    { log, registration }: ShardHandle,
    target: OutputTarget,
    run: MergeInput,
  ): Promise<MergedSegment> {
    const { name, disk } = target;
    const { files, store, replica: source } = disk;
    const { replication = 1 } = registration.current.record;
    try {
      const merged = await this.#merger.merge({ name, files }, run);
      // Register the merged segment as a local replica, so that peers can copy it.
      if (isReplicated(registration.current.record)) store.add(new LocalReplica(merged, new StoredProducers(1)));
      const holders = await this.#deps.spreader.spread(
        source,
        { shardUid: log.uid, record: closedRecord(merged, source) },
        replication,
      );
      merged.noteHolders(holders.slice(1).map(({ replica }) => replica));
      return { ...target, merged, replication, lives: holders.map(({ life }) => life) };
    } catch (error) {
      await discard(target);
      throw error;
    }
  }

  async #replace(
    handle: ShardHandle,
    gone: readonly Segment[],
    made: MergedSegment,
  ): Promise<'replaced' | 'changed' | 'unknown'> {
    let outcome: 'replaced' | 'changed' = 'changed';
    const settled = await this.#deps.roller.untilDone(handle, async () => {
      outcome = await this.#tryToReplace(handle, gone, made);
    });
    return settled === 'done' ? outcome : 'unknown';
  }

  /** Swaps the segments in one transaction if nothing has changed. Safe to retry after a metadata error. */
  #tryToReplace(
    { log, registration }: ShardHandle,
    gone: readonly Segment[],
    made: MergedSegment,
  ): Promise<'replaced' | 'changed'> {
    const { registry } = this.#deps;
    const { merged, disk, lives } = made;
    return registration.exclusively(async () => {
      const chain = await registry.segmentsOf(log.uid);
      const found = gone.flatMap((segment) => chain.find(isRecordOf(segment)) ?? []);
      const record = closedRecord(merged, disk.replica, ...merged.holders);
      // After a raise of the factor, the merged segment may be on fewer disks than a quorum.
      if (found.length === gone.length && made.replication >= (registration.current.record.replication ?? 1))
        await registry.copies.merge({ shard: registration.current, gone: found, merged: record, lives });
      // Read the outcome from the metadata. An earlier attempt may have succeeded without a response, which makes this
      // attempt fail.
      const now = await registry.findSegment(log.uid, merged.epoch);
      if (!now || !isRecordOf(merged)(now)) return 'changed';
      log.replaceSegments(gone, merged);
      return 'replaced';
    });
  }
}

async function discard({ name, disk: { store, files } }: OutputTarget): Promise<void> {
  store.forget(name);
  const file = segmentFileName(name);
  await files.remove([tempFileName(file), ...filesOfSegment(file)]);
}

/** A segment name and the local disk that gets the file. */
interface OutputTarget {
  readonly name: SegmentName;
  readonly disk: JournalDisk;
}

/** A merged segment that is synced on a quorum but not yet in the metadata. */
interface MergedSegment extends OutputTarget {
  readonly merged: Segment;
  /** The factor for which it was distributed. */
  readonly replication: number;
  readonly lives: readonly NodeInstance[];
}

/** Returns a predicate that matches the metadata record of exactly this segment content. */
const isRecordOf =
  ({ epoch, generation, digest }: Segment) =>
  ({ record }: RegisteredSegment): boolean =>
    record.state === 'closed' && record.epoch === epoch && record.generation === generation && record.digest === digest;
