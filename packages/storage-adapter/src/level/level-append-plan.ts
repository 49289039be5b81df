import { appendResult } from '../contract/append-result.js';
import { advanceTimes } from '../contract/append-time.js';
import { assertEnd } from '../contract/conflict-errors.js';
import { StorageError } from '../contract/errors.js';
import { admitBatch, type ProducerState } from '../contract/idempotent-producer-table.js';
import type { Producer } from '../contract/record.js';
import type { AppendResult } from '../contract/shard-storage.js';
import type { LevelDatabase, LevelOperation } from './level-database.js';
import { headKey, newestKey, producerKey, recordKey, tagKey, tombstoneKey } from './level-keys.js';
import type { LevelShard } from './level-shard-state.js';
import {
  decodeNewest,
  decodeProducer,
  encodeHead,
  encodeNewest,
  encodeProducer,
  type NewestEntry,
  type ShardHead,
  stampRecord,
} from './level-values.js';

export interface RecordToAppend {
  readonly key: string | undefined;
  readonly tags: readonly string[];
  readonly payloadBytes: number;
  /** The encoded record, without its timestamp. */
  readonly bytes: Buffer;
}

export interface Append {
  readonly shard: LevelShard;
  readonly records: readonly RecordToAppend[];
  readonly producer: Producer | undefined;
  readonly ifEnd?: number | undefined;
  /** Whether the append may use the disk reserve. */
  readonly freesSpace: boolean;
}

export type AppendOutcome<A> =
  | { readonly kind: 'accepted'; readonly append: A; readonly result: AppendResult }
  | { readonly kind: 'refused'; readonly append: A; readonly error: unknown };

export interface AppendPlan<A> {
  readonly operations: LevelOperation[];
  /** The heads of the affected shards once the operations are durable. */
  readonly heads: ReadonlyMap<LevelShard, ShardHead>;
  /** One outcome per append, in order. */
  readonly outcomes: readonly AppendOutcome<A>[];
}

const NOTHING = Buffer.alloc(0);

/** Plans the database operations for a group of appends, without changing anything. */
export async function planAppends<A extends Append>(
  database: LevelDatabase,
  appends: readonly A[],
  wallTimeMs: number,
): Promise<AppendPlan<A>> {
  const plan = new Planner(wallTimeMs, await loadProducers(database, appends), await loadNewest(database, appends));
  const outcomes = appends.map((append): AppendOutcome<A> => {
    try {
      return { kind: 'accepted', append, result: plan.append(append) };
    } catch (error) {
      return { kind: 'refused', append, error };
    }
  });
  return { operations: plan.finish(), heads: plan.heads, outcomes };
}

class Planner {
  readonly heads = new Map<LevelShard, ShardHead>();
  readonly #operations: LevelOperation[] = [];
  readonly #wallTimeMs: number;
  readonly #producers: Map<string, ProducerState>;
  readonly #newest: Map<string, NewestEntry>;

  constructor(wallTimeMs: number, producers: Map<string, ProducerState>, newest: Map<string, NewestEntry>) {
    this.#wallTimeMs = wallTimeMs;
    this.#producers = producers;
    this.#newest = newest;
  }

