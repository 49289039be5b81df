// The state of one shard in the ShardAppender (shard-appender.ts): the batch being built and the appends in flight.

import { assert } from '@robustmq/stdx/assert';
import type { Timer } from '@robustmq/stdx/clock';
import type { AppendRecord, AppendResult, Offset, Producer, ShardId } from '@robustmq/storage-adapter';
import { freesSpace } from '@robustmq/storage-adapter/internal';
import type { BackpressureGate } from '../../limits/backpressure-gate.js';
import type { SearchedRange } from './ambiguous-append-resolver.js';

/** A publication that has no record of its own, but must not overtake earlier records. */
export interface OrderedAfter<P> {
  readonly publication: P;
  readonly bytes: number;
}

export interface Batch<P> {
  readonly records: AppendRecord[];
  readonly publications: P[];
  /** Publications to release after publication i, keyed by i. A map, because there are few. */
  readonly orderedAfter: Map<number, OrderedAfter<P>[]>;
  bytes: number;
  /** How long storage may hold the batch: the shortest delay of its records. */
  delayMs: number;
  /** Set for an idempotent single-record batch (enqueueOnce). */
  readonly producer: Producer | undefined;
  outcome: BatchOutcome;
  /** The time at which the batch was passed to storage. */
  sentMs?: number;
  /** Timer that runs while the outcome is `lost`. */
  overdue?: Timer;
  /** Resolves when the batch is stored or has failed. Shared by all waiting callers. */
  ended?: BatchEnd;
}

export interface BatchEnd {
  readonly promise: Promise<void>;
  readonly resolve: () => void;
}

/**
 * `waiting`: not sent to storage until the outcome of earlier batches is known. `stored`: appended, but earlier batches
 * are unsettled. `lost`: the response was lost. Once `before` is set, a lost batch is either below that offset or was
 * never appended.
 */
export type BatchOutcome =
  | { readonly kind: 'waiting' | 'under-way' }
  | { readonly kind: 'stored'; readonly result: AppendResult }
  | { readonly kind: 'lost'; readonly error: unknown; before?: Offset };

export interface AppenderShard<P> {
  readonly id: ShardId;
  /** Records and record-less publications that are waiting for the shard's storage. */
  readonly backlog: BackpressureGate;
  /** The offset after the last record reported as stored. */
  end: Offset;
  accumulating: Batch<P> | undefined;
  readonly inFlight: Batch<P>[];
  /** The batch that has left `inFlight`, while its publications are being reported to the handler. */
  reporting: Batch<P> | undefined;
  /**
   * When storage rejects a batch, this is set to the last batch already sent. All batches up to this one are rejected
   * too. Unset when that batch ends.
   */
  lastRefused: Batch<P> | undefined;
  /** The number of in-flight batches whose outcome is `lost`. */
  lost: number;
  /** Set from a DISK_FULL until a batch is stored that is not only deletions. */
  isFull: boolean;
  /** State of the search for the first in-flight batch, after its response was lost. */
  search: 'none' | 'running' | Timer;
  /** Timeout for the batches that are `waiting`. */
  waitLimit?: Timer | undefined;
}

/**
 * Returns the range to search for the first in-flight batch. If the batch was appended, it is in this range. Returns
 * undefined while the end of the range depends on the outcome of a later batch.
 */
export function searchedRange<P>({ id, end, inFlight }: AppenderShard<P>): SearchedRange | undefined {
  assert(inFlight[0]?.outcome.kind === 'lost', 'only the first in-flight batch, if lost, is searched for');
  for (const { outcome, producer } of inFlight) {
    if (outcome.kind === 'lost' && outcome.before !== undefined) return { id, from: end, to: outcome.before };
    if (outcome.kind === 'under-way') return undefined;
    // An idempotent append may return the offset of an earlier attempt.
    if (outcome.kind === 'stored' && producer === undefined) return { id, from: end, to: outcome.result.firstOffset };
  }
  return { id, from: end, to: undefined };
}

/** Returns whether a sent batch may still fail, because its response was lost or an earlier batch was rejected. */
export function isInDoubt<P>({ lost, lastRefused }: AppenderShard<P>): boolean {
  return lost > 0 || lastRefused !== undefined;
}

/** Returns whether the records must not share a batch with those `before`, nor be in flight together with them. */
export function mustStayApart<P>(
  { isFull }: AppenderShard<P>,
  before: Batch<P> | undefined,
  records: readonly AppendRecord[],
): boolean {
  return isFull && before !== undefined && freesSpace(before) !== freesSpace({ records });
}

/** Releases what a batch held, once it has been removed from `inFlight`. */
export function onBatchRemoved<P>(shard: AppenderShard<P>, batch: Batch<P>): void {
  batch.overdue?.cancel();
  shard.backlog.remove(batch.bytes, batch.records.length);
  if (batch.outcome.kind === 'lost') shard.lost--;
  if (shard.lastRefused === batch) shard.lastRefused = undefined;
}

/** Returns the last batch sent to storage. */
export function lastSent<P>({ inFlight }: AppenderShard<P>): Batch<P> | undefined {
  return inFlight.findLast(({ outcome }) => outcome.kind !== 'waiting');
}

/** Records the offset of the fence. Every lost batch is either below that offset or was never appended. */
export function recordFence<P>({ inFlight }: AppenderShard<P>, at: Offset): void {
  for (const { outcome } of inFlight) if (outcome.kind === 'lost') outcome.before ??= at;
}
