import { firstWhere } from '@robustmq/stdx/binary-search';
import { type Clock, timeAgo } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import { advanceTimes, isFarAhead, olderBelow } from '../contract/append-time.js';
import { ProducerExpiry } from '../contract/producer-expiry.js';
import { countReclaimable, type ReclaimRequest, SizeRetentionDelay } from '../contract/reclaim.js';
import { TOMBSTONE_MS } from '../contract/shard-storage.js';
import type { LevelCatalogue } from './level-catalogue.js';
import type { LevelCommitQueue } from './level-commit-queue.js';
import type { LevelCompaction } from './level-compaction.js';
import type { LevelDatabase, LevelEntry, LevelOperation } from './level-database.js';
import type { LevelDiskSpace } from './level-disk-space.js';
import {
  headKey,
  type KeyRange,
  keyAfter,
  newestKey,
  offsetOfRecordKey,
  offsetOfTombstoneKey,
  producerOfKey,
  producerRange,
  recordKey,
  recordRange,
  shardRanges,
  tagKey,
  tombstoneRange,
} from './level-keys.js';
import { type LevelShard, moveHead } from './level-shard-state.js';
import { decodeNewest, decodeProducer, decodeRecord, encodeHead, type ShardHead } from './level-values.js';

/** The deletion limit per step. The queue runs other work between steps, so an append waits for at most one step. */
const STEP = { limit: 256, bytesMax: 4 * 1024 * 1024 } as const;
/** Deletions take space until they are compacted, which starts after this many steps, or earlier if space is short. */
const STEPS_PER_COMPACTION = 256;

interface LevelTrimmingDeps {
  readonly catalogue: LevelCatalogue;
  readonly database: LevelDatabase;
  readonly queue: LevelCommitQueue;
  readonly space: LevelDiskSpace;
  readonly compaction: LevelCompaction;
  readonly logger: Logger;
}

/**
 * Deletes records in steps, for trim(), retention and deleteShard(). logStart or the shard's deletion is made durable
 * first. A crash before the last step leaves unreadable records, which the next retention pass removes.
 */
export class LevelTrimming {
  readonly #catalogue: LevelCatalogue;
  readonly #database: LevelDatabase;
  readonly #queue: LevelCommitQueue;
  readonly #space: LevelDiskSpace;
  readonly #compaction: LevelCompaction;
  readonly #logger: Logger;
  readonly #sweeps = new Set<Promise<void>>();
  readonly #sweeping = new Set<LevelShard>();
  readonly #producerExpiries = new WeakMap<LevelShard, ProducerExpiry>();
  /** Shards take long turns, because a compaction needs contiguous garbage. */
  readonly #turns = new SerialQueue();
  #isStopped = false;

  constructor({ catalogue, database, queue, space, compaction, logger }: LevelTrimmingDeps) {
    this.#catalogue = catalogue;
    this.#space = space;
    this.#compaction = compaction;
    this.#database = database;
    this.#queue = queue;
    this.#logger = logger;
  }

