// Determines whether an append with a lost response was applied.
//
// Such an append may still be applied later, for example when a node's replicas recover. But storage preserves the
// order of a writer's appends, so the append cannot be applied once a later append is stored. A search that ends at the
// record of a later append is therefore conclusive.

import { assert } from '@robustmq/stdx/assert';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { lastFailureOf } from '@robustmq/stdx/internal/unknown-outcome';
import {
  type AppendRecord,
  type Offset,
  parseOffset,
  type ShardId,
  type ShardStorage,
  StorageError,
  type StoredRecord,
} from '@robustmq/storage-adapter';

export interface SearchedRange {
  readonly id: ShardId;
  readonly from: Offset;
  /** Undefined means the end of the shard. */
  readonly to: Offset | undefined;
}

export type SearchOutcome =
  | { readonly kind: 'found'; readonly firstOffset: Offset; readonly before?: Offset }
  /**
   * `before` is the offset of the fence record, if one was needed. An append that was sent before the fence is either
   * below that offset or will never be applied.
   */
  | { readonly kind: 'absent'; readonly before?: Offset }
  /** The shard could not be read, temporarily or permanently. */
  | { readonly kind: 'unread'; readonly next: 'later' | 'never'; readonly isClosed?: boolean };

export interface SearchedStorage {
  readonly storage: ShardStorage;
  /**
   * The record to append if there is no later record. If undefined, an append that is not found counts as not applied.
   */
  readonly fence: AppendRecord | undefined;
  /** For compacted shards in which a record identifies the record that it replaced. */
  readonly successorOf?: SuccessorOf | undefined;
}

/**
 * Compares `appended` with `found`, a stored record with the same key. If `found` must have replaced `appended`, the
 * append was applied, and the function returns the offset of `appended`. `gone` means that the append was applied, but
 * its offset is not needed.
 */
export type SuccessorOf = (found: Buffer, appended: Buffer) => number | 'gone' | undefined;

const PAGE = { maxRecords: 4096, maxBytes: 4 * 1024 * 1024 } as const;

/** Determines whether the records were appended. The result is conclusive if there is a fence. */
export async function findBatch(
  searched: SearchedStorage,
  records: readonly AppendRecord[],
  range: SearchedRange,
): Promise<SearchOutcome> {
  assert(records.length > 0, 'the batch to search for must not be empty');
  const { storage, fence } = searched;
  try {
    const found = await search(searched, records, range);
    if (found.kind !== 'absent' || range.to !== undefined || fence === undefined) return found;
    const { firstOffset: to } = await storage.append(range.id, [fence]);
    const certain = await search(searched, records, { ...range, to });
    return certain.kind === 'unread' ? certain : { ...certain, before: to };
  } catch (thrown) {
    const error = lastFailureOf(thrown);
    // A shutdown that runs out of time closes the storage, which the next startup can still read.
    if (error instanceof StorageError && error.code === 'CLOSED')
      return { kind: 'unread', next: 'later', isClosed: true };
    const isUnavailable = error instanceof StorageError && (error.next === 'later' || error.next === 'elsewhere');
    return { kind: 'unread', next: isUnavailable || isResponseLost(error) ? 'later' : 'never' };
  }
}

/** Searches a range for the batch. Appends are atomic, so the batch is either complete or absent. */
async function search(
  { storage, successorOf }: SearchedStorage,
  records: readonly AppendRecord[],
  { id, from, to }: SearchedRange,
): Promise<SearchOutcome> {
  const { logStart, end } = await storage.describeShard(id);
  const until = to ?? end;
  if (until > end) return { kind: 'unread', next: 'later' }; // lagging replica
  let at = Math.max(from, logStart) as Offset; // one of the two
  const hasKeys = records.some(({ key }) => key !== undefined);
  const firstIn = hasKeys
    ? findLast(records, { from, until, successorOf })
    : findByContent(records, { from, readFrom: at });
  while (at < (successorOf === undefined ? until : end)) {
    const page = await storage.read(id, { from: at, ...PAGE });
    for (const record of page.records) {
      const first = record.offset < until || successorOf !== undefined ? firstIn(record) : undefined;
      if (first !== undefined) return { kind: 'found', firstOffset: parseOffset(first) };
    }
    at = page.next;
  }
  return { kind: 'absent' };
}

/** Receives each record in order, and returns the batch's first offset once the whole batch has been seen. */
type FirstIn = (record: StoredRecord) => number | undefined;

/**
 * Finds a batch by comparing all its records, because messages may be identical. Retention has deleted the records
 * below `readFrom`.
 */
function findByContent(
  records: readonly AppendRecord[],
  { from, readFrom }: { readonly from: number; readonly readFrom: number },
): FirstIn {
  const read = new Map<number, Buffer>();
  return ({ offset, payload }) => {
    read.set(offset, payload);
    read.delete(offset - records.length);
    const first = offset - records.length + 1;
    const isPresent = (appended: AppendRecord, i: number) =>
      first + i < readFrom || read.get(first + i)?.equals(appended.payload) === true;
    return first >= from && records.every(isPresent) ? first : undefined;
  };
}

/**
 * Finds a batch in a compacted shard. Compaction may have deleted all records of the batch except the last, and the
 * last may have been replaced by its successor.
 */
function findLast(
  records: readonly AppendRecord[],
  {
    from,
    until,
    successorOf,
  }: { readonly from: number; readonly until: number } & Pick<SearchedStorage, 'successorOf'>,
): FirstIn {
  const last = records.at(-1);
  return ({ key, payload, offset }) => {
    if (last === undefined || key !== last.key) return undefined;
    const isMatch = offset < until && payload.equals(last.payload);
    const position = isMatch ? offset : successorOf?.(payload, last.payload);
    if (position === 'gone') return from;
    return position === undefined ? undefined : position - records.length + 1;
  };
}

/**
 * Returns whether reading the shard can reveal the outcome of the append. This is false after a permanent failure,
 * because records that can be read now may still be lost.
 */
export function isResponseLost(error: unknown): boolean {
  return error instanceof StorageError && error.code === 'UNKNOWN_OUTCOME';
}

/** Returns whether the last attempt of a failed append may have been applied anyway. */
export function mayBeApplied(error: unknown): boolean {
  return error instanceof StorageError && lastFailureOf(error).next === 'unknown';
}

/** Creates the error for an append that definitely stored nothing. */
export function notApplied(cause: unknown): StorageError {
  return new StorageError('UNAVAILABLE', `the append was not applied: ${errorMessage(cause)}`, { cause });
}

/**
 * Returns the error for the records that were queued after a rejected record. If the rejection is permanent, returns
 * undefined: the rejected record will not be retried, so the order cannot break.
 */
export function errorForLaterRecords(failure: unknown): unknown {
  const error = lastFailureOf(failure);
  if (!(error instanceof StorageError)) return error;
  if (error.next === 'never') return undefined;
  return error.next === 'unknown' ? notApplied(error) : error;
}
