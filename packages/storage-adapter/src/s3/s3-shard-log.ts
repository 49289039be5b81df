// A shard's log as a chain of objects, each created once at the offset where its predecessor ends. A writer appends by
// creating the object at the log end. If that object already exists, the writer reads it and retries at the new log
// end. Offsets are thus dense, unique and visible in order, with any number of writers.
//
// An object may be replaced by a compacted version at any time. An object is merged or deleted only when two conditions
// hold. A producer snapshot must cover it, and it must be older than any log end that a process may have cached
// (TRUST_MS).

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { isOver, LONG_AGO, later, momentOf } from '@robustmq/stdx/dual-clock-timestamp';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import { StorageError } from '../contract/errors.js';
import { PRODUCERS_KEPT, ProducerTable } from '../contract/idempotent-producer-table.js';
import type { Offset, ShardId } from '../contract/record.js';
import type { AppendOutcome, Attempt, GroupedAppend } from '../external-backend/backend-interface.js';
import { type GroupToPlan, type LogEnd, planClaim, planGroup } from './s3-append-plan.js';
import type { ListedObject, S3Bucket } from './s3-bucket-client.js';
import { descending, numberOf, type S3Keys } from './s3-keys.js';
import {
  decodeLogObject,
  decodeSummary,
  encodeLogObject,
  endOf,
  type LogObject,
  type LogObjectSummary,
  SUMMARY_BYTES,
} from './s3-log-object.js';
import type { S3ObjectCache } from './s3-object-cache.js';
import { CLAIMANT, decodeProducers, encodeProducers } from './s3-producer-snapshot.js';
import { type ShardMeta, TRUST_MS } from './s3-shard-meta.js';
import type { S3WriterFencing } from './s3-writer-fencing.js';

/** A read may miss appends that other processes made within this time. Polling would not find them sooner. */
const RECENT_MS = 1_000;

export interface S3LogDeps {
  readonly bucket: S3Bucket;
  readonly keys: S3Keys;
  readonly cache: S3ObjectCache;
  readonly clock: Clock;
  readonly claim: S3WriterFencing;
}

export interface ListedLogObject extends LogObjectSummary {
  readonly listed: ListedObject;
}

export class S3ShardLog {
  readonly incarnation: number;
  readonly #shard: ShardId;
  readonly #deps: S3LogDeps;
  readonly #prefix: string;
  readonly #producersPrefix: string;
  readonly #summaries = new Map<number, LogObjectSummary>();
  #end: number;
  #lastTimestampMs = 0;
  readonly #producers = new ProducerTable(PRODUCERS_KEPT, CLAIMANT);
  /** The offset of the latest stored producer snapshot. */
  #producersSnapshotAt: number;
  #seenAt = LONG_AGO;
  #own: { readonly writer: string; readonly sequence: number; readonly outcomes: readonly AppendOutcome[] } | undefined;
  /** Each operation advances the known log end. */
  readonly #operations = new SerialQueue();

  constructor(
    shard: ShardId,
    { incarnation, firstOffset }: Pick<ShardMeta, 'incarnation' | 'firstOffset'>,
    deps: S3LogDeps,
  ) {
    this.incarnation = incarnation;
    this.#end = firstOffset ?? 0;
    this.#producersSnapshotAt = this.#end;
    this.#shard = shard;
    this.#deps = deps;
    this.#prefix = deps.keys.log(shard, incarnation);
    this.#producersPrefix = deps.keys.producers(shard, incarnation);
  }