  /** Resolves when the current step is done. The remaining records are deleted after the next startup. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all([...this.#sweeps, this.#turns.settled()]);
  }

  /** Durably raises logStart. The records below it are deleted later. */
  async trimTo(shard: LevelShard, before: number): Promise<void> {
    await this.#queue.runExclusive(async () => {
      if (before <= shard.head.logStart || shard.isDeleted) return;
      await this.#storeHead(shard, { ...shard.head, logStart: before }, []);
    });
  }

  /** Deletes the records below logStart in the background. */
  sweepLater(shard: LevelShard): void {
    if (this.#sweeping.has(shard)) return; // that sweep follows logStart
    this.#sweeping.add(shard);
    const sweep = this.#sweep(shard)
      .finally(() => this.#sweeping.delete(shard))
      .then(
        () => void this.#compaction.request(),
        (error: unknown) => {
          this.#logger.warn(
            { shard: shard.name, err: error },
            'level storage: deleting trimmed records failed; will retry',
          );
        },
      );
    this.#sweeps.add(sweep);
    void sweep.then(() => this.#sweeps.delete(sweep));
  }

  #sweep(shard: LevelShard): Promise<void> {
    return this.#inSteps(
      () => !shard.isDeleted && shard.cleanFrom < shard.head.logStart,
      () => this.#sweepStep(shard),
    );
  }

  /** Deletes the data of a deleted shard. */
  async purge(number: number): Promise<void> {
    const { deleting } = this.#catalogue;
    const ranges = shardRanges(number);
    const step = async (range: KeyRange): Promise<void> => {
      const keys = await this.#database.keys(range, STEP.limit);
      const last = keys.at(-1);
      const isRecords = range.gte[0] === recordKey(number, 0)[0];
      // With a head, each file of level 0 is part of mergeRecent().
      const operations = [headKey(number), ...keys].map((key): LevelOperation => ({ type: 'del', key }));
      if (last !== undefined) await this.#database.write(operations, { sync: false });
      if (last !== undefined && isRecords) deleting.set(number, offsetOfRecordKey(last) + 1);
      if (last === undefined || keys.length < STEP.limit) ranges.shift();
      else ranges[0] = { ...range, gte: keyAfter(last) };
    };
    await this.#inSteps(
      () => deleting.has(number),
      () => (ranges[0] ? step(ranges[0]) : this.#catalogue.finishDeletion(number)),
    );
    void this.#compaction.request();
  }

  /** Runs each step exclusively. Deletions take space, so they wait for compaction while that is short. */
  async #inSteps(hasMore: () => boolean, step: () => Promise<void>): Promise<void> {
    const isActive = () => !this.#isStopped && hasMore();
    while (isActive())
      await this.#turns.run(async () => {
        for (let steps = 1; steps <= STEPS_PER_COMPACTION && isActive(); steps++) {
          await this.#queue.runExclusive(step);
          if (this.#compaction.isBehind) await this.#compaction.request();
          else if (steps === STEPS_PER_COMPACTION) void this.#compaction.request();
        }
      });
  }

  /** Deletes the requested records, in steps. */
  reclaim(shard: LevelShard, request: ReclaimRequest): Promise<void> {
    const reclaimed = this.#reclaim(shard, request);
    const settled: Promise<void> = reclaimed.catch(() => {}).then(() => void this.#sweeps.delete(settled));
    this.#sweeps.add(settled);
    return reclaimed;
  }

  async #reclaim(shard: LevelShard, request: ReclaimRequest): Promise<void> {
    const { bounds, examinedTo } = request;
    const isActive = () => !this.#isStopped && !shard.isDeleted;
    let next = shard.head.logStart;
    const step = async (): Promise<void> => {
      // Skip to the next requested range, so that a long queue of needed records is not read.
      const index = firstWhere(0, bounds.length, (one) => (bounds[one] ?? 0) > next);
      const from = index % 2 === 1 ? next : (bounds[index] ?? examinedTo);
      const entries = isActive() ? await this.#database.entries(recordRange(shard.number, from, examinedTo), STEP) : [];
      const last = entries.at(-1);
      next = last ? offsetOfRecordKey(last[0]) + 1 : examinedTo;
      const unneeded = entries.filter(([key]) => countReclaimable(request, offsetOfRecordKey(key)) > 0);
      if (unneeded.length > 0) await this.#delete(shard, unneeded);
    };
    const compact = async (from: number, to: number): Promise<void> => {
      if (from <= to) await this.#compaction.compactNow(shard, recordRange(shard.number, from, to));
    };
    let [compactedTo = Number.POSITIVE_INFINITY] = bounds;
    // This flushes the write buffer. A record that is flushed together with its deletion would escape the compaction.
    if (bounds.length > 0) await compact(examinedTo, examinedTo);
    for (let steps = 1; next < examinedTo; steps++) {
      await this.#queue.runExclusive(step);
      if (steps % STEPS_PER_COMPACTION !== 0 || !isActive() || (await this.#space.usableBytes()) !== 0) continue;
      await compact(compactedTo, next);
      compactedTo = next;
    }
    const keptBytes = shard.config.retentionBytes === undefined ? 0 : await this.#bytesBelow(shard, examinedTo);
    if (!isActive()) return;
    shard.sizeDelay?.onReclaimed(examinedTo, keptBytes - (shard.config.retentionBytes ?? Number.POSITIVE_INFINITY));
    await compact(compactedTo, examinedTo);
  }

  /** Reads only the records from the offset on, which are the newest. */
  async #bytesBelow(shard: LevelShard, offset: number): Promise<number> {
    await this.#sweep(shard); // trimmed records count until they are deleted
    const { end, payloadBytes } = shard.head;
    let bytes = payloadBytes;
    for (let next = offset; next < end && !this.#isStopped; ) {
      const entries = await this.#database.entries(recordRange(shard.number, next, end), STEP);
      next = end;
      for (const [key, value] of entries) {
        const record = decodeRecord(offsetOfRecordKey(key), value);
        bytes -= record.payload.length;
        next = record.offset + 1;
      }
    }
    return bytes;
  }

  /** Deletes the entries of producers that can no longer retry. */
  async expireProducers(shard: LevelShard, nowMs: number): Promise<void> {
    const expiry = this.#producerExpiries.get(shard) ?? new ProducerExpiry();
    this.#producerExpiries.set(shard, expiry);
    const isExpired = expiry.advance(nowMs, shard.head.end);
    for (let range = producerRange(shard.number); isExpired && !this.#isStopped && !shard.isDeleted; ) {
      const entries = await this.#database.entries(range, STEP);
      const last = entries.at(-1);
      if (last === undefined) return;
      const operations = entries
        .filter(([key, value]) => isExpired(producerOfKey(key), decodeProducer(value)))
        .map(([key]): LevelOperation => ({ type: 'del', key }));
      if (operations.length > 0)
        await this.#queue.runExclusive(() => this.#database.write(operations, { sync: false }));
      range = { ...range, gte: keyAfter(last[0]) };
    }
  }

  /** Applies a shard's retention policy. Records do not age beyond the wall-clock time `trustedUntilMs`. */
  async enforce(shard: LevelShard, clock: Clock, trustedUntilMs: number): Promise<void> {
    const { cleanup, retentionMs, retentionBytes } = shard.config;
    if (shard.head.isReclaimed) shard.sizeDelay ??= new SizeRetentionDelay();
    // Otherwise the records of a clock that was ahead would not age before the next append.
    if (retentionMs !== undefined && isFarAhead(shard.head.lastTimestampMs, clock.wallTime()))
      await this.#queue.runExclusive(async () => {
        const times = advanceTimes(shard.head, Math.floor(clock.wallTime()));
        if (!shard.isDeleted) await this.#storeHead(shard, { ...shard.head, ...times }, []);
      });
    if (cleanup === 'delete' && (retentionMs !== undefined || retentionBytes !== undefined)) {
      while (!this.#isStopped) {
        await this.#sweep(shard);
        // Records below logStart still count in payloadBytes. Such records can remain after stop() or a concurrent
        // trim.
        if (shard.cleanFrom < shard.head.logStart) break;
        const before = await this.#expired(shard, clock, trustedUntilMs);
        if (before <= shard.head.logStart) break;
        await this.trimTo(shard, before);
      }
    }
    await this.#sweep(shard); // leftovers from a crash or an earlier failure
    const beforeMs = timeAgo(clock, shard.config.tombstoneMs ?? TOMBSTONE_MS);
    let hasMore = cleanup === 'compact';
    await this.#inSteps(
      () => hasMore && !shard.isDeleted,
      async () => {
        hasMore = await this.#dropTombstones(shard, beforeMs);
      },
    );
  }

  /** Deletes one step of expired tombstones. Returns whether there may be more. */
  async #dropTombstones({ number }: LevelShard, beforeMs: number): Promise<boolean> {
    const entries = await this.#database.entries(tombstoneRange(number, beforeMs), STEP);
    if (entries.length === 0) return false;
    const keys = entries.map(([, key]) => newestKey(number, key.toString()));
    const newest = await this.#database.getMany(keys);
    const operations: LevelOperation[] = entries.flatMap(([at], i) => {
      const operation: LevelOperation = { type: 'del', key: at };
      const key = keys[i];
      const entry = newest[i];
      const offset = offsetOfTombstoneKey(at);
      if (!key || !entry || decodeNewest(entry).offset !== offset) return [operation]; // replaced by a newer record
      const tags = decodeNewest(entry).tags.map((tag) => tagKey(number, tag, offset));
      return [
        operation,
        ...[key, recordKey(number, offset), ...tags].map((deleted) => ({ type: 'del' as const, key: deleted })),
      ];
    });
    await this.#database.write(operations, { sync: false }); // if a crash loses this, the next pass repeats it
    return entries.length >= STEP.limit;
  }

  /** Returns the offset after one step of expired records, or logStart if none has expired. */
  async #expired(
    { number, head, config, sizeDelay }: LevelShard,
    clock: Clock,
    trustedUntilMs: number,
  ): Promise<number> {
    const { logStart, end, payloadBytes } = head;
    const { retentionMs, retentionBytes = Number.POSITIVE_INFINITY } = config;
    const oldestMs =
      retentionMs === undefined ? 0 : Math.min(timeAgo(clock, retentionMs), trustedUntilMs - retentionMs);
    const bytesMax = sizeDelay?.defers(payloadBytes - retentionBytes, clock.now()) ? payloadBytes : retentionBytes;
    const expiredBelow = olderBelow(head.corrections, oldestMs, clock.wallTime());
    if (expiredBelow > logStart) return expiredBelow;
    let keepFrom = logStart;
    let bytes = payloadBytes;
    // Check the first record alone at first, because usually nothing has expired.
    for (const step of [{ limit: 1, bytesMax: 1 }, STEP]) {
      for (const [key, value] of await this.#database.entries(recordRange(number, keepFrom, end), step)) {
        const record = decodeRecord(offsetOfRecordKey(key), value);
        if (record.timestampMs >= oldestMs && bytes <= bytesMax) return keepFrom;
        bytes -= record.payload.length;
        keepFrom = record.offset + 1;
      }
    }
    return keepFrom;
  }

  async #sweepStep(shard: LevelShard): Promise<void> {
    const { head, number } = shard;
    const entries = await this.#database.entries(recordRange(number, shard.cleanFrom, head.logStart), STEP);
    if (entries.length === 0) {
      shard.cleanFrom = head.logStart;
      return;
    }
    shard.cleanFrom = await this.#delete(shard, entries);
  }

  /** Returns the offset after the last entry. */
  async #delete(shard: LevelShard, entries: readonly LevelEntry[]): Promise<number> {
    const { head } = shard;
    const { operations, payloadBytes, next } = await this.#deletionOf(shard, entries);
    // The bytes may already have been subtracted: LevelDB syncs only its current log file, so a power loss can undo one
    // step and keep later ones.
    const left = Math.max(0, head.payloadBytes - payloadBytes);
    await this.#storeHead(shard, { ...head, payloadBytes: left }, operations);
    return next;
  }

  async #deletionOf({ number }: LevelShard, entries: readonly LevelEntry[]) {
    const operations: LevelOperation[] = [];
    const keyed: { at: Buffer; offset: number }[] = [];
    let payloadBytes = 0;
    let next = 0;
    for (const [key, value] of entries) {
      const record = decodeRecord(offsetOfRecordKey(key), value);
      operations.push({ type: 'del', key });
      for (const tag of record.tags) operations.push({ type: 'del', key: tagKey(number, tag, record.offset) });
      if (record.key !== undefined) keyed.push({ at: newestKey(number, record.key), offset: record.offset });
      payloadBytes += record.payload.length;
      next = record.offset + 1;
    }
    const newest = await this.#database.getMany(keyed.map(({ at }) => at));
    keyed.forEach(({ at, offset }, i) => {
      const entry = newest[i];
      if (entry && decodeNewest(entry).offset === offset) operations.push({ type: 'del', key: at });
    });
    return { operations, payloadBytes, next };
  }

  async #storeHead(shard: LevelShard, head: ShardHead, operations: LevelOperation[]): Promise<void> {
    const put: LevelOperation = { type: 'put', key: headKey(shard.number), value: encodeHead(head) };
    await this.#database.write([...operations, put], { sync: operations.length === 0 });
    moveHead(shard, head);
  }
}