  append({ shard, records, producer, ifEnd }: Append): AppendResult {
    if (shard.isDeleted) throw new StorageError('SHARD_NOT_FOUND', `shard ${shard.name} was deleted`);
    const head = this.heads.get(shard) ?? shard.head;
    const firstOffset = head.end;
    if (producer) {
      const key = producerKey(shard.number, producer.id);
      const known = this.#producers.get(key.toString('latin1'));
      const admission = admitBatch(known, { producer, records: records.length, firstOffset });
      if (admission.kind === 'repeated') return appendResult(admission.firstOffset, records.length);
      assertEnd(shard.name, firstOffset, ifEnd);
      this.#producers.set(key.toString('latin1'), admission.state);
      this.#put(key, encodeProducer(admission.state));
    } else assertEnd(shard.name, firstOffset, ifEnd);
    const { lastTimestampMs, corrections } = advanceTimes(head, this.#wallTimeMs);
    const isReclaimed = shard.sizeDelay !== undefined || head.isReclaimed;
    let { end, payloadBytes } = head;
    for (const record of records) {
      payloadBytes += record.payloadBytes - this.#dropOlder(shard, record, head.logStart);
      stampRecord(record.bytes, lastTimestampMs);
      if (isTombstone(shard, record)) this.#putTombstone(shard, record, { offset: end, timestampMs: lastTimestampMs });
      this.#putRecord(shard, record, end++);
    }
    this.heads.set(shard, { logStart: head.logStart, end, lastTimestampMs, payloadBytes, isReclaimed, corrections });
    return appendResult(firstOffset, records.length);
  }

  finish(): LevelOperation[] {
    for (const [shard, head] of this.heads) this.#put(headKey(shard.number), encodeHead(head));
    return this.#operations;
  }

  #putRecord(shard: LevelShard, record: RecordToAppend, offset: number): void {
    const { key, tags, payloadBytes } = record;
    this.#put(recordKey(shard.number, offset), record.bytes);
    for (const tag of tags) this.#put(tagKey(shard.number, tag, offset), NOTHING);
    if (key === undefined) return;
    const entry = { offset, payloadBytes, tags };
    const at = newestKey(shard.number, key);
    if (shard.config.cleanup === 'compact') this.#newest.set(at.toString('latin1'), entry);
    this.#put(at, encodeNewest(entry));
  }

  /** Indexes a tombstone by time. If a newer record replaces the tombstone, the stale index entry is ignored. */
  #putTombstone(shard: LevelShard, { key = '' }: RecordToAppend, at: { offset: number; timestampMs: number }): void {
    this.#put(tombstoneKey(shard.number, at.timestampMs, at.offset), Buffer.from(key));
  }

  /** Deletes the record that this one replaces in a compacted shard. Returns the freed payload bytes. */
  #dropOlder(shard: LevelShard, { key }: RecordToAppend, logStart: number): number {
    if (key === undefined || shard.config.cleanup !== 'compact') return 0;
    const older = this.#newest.get(newestKey(shard.number, key).toString('latin1'));
    // A record below logStart is left to trimming, which deletes it and subtracts its bytes.
    if (!older || older.offset < logStart) return 0;
    this.#operations.push({ type: 'del', key: recordKey(shard.number, older.offset) });
    for (const tag of older.tags) this.#operations.push({ type: 'del', key: tagKey(shard.number, tag, older.offset) });
    return older.payloadBytes;
  }

  #put(key: Buffer, value: Buffer): void {
    this.#operations.push({ type: 'put', key, value });
  }
}

function isTombstone({ config }: LevelShard, { key, payloadBytes }: RecordToAppend): boolean {
  return config.cleanup === 'compact' && key !== undefined && payloadBytes === 0;
}

async function loadProducers(database: LevelDatabase, appends: readonly Append[]): Promise<Map<string, ProducerState>> {
  const keys = appends.flatMap(({ shard, producer }) => (producer ? [producerKey(shard.number, producer.id)] : []));
  return await loadMap(database, keys, decodeProducer);
}

async function loadNewest(database: LevelDatabase, appends: readonly Append[]): Promise<Map<string, NewestEntry>> {
  const keys = appends
    .filter(({ shard }) => shard.config.cleanup === 'compact')
    .flatMap(({ shard, records }) =>
      records.flatMap(({ key }) => (key === undefined ? [] : [newestKey(shard.number, key)])),
    );
  return await loadMap(database, keys, decodeNewest);
}

async function loadMap<T>(
  database: LevelDatabase,
  keys: readonly Buffer[],
  decode: (bytes: Buffer) => T,
): Promise<Map<string, T>> {
  const values = await database.getMany(keys);
  const found = new Map<string, T>();
  values.forEach((value, i) => {
    const key = keys[i];
    if (value && key) found.set(key.toString('latin1'), decode(value));
  });
  return found;
}
