// Copies shards into record files while they are being appended to, trimmed and compacted.
//
// Invariants:
//   - The files of a shard are contiguous. If a trim overtakes the copy, the copy restarts at the new log start.
//   - A file of an earlier backup is shared only if it covers the same closed segment and its checksum still matches.
//     In a remote store, its size is compared instead.
//   - Memory is bounded by one page.

import { RuntimeError } from '@robustmq/node-runtime';
import { reportTransfer } from '@robustmq/stdx/bulk-transfer';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { CodedError } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';
import type { Offset, ReadResult, ShardDescription, ShardId, ShardStorage } from '@robustmq/storage-adapter';
import { type BackupStore, putFile, readFile } from './backup-store.js';
import type { ClosedSegment } from './inventory.js';
import type { BackupShard, Manifest, RecordFile } from './manifest.js';
import { encodePage } from './record-file.js';
import { kindOf, MessageCounter } from './shard-kinds.js';

export interface ShardCopierOptions {
  /** The name of the backup. */
  readonly name: string;
  /** The fraction of time spent reading messages, above 0 and at most 1. */
  readonly pace: number;
  /** The backup whose files may be shared. */
  readonly previous: Manifest | undefined;
}

export interface ShardCopierDeps {
  readonly store: BackupStore;
  readonly storage: Pick<ShardStorage, 'listShards' | 'describeShard' | 'read'>;
  readonly clock: Clock;
  /** Aborts the backup with the signal's reason. */
  readonly signal?: AbortSignal;
  /** Called after each page with the total size of the files so far, including shared ones. */
  readonly onProgress?: (shard: string, bytes: number) => void;
}

interface Range {
  readonly from: number;
  /**
   * The offset at which the copy ends. With `caught-up`, the copy continues until a read reaches the current log end.
   */
  readonly to: number | 'caught-up';
  readonly segment?: string | undefined;
}

const PAGE = { maxRecords: 8192, maxBytes: MiB } as const;
/**
 * The longest pause between reads. A pause is proportional to the duration of the previous read, but a read may be slow
 * because of a failover rather than load.
 */
const PAUSE_MS_MAX = 1000;
/**
 * The time limit for catching up with new appends. It starts once the records that existed at the start of the copy
 * have been read.
 */
const CATCH_UP_MS_MAX = 600_000;

const hasCode = (error: unknown, code: string): boolean => error instanceof CodedError && error.code === code;

export class ShardCopier {
  readonly #options: ShardCopierOptions;
  readonly #deps: ShardCopierDeps;
  readonly #counter = new MessageCounter(0);
  #sizes: ReadonlyMap<string, number> | undefined;
  #files = 0;
  #bytes = 0;
  #nextReadMs = Number.NEGATIVE_INFINITY;

