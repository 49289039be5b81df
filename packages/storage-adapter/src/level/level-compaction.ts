// Frees the space of deleted records in the background. LevelDB compacts only where keys are written, and a log is
// written at its end and deleted at its start.
//
// The ranges below each log start are measured in LevelDB's files, so what a crash has left behind is found too. They
// hold no live record, so a compaction rewrites only the recent writes and the files at the two ends of its range.
// Waiting for a minimum of garbage bounds that work per deleted byte.

import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import type { LevelCatalogue } from './level-catalogue.js';
import type { LevelCommitQueue } from './level-commit-queue.js';
import type { LevelDatabase } from './level-database.js';
import type { LevelDiskSpace } from './level-disk-space.js';
import { type KeyRange, keyAfter, middleOf, recordKey, recordRange } from './level-keys.js';
import type { LevelShard } from './level-shard-state.js';

/** The least garbage that is worth a compaction, and the most live bytes that it may rewrite per byte of garbage. */
const WORTHWHILE = {
  routine: { bytesMin: 16 * MiB, liveRatioMax: 1 },
  urgent: { bytesMin: MiB, liveRatioMax: 7 },
} as const;
/** A compaction cannot be interrupted, so this bounds the wait of close(). */
const SLICE_BYTES_MAX = 128 * MiB;
/** The pause after a slice. Its multiple of the slice's duration leaves most of LevelDB's one thread to new writes. */
const PAUSE = { factor: 9, msMax: 10_000 } as const;
/** A database that writes more between two passes soon flushes by itself. */
const BUSY_BYTES = MiB;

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
  /** The shards in which the previous process may have left such a range. */
  readonly #inherited: WeakSet<LevelShard>;
  /** The pass that has not started yet. */
  #next: Promise<void> | undefined;
  #writtenAtLastPass = 0;

  constructor(deps: LevelCompactionDeps) {
    this.#deps = deps;
    this.#inherited = new WeakSet([...deps.catalogue.shards.values()].filter(({ head }) => head.isReclaimed));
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

  get #limits() {
    return WORTHWHILE[this.#deps.space.isFull ? 'urgent' : 'routine'];
  }

  async #pass(): Promise<void> {
    const { shards, nextNumber } = this.#deps.catalogue;
    // Each range starts after the previous shard, and so includes the deleted shards in between.
    let gte = recordKey(0, 0);
    for (const shard of [...shards.values()].sort((a, b) => a.number - b.number)) {
      await this.#freeDeleted({ gte, lt: recordKey(shard.number, shard.cleanFrom) });
      if (shard.config.cleanup === 'compact') await this.#freeReplaced(shard);
      await this.#freePostponed(shard);
      await this.#freeInherited(shard);
      gte = recordKey(shard.number + 1, 0);
    }
    await this.#freeDeleted({ gte, lt: recordKey(nextNumber, 0) });
    await this.#removeObsoleteFiles();
  }

  async #removeObsoleteFiles(): Promise<void> {
    const { database, space } = this.#deps;
    const isBusy = database.writtenBytes - this.#writtenAtLastPass > BUSY_BYTES;
    this.#writtenAtLastPass = database.writtenBytes;
    if (this.#stopped.signal.aborted || (isBusy && !space.isFull)) return;
    if (await space.canCompact()) await database.removeObsoleteFiles();
  }

  async #freeDeleted(range: KeyRange): Promise<void> {
    if (this.#stopped.signal.aborted || range.gte.equals(range.lt)) return;
    if ((await this.#deps.database.sizeOf(range)) >= this.#limits.bytesMin) await this.#compact(range);
  }

  /** Replaced records lie between live ones, so they are estimated from how far the shard has shrunk. */
  async #freeReplaced(shard: LevelShard): Promise<void> {
    const { payloadBytes, end } = shard.head;
    if (!this.#isWorthwhile(shard.peakBytes, payloadBytes)) return;
    if (await this.#compact(recordRange(shard.number, 0, end))) shard.peakBytes = shard.head.payloadBytes;
  }

  async #freePostponed(shard: LevelShard): Promise<void> {
    const range = this.#postponed.get(shard);
    if (range && (await this.#compact(range)) && this.#postponed.get(shard) === range) this.#postponed.delete(shard);
  }

  /** The overhead of small records looks like garbage too, so this runs only once, and only on a full disk. */
  async #freeInherited(shard: LevelShard): Promise<void> {
    const { database, space } = this.#deps;
    if (!space.isFull || !this.#inherited.has(shard)) return;
    const { logStart, end, payloadBytes } = shard.head;
    const range = recordRange(shard.number, logStart, end);
    if (!this.#isWorthwhile(await database.sizeOf(range), payloadBytes)) return;
    if (await this.#compact(range)) this.#inherited.delete(shard);
  }

  #isWorthwhile(storedBytes: number, liveBytes: number): boolean {
    const { bytesMin, liveRatioMax } = this.#limits;
    return storedBytes - liveBytes >= Math.max(bytesMin, liveBytes / liveRatioMax);
  }

  /** Returns whether the whole range was compacted. */
  async #compact(range: KeyRange): Promise<boolean> {
    const { database, queue, space, clock } = this.#deps;
    const { signal } = this.#stopped;
    for (let { gte } = range; !gte.equals(range.lt); ) {
      if (signal.aborted || !(await space.canCompact())) return false;
      const slice = await this.#firstSlice({ gte, lt: range.lt }, Math.min(SLICE_BYTES_MAX, space.sliceBytesMax));
      const beganMs = clock.now();
      // LevelDB rewrites a file of its last level only if a newer file overlaps it. These keys are never used.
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