  /** Fetches the current log end from the store. */
  end(): Promise<Offset> {
    return this.#operations.run(async () => {
      await this.#catchUp();
      return this.#end as Offset; // a valid offset
    });
  }

  /** Returns the cached log end if it is recent and after the offset. Otherwise fetches it. */
  async recentEnd(offset: number): Promise<Offset> {
    const isRecent = !isOver(later(this.#seenAt, RECENT_MS), this.#deps.clock);
    return isRecent && offset < this.#end ? (this.#end as Offset) : await this.end(); // a valid offset
  }

  append(group: readonly GroupedAppend[], attempt: Attempt): Promise<readonly AppendOutcome[]> {
    return this.#operations.run(async () => {
      this.#own ??= { writer: attempt.writer, sequence: 0, outcomes: [] };
      if (this.#isOld()) await this.#catchUp();
      for (;;) {
        if (this.#own.sequence === attempt.sequence) return this.#own.outcomes; // a retry of an applied attempt
        this.#deps.claim.compare(this.#claimed);
        const outcomes = await this.#tryAt({ group, attempt, wallTimeMs: this.#deps.clock.wallTime() });
        if (outcomes !== undefined) return outcomes;
        await this.#catchUp();
      }
    });
  }

  /**
   * Claims the log by appending an object with this storage's epoch. Earlier writers find that the offset is taken,
   * read the epoch and stop. Rejects with CLAIM_FENCED.
   */
  takeOver(): Promise<void> {
    return this.#operations.run(async () => {
      const { claim, clock } = this.#deps;
      do {
        await this.#catchUp();
        claim.compare(this.#claimed);
        if (this.#claimed === claim.epoch) return;
      } while ((await this.#create(planClaim(this.#logEnd, claim.epoch, clock.wallTime()))) === 'taken');
    });
  }

  get #claimed(): number {
    return this.#producers.get(CLAIMANT)?.epoch ?? 0;
  }

  get #logEnd(): LogEnd {
    // A valid offset.
    return { end: this.#end as Offset, lastTimestampMs: this.#lastTimestampMs, producers: this.#producers };
  }

  /** Appends the group at the known log end. Returns undefined if another object already has that offset. */
  async #tryAt(toPlan: GroupToPlan): Promise<readonly AppendOutcome[] | undefined> {
    const object = planGroup(this.#logEnd, toPlan, this.#shard);
    const outcomes = object.groups.flatMap((entry) => entry.outcomes);
    if (object.records.length > 0 && (await this.#create(object)) === 'taken') return undefined;
    return outcomes;
  }

  /** Creates the object at the log end. */
  async #create(object: LogObject): Promise<'created' | 'taken'> {
    assert(object.base === this.#end, 'an object begins where the one before it ends');
    const { bucket, cache, clock } = this.#deps;
    const key = this.keyOf(object.base);
    const bytes = encodeLogObject(object);
    const sent = momentOf(clock);
    if ((await bucket.putIfAbsent(key, bytes)) === 'taken') return 'taken';
    if (isOver(later(sent, TRUST_MS), clock)) {
      // This process stalled during the write. The key may have been free only because an earlier object with that key
      // was merged and deleted.
      this.#seenAt = LONG_AGO;
      throw new StorageError(
        'UNKNOWN_OUTCOME',
        `the object store acknowledged the object ${key} after more than ${TRUST_MS} ms`,
      );
    }
    // cache a copy, because the caller may reuse its buffers
    cache.keep(key, decodeLogObject(bytes, key), bytes.length);
    this.#summaries.set(object.base, decodeSummary(bytes, key)); // otherwise objects() fetches each one
    this.#apply(object);
    this.#seenAt = momentOf(clock);
    return 'created';
  }

  /** Returns the object that contains an offset, or undefined if it was deleted. */
  async objectAt(offset: number): Promise<LogObject | undefined> {
    const { bucket, cache } = this.#deps;
    const direct = await cache.get(this.keyOf(offset));
    if (direct !== undefined) return direct;
    const after = `${this.#prefix}${descending(offset + 1)}`;
    const [listed] = await bucket.list(this.#prefix, { after, max: 1 });
    const found = listed && (await cache.get(listed.key));
    return found !== undefined && endOf(found) > offset ? found : undefined;
  }

  /** Returns the log's objects, oldest first. Objects that were merged into others are listed as `covered`. */
  async objects(): Promise<{ readonly chain: readonly ListedLogObject[]; readonly covered: readonly ListedObject[] }> {
    const listing = (await this.#deps.bucket.list(this.#prefix)).reverse();
    const chain: ListedLogObject[] = [];
    const covered: ListedObject[] = [];
    for (const listed of listing) {
      const base = numberOf(listed.key);
      let before = chain.at(-1);
      if (before !== undefined && endOf(before) < base) {
        // The cached summary is stale, because another process merged objects into this one.
        this.#summaries.delete(before.base);
        before = await this.#summarize(before.listed);
        chain[chain.length - 1] = before;
      }
      if (before !== undefined && base < endOf(before)) covered.push(listed);
      else chain.push(await this.#summarize(listed));
    }
    return { chain, covered };
  }

  /** Replaces an object with one that has the same base and covers at least the same offsets. */
  async replace(object: LogObject): Promise<void> {
    const key = this.keyOf(object.base);
    const bytes = encodeLogObject(object);
    await this.#deps.bucket.put(key, bytes);
    this.#deps.cache.keep(key, object, bytes.length);
    this.#summaries.delete(object.base);
  }

  async remove(listed: readonly ListedObject[]): Promise<void> {
    for (const { key } of listed) {
      this.#deps.cache.drop(key);
      this.#summaries.delete(numberOf(key));
    }
    await this.#deps.bucket.delete(listed.map(({ key }) => key));
  }

  /** Stores a producer snapshot, so that the objects up to the log end can be merged and deleted. */
  snapshotProducers(): Promise<void> {
    return this.#operations.run(async () => {
      const { bucket } = this.#deps;
      if (this.#producersSnapshotAt === this.#end) return;
      const key = `${this.#producersPrefix}${descending(this.#end)}`;
      await bucket.put(key, encodeProducers(this.#producers));
      this.#producersSnapshotAt = this.#end;
      const [, ...older] = await bucket.list(this.#producersPrefix);
      await bucket.delete(older.slice(1).map((one) => one.key)); // keep one older snapshot for concurrent readers
    });
  }

  keyOf(base: number): string {
    return `${this.#prefix}${descending(base)}`;
  }

  #isOld(): boolean {
    return isOver(later(this.#seenAt, TRUST_MS), this.#deps.clock);
  }

  /**
   * Advances to the log end by reading each new object. None can be skipped, because it may hold an attempt of this
   * writer whose response was lost.
   */
  async #catchUp(): Promise<void> {
    const { cache, clock } = this.#deps;
    const asked = momentOf(clock);
    if (this.#isOld()) await this.#load();
    for (;;) {
      const object = await cache.get(this.keyOf(this.#end));
      if (object === undefined) break;
      this.#apply(object);
    }
    this.#seenAt = asked;
  }

  /** Loads the latest producer snapshot and timestamp, as a starting point for following the chain. */
  async #load(): Promise<void> {
    const { bucket } = this.#deps;
    const [kept] = await bucket.list(this.#producersPrefix, { max: 1 });
    const bytes = kept && (await bucket.get(kept.key));
    // Without a newer snapshot, continue from the known log end.
    if (kept === undefined || bytes === undefined || numberOf(kept.key) <= this.#end) return;
    const [newest] = await bucket.list(this.#prefix, { max: 1 });
    this.#producers.load(decodeProducers(bytes, kept.key));
    this.#producersSnapshotAt = numberOf(kept.key);
    this.#end = this.#producersSnapshotAt;
    if (newest !== undefined) {
      const { lastTimestampMs } = await this.#summarize(newest);
      this.#lastTimestampMs = Math.max(this.#lastTimestampMs, lastTimestampMs);
    }
  }

  #apply(object: LogObject): void {
    this.#end = endOf(object);
    this.#lastTimestampMs = Math.max(this.#lastTimestampMs, object.lastTimestampMs);
    for (const { attempt, outcomes, producers } of object.groups) {
      for (const { producer, records, firstOffset } of producers) this.#producers.admit(producer, records, firstOffset);
      if (this.#own?.writer === attempt.writer) this.#own = { ...attempt, outcomes };
    }
  }

  async #summarize(listed: ListedObject): Promise<ListedLogObject> {
    const base = numberOf(listed.key);
    let summary = this.#summaries.get(base);
    if (summary === undefined) {
      const bytes = (await this.#deps.bucket.get(listed.key, SUMMARY_BYTES)) ?? Buffer.alloc(0);
      summary = decodeSummary(bytes, listed.key);
      this.#summaries.set(base, summary);
    }
    return { ...summary, listed };
  }
}
