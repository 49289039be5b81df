// Writes durable batches from memory to their segment files, and checkpoints the WAL.
//
// Invariants:
//   - A checkpoint releases WAL frames only after all their batches are in synced segment files.
//   - One flush runs at a time. It writes everything that was durable when it started.
//   - A failed sync is permanent. Running out of space or file descriptors is not: the batches stay in memory and in
//     the WAL, and the write is retried.
//   - A sidecar is stored on the same disk as its segment. The flusher writes no sidecar for a shard's older segments
//     on other disks, because it would direct their readers to the wrong disk.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import { isForNow, type Wal, WalError } from '@robustmq/wal';
import type { StoredProducers } from '../batch/producer-table.js';
import type { DiskState } from '../model/disk-state.js';
import { appendCommits, type ReplicaStore } from '../replica/replica-store.js';
import { encodeSidecar } from '../segment/index-sidecar.js';
import { type Segment, sidecarFileName, type UnwrittenBatch } from '../segment/segment.js';
import type { DirectoryFiles, SegmentFiles } from '../segment/segment-file-handles.js';
import type { OpenShardHandles } from '../shard/open-shard-handles.js';
import type { ShardLog } from '../shard/shard-log.js';
import type { TailCache } from '../shard/tail-cache.js';
import type { WalBatchWriter } from '../shard/wal-batch-writer.js';
import { type DurableSegment, encodeCheckpointState } from '../wal-frames/checkpoint-state.js';
import { encodeFences } from '../wal-frames/fence-frame.js';
import { WAL_KIND } from '../wal-frames/frame-kind.js';

/** Limits for one write call. Linux accepts at most 1,024 buffers. */
const WRITE_BYTES_MAX = 4 * 1024 * 1024;
const WRITE_PARTS_MAX = 512;
/** Maximum segments written concurrently. The Node.js thread pool is shared with the WAL. */
const WRITERS = 4;
/**
 * A checkpoint rewrites the sidecar of an open segment that has grown by this much. This bounds the scan after a crash.
 */
const SIDECAR_EVERY_BYTES = 16 * 1024 * 1024;

export interface SegmentFlusherOptions {
  readonly flushIntervalMs: number;
  readonly flushBytes: number;
  readonly checkpointBytes: number;
  readonly checkpointIntervalMs: number;
}

export interface SegmentFlusherDeps {
  readonly clock: Clock;
  readonly wal: Wal;
  readonly files: DirectoryFiles;
  readonly state: DiskState;
  readonly writer: WalBatchWriter<ShardLog>;
  readonly cache: TailCache;
  /** The shards that are written on this disk. */
  readonly shards: Pick<OpenShardHandles, 'all'>;
  readonly replicas: ReplicaStore;
}

export class SegmentFlusher {
  readonly #options: SegmentFlusherOptions;
  readonly #deps: SegmentFlusherDeps;
  #dirty = new Set<Segment>();
  readonly #tasks = new SerialQueue();
  #timer: Timer | undefined;
  #scheduled = false;
  #checkpointedAtMs: number;
  /** The count of removed segments at the last eraseWal(). Unknown after a restart, which may have preceded one. */
  #erasedAtRemovals: number | undefined;
  checkpoints = 0;

  constructor(options: SegmentFlusherOptions, deps: SegmentFlusherDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#checkpointedAtMs = deps.clock.now();
    this.#erasedAtRemovals = deps.wal.firstSequence === 0 ? 0 : undefined;
  }

