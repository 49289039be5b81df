// Frees the space of deleted records in the background. LevelDB compacts only where keys are written, and a log is
// written at its end and deleted at its start.
//
// The ranges below each log start are measured in LevelDB's files, so what a crash has left behind is found too. They
// hold no live record, so a compaction rewrites only the recent writes and the files at the two ends of its range.
// Waiting for a minimum of garbage bounds that work per deleted byte. Other garbage lies between live entries, and is
// estimated. After a restart, those estimates are missing, so a shortage of space makes it assume the worst once.

import { KiB, MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import type { LevelCatalogue } from './level-catalogue.js';
import type { LevelCommitQueue } from './level-commit-queue.js';
import type { LevelDatabase } from './level-database.js';
import type { LevelDiskSpace } from './level-disk-space.js';
import { type Extent, worthwhileRuns } from './level-garbage.js';
import { INDEX_RANGES, type KeyRange, keyAfter, middleOf, recordKey, recordRange } from './level-keys.js';
import type { LevelShard } from './level-shard-state.js';

/** By the level of free space. */
const WORTHWHILE = {
  ample: { bytesMin: 16 * MiB, liveRatioMax: 1 },
  short: { bytesMin: MiB, liveRatioMax: 7 },
  critical: { bytesMin: 64 * KiB, liveRatioMax: 31 },
} as const;
/** A compaction cannot be interrupted, so this bounds the wait of close(). */
const SLICE_BYTES_MAX = 128 * MiB;
/** The pause after a slice. Its multiple of the slice's duration leaves most of LevelDB's one thread to new writes. */
const PAUSE = { factor: 9, msMax: 10_000 } as const;
/** A database that writes more between two passes soon flushes by itself. */
const BUSY_BYTES = MiB;
/** What deletions may write between two passes while space is short. */
const DELETION_BYTES_MAX = MiB;

interface LevelCompactionDeps {
  readonly database: LevelDatabase;
  readonly catalogue: LevelCatalogue;
  readonly queue: LevelCommitQueue;
  readonly space: LevelDiskSpace;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class LevelCompaction {
  readonly #deps: LevelCompactionDeps;
  readonly #passes = new SerialQueue();
  readonly #stopped = new AbortController();
  /** The range of each shard that compactNow() had no room for. */
  readonly #postponed = new WeakMap<LevelShard, KeyRange>();
  /** The shards in which the previous process may have left garbage between live records. */
  readonly #inherited: WeakSet<LevelShard>;
  /** The pass that has not started yet. */
  #next: Promise<void> | undefined;
  /** For each index, its deleted bytes when it was last compacted. */
  readonly #indexes = new Map<KeyRange, number>();
  #writtenAtLastPass = 0;
  #deletedAtLastPass = 0;

  constructor(deps: LevelCompactionDeps) {
    this.#deps = deps;
    const shards = [...deps.catalogue.shards.values()];
    this.#inherited = new WeakSet(
      shards.filter(({ head, config }) => head.isReclaimed || config.cleanup === 'compact'),
    );
    if (deps.catalogue.nextNumber === 1) for (const range of INDEX_RANGES) this.#indexes.set(range, 0);
  }

  /** Whether further deletions must wait for a pass. */
  get isBehind(): boolean {
    return this.#deps.space.level !== 'ample' && this.#deletedBytes - this.#deletedAtLastPass > DELETION_BYTES_MAX;
  }

  get #deletedBytes(): number {
    const { database } = this.#deps;
    return INDEX_RANGES.reduce(
      (sum, { gte }) => sum + database.deletedBytesOf(gte),
      database.deletedBytesOf(recordKey(0, 0)),
    );
  }

  /** Resolves after a pass over all shards that has started after this call. Never rejects. */
  request(): Promise<void> {
    this.#next ??= this.#passes.run(async () => {
      this.#next = undefined;
      await this.#pass().catch((err: unknown) =>
        this.#deps.logger.warn({ err }, 'level storage: compaction failed; will retry'),
      );
    });
    return this.#next;
  }

  /** Flushes the write buffer and compacts a range without pauses, or leaves it to a pass if space is short. */
  async compactNow(shard: LevelShard, { gte, lt }: KeyRange): Promise<void> {
    const { database, space } = this.#deps;
    let from = gte;
    while (await space.canCompact()) {
      const slice = await this.#firstSlice({ gte: from, lt }, space.sliceBytesMax);
      await database.compact(slice);
      if (slice.lt.equals(lt)) return;
      from = slice.lt;
    }
    const earlier = this.#postponed.get(shard) ?? { gte: from, lt };
    this.#postponed.set(shard, {
      gte: from.compare(earlier.gte) < 0 ? from : earlier.gte,
      lt: lt.compare(earlier.lt) > 0 ? lt : earlier.lt,
    });
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    await this.#passes.settled();
  }

  async #pass(): Promise<void> {
    const { catalogue, space } = this.#deps;
    if (this.#stopped.signal.aborted) return;
    const deletedBytes = this.#deletedBytes;
    await space.measure();
    const { level } = space;
    const shards = [...catalogue.shards.values()].map((shard) => ({ shard, head: shard.head }));
    for (const run of worthwhileRuns(await this.#extents(), WORTHWHILE[level])) {
      if (!(await this.#compact(run))) break;
      for (const { shard, head } of shards) {
        const { gte, lt } = recordRange(shard.number, head.logStart, head.end);
        if (gte.compare(run.gte) < 0 || lt.compare(run.lt) > 0) continue;
        shard.peakBytes = Math.max(head.payloadBytes, shard.head.payloadBytes);
        this.#inherited.delete(shard);
      }
    }
    for (const { shard } of shards) await this.#freePostponed(shard);
    if (level !== 'ample') for (const range of INDEX_RANGES) await this.#freeIndex(range);
    await this.#removeObsoleteFiles();
    this.#deletedAtLastPass = deletedBytes;
  }

  /** Divides all records into the deleted ones at the start of each shard, and the rest of it. */
  async #extents(): Promise<Extent[]> {
    const { catalogue, database } = this.#deps;
    const { nextNumber } = catalogue;
    const starts = [
      ...Array.from(catalogue.shards.values(), (shard) => ({ number: shard.number, offset: shard.cleanFrom, shard })),
      ...Array.from(catalogue.deleting, ([number, offset]) => ({ number, offset, shard: undefined })),
      { number: nextNumber, offset: 0, shard: undefined },
    ].sort((a, b) => a.number - b.number);
    const extents: Extent[] = [];
    // Each deleted range starts after the previous shard, and so includes the deleted shards in between.
    let gte = recordKey(0, 0);
    for (const { number, offset, shard } of starts) {
      if (this.#stopped.signal.aborted) return [];
      const deleted = { gte, lt: recordKey(number, offset) };
      if (!gte.equals(deleted.lt))
        extents.push({ ...deleted, garbageBytes: await database.sizeOf(deleted), liveBytes: 0 });
      gte = recordKey(number + 1, 0);
      extents.push(await this.#restOf(shard, { gte: deleted.lt, lt: gte }));
    }
    return extents;
  }

  /** Replaced records are estimated from how far the shard has shrunk. */
  async #restOf(shard: LevelShard | undefined, range: KeyRange): Promise<Extent> {
    const { database, space } = this.#deps;
    if (shard === undefined) return { ...range, garbageBytes: 0, liveBytes: await database.sizeOf(range) };
    const { payloadBytes } = shard.head;
    const replacedBytes = shard.config.cleanup === 'compact' ? shard.peakBytes - payloadBytes : 0;
    if (space.level === 'ample') return { ...range, garbageBytes: replacedBytes, liveBytes: payloadBytes };
    const storedBytes = await database.sizeOf(range);
    // The overhead of small records looks like garbage too, so this counts only once.
    const garbageBytes = Math.max(replacedBytes, this.#inherited.has(shard) ? storedBytes - payloadBytes : 0);
    return { ...range, garbageBytes, liveBytes: Math.max(0, storedBytes - garbageBytes) };
  }

  /** A deletion and the entry that it deletes have about the same size. */
  async #freeIndex(range: KeyRange): Promise<void> {
    const { database } = this.#deps;
    const deletedBytes = database.deletedBytesOf(range.gte);
    const storedBytes = await database.sizeOf(range);
    const garbageBytes = Math.min(storedBytes, 2 * (deletedBytes - (this.#indexes.get(range) ?? -storedBytes)));
    const extent = { ...range, garbageBytes, liveBytes: storedBytes - garbageBytes };
    if (worthwhileRuns([extent], WORTHWHILE.short).length > 0 && (await this.#compact(range, 'index')))
      this.#indexes.set(range, deletedBytes);
  }

  async #removeObsoleteFiles(): Promise<void> {
    const { database, space } = this.#deps;
    const isBusy = database.writtenBytes - this.#writtenAtLastPass > BUSY_BYTES;
    this.#writtenAtLastPass = database.writtenBytes;
    if (this.#stopped.signal.aborted || (isBusy && space.level === 'ample')) return;
    if (await space.canCompact()) await database.removeObsoleteFiles();
  }

  async #freePostponed(shard: LevelShard): Promise<void> {
    const range = this.#postponed.get(shard);
    if (range && (await this.#compact(range)) && this.#postponed.get(shard) === range) this.#postponed.delete(shard);
  }

  /** Returns whether the whole range was compacted. */
  async #compact(range: KeyRange, of: 'records' | 'index' = 'records'): Promise<boolean> {
    const { database, queue, space, clock } = this.#deps;
    const { signal } = this.#stopped;
    for (let { gte } = range; !gte.equals(range.lt); ) {
      if (signal.aborted || !(await space.canCompact())) return false;
      const slice = await this.#firstSlice({ gte, lt: range.lt }, Math.min(SLICE_BYTES_MAX, space.sliceBytesMax));
      const beganMs = clock.now();
      // LevelDB rewrites a file of its last level only if a newer file overlaps it. No record has these keys.
      if (of === 'records')
        await queue.write([slice.gte, slice.lt].map((key) => ({ type: 'del', key: keyAfter(key) })));
      await database.compact(slice);
      const pauseMs = Math.min((clock.now() - beganMs) * PAUSE.factor, PAUSE.msMax);
      const usableBytes = (await space.usableBytes()) ?? Number.POSITIVE_INFINITY;
      if (pauseMs > 0 && usableBytes > 4 * SLICE_BYTES_MAX) await pause(clock, pauseMs, signal);
      gte = slice.lt;
    }
    return true;
  }

  /** Finds a slice of at least half the maximum size by binary search, unless the whole range fits. */
  async #firstSlice({ gte, lt }: KeyRange, bytesMax: number): Promise<KeyRange> {
    const candidates = { gte, lt };
    for (let end = lt; !end.equals(candidates.gte); end = middleOf(candidates)) {
      const bytes = await this.#deps.database.sizeOf({ gte, lt: end });
      if (bytes > bytesMax) candidates.lt = end;
      else if (bytes < bytesMax / 2) candidates.gte = end;
      else return { gte, lt: end };
    }
    return { gte, lt: candidates.lt };
  }
}
