// Wraps LevelDB with binary keys and values, synced batches and StorageErrors.
//
// The database must be reopened after every failed write. If LevelDB runs out of space in the middle of a log record,
// it leaves a torn record. It would then acknowledge further writes after that record, and lose them at the next open.
// Batches are atomic, so the caller can check after reopening whether the failed write was applied.
//
// LevelDB's own lock belongs to the process and compares paths as text, and a refused open releases it. So the
// directory lock is taken first, and is also held while the database reopens.

import { readdir, realpath, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { DESCRIPTOR_ADVICE, isOutOfDescriptors, requireSpareDescriptors } from '@robustmq/stdx/file-descriptor-limit';
import { makePrivateDirectory } from '@robustmq/stdx/private-files';
import { breakFileLock, type DiskLock, guardWrite, nodeDisk } from '@robustmq/wal';
import {
  type BatchOperation,
  diskSpaceOf,
  forgetCleanClose,
  isLevelLocked,
  listLiveFiles,
  type OnVerifying,
  recordCleanClose,
  undoInterruptedCreation,
  verifyLevelFiles,
  writeLevelBatch,
} from '@robustmq/wal/internal';
import type { Level } from 'level';
import { StorageError } from '../contract/errors.js';
import { isSyncedBatch, type KeyRange, kindRange } from './level-keys.js';
import { tableBytesFor } from './level-reserve.js';

export type LevelOperation = BatchOperation<Buffer>;

export type LevelEntry = [key: Buffer, value: Buffer];

export interface LevelDatabaseOptions {
  readonly directory: string;
  readonly cacheBytes: number;
  readonly writeBufferBytes: number;
  readonly onProgress?: OnVerifying | undefined;
}

type OpenOptions = LevelDatabaseOptions & { readonly tableBytes: number };

/** The methods that the type of `level` omits. */
interface NativeMethods {
  compactRange?(start: Buffer, end: Buffer): Promise<void>;
  approximateSize?(start: Buffer, end: Buffer): Promise<number>;
  getProperty?(name: string): string;
}

const LEVELS = [0, 1, 2, 3, 4, 5, 6];
const NO_KEYS: KeyRange = { gte: Buffer.of(0), lt: Buffer.of(0) };
/** What a table adds to each key: its lengths, sequence number and type. */
const ENTRY_BYTES = 12;
/** The minimum interval between attempts to reopen the database. */
export const REOPEN_EVERY_MS = 1000;
const ENCODINGS = { keyEncoding: 'buffer', valueEncoding: 'buffer' } as const;

export class LevelDatabase {
  readonly #options: OpenOptions;
  readonly #clock: Clock;
  readonly #levelClass: typeof Level;
  readonly #lock: DiskLock;
  #level: Level<Buffer, Buffer>;
  #triedMs = 0;
  #writtenBytes = 0;
  #flushedBytes = 0;
  #lastBatchBytes = 0;
  /** The largest value written since the start. */
  largestValueBytes = 0;
  /** By the first byte of the key. */
  readonly #deletedBytes = new Float64Array(256);
  #reopening: Promise<void> | undefined;
  /** The writes since the last open that are in flight or have failed. Each may have left a torn record. */
  #unfinishedWrites = 0;
  /** The bytes at the end of the log that were not intact at the start. */
  tornBytes = 0;

  /**
   * Opens a database. Rejects with DIRECTORY_IN_USE if it is open already, and with FAILED if it is damaged.
   */
  static async open(options: LevelDatabaseOptions, clock: Clock, levelClass?: typeof Level): Promise<LevelDatabase> {
    const chosen = levelClass ?? (await loadLevel());
    // LevelDB would create a world-readable directory.
    await makePrivateDirectory(options.directory, 0o750).catch((error: unknown) => {
      throw storageErrorOf(error, `the directory ${options.directory} cannot be created`);
    });
    let lock: DiskLock | undefined;
    try {
      const directory = await realpath(options.directory);
      lock = await nodeDisk().lock(directory);
      await breakFileLock(join(directory, 'LOCK'));
      await undoInterruptedCreation(directory);
      const tableBytes = tableBytesFor((await diskSpaceOf(directory))?.sizeBytes ?? Number.POSITIVE_INFINITY);
      requireSpareDescriptors();
      const tornBytes = await verify(directory, chosen, { readsTables: true, onProgress: options.onProgress });
      const database = new LevelDatabase({ ...options, directory, tableBytes }, clock, chosen, lock); // starts opening immediately
      database.tornBytes = tornBytes;
      await database.#openOrFreeSpace();
      await forgetCleanClose(directory).catch(() => {}); // it is void already
      return database;
    } catch (error) {
      await lock?.release();
      throw storageErrorOf(error, `the database in ${options.directory} cannot be opened`);
    }
  }

  private constructor(options: OpenOptions, clock: Clock, levelClass: typeof Level, lock: DiskLock) {
    this.#lock = lock;
    this.#options = options;
    this.#clock = clock;
    this.#levelClass = levelClass;
    this.#level = this.#create();
  }

  /** The bytes of all entries written since the start. */
  get writtenBytes(): number {
    return this.#writtenBytes;
  }

  /** How many of them may still be in LevelDB's two write buffers. */
  get bufferedBytes(): number {
    return Math.min(this.#writtenBytes - this.#flushedBytes, 2 * this.#options.writeBufferBytes + this.#lastBatchBytes);
  }

  /** The size of each level, rounded to MiB. */
  get levelBytes(): number[] {
    const sizes = LEVELS.map(() => 0);
    for (const [, level, size] of this.#property('leveldb.stats').matchAll(/^ *(\d) +\d+ +(\d+) /gm))
      sizes[Number(level)] = Number(size) * MiB;
    return sizes;
  }

  /** The sizes of the tables below level 0. */
  mergedTableSizes(): number[] {
    const tables = this.#property('leveldb.sstables');
    const merged = tables.slice(tables.indexOf('\n--- level 1 ---'));
    return Array.from(merged.matchAll(/^ \d+:(\d+)\[/gm), ([, bytes]) => Number(bytes));
  }

  /** The bytes of all deletions since the start, of the keys with the same first byte as this one. */
  deletedBytesOf(key: Buffer): number {
    return this.#deletedBytes[key[0] ?? 0] ?? 0;
  }

  async get(key: Buffer): Promise<Buffer | undefined> {
    return await this.#reading((level) => level.get(key));
  }

  async getMany(keys: readonly Buffer[]): Promise<(Buffer | undefined)[]> {
    return keys.length === 0 ? [] : await this.#reading((level) => level.getMany([...keys]));
  }

  /** Returns up to `limit` entries of the range in order, stopping after the entry whose value reaches `bytesMax`. */
  async entries(range: KeyRange, limits: { limit: number; bytesMax: number }): Promise<LevelEntry[]> {
    const { limit, bytesMax } = limits;
    return await this.#reading(async (level) => {
      const iterator = level.iterator({ ...range, limit, highWaterMarkBytes: Math.min(bytesMax, 1024 * 1024) });
      const found: LevelEntry[] = [];
      try {
        for (let bytes = 0; bytes < bytesMax; ) {
          const more = await iterator.nextv(Math.min(limit, 256));
          if (more.length === 0) return found;
          for (const entry of more) {
            if (bytes >= bytesMax) return found;
            found.push(entry);
            bytes += entry[1].length;
          }
        }
        return found;
      } finally {
        await iterator.close();
      }
    });
  }

  async keys(range: KeyRange, limit: number): Promise<Buffer[]> {
    return await this.#reading((level) => level.keys({ ...range, limit }).all());
  }

  /** Frees the space of deleted keys. LevelDB by itself may never revisit a range that gets no more writes. */
  async compact({ gte, lt }: KeyRange): Promise<void> {
    const writtenBytes = this.#writtenBytes;
    await this.#reading((level) => this.#writing(async () => (level as NativeMethods).compactRange?.(gte, lt)));
    this.#flushedBytes = Math.max(this.#flushedBytes, writtenBytes);
  }

  /** Flushes the write buffer, which also waits for the step of compaction that is running. */
  async flush(): Promise<void> {
    await this.compact(NO_KEYS);
  }

  /** Flushes the write buffer and merges level 0. Each of its files with records also has a head. */
  async mergeRecent(): Promise<void> {
    await this.compact(kindRange('H'));
  }

  /** Deletes the inputs of a compaction that a read was still using. LevelDB would keep them until its next flush. */
  async removeObsoleteFiles(): Promise<void> {
    const tables = (await readdir(this.#options.directory)).filter((name) => name.endsWith('.ldb'));
    const live = await this.#reading(async (database) =>
      LEVELS.reduce(
        (sum, level) => sum + Number((database as NativeMethods).getProperty?.(`leveldb.num-files-at-level${level}`)),
        0,
      ),
    );
    if (tables.length > live) await this.flush();
  }

  /** Estimates the space of a range in the table files, including that of deleted keys. */
  async sizeOf({ gte, lt }: KeyRange): Promise<number> {
    return await this.#reading(async (level) => (await (level as NativeMethods).approximateSize?.(gte, lt)) ?? 0);
  }

  /**
   * Writes atomically. With `sync`, a write survives power loss once it resolves. After a rejection, call reopen() before
   * writing again.
   */
  async write(operations: readonly LevelOperation[], { sync }: { readonly sync: boolean }): Promise<void> {
    let bytes = 0;
    for (const one of operations) {
      bytes += ENTRY_BYTES + one.key.length + (one.type === 'put' ? one.value.length : 0);
      if (one.type === 'put') this.largestValueBytes = Math.max(this.largestValueBytes, one.value.length);
      if (one.type === 'del')
        this.#deletedBytes[one.key[0] ?? 0] = this.deletedBytesOf(one.key) + ENTRY_BYTES + one.key.length;
    }
    this.#writtenBytes += bytes;
    this.#lastBatchBytes = bytes;
    this.#unfinishedWrites++;
    await writeLevelBatch(this.#level, operations, sync);
    this.#unfinishedWrites--;
    // On macOS, LevelDB's fsync leaves the data in the drive's cache. Node uses F_FULLFSYNC, which flushes all of it.
    if (sync && process.platform === 'darwin') await nodeDisk().syncDirectory(this.#options.directory);
  }

  /** Closes and reopens the database. If that fails, a later call or read retries it. */
  reopen(): Promise<void> {
    this.#reopening ??= this.#closeAndOpen().finally(() => {
      this.#reopening = undefined;
    });
    return this.#reopening;
  }

  async close(): Promise<void> {
    try {
      await this.#reopening?.catch(() => {}); // its caller gets the error
      const wasOpen = this.#level.status === 'open';
      await this.#level.close();
      // If this fails, as on a full disk, the next start treats the close as a crash.
      if (wasOpen && this.#unfinishedWrites === 0)
        await this.#writing(() => recordCleanClose(this.#options.directory)).catch(() => {});
    } finally {
      await this.#lock.release();
    }
  }

  #writing(write: () => Promise<void>): Promise<void> {
    return guardWrite(this.#options.directory, write);
  }

  async #reading<T>(read: (level: Level<Buffer, Buffer>) => Promise<T>): Promise<T> {
    if (this.#reopening) await this.#reopening;
    else if (this.#level.status === 'closed' && this.#clock.now() - this.#triedMs >= REOPEN_EVERY_MS)
      await this.reopen();
    try {
      return await read(this.#level);
    } catch (error) {
      throw storageErrorOf(error, 'a read failed');
    }
  }

  async #closeAndOpen(): Promise<void> {
    this.#triedMs = this.#clock.now();
    await this.#level.close();
    try {
      requireSpareDescriptors();
      await this.#writing(async () => {
        await verify(this.#options.directory, this.#levelClass, { readsTables: false });
      });
    } catch (error) {
      throw storageErrorOf(error, `the database in ${this.#options.directory} cannot be opened`);
    }
    await this.#writing(() => {
      this.#level = this.#create();
      return this.#openOrFreeSpace();
    });
    this.#unfinishedWrites = 0;
  }

  /** LevelDB deletes the output of an interrupted compaction only after it has replayed its log, which needs space. */
  async #openOrFreeSpace(): Promise<void> {
    try {
      await this.#open();
    } catch (error) {
      if (!(error instanceof StorageError && error.code === 'DISK_FULL')) throw error;
      if (!(await removeUnlistedTables(this.#options.directory).catch(() => false))) throw error;
      this.#level = this.#create();
      await this.#open();
    }
  }

  #property(name: string): string {
    return (this.#level.status === 'open' && (this.#level as NativeMethods).getProperty?.(name)) || '';
  }

  async #open(): Promise<void> {
    try {
      await this.#level.open({
        cacheSize: this.#options.cacheBytes,
        writeBufferSize: this.#options.writeBufferBytes,
        maxFileSize: this.#options.tableBytes,
        compression: true,
      });
      await nodeDisk().syncDirectory(this.#options.directory); // LevelDB does not sync its rename of CURRENT
    } catch (error) {
      await this.#level.close().catch(() => {}); // releases LevelDB's lock if only the sync failed
      throw storageErrorOf(error, `the database in ${this.#options.directory} cannot be opened`);
    }
  }

  #create(): Level<Buffer, Buffer> {
    return new this.#levelClass<Buffer, Buffer>(this.#options.directory, ENCODINGS);
  }
}

/** Checks a closed database, and returns the size of its log's torn end. Rejects with FAILED or DIRECTORY_IN_USE. */
async function verify(
  directory: string,
  levelClass: typeof Level,
  options: Pick<LevelDatabaseOptions, 'onProgress'> & { readonly readsTables: boolean },
): Promise<number> {
  const isLocked = () => isLevelLocked(directory, levelClass);
  const verdict = await verifyLevelFiles(directory, { ...options, isSynced: isSyncedBatch, isLocked });
  if (verdict.kind === 'usable') return verdict.tornBytes;
  const what = `the database in ${directory} cannot be opened`;
  if (verdict.kind === 'locked') throw heldByAnother(what);
  throw new StorageError(
    'FAILED',
    `${what}: it is damaged (${verdict.problem}). Restore it from a backup. To continue with what is intact, call ` +
      `LevelShardStorage.salvage({ directory: ${JSON.stringify(directory)}, target }) from robustmq/storage-adapter, ` +
      'and replace the directory with the target',
  );
}

export function heldByAnother(what: string, options: { readonly cause?: unknown } = {}): StorageError {
  return new StorageError('DIRECTORY_IN_USE', `${what}: another process holds it. Stop that process`, options);
}

/** Returns whether there were any. The database must be closed. */
async function removeUnlistedTables(directory: string): Promise<boolean> {
  const inventory = await listLiveFiles(directory);
  if (inventory?.kind !== 'listed') return false;
  const tables = (await readdir(directory)).filter((name) => /^\d+\.ldb$/.test(name));
  const unlisted = tables.filter((name) => !inventory.live.tables.has(Number.parseInt(name, 10)));
  for (const name of unlisted) await rm(join(directory, name));
  return unlisted.length > 0;
}

/** Loads LevelDB lazily, because brokers with other storage do not need its native binding. */
export async function loadLevel(): Promise<typeof Level> {
  try {
    const { default: level } = await import('level'); // CommonJS, so a bundle may expose only the default export
    return level.Level;
  } catch (cause) {
    const advice = 'Install level with its prebuilt binaries for this platform, or choose another storage';
    throw new StorageError('UNAVAILABLE', `LevelDB cannot be loaded: ${errorMessage(cause)}. ${advice}`, { cause });
  }
}

interface ThrownShape {
  readonly message?: unknown;
  readonly code?: unknown;
  readonly cause?: ThrownShape;
}

/** Converts a LevelDB failure into a StorageError. */
export function storageErrorOf(error: unknown, what: string): StorageError {
  if (error instanceof StorageError) return error;
  const chain: string[] = [];
  const codes = new Set<unknown>();
  // Match errors by shape instead of class, because the binding's errors may come from another realm.
  let thrown = error as ThrownShape | undefined; // any field may be missing
  while (thrown && chain.length < 5) {
    chain.push(String(thrown.message ?? thrown));
    codes.add(thrown.code);
    thrown = thrown.cause;
  }
  const text = chain.join(': ');
  const options = { cause: error };
  if (/no space left|quota exceeded/i.test(text))
    return new StorageError('DISK_FULL', `${what}: no space left. Free some`, options);
  if (isOutOfDescriptors(error))
    return new StorageError('UNAVAILABLE', `${what}: too many open files: ${DESCRIPTOR_ADVICE}`, options);
  if (codes.has('DIRECTORY_IN_USE')) return new StorageError('DIRECTORY_IN_USE', `${what}: ${text}`, options);
  if (codes.has('LEVEL_LOCKED')) return heldByAnother(what, options);
  if (codes.has('LEVEL_CORRUPTION') || /corruption/i.test(text))
    return new StorageError('FAILED', `${what}: it is damaged (${text}). Restore it from a backup`, options);
  return new StorageError('UNAVAILABLE', `${what}: ${text}`, options);
}
