// Persists the state in a Level database, as one header and the records of record-codec.ts.
//
//   current              8 hex digits: the current generation
//   <generation>/h       the header (state-header.ts)
//   <generation>/<key>   a record (record-codec.ts); keys start with l/, s/ or v/
//
// No acknowledgement depends on this database, because LevelDB does not report lost batches. The Raft log is the
// durable copy. After a crash, the database has lost at most its last batch, and the rest is replayed from the log.
//
// Every batch is synced, so that each batch is durable before the next is written. Occasional syncs are not enough:
// LevelDB rotates its log every few MiB without syncing the old file, so a power loss could keep a later synced batch
// and lose earlier ones.

import { assert } from '@robustmq/stdx/assert';
import { BufferSlabAllocator, MAPPED_BLOCK_BYTES } from '@robustmq/stdx/buffer-slab-allocator';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { BatchOperation } from '@robustmq/wal/internal';
import { allMembers } from '../core/membership.js';
import { MetaError } from '../errors.js';
import type { RecordSink } from '../state/record-change-sink.js';
import { LEASE_PREFIX } from '../state/record-codec.js';
import type { LevelDatabase } from './level-database.js';
import type { ReopeningDatabase } from './reopen-after-disk-full.js';
import { decodeHeader, encodeHeader, type StoredHeader } from './state-header.js';
import {
  CURRENT,
  generationKey,
  HEADER,
  hex,
  reading,
  type StoredRecord,
  storedRows,
  verifyStored,
} from './state-row-reader.js';

/** A point-in-time view of the header and records, valid until close(). */
export interface StoredView {
  readonly header: StoredHeader;
  /** Reads the records in key order. */
  records(): AsyncIterable<readonly StoredRecord[]>;
  close(): Promise<void>;
}

const SYNCED = { sync: true } as const;

/** Above this many pending bytes, commit() applies backpressure. */
const PENDING_BYTES_MAX = 16 * MiB;
/**
 * A batch is written when it reaches this size, or when the delay below has passed since its first change. The log has
 * all changes, so the delay costs only the replay of one batch after a crash. It saves fsyncs that would wear the disk.
 * It also keeps short-lived records, such as settled requests, from being written at all.
 */
const BATCH_BYTES = MiB;
const BATCH_DELAY_MS = 60_000;
/** The per-record overhead in the pending byte count. */
const RECORD_OVERHEAD_BYTES = 64;

/** Node.js allocates smaller buffers from its pool. */
const POOLED_BYTES = Buffer.poolSize / 2;

function hasPeers(header: StoredHeader | undefined): boolean {
  const membership = header?.applied.membership;
  return membership !== undefined && allMembers(membership).length > 1;
}

const FIRST_GENERATION = 1;
/** Sorts after every key. */
const AFTER_ALL_KEYS = '~';

/**
 * Buffers the state's records and writes them to the database in background batches, one at a time. A batch contains
 * complete commits and the header of the last one. After a failed write, all calls fail, and the database holds a
 * consistent earlier state.
 */
export class LevelStateStore implements RecordSink {
  readonly #db: ReopeningDatabase;
  readonly #clock: Clock;
  #generation: number;
  /** The records changed since the last batch. Undefined marks a deletion. */
  #pending = new Map<string, Buffer | undefined>();
  /** Holds the pending records. In the Node.js pool, they would retain the short-lived buffers next to them. */
  readonly #packed = new BufferSlabAllocator(MAPPED_BLOCK_BYTES);
  #pendingBytes = 0;
  /** The header of the last commit; undefined once it is written. */
  #pendingHeader: StoredHeader | undefined;
  #written: StoredHeader | undefined;
  /** The header of the batch in flight. That batch may have been written even if the disk was reported full. */
  #inFlight: StoredHeader | undefined;
  #writing: Promise<void> | undefined;
  /** Runs while committed changes wait for the next batch. */
  #delay: Timer | undefined;
  #failure: MetaError | undefined;

