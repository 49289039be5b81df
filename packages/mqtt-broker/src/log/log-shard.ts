// One message shard as its log (shard-appender.ts) sees it: records that are gathered, and appends under way.

import { assert } from '@robustmq/stdx/assert';
import type { Timer } from '@robustmq/stdx/clock';
import type { AppendRecord, AppendResult, Offset, Producer, ShardId } from '@robustmq/storage-adapter';
import type { Backlog } from '../limits/backlog.js';
import type { SearchedRange } from './lost-append.js';

/** A publication without a record, which must not overtake those that have one. */
export interface WaitingBehind<P> {
  readonly publication: P;
  readonly bytes: number;
}

export interface Batch<P> {
  readonly records: AppendRecord[];
  readonly publications: P[];
  /** waitingBehind[i] are released after publication i; sparse, because there are few. */
  readonly waitingBehind: Map<number, WaitingBehind<P>[]>;
  bytes: number;
  /** Set for a batch of one record that must count once however often it is tried (enqueueOnce). */
  readonly producer: Producer | undefined;
  outcome: BatchOutcome;
  /** When it was passed to storage. */
  sentMs?: number;
  /** Runs while its outcome is `lost`. */
  overdue?: Timer;
  /** Settled when the batch is stored, or is not kept: one for all callers that wait. */
  ended?: BatchEnd;
}

export interface BatchEnd {
  readonly promise: Promise<void>;
  readonly resolve: () => void;
}

/**
 * `waiting`: storage is given it when it is known what became of those before it. `stored` is an outcome that waits for
 * the batches before it. A `lost` one lies below `before`, once that is known, or nowhere.
 */
export type BatchOutcome =
  | { readonly kind: 'waiting' | 'under-way' }
  | { readonly kind: 'stored'; readonly result: AppendResult }
  | { readonly kind: 'lost'; readonly error: unknown; before?: Offset };

export interface LogShard<P> {
  readonly id: ShardId;
  /** Records that wait for the storage of the shard, publications without a record included. */
  readonly backlog: Backlog;
  /** The offset behind the last record that was handed out. */
  end: Offset;
  gathering: Batch<P> | undefined;
  readonly underWay: Batch<P>[];
  /** The last batch that storage was given before it refused one: all batches up to this one are refused, too. */
  lastRefused: Batch<P> | undefined;
  /** The search for the first batch under way, when its answer was lost. */
  search: 'none' | 'running' | Timer;
  /** Bounds the wait of the batches that are `waiting`. */
  waitLimit?: Timer | undefined;
}

/**
 * The range in which the first batch under way lies if it was appended; undefined while a later batch has yet to tell
 * where that range ends.
 */
export function searchedRange<P>({ id, end, underWay }: LogShard<P>): SearchedRange | undefined {
  assert(underWay[0]?.outcome.kind === 'lost', 'only the first batch under way is searched for, when it is lost');
  for (const { outcome, producer } of underWay) {
    if (outcome.kind === 'lost' && outcome.before !== undefined) return { id, from: end, to: outcome.before };
    if (outcome.kind === 'under-way') return undefined;
    // An append with a producer may have been there before.
    if (outcome.kind === 'stored' && producer === undefined) return { id, from: end, to: outcome.result.firstOffset };
  }
  return { id, from: end, to: undefined };
}

/**
 * Whether something that storage was given may yet turn out not to be kept, because its answer was lost, or one before
 * it was refused.
 */
export function isInDoubt<P>({ underWay, lastRefused }: LogShard<P>): boolean {
  return underWay.some((batch) => batch === lastRefused || batch.outcome.kind === 'lost');
}

/** The last batch that storage was given. */
export function lastSent<P>({ underWay }: LogShard<P>): Batch<P> | undefined {
  return underWay.findLast(({ outcome }) => outcome.kind !== 'waiting');
}

/** Notes that all batches under way were appended before the fence. */
export function noteFence<P>({ underWay }: LogShard<P>, at: Offset): void {
  for (const { outcome } of underWay) if (outcome.kind === 'lost') outcome.before ??= at;
}
