// A running journal disk: one data directory with its own WAL, write budgets, replicas and failure state. It shares
// none of these with the node's other disks.
//
// Invariant: a failure affects only this disk. Its shards reject appends or move elsewhere, and its records stay
// readable as long as the disk returns them.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { Wal } from '@robustmq/wal';
import { BatchMemoryPool } from '../batch/batch-memory-pool.js';
import type { DiskState } from '../model/disk-state.js';
import type { Replica, SegmentRecord } from '../model/meta-records.js';
import type { DiskCapacity } from '../model/replica-placement.js';
import { isSameDisk } from '../model/replica-placement.js';
import type { ReplicaTransport } from '../model/replica-transport.js';
import { ReplicaStore, type ReplicaStoreOptions } from '../replica/replica-store.js';
import { SegmentCopier } from '../replica/segment-copier.js';
import { ReplicaReader } from '../replica/serve-replica-reads.js';
import type { IndexCache } from '../segment/index-cache.js';
import { type Segment, type SegmentName, segmentFileName } from '../segment/segment.js';
import type { DirectoryFiles } from '../segment/segment-file-handles.js';
import type { HomeDisk, OpenShardHandles, ShardHandle } from '../shard/open-shard-handles.js';
import type { WriteBudgetOptions } from '../shard/pending-write-limits.js';
import type { ShardLog } from '../shard/shard-log.js';
import { TailCache } from '../shard/tail-cache.js';
import { WalBatchWriter } from '../shard/wal-batch-writer.js';
import type { OpenDisk } from './open-disk.js';
import type { RollbackDetector } from './rollback-detector.js';
import { SegmentFlusher, type SegmentFlusherOptions } from './segment-flusher.js';

export interface JournalDiskOptions extends WriteBudgetOptions, SegmentFlusherOptions, ReplicaStoreOptions {
  readonly tailCacheBytes: number;
  readonly requestTimeoutMs: number;
}

export interface JournalDiskDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly indexes: IndexCache;
  readonly transport: ReplicaTransport;
  /** All shards of the node. */
  readonly shards: OpenShardHandles;
  /** Called when a peer hits corruption in a segment on this disk. */
  readonly damaged: (segment: Segment) => void;
  /** Returns whether too few nodes have space for a quorum. */
  readonly isClusterFull: () => boolean;
}

export class JournalDisk implements HomeDisk, DiskCapacity {
  readonly cache: TailCache;
  readonly writer: WalBatchWriter<ShardLog>;
  readonly store: ReplicaStore;
  readonly flusher: SegmentFlusher;
  readonly copier: SegmentCopier;
  readonly reader: ReplicaReader;
  /** The number of shards being created here. A broker creates all its shards at once. */
  coming = 0;
  readonly #opened: OpenDisk;
  readonly #shards: OpenShardHandles;
  readonly #logger: Logger;

  constructor(options: JournalDiskOptions, opened: OpenDisk, deps: JournalDiskDeps) {
    const { wal, files, state, replica, guard } = opened;
    const { clock, logger, indexes, transport, shards: all, damaged, isClusterFull } = deps;
    this.#opened = opened;
    this.#shards = all;
    this.#logger = logger;
    this.cache = new TailCache(options.tailCacheBytes);
    const memory = new BatchMemoryPool(options.tailCacheBytes);
    const claimSpace = guard.claim.bind(guard);
    this.writer = new WalBatchWriter(options, { clock, wal, state, claimSpace, cache: this.cache, memory });
    const { writer, cache } = this;
    guard.pendingBytes = () => 2 * writer.budget.inflightBytes + writer.budget.unwrittenBytes;
    this.store = new ReplicaStore(options, {
      wal,
      state,
      logger,
      isClusterFull,
      stored: (segment, bytes) => {
        guard.noteAccepted(bytes);
        writer.stored(segment, bytes);
      },
    });
    for (const copy of opened.copies) this.store.add(copy);
    const { store } = this;
    const shards = { all: () => this.shards() };
    this.flusher = new SegmentFlusher(options, { clock, wal, files, state, writer, cache, shards, replicas: store });
    const flush = () => this.flusher.flush();
    this.reader = new ReplicaReader({ store, files, indexes, flush, damaged });
    const { reader } = this;
    this.copier = new SegmentCopier({
      ...options,
      clock,
      replica,
      state,
      store,
      files,
      indexes,
      reader,
      transport,
      flush,
    });
  }

  get replica(): Replica {
    return this.#opened.replica;
  }

  get directory(): string {
    return this.#opened.directory;
  }

  get files(): DirectoryFiles {
    return this.#opened.files;
  }

  get rollback(): RollbackDetector {
    return this.#opened.rollback;
  }

  get wal(): Wal {
    return this.#opened.wal;
  }

  get state(): DiskState {
    return this.#opened.state;
  }

  get freeBytes(): number {
    return this.#opened.guard.freeBytes;
  }

  /** Whether the disk rejects appends, if only large ones. */
  get isRejecting(): boolean {
    return this.state.refusal() !== undefined || this.#opened.guard.isShort;
  }

  /** Whether the disk is hung or was hung recently. Peers avoid such a disk. */
  get isUnstable(): boolean {
    return this.#opened.hangs.isUnstable;
  }

  get open(): number {
    assert(this.coming >= 0, 'the pending shard count is not negative');
    let open = this.coming;
    for (const { log } of this.shards()) if (!log.isReplicated) open++;
    for (const _copy of this.store.unfinished()) open++;
    return open;
  }

  /** Returns whether any part of the segment is on this disk, in memory or in a file. */
  has(name: SegmentName): boolean {
    return this.store.find(name) !== undefined || this.files.holds(segmentFileName(name));
  }

  /** See ReplicaStore.close(). */
  closeReplica(shardUid: number, record: SegmentRecord): void {
    this.store.close(shardUid, record, { isListed: record.replicas.some((one) => isSameDisk(one, this.replica)) });
  }

  /** Yields the shards that this node writes to this disk. */
  *shards(): IterableIterator<ShardHandle> {
    for (const handle of this.#shards.all()) if (handle.disk === this) yield handle;
  }

  /** Starts monitoring free space. Calls `onChecked` after each check, and `onFull` if that finds the disk full. */
  async start(onChecked: (() => void) | undefined, onFull: () => void): Promise<void> {
    await this.#opened.guard.start(onChecked, () => {
      onFull();
      return this.flusher.shrinkWal();
    });
  }

  /**
   * Waits for accepted appends to become durable, flushes them to the segment files if possible, and closes the disk.
   */
  async close(): Promise<void> {
    const { wal, state, directory } = this.#opened;
    try {
      await this.writer.idle();
      await this.flusher.checkpoint();
      await this.flusher.writeLastSidecars();
    } catch (error) {
      const why = errorMessage(error);
      this.#logger.warn({ directory }, `the final checkpoint failed, so the next startup replays the WAL: ${why}`);
    } finally {
      await this.#opened.guard.stop();
      this.flusher.stop();
      await wal.close().catch((error: unknown) => state.fail(error));
      await this.#release();
    }
  }

  /**
   * Closes the files and releases the lock. Ignores errors from a failed disk, so that the other disks still shut down
   * cleanly.
   */
  async #release(): Promise<void> {
    const { files, lock, state } = this.#opened;
    try {
      await files.closeAll();
      await lock.release();
    } catch (error) {
      if (!state.failed) throw error;
    }
  }

  /** Stops the free-space checks. Call it before close(), after which the state is no longer reported. */
  stopLooking(): void {
    void this.#opened.guard.stop(); // close() waits for it
  }
}
