// Keeps LevelDB from running out of disk space. A database that has run out must be reopened, which needs space too, so
// it could neither read nor delete.
//
//   - New records are refused before they would use the reserve. Cursors, deletions and LevelDB's compaction may use it.
//   - LevelDB merges all of level 0 at once, and needs as much free space as those files take. That can be several times
//     the reserve, so the less space is left, the earlier level 0 is merged.

import { KiB, MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { diskSpaceOf } from '@robustmq/wal/internal';
import { StorageError } from '../contract/errors.js';
import type { LevelDatabase } from './level-database.js';
import { reserveFor } from './level-reserve.js';

/** Appends resume only at this multiple of the reserve, so that the state does not flap. */
const RESUME_FACTOR = 1.25;
/** If other programs leave less than this, nothing is written, so that the database stays open for reads. */
const WRITABLE_BYTES_MIN = 256 * KiB;
/** The share of the free space at which recent writes are merged. Merging copies them twice, and level 1 once. */
const UNMERGED_SHARE_MAX = 1 / 8;
const MEASURE_EVERY_MS = 1000;

export class LevelDiskSpace {
  readonly #database: LevelDatabase;
  readonly #directory: string;
  readonly #deps: { readonly clock: Clock; readonly logger: Logger };
  /** Infinite if the file system does not report it. */
  #freeBytes = Number.POSITIVE_INFINITY;
  #reserveBytes = 0;
  #measured = { atMs: Number.NEGATIVE_INFINITY, writtenBytes: 0 };
  #isFull = false;

  constructor(database: LevelDatabase, directory: string, deps: { readonly clock: Clock; readonly logger: Logger }) {
    this.#database = database;
    this.#directory = directory;
    this.#deps = deps;
  }

  /** Whether new records are being refused. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** The largest range to compact at once. LevelDB may copy all its live records before it deletes a file. */
  get sliceBytesMax(): number {
    return Math.max(MiB, this.#freeBytes / 4);
  }

  /** Returns the bytes that new records may still use, or undefined if that is unknown. */
  async usableBytes(): Promise<number | undefined> {
    await this.#measure();
    if (!Number.isFinite(this.#freeBytes)) return undefined;
    return this.#isFull ? 0 : Math.max(0, this.#freeBytes - this.#reserveBytes);
  }

  /** False if other programs have taken the space that a compaction needs. Its failure would close the database. */
  async canCompact(): Promise<boolean> {
    await this.#measure();
    return this.#hasRoomToMerge;
  }

  /** Call it before each write. Returns the error if nothing at all can be written. Never rejects. */
  async prepare(bytes: number): Promise<StorageError | undefined> {
    const { atMs, writtenBytes } = this.#measured;
    const sinceBytes = this.#database.writtenBytes - writtenBytes + bytes;
    const isNear = sinceBytes > (this.#freeBytes - 2 * this.#reserveBytes) * UNMERGED_SHARE_MAX;
    if (isNear || this.#deps.clock.now() - atMs >= MEASURE_EVERY_MS) await this.#measure();
    if (this.#database.unmergedBytes > this.#freeBytes * UNMERGED_SHARE_MAX) await this.#merge();
    return this.#freeBytes < WRITABLE_BYTES_MIN ? this.#shortage() : undefined;
  }

  /** Returns the error for new records of this size, unless they fit. Call prepare() first. Never rejects. */
  async refusalOf(bytes: number): Promise<StorageError | undefined> {
    if (this.#isFull) return this.#shortage();
    // A large batch also needs room for its copy in a table file.
    const fits = () => this.#freeBytes - bytes >= Math.max(this.#reserveBytes, bytes + this.#reserveBytes / 2);
    if (!fits() && this.#database.unmergedBytes > 0) await this.#merge(); // a running compaction returns its space
    if (fits()) return undefined;
    const error = this.#shortage();
    this.#isFull = this.#freeBytes < this.#reserveBytes * RESUME_FACTOR;
    if (this.#isFull) this.#deps.logger.warn({ directory: this.#directory }, `level storage: ${error.message}`);
    return error;
  }

  get #hasRoomToMerge(): boolean {
    const neededBytes = 2 * this.#database.unmergedBytes + this.#reserveBytes / 4;
    return this.#freeBytes >= Math.min(this.#reserveBytes, neededBytes);
  }

  async #merge(): Promise<void> {
    if (!this.#hasRoomToMerge) return;
    await this.#database.mergeRecent().catch(() => {}); // the next write reports the error
    await this.#measure();
  }

  async #measure(): Promise<void> {
    this.#measured = { atMs: this.#deps.clock.now(), writtenBytes: this.#database.writtenBytes };
    const { sizeBytes = 0, freeBytes = Number.POSITIVE_INFINITY } = (await diskSpaceOf(this.#directory)) ?? {};
    this.#freeBytes = freeBytes;
    this.#reserveBytes = reserveFor(sizeBytes);
    if (!this.#isFull || freeBytes < this.#reserveBytes * RESUME_FACTOR) return;
    this.#isFull = false;
    this.#deps.logger.info({ directory: this.#directory }, 'level storage: the disk has space again');
  }

  #shortage(): StorageError {
    const left = `${Math.floor(this.#freeBytes / MiB)} MiB left, and ${Math.ceil(this.#reserveBytes / MiB)} MiB are kept in reserve`;
    return new StorageError('DISK_FULL', `the disk has ${left}. Deliver or delete a backlog, or free other space`);
  }
}