  private constructor(db: ReopeningDatabase, clock: Clock, generation: number) {
    this.#db = db;
    this.#clock = clock;
    this.#generation = generation;
    db.verifyWith((reopened) => {
      const expected = [this.#written, this.#inFlight].flatMap((header) => (header ? [header] : []));
      return verifyStored(reopened, { generation: this.#generation, expected });
    });
  }

  /** Opens the store, and removes leftovers from an interrupted replace(). */
  static async open(reopening: ReopeningDatabase, clock: Clock): Promise<LevelStateStore> {
    const db = reopening.current;
    const current = await reading(db.get(CURRENT));
    const generation = current ? Number.parseInt(current.toString(), 16) : FIRST_GENERATION;
    if (!Number.isSafeInteger(generation)) throw new MetaError('DAMAGED', 'The stored state names no generation.');
    const store = new LevelStateStore(reopening, clock, generation);
    await reading(db.clear({ lt: store.#key('') }));
    await reading(db.clear({ gte: generationKey(generation + 1, ''), lt: CURRENT }));
    if (!current) await db.batch([{ type: 'put', key: CURRENT, value: Buffer.from(hex(generation)) }], SYNCED);
    return store;
  }

  /** The header of the last batch that was written; undefined for a fresh store. */
  get written(): StoredHeader | undefined {
    return this.#written;
  }

  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  /** True while committed changes wait in memory for disk space. */
  get isFull(): boolean {
    return this.#db.isFull;
  }

  /** Treats a full disk as a failure from now on, so that closing does not wait for space. */
  stopWaitingForSpace(): void {
    this.#db.stopWaiting();
  }

  /** Resolves with the stored state, or undefined for a fresh store. Call it once, before any write. */
  async load(): Promise<StoredView | undefined> {
    const bytes = await reading(this.#db.current.get(this.#key(HEADER)));
    if (bytes) {
      this.#written = decodeHeader(bytes);
      return this.#view(this.#written, undefined);
    }
    for await (const [first] of storedRows(this.#db.current, { generation: this.#generation })) {
      if (first) throw new MetaError('DAMAGED', `The stored state has records (${first[0]}) and no header.`);
    }
    return undefined;
  }

  put(recordKey: string, record: Buffer): void {
    this.#pending.set(recordKey, record.length < POOLED_BYTES ? this.#packed.copy(record) : record);
    this.#pendingBytes += recordKey.length + record.length + RECORD_OVERHEAD_BYTES;
  }

  delete(recordKey: string): void {
    // Most record keys are written only once. If the put is still pending, the record is not on disk, and dropping the
    // put is enough. Leases are the exception, because an id can be granted again while the earlier record is on disk.
    const pending = this.#pending.get(recordKey);
    if (pending && !recordKey.startsWith(LEASE_PREFIX)) {
      this.#pending.delete(recordKey);
      this.#pendingBytes -= recordKey.length + pending.length + RECORD_OVERHEAD_BYTES;
    } else {
      this.#pending.set(recordKey, undefined);
      if (pending) this.#pendingBytes -= pending.length;
      else this.#pendingBytes += recordKey.length + RECORD_OVERHEAD_BYTES;
    }
  }

  /** Marks the changes since the last commit as complete, with this header. Resolves when the buffer has capacity. */
  async commit(header: StoredHeader): Promise<void> {
    this.#throwIfFailed();
    this.#pendingHeader = header;
    // A repair must know that this node has peers, even if its log is damaged.
    const hasJoined = !hasPeers(this.#written) && hasPeers(header);
    if (this.#pendingBytes < BATCH_BYTES && !hasJoined) this.#writeLater();
    else void this.#write();
    while (this.#pendingBytes > PENDING_BYTES_MAX && !this.#failure) await this.#write();
    this.#throwIfFailed();
  }

  /** Resolves when all commits are durable. Rejects with NO_SPACE while the disk is full. */
  async flush(): Promise<void> {
    await this.#db.unlessFull(this.#drain());
  }

  /**
   * Resolves with a view of everything committed before the call. Each batch of records is valid only until the next
   * is requested. Rejects with NO_SPACE while the disk is full.
   */
  async view(): Promise<StoredView> {
    const wanted = this.#pendingHeader?.applied.index ?? 0;
    do {
      await this.#db.unlessFull(this.#write()); // not drain(), which may never finish under load
      this.#throwIfFailed();
    } while (this.#writing || (this.#written?.applied.index ?? 0) < wanted);
    assert(this.#written !== undefined, 'a view is taken of a state that was written');
    // No batch is in flight now, so the database matches #written.
    return this.#view(this.#written, this.#db.current.snapshot());
  }

  /**
   * Replaces all records atomically and durably. `check` runs after the last record; if it throws, the old state is
   * kept.
   */
  async replace(
    header: StoredHeader,
    records: AsyncIterable<readonly StoredRecord[]>,
    check: () => void,
  ): Promise<void> {
    await this.#drain();
    assert(this.#pending.size === 0, 'nothing is written while the state is replaced');
    const next = this.#generation + 1;
    try {
      for await (const rows of records) {
        const puts = rows.map(([key, value]) => ({ type: 'put' as const, key: generationKey(next, key), value }));
        await this.#batch((db) => db.batch(puts));
      }
      check();
    } catch (error) {
      if (!this.#failure) await this.#db.write((db) => db.clear({ gte: generationKey(next, ''), lt: CURRENT }));
      throw error;
    }
    const flip = [
      { type: 'put' as const, key: generationKey(next, HEADER), value: encodeHeader(header) },
      { type: 'put' as const, key: CURRENT, value: Buffer.from(hex(next)) },
    ];
    await this.#batch(async (db) => {
      // Make the earlier batches durable. compactRange() starts by flushing LevelDB's log to a table. The range is
      // empty, so that is all it does. If the flush fails, the next batch reports the error.
      await db.compactRange?.(AFTER_ALL_KEYS, AFTER_ALL_KEYS);
      await db.batch(flip, SYNCED);
    });
    const old = this.#key('');
    this.#generation = next;
    this.#written = header;
    await this.#db.write((db) => db.clear({ gte: old, lt: this.#key('') }));
  }

  /** Resolves with the size of the current generation's tables, or 0 if it is unknown or the disk is full. */
  async tableBytes(): Promise<number> {
    const { current } = this.#db;
    if (this.isFull || !current.approximateSize) return 0;
    return current.approximateSize(this.#key(''), generationKey(this.#generation + 1, ''));
  }

  /** Reclaims the space of deleted and overwritten records, concurrently with reads and writes. */
  async compactTables(): Promise<void> {
    await this.#db.unlessFull(this.#drain());
    const { current } = this.#db;
    if (current.compactRange) await this.#db.unlessFull(current.compactRange(hex(0), CURRENT));
  }

  async close(): Promise<void> {
    this.#db.stopWaiting();
    try {
      if (!this.#failure) await this.#drain();
    } finally {
      this.#delay?.cancel();
      await this.#db.close();
    }
  }

  async #drain(): Promise<void> {
    // Also wait for batches that start in the background.
    while ((this.#writing || this.#pendingHeader) && !this.#failure) await this.#write();
    this.#throwIfFailed();
  }

  #writeLater(): void {
    if (this.#writing) return; // #writeBatch() reschedules when it finishes
    this.#delay ??= this.#clock.setTimer(BATCH_DELAY_MS, () => void this.#write());
  }

  /**
   * Waits for the batch in flight. If there is none, writes a new batch with all commits. Resolves when the batch is
   * written or has failed. Never rejects.
   */
  #write(): Promise<void> {
    this.#delay?.cancel();
    this.#delay = undefined;
    if (this.#pendingHeader) this.#writing ??= this.#writeBatch(this.#pendingHeader);
    return this.#writing ?? Promise.resolve();
  }

  async #writeBatch(header: StoredHeader): Promise<void> {
    try {
      const operations = [...this.#pending].map(([key, value]) => this.#operation(key, value));
      operations.push(this.#operation(HEADER, encodeHeader(header)));
      const bytes = this.#pendingBytes;
      this.#pending = new Map();
      this.#pendingHeader = undefined;
      this.#inFlight = header;
      await this.#batch((db) => db.batch(operations, SYNCED));
      this.#pendingBytes -= bytes;
      this.#written = header;
    } catch {
      // Recorded in #failure, which the next commit, drain or flush throws.
    } finally {
      this.#writing = undefined;
      if (this.#pendingHeader && !this.#failure) this.#writeLater();
    }
  }

  async #batch(write: (db: LevelDatabase) => Promise<void>): Promise<void> {
    this.#throwIfFailed();
    try {
      await this.#db.write(write);
    } catch (error) {
      if (error instanceof MetaError) this.#failure = error; // already descriptive
      this.#failure ??= new MetaError(
        'FAILED',
        'Writing the metadata state failed, and nothing more is written. Check the cause, repair the disk, and restart the node.',
        { cause: error },
      );
      throw this.#failure;
    }
  }

  #operation(key: string, value: Buffer | undefined): BatchOperation<string> {
    return value ? { type: 'put', key: this.#key(key), value } : { type: 'del', key: this.#key(key) };
  }

  #view(header: StoredHeader, snapshot: ReturnType<LevelDatabase['snapshot']> | undefined): StoredView {
    const db = this.#db.current;
    const generation = this.#generation;
    const source = snapshot ? { generation, snapshot, isTransient: true } : { generation };
    return {
      header,
      records: () => this.#whileOpen(db, storedRows(db, source)),
      close: async () => snapshot?.close(),
    };
  }

  /** Yields the rows. Reports NO_SPACE instead of DAMAGED if a full disk caused the database to be closed. */
  async *#whileOpen(db: LevelDatabase, rows: AsyncIterable<readonly StoredRecord[]>): ReturnType<typeof storedRows> {
    try {
      yield* rows;
    } catch (error) {
      if (!this.#db.isFull && this.#db.current === db) throw error;
      throw new MetaError('NO_SPACE', 'The read was aborted because the metadata disk became full.', {
        cause: error,
      });
    }
  }

  #key(recordKey: string): string {
    return generationKey(this.#generation, recordKey);
  }

  #throwIfFailed(): void {
    if (this.#failure) throw this.#failure;
  }
}