  constructor(options: ShardCopierOptions, deps: ShardCopierDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  get retained(): number {
    return this.#counter.counts.retained;
  }

  /** Returns undefined if the shard has been deleted. */
  describe(shard: ShardId): Promise<ShardDescription | undefined> {
    return this.#deps.storage
      .describeShard(shard)
      .catch((error: unknown) => (hasCode(error, 'SHARD_NOT_FOUND') ? undefined : Promise.reject(error)));
  }

  /** Copies a shard up to the described end, with one file per closed segment and one for the rest. */
  async copyToEnd(described: ShardDescription, segments: readonly ClosedSegment[]): Promise<BackupShard | undefined> {
    const { shard, end } = described;
    const previous = this.#options.previous?.shards.find(({ name }) => name === shard)?.files ?? [];
    const shareable = new Map(previous.flatMap((file) => (file.segment ? [[file.segment, file] as const] : [])));
    const copied = await this.#copy(described, async (logStart) => {
      const files: RecordFile[] = [];
      for (const { id: segment, end: to } of [...segments.filter((one) => one.end <= end), { id: undefined, end }]) {
        const from = files.at(-1)?.to ?? logStart;
        if (to <= from) continue;
        const old = shareable.get(segment ?? '');
        const fits = old?.to === to && (files.length === 0 ? old.from <= from : old.from === from);
        const isShared = fits && (await this.#isIntact(shard, old));
        files.push(isShared ? old : await this.#write(described, { from, to, segment }));
      }
      return files;
    });
    if (!copied) return undefined;
    const trimmed = { from: described.logStart, to: Math.min(copied.logStart, end) };
    return trimmed.to > trimmed.from ? { ...copied, trimmed } : copied;
  }

  /**
   * Copies a shard until the copy has caught up with the writers. Stopping at a fixed offset could lose data. During
   * the copy, a key may get a new record beyond that offset, and compaction may then delete its old record. Likewise, a
   * snapshot in a session log replaces the earlier entries.
   */
  async copyCaughtUp(shard: ShardId): Promise<BackupShard | undefined> {
    const described = await this.describe(shard);
    return (
      described && this.#copy(described, async (from) => [await this.#write(described, { from, to: 'caught-up' })])
    );
  }

  /** Returns undefined if the shard is deleted during the copy. */
  async #copy(
    { shard, logStart: first }: ShardDescription,
    copyFrom: (logStart: number) => Promise<RecordFile[]>,
  ): Promise<BackupShard | undefined> {
    // If a trim overtakes the copy, retry from the new log start. Each attempt starts at a higher offset, and either
    // the end offset or the catch-up time is bounded, so the loop terminates.
    const deadlineMs = this.#deps.clock.now() + CATCH_UP_MS_MAX;
    for (let logStart = first; ; ) {
      try {
        const files = await copyFrom(logStart);
        return { name: shard, logStart, end: files.at(-1)?.to ?? logStart, files };
      } catch (error) {
        if (hasCode(error, 'SHARD_NOT_FOUND')) return undefined;
        if (!hasCode(error, 'OFFSET_OUT_OF_RANGE')) throw error;
        const now = await this.describe(shard);
        if (!now) return undefined;
        if (now.logStart <= logStart) throw error;
        if (kindOf(shard) === 'session-log' && this.#deps.clock.now() > deadlineMs) throw tooFast(shard);
        logStart = now.logStart;
      }
    }
  }

  async #isIntact(shard: ShardId, file: RecordFile): Promise<boolean> {
    if (this.#deps.store.isRemote) {
      this.#sizes ??= new Map((await this.#deps.store.list()).map(({ name, bytes }) => [name, bytes]));
      const isComplete = this.#sizes.get(file.name) === file.bytes;
      if (isComplete) this.#advance(shard, file.bytes);
      return isComplete;
    }
    try {
      for await (const chunk of readFile(this.#deps.store, file)) this.#advance(shard, chunk.length);
      return true;
    } catch {
      this.#deps.signal?.throwIfAborted();
      return false;
    }
  }

  async #write(described: ShardDescription, range: Range): Promise<RecordFile> {
    const name = `files/${this.#options.name}-${String(++this.#files).padStart(6, '0')}.records`;
    const copied = { to: range.from, records: 0 };
    const file = await putFile(this.#deps.store, name, this.#pages(described, range, copied));
    return { ...file, from: range.from, ...copied, ...(range.segment ? { segment: range.segment } : {}) };
  }

  async *#pages(
    { shard, end: describedEnd }: ShardDescription,
    { to }: Range,
    copied: { to: number; records: number },
  ): AsyncGenerator<Buffer> {
    const { clock } = this.#deps;
    let deadlineMs = Number.POSITIVE_INFINITY;
    for (;;) {
      // A shard that is followed to its end is read without pauses, so that the copy can catch up.
      const page = await this.#read(shard, copied.to, to === 'caught-up' ? 1 : this.#options.pace);
      const end = to === 'caught-up' ? page.end : to;
      if (page.next <= copied.to && copied.to < end)
        throw new RuntimeError('BACKUP_FAILED', `${shard} returned no records at offset ${copied.to}. Try again`);
      const records = page.records.filter(({ offset }) => offset < end);
      if (kindOf(shard) === 'retained') this.#counter.add(shard, records);
      copied.records += records.length;
      copied.to = Math.min(page.next, end);
      const encoded = encodePage(records);
      this.#advance(shard, encoded.length);
      yield encoded;
      if (copied.to >= end) return;
      if (copied.to >= describedEnd) deadlineMs = Math.min(deadlineMs, clock.now() + CATCH_UP_MS_MAX);
      if (clock.now() > deadlineMs) throw tooFast(shard);
    }
  }

  /**
   * Reads a page, after a pause that limits reading to the fraction `pace` of the time. The limit is on time rather
   * than bytes, because the cost of a read depends on the number of records.
   */
  async #read(shard: ShardId, from: number, pace: number): Promise<ReadResult> {
    const { storage, clock, signal } = this.#deps;
    const waitMs = Math.floor(this.#nextReadMs - clock.now());
    if (pace < 1 && waitMs > 0) await pause(clock, waitMs, signal);
    const startMs = clock.now();
    const page = await storage.read(shard, { from: from as Offset, ...PAGE }); // a log start or the end of a page
    this.#nextReadMs = clock.now() + Math.min((clock.now() - startMs) * (1 / pace - 1), PAUSE_MS_MAX);
    return page;
  }

  #advance(shard: ShardId, bytes: number): void {
    this.#deps.signal?.throwIfAborted();
    this.#bytes += bytes;
    reportTransfer(bytes);
    this.#deps.onProgress?.(shard, this.#bytes);
  }
}

function tooFast(shard: ShardId): RuntimeError {
  const message = `${shard} grows faster than it can be copied. Use a faster backup location, or a time with less load`;
  return new RuntimeError('BACKUP_FAILED', message);
}