  /** Schedules a flush for a segment with unwritten batches. */
  onUnwritten(segment: Segment): void {
    assert(segment.unwritten.length > 0, 'a dirty segment has unwritten batches');
    this.#dirty.add(segment);
    if (this.#deps.writer.budget.unwrittenBytes >= this.#options.flushBytes) this.#schedule();
    else this.#timer ??= this.#deps.clock.setTimer(this.#options.flushIntervalMs, () => this.#schedule());
  }

  /** Returns whether the disk failed before the segment was completely written. */
  hasGivenUp(segment: Segment): boolean {
    return this.#deps.state.failed && this.#dirty.has(segment);
  }

  /** Writes all durable batches to the segment files. */
  flush(): Promise<void> {
    return this.#exclusively(() => this.#flush());
  }

  /** Flushes and syncs the segment files, then releases the WAL. */
  checkpoint(): Promise<void> {
    return this.#exclusively(() => this.#checkpoint());
  }

  /** Shrinks the WAL to one small file. Its size could keep a small disk read-only after all records are deleted. */
  shrinkWal(): Promise<void> {
    const { wal, state } = this.#deps;
    return this.#exclusively(async () => {
      await wal.removeRecycledFiles(); // first, because the checkpoint needs space
      // A new file needs space, whereas the current one may have room for the trims that free some.
      if (state.reserveRefusal() === undefined && wal.hasLargeFile) wal.endFile();
      else if (!wal.hasFullFiles) return;
      await this.#checkpoint();
      await wal.removeRecycledFiles();
    });
  }

  /**
   * Replaces all files of the WAL if a segment has been deleted since the last time. A checkpoint leaves its records in
   * them, and a quiet node would not overwrite them for months.
   */
  eraseWal(): Promise<void> {
    const { wal, files, state } = this.#deps;
    return this.#exclusively(async () => {
      const { removedSegments } = files;
      if (removedSegments === this.#erasedAtRemovals || state.refusal()) return;
      await wal.removeRecycledFiles(); // first, so that the new file is not a recycled one
      wal.endFile();
      // The checkpoint releases the old file only if the new one has begun.
      await wal.appendDurably(WAL_KIND.fence, [encodeFences([])]);
      await this.#checkpoint();
      await wal.removeRecycledFiles();
      this.#erasedAtRemovals = removedSegments;
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #schedule(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#scheduled) return;
    this.#scheduled = true;
    void this.#exclusively(async () => {
      this.#scheduled = false;
      if (this.#checkpointIsDue()) await this.#checkpoint();
      else await this.#flush();
    });
  }

  #checkpointIsDue(): boolean {
    const { wal, clock } = this.#deps;
    const bytes = wal.bytesSinceCheckpoint;
    if (bytes >= this.#options.checkpointBytes) return true;
    return bytes > 0 && clock.now() - this.#checkpointedAtMs >= this.#options.checkpointIntervalMs;
  }

  #exclusively(act: () => Promise<void>): Promise<void> {
    const turn = this.#tasks.run(async () => {
      if (!this.#deps.state.failed) await act();
    });
    return turn.catch((error: unknown) => this.#onError(error));
  }

  #onError(error: unknown): void {
    const { state, clock } = this.#deps;
    const later = isForNow(error) || (error instanceof WalError && error.next === 'later');
    if (!later) {
      state.fail(error);
      return;
    }
    state.becomeReadOnly(`segment files or a checkpoint could not be written (${errorMessage(error)})`);
    this.#timer ??= clock.setTimer(this.#options.flushIntervalMs, () => this.#schedule());
  }

  async #flush(): Promise<void> {
    const segments = [...this.#dirty];
    this.#dirty.clear();
    const failures: unknown[] = [];
    const worker = async () => {
      for (let segment = segments.pop(); segment; segment = segments.pop()) {
        try {
          await this.#writeSegment(segment);
        } catch (error) {
          this.#dirty.add(segment);
          failures.push(error);
        }
      }
    };
    await Promise.all(Array.from({ length: Math.min(WRITERS, segments.length) }, worker));
    this.#deps.cache.evict();
    if (failures.length > 0) throw failures[0];
  }

  /**
   * Writes a segment's batches to its file. They stay in the unwritten list until the write completes, so readers
   * always find them.
   */
  async #writeSegment(segment: Segment): Promise<void> {
    const count = segment.unwritten.length; // later batches go into the next flush
    let written = 0;
    try {
      while (written < count) {
        const to = Math.min(count, runEnd(segment.unwritten, written));
        await this.#writeRun(segment, segment.unwritten.slice(written, to));
        written = to;
      }
    } catch (error) {
      if (!segment.isDiscarded) throw error;
    } finally {
      // The batches of a discarded segment are not needed, so they count as written.
      for (const batch of segment.takeUnwritten(segment.isDiscarded ? count : written)) {
        batch.written = true;
        this.#deps.writer.budget.noteWritten(batch.buffer.length);
      }
    }
  }

  async #writeRun(segment: Segment, batches: readonly UnwrittenBatch[]): Promise<void> {
    const first = batches[0];
    const last = batches.at(-1);
    if (!first || !last || segment.isDiscarded) return;
    assert(Math.min(first.position, segment.bytes) <= segment.writtenBytes, 'a segment file has no gap');
    const parts = batches.map(({ buffer }) => buffer);
    await this.#deps.files.write(segment.fileName, parts, first.position);
    segment.noteWritten(last.position + last.buffer.length);
  }

  async #checkpoint(): Promise<void> {
    const { wal, files, clock } = this.#deps;
    const firstNeeded = wal.durableSequence;
    const durable = this.#durableSegments();
    this.#checkpointedAtMs = clock.now();
    // Skip the checkpoint if nothing is new. An unchanged WAL does not prove that, because a relaxed shard can have
    // batches that are not in the WAL yet.
    if (firstNeeded === wal.firstSequence && this.#dirty.size === 0) return;
    const unwritten = [...this.#dirty].map((segment) => ({ segment, bytes: segment.bytes }));
    await this.#flush();
    assert(unwritten.every(isWritten), 'the WAL is released only after its batches are in segment files');
    await this.#writeSidecars();
    await files.syncAll();
    appendCommits(wal, this.#deps.replicas.unfinished());
    await wal.appendDurably(WAL_KIND.checkpoint, [encodeCheckpointState(durable)]);
    // Write the current fences to the WAL again, because the checkpoint releases their original frames.
    const fences = this.#deps.replicas.fences();
    if (fences.length > 0) await wal.appendDurably(WAL_KIND.fence, [encodeFences(fences)]);
    await wal.checkpoint(firstNeeded); // all earlier batches are in synced files
    this.checkpoints++;
  }

  /** Returns the current durable ends of the segments that are not yet closed in the metadata. */
  #durableSegments(): DurableSegment[] {
    const durable: DurableSegment[] = [];
    const add = ({ shardUid, epoch, endOffset, bytes, digest }: Segment) => {
      if (bytes > 0) durable.push({ shardUid, epoch, endOffset, bytes, digest });
    };
    for (const { log } of this.#deps.shards.all()) if (!log.isReplicated) unfinished(log.segments).forEach(add);
    for (const { segment } of this.#deps.replicas.unfinished()) add(segment);
    return durable;
  }

  async #writeSidecars(): Promise<void> {
    for (const { log } of this.#deps.shards.all()) {
      for (const segment of unfinished(log.segments)) {
        // Skip segments on other disks.
        const producers = this.#deps.files.holds(segment.fileName) ? sidecarDue(log, segment) : undefined;
        if (producers) await writeSidecar(this.#deps.files, segment, producers);
      }
    }
    for (const { segment, producers, writer } of this.#deps.replicas.all()) {
      if (writer || segment.bytes === segment.sidecarBytes || segment.writtenBytes < segment.bytes) continue;
      const atEnd = segment.state === 'closed' ? segment.producersAtEnd : openTable(segment, producers);
      if (atEnd) await writeSidecar(this.#deps.files, segment, atEnd);
    }
  }

  /**
   * Writes the sidecars of open segments during a graceful shutdown, so that the next startup does not have to scan
   * them.
   */
  async writeLastSidecars(): Promise<void> {
    await this.#exclusively(async () => {
      for (const { log } of this.#deps.shards.all()) {
        const { active } = log;
        if (active.bytes > active.sidecarBytes && active.writtenBytes === active.bytes && log.isQuiet)
          await writeSidecar(this.#deps.files, active, log.producers.encode());
      }
      await this.#deps.files.syncAll();
    });
  }
}

/**
 * Returns whether the file contains the first `bytes` bytes. For a truncated segment, only the remaining bytes must be
 * there. A discarded segment always counts as written.
 */
function isWritten({ segment, bytes }: { readonly segment: Segment; readonly bytes: number }): boolean {
  return segment.isDiscarded || segment.writtenBytes >= Math.min(bytes, segment.bytes);
}

function openTable(segment: Segment, producers: StoredProducers): Buffer | undefined {
  return segment.bytes - segment.sidecarBytes >= SIDECAR_EVERY_BYTES ? producers.encode() : undefined;
}

/** Returns the trailing segments that are open or lack a complete sidecar. */
function unfinished(segments: readonly Segment[]): readonly Segment[] {
  const last = segments.findLastIndex(({ state, sidecarBytes, bytes }) => state === 'closed' && sidecarBytes === bytes);
  return segments.slice(last + 1);
}

/** Returns the producer table for the sidecar, or undefined if no sidecar is due. */
function sidecarDue(log: ShardLog, segment: Segment): Buffer | undefined {
  if (segment.bytes === segment.sidecarBytes || segment.writtenBytes < segment.bytes) return undefined;
  if (segment.sealEnd !== undefined) return segment.sealEnd === segment.endOffset ? segment.producersAtEnd : undefined;
  if (segment.bytes - segment.sidecarBytes < SIDECAR_EVERY_BYTES) return undefined;
  // While appends are in flight, a non-empty producer table is ahead of the durable state and must not be saved.
  return log.producers.size === 0 || log.isQuiet ? log.producers.encode() : undefined;
}

export async function writeSidecar(files: SegmentFiles, segment: Segment, producers: Buffer): Promise<void> {
  const covered = segment.bytes;
  if (!segment.index) return;
  await files.replace(sidecarFileName(segment.fileName), encodeSidecar(segment, segment.index, producers));
  segment.noteSidecar(covered);
}

/** Returns the end index of the batches that fit into one write call. */
function runEnd(batches: readonly UnwrittenBatch[], from: number): number {
  let bytes = 0;
  let to = from;
  while (to < batches.length && to - from < WRITE_PARTS_MAX) {
    const batch = at(batches, to);
    const before = batches[to - 1];
    const isNext = to === from || batch.position === (before?.position ?? 0) + (before?.buffer.length ?? 0);
    assert(isNext, 'the batches of one write are contiguous');
    if (to > from && bytes + batch.buffer.length > WRITE_BYTES_MAX) break;
    bytes += batch.buffer.length;
    to++;
  }
  assert(to > from, 'every write includes at least one batch');
  return to;
}
