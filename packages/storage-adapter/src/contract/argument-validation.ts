import { StorageError } from './errors.js';
import type { AppendRecord, Offset, Producer, ShardId } from './record.js';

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

export const SHARD_NAME = /^(?!\/)[A-Za-z0-9._/-]{1,255}(?<!\/)$/;

export function parseShardId(name: string): ShardId {
  if (!SHARD_NAME.test(name)) {
    throw new StorageError(
      'INVALID_ARGUMENT',
      `"${name}" is not a valid shard name: 1 to 255 of A-Z a-z 0-9 . _ / -, no slash at the ends`,
    );
  }
  return name as ShardId; // checked above
}

export function parseOffset(value: number): Offset {
  if (!isCount(value)) throw noOffset(value);
  return value as Offset; // checked above
}

export function findProblem(records: readonly AppendRecord[]): StorageError | undefined {
  const { batchRecordsMax, recordBytesMax, keyBytesMax, tagsMax, tagBytesMax } = STORAGE_LIMITS;
  if (records.length === 0) return new StorageError('INVALID_ARGUMENT', 'an append must contain at least one record');
  if (records.length > batchRecordsMax)
    return new StorageError('RECORD_TOO_LARGE', `${records.length} records in one append, at most ${batchRecordsMax}`);
  for (const { payload, key, tags } of records) {
    if (payload.length > recordBytesMax)
      return new StorageError('RECORD_TOO_LARGE', `a record of ${payload.length} bytes, at most ${recordBytesMax}`);
    if (key !== undefined && !isName(key, keyBytesMax)) return noName('a key', keyBytesMax);
    if (tags === undefined) continue;
    if (tags.length > tagsMax)
      return new StorageError('INVALID_ARGUMENT', `${tags.length} tags on a record, at most ${tagsMax}`);
    for (const tag of tags) if (!isName(tag, tagBytesMax)) return noName('a tag', tagBytesMax);
  }
  return undefined;
}

export function findProducerProblem(producer: Producer | undefined, records: number): StorageError | undefined {
  if (producer === undefined) return undefined;
  const { id, epoch, sequence } = producer;
  const { producerIdBytesMax } = STORAGE_LIMITS;
  if (!isName(id, producerIdBytesMax)) return noName('the id of a producer', producerIdBytesMax);
  if (isCount(epoch) && isCount(sequence) && isCount(sequence + records)) return undefined;
  const text = `producer ${id} of epoch ${epoch}, sequence ${sequence}: both must be whole numbers from 0 to 2^53 - 1`;
  return new StorageError('INVALID_ARGUMENT', `${text}, and so must the next sequence`);
}

/** Returns whether the text is well-formed Unicode and fits the byte limit in UTF-8. */
export function isName(text: string, bytesMax: number): boolean {
  const isShort = text.length * 3 <= bytesMax; // a UTF-16 code unit takes at most 3 bytes
  return (isShort || Buffer.byteLength(text) <= bytesMax) && text.isWellFormed();
}

export const noName = (what: string, bytesMax: number) =>
  new StorageError('INVALID_ARGUMENT', `${what} must be well-formed text of at most ${bytesMax} bytes in UTF-8`);

export const noOffset = (value: number) =>
  new StorageError('INVALID_ARGUMENT', `${value} is not an offset: expected a whole number from 0 to 2^53 - 1`);

export function assertEpoch(epoch: number): void {
  if (!Number.isSafeInteger(epoch) || epoch < 1)
    throw new StorageError('INVALID_ARGUMENT', `${epoch} is not an epoch: expected a whole number from 1 to 2^53 - 1`);
}

export const isCount = (value: number): boolean => Number.isSafeInteger(value) && value >= 0;
