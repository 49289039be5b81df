// Validates the arguments of the storage contract. The parse functions return copies, so that a caller who reuses an
// array or object cannot change what a driver has accepted.

import { ArgumentChecks, type BytesLike } from '@robustmq/stdx/argument-checks';
import { invalidArgument, StorageError, shardNotFound } from './errors.js';
import type { ReadOptions } from './read-types.js';
import type { AppendRecord, Offset, Producer, ShardId } from './record.js';

export const check: ArgumentChecks = new ArgumentChecks(invalidArgument);

/** Limits for one call. A driver may enforce lower limits, but not higher ones. */
export const STORAGE_LIMITS = {
  /** Fits an MQTT packet of 64 MiB (the broker's default limit) plus its stored metadata. */
  recordBytesMax: 65 * 1024 * 1024,
  /** The broker rarely batches more per tick, and a larger batch would block readers. */
  batchRecordsMax: 65_536,
  keyBytesMax: 65_535,
  tagsMax: 32,
  tagBytesMax: 65_535,
  /** Lower than the limit for other names, because the journal adds a suffix to producer ids. */
  producerIdBytesMax: 65_527,
  groupBytesMax: 65_535,
  /** The most that a relaxed shard may lose in a crash: one minute, or 64 MiB. */
  relaxedMsMax: 60_000,
  relaxedBytesMax: 64 * 1024 * 1024,
} as const;

const SHARD_NAME = /^(?!\/)[A-Za-z0-9._/-]{1,255}(?<!\/)$/;
const DEFAULT_READ = { maxRecords: 1_000, maxBytes: 1024 * 1024 };

/** Returns a valid shard name as a ShardId. Errors: INVALID_ARGUMENT. */
export function parseShardId(name: string): ShardId {
  return parseName('shard name', name);
}

/** Checks the syntax that shard names and writer names share. */
export function parseName(what: string, name: string): ShardId {
  if (SHARD_NAME.test(check.string(what, name))) return name as ShardId; // checked here
  throw invalidArgument(`"${name}" is not a valid ${what}: 1 to 255 of A-Z a-z 0-9 . _ / -, no slash at the ends`);
}

/** Checks the name of a shard that must exist. No shard has an invalid name, so the driver need not be asked. */
export function parseExistingShard(name: string): ShardId {
  if (SHARD_NAME.test(check.string('shard', name))) return name as ShardId; // checked here
  throw shardNotFound(name);
}

/** Returns a whole number from 0 to 2^53 - 1 as an Offset. Errors: INVALID_ARGUMENT. */
export function parseOffset(value: number): Offset {
  return parseOffsetArgument('offset', value);
}

export function parseOffsetArgument(name: string, value: unknown): Offset {
  return check.integer(name, value) as Offset; // checked here
}

export function parseRecords(records: readonly AppendRecord<BytesLike>[]): AppendRecord[] {
  const { batchRecordsMax } = STORAGE_LIMITS;
  const { length } = check.array('records', records);
  if (length === 0) throw invalidArgument('records is empty: an append must contain at least one record');
  if (length > batchRecordsMax)
    throw new StorageError('RECORD_TOO_LARGE', `${length} records in one append, at most ${batchRecordsMax}`);
  const parsed: AppendRecord[] = [];
  try {
    for (const record of records) parsed.push(parseRecord(record));
  } catch (error) {
    // The index is added only now, so that a valid record costs no string.
    throw error instanceof StorageError
      ? new StorageError(error.code, `records[${parsed.length}]: ${error.message}`)
      : error;
  }
  return parsed;
}

function parseRecord(record: AppendRecord<BytesLike>): AppendRecord {
  const { recordBytesMax, keyBytesMax, tagsMax, tagBytesMax } = STORAGE_LIMITS;
  if (typeof record !== 'object' || record === null)
    throw check.error('the record', record, 'an object with a payload');
  const { key, tags } = record;
  const payload = check.bytes('payload', record.payload);
  if (payload.length > recordBytesMax)
    throw new StorageError('RECORD_TOO_LARGE', `a payload of ${payload.length} bytes, at most ${recordBytesMax}`);
  const parsed: { payload: Buffer; key?: string; tags?: string[] } =
    key === undefined ? { payload } : { payload, key: parseText('key', key, keyBytesMax) };
  if (tags === undefined) return parsed;
  if (check.array('tags', tags).length > tagsMax) throw invalidArgument(`${tags.length} tags, at most ${tagsMax}`);
  parsed.tags = [...tags];
  for (const tag of parsed.tags) parseText('one of the tags', tag, tagBytesMax);
  return parsed;
}

export function parseProducer(producer: Producer, records: number): Producer {
  const { id, epoch, sequence } = check.object('producer', producer);
  return {
    id: parseText('producer.id', id, STORAGE_LIMITS.producerIdBytesMax),
    epoch: check.integer('producer.epoch', epoch),
    sequence: check.integer('producer.sequence', sequence, { high: Number.MAX_SAFE_INTEGER - records }),
  };
}

/** Rounds the limits of a read to integers for the backends. They may be infinite. */
export function parseReadLimits(options: Partial<ReadOptions<number>>): Omit<ReadOptions, 'from'> {
  const { maxRecords = DEFAULT_READ.maxRecords, maxBytes = DEFAULT_READ.maxBytes } = options;
  const limit = (name: string, value: number): number => {
    if (typeof value === 'number' && value >= 1) return value;
    throw check.error(name, value, 'a number of at least 1');
  };
  return { maxRecords: Math.floor(limit('maxRecords', maxRecords)), maxBytes: Math.ceil(limit('maxBytes', maxBytes)) };
}

export function parseGroup(group: string, name = 'group'): string {
  return parseText(name, group, STORAGE_LIMITS.groupBytesMax);
}

function parseText(name: string, text: string, bytesMax: number): string {
  const isShort = check.string(name, text).length * 3 <= bytesMax; // a UTF-16 code unit takes at most 3 bytes
  if ((isShort || Buffer.byteLength(text) <= bytesMax) && text.isWellFormed()) return text;
  throw invalidArgument(`${name} must be well-formed text of at most ${bytesMax} bytes in UTF-8`);
}
