// Keeps LevelDB from running out of disk space. A database that has run out must be reopened, which needs space too.
//
//   - New records are refused before they would use the reserve. Cursors, deletions and LevelDB's compaction may use it.
//   - LevelDB merges level 0 and level 1 at once, and needs as much free space as they take. So their size is measured,
//     and writes wait while it exceeds a share of the free space.
//   - A table is rewritten as a whole, so the reserve grows while a huge record is stored.

import { KiB, MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { diskSpaceOf } from '@robustmq/wal/internal';
import { StorageError } from '../contract/errors.js';
import type { LevelDatabase } from './level-database.js';
import { reserveFor, reserveForTable } from './level-reserve.js';

/** Appends resume only at this multiple of the reserve, so that the state does not flap. */
const RESUME_FACTOR = 1.25;
/** If other programs leave less than this, nothing is written, so that the database stays open for reads. */
const WRITABLE_BYTES_MIN = 256 * KiB;
/** LevelDB compacts level 1 by itself while it is larger. */
const LEVEL_1_BYTES = 10 * MiB;
/** The steps without any change after which LevelDB's compaction counts as failed. */
const IDLE_STEPS_MAX = 20;
/** Any table, and any growth of level 1 by one merge, fits into this much free space. */
const AMPLE_BYTES = 1024 * MiB;
const MEASURE_EVERY_MS = 1000;

export class LevelDiskSpace {
  readonly #database: LevelDatabase;
  readonly #directory: string;
  readonly #deps: { readonly clock: Clock; readonly logger: Logger };
  /** Infinite if the file system does not report it. */
  #freeBytes = Number.POSITIVE_INFINITY;
  #reserveBytes = 0;
  /** The size of each level. */
  #levelBytes: readonly number[] = [];
  #largestTable = { bytes: 0, validUntilMs: Number.NEGATIVE_INFINITY };
  #measured = { atMs: Number.NEGATIVE_INFINITY, writtenBytes: 0, unmergedBytes: 0 };
  /** The largest table when it was first measured, which may hold a record of an earlier process. */
  #firstLargestBytes: number | undefined;
  #isFull = false;
  /** The bytes that appends have taken from the reserve since more than half of it was free. */
  #overdrawnBytes = 0;
  /** Called when an append is refused. */
  onRefused = (): void => {};

  constructor(database: LevelDatabase, directory: string, deps: { readonly clock: Clock; readonly logger: Logger }) {
    this.#database = database;
    this.#directory = directory;
    this.#deps = deps;
  }

  /** `short`: new records are refused, or soon will be. `critical`: deletions have used much of the reserve. */
  get level(): 'ample' | 'short' | 'critical' {
    if (this.#freeBytes < (this.#reserveBytes * 3) / 4) return 'critical';
    return this.#freeBytes < 2 * this.#reserveBytes ? 'short' : 'ample';
  }

  /** The largest range to compact at once. LevelDB may copy all its live records before it deletes a file. */
  get sliceBytesMax(): number {
    return Math.max(MiB, this.#freeBytes / 4);
  }

  /** Returns the bytes that new records may still use, or undefined if that is unknown. */
  async usableBytes(): Promise<number | undefined> {
    await this.measure();
    if (!Number.isFinite(this.#freeBytes)) return undefined;
    return this.#isFull ? 0 : Math.max(0, this.#freeBytes - this.#reserveBytes);
  }

  /** False if other programs have taken the space that a compaction needs. Its failure would close the database. */
  async canCompact(): Promise<boolean> {
    await this.measure();
    if (this.#freeBytes < AMPLE_BYTES) await this.#awaitCompaction();
    if (!this.#hasRoomToMerge) await this.#awaitStep(); // a running compaction returns its space
    return this.#hasRoomToMerge;
  }

  /** Call it before each write. Returns the error if nothing at all can be written. Never rejects. */
  async prepare(bytes: number): Promise<StorageError | undefined> {
    const { atMs, writtenBytes } = this.#measured;
    const sinceBytes = this.#database.writtenBytes - writtenBytes + bytes;
    const isNear = sinceBytes > (this.#freeBytes - 2 * this.#reserveBytes) / 8;
    if (isNear || this.#deps.clock.now() - atMs >= MEASURE_EVERY_MS) await this.measure();
    // A merge copies the unmerged bytes up to twice.
    const unmergedBytesMax = Math.max(this.#freeBytes / 8, (this.#freeBytes - this.#reserveBytes) / 3);
    if (this.#unmergedBytes > unmergedBytesMax) await this.#merge();
    return this.#freeBytes < WRITABLE_BYTES_MIN ? this.#shortage() : undefined;
  }

  /** Returns the error for new records of this size, unless they fit. Call prepare() first. Never rejects. */
  async refusalOf(bytes: number): Promise<StorageError | undefined> {
    if (this.#isFull) return this.#shortage();
    // A large batch also needs room for its copy in a table file.
    const fits = () =>
      this.#freeBytes - bytes >= Math.max(this.#reserveBytes, bytes + this.#unmergedBytes + this.#reserveBytes / 2);
    if (!fits()) await this.#merge(); // a running compaction returns its space
    if (fits()) return undefined;
    const error = this.#shortage();
    this.#isFull = this.#freeBytes < this.#reserveBytes * RESUME_FACTOR;
    if (this.#isFull) this.#deps.logger.warn({ directory: this.#directory }, `level storage: ${error.message}`);
    this.onRefused();
    return error;
  }

  /**
   * Like refusalOf(), for appends that may use the reserve. A tombstone can be larger than what it deletes, so they leave
   * half of the reserve to compaction. A few are accepted anyway, because another program may have taken the rest.
   */
  async reserveRefusalOf(bytes: number): Promise<StorageError | undefined> {
    const fits = () => this.#freeBytes - bytes >= this.#reserveBytes / 2;
    if (!fits() && this.#overdrawnBytes === 0) await this.#merge();
    this.#overdrawnBytes = fits() ? 0 : this.#overdrawnBytes + bytes;
    if (this.#overdrawnBytes <= WRITABLE_BYTES_MIN) return undefined;
    this.onRefused();
    return this.#shortage();
  }

  async measure(): Promise<void> {
    const { sizeBytes = 0, freeBytes = Number.POSITIVE_INFINITY } = (await diskSpaceOf(this.#directory)) ?? {};
    const { writtenBytes, bufferedBytes, levelBytes } = this.#database;
    const [level0 = 0, level1 = 0] = levelBytes;
    const unmergedBytes = bufferedBytes + level0 + Math.max(0, level1 - LEVEL_1_BYTES);
    this.#measured = { atMs: this.#deps.clock.now(), writtenBytes, unmergedBytes };
    this.#levelBytes = levelBytes;
    this.#freeBytes = freeBytes;
    this.#reserveBytes = reserveFor(sizeBytes) + (freeBytes < AMPLE_BYTES ? this.#reserveForLargestTable() : 0);
    if (this.level !== 'ample') this.#deps.clock.steps?.endGrace();
    if (!this.#isFull || freeBytes < this.#reserveBytes * RESUME_FACTOR) return;
    this.#isFull = false;
    this.#deps.logger.info({ directory: this.#directory }, 'level storage: the disk has space again');
  }

  /** Listing the tables of a large database takes time, so it is repeated after a millisecond for each ten. */
  #reserveForLargestTable(): number {
    const nowMs = this.#deps.clock.now();
    if (nowMs >= this.#largestTable.validUntilMs) {
      const sizes = this.#database.mergedTableSizes();
      const bytes = sizes.reduce((largest, size) => Math.max(largest, size), 0);
      this.#largestTable = { bytes, validUntilMs: nowMs + Math.floor(sizes.length / 10) };
    }
    this.#firstLargestBytes ??= this.#largestTable.bytes;
    // A flushed write buffer is a large table too, but the next merge splits it.
    const recordBytes = Math.max(this.#firstLargestBytes, this.#database.largestValueBytes);
    return reserveForTable(Math.min(this.#largestTable.bytes, recordBytes));
  }

  /** The bytes in the write buffers, in level 0, and in level 1 beyond its limit. */
  get #unmergedBytes(): number {
    return this.#measured.unmergedBytes + this.#database.writtenBytes - this.#measured.writtenBytes;
  }

  get #hasRoomToMerge(): boolean {
    const [, level1 = 0] = this.#levelBytes;
    const marginBytes = Math.max(this.#reserveBytes / 4, Math.min(level1, LEVEL_1_BYTES, this.#reserveBytes / 2));
    return this.#freeBytes >= this.#unmergedBytes + marginBytes;
  }

  async #merge(): Promise<void> {
    await this.#awaitCompaction();
    if (this.#unmergedBytes === 0 || !this.#hasRoomToMerge) return;
    await this.#database.mergeRecent().catch(() => {}); // the next write reports the error
    await this.measure();
    await this.#awaitCompaction();
  }

  /** Waits until LevelDB has reduced level 1 to its limit. A requested compaction would run first, and enlarge it. */
  async #awaitCompaction(): Promise<void> {
    for (let idleSteps = 0; idleSteps < IDLE_STEPS_MAX; ) {
      const before = this.#levelBytes;
      const [, level1 = 0] = before;
      if (level1 <= LEVEL_1_BYTES) return;
      await this.#awaitStep();
      idleSteps = this.#levelBytes.every((bytes, level) => bytes === before[level]) ? idleSteps + 1 : 0;
    }
  }

  /** Waits for the step of compaction that is running. That takes a flush, which needs space. */
  async #awaitStep(): Promise<void> {
    if (this.#freeBytes >= this.#database.bufferedBytes + WRITABLE_BYTES_MIN)
      await this.#database.flush().catch(() => {}); // the next write reports the error
    await this.measure();
  }

  #shortage(): StorageError {
    const left = `${Math.floor(this.#freeBytes / MiB)} MiB left, and ${Math.ceil(this.#reserveBytes / MiB)} MiB are kept in reserve`;
    return new StorageError('DISK_FULL', `the disk has ${left}. Deliver or delete a backlog, or free other space`);
  }
}
