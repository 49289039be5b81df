// Deletion of records in the middle of a shard, at the request of the application that knows which ones it needs.

import { firstWhere } from '@robustmq/stdx/binary-search';
import { check } from './argument-validation.js';

/** @internal */
export interface ShardSpace {
  /** The size of the shard, as its size limit counts it. */
  readonly bytes: number;
  readonly limitBytes?: number | undefined;
  /** The bytes that can be written before the fullest disk rejects appends. Undefined without a disk. */
  readonly freeBytes?: number | undefined;
}

/** @internal */
export interface ReclaimRequest {
  /** The ranges that may be deleted, as ascending pairs: from, to, from, to, … Each `to` is exclusive. */
  readonly bounds: readonly number[];
  /** The caller needs all other records below this offset. */
  readonly examinedTo: number;
  /** `urgent`: space is short, so even a small gain is worth rewriting a file. */
  readonly urgency: 'routine' | 'urgent';
}

/** How long a shard may exceed its size limit while reclaiming makes no progress. */
const DELAY_MS_MAX = 60_000;

export function parseReclaimRequest(request: ReclaimRequest): ReclaimRequest {
  const { bounds, examinedTo, urgency } = check.object('request', request);
  check.integer('examinedTo', examinedTo, { low: Math.max(0, parseBounds(bounds, 0)) });
  return { bounds, examinedTo, urgency: check.oneOf('urgency', urgency, ['routine', 'urgent'] as const) };
}

/** Checks that the bounds are ascending pairs from `low` on. Returns the last one, or `low - 1`. */
export function parseBounds(bounds: readonly number[], low: number): number {
  if (check.array('bounds', bounds).length % 2 !== 0) throw check.error('bounds.length', bounds.length, 'even');
  let last = low - 1;
  for (const bound of bounds) last = check.integer('one of the bounds', bound, { low: last + 1 });
  return last;
}

/** Counts the offsets from `from` up to `to` that the request allows to delete. @internal */
export function countReclaimable({ bounds }: Pick<ReclaimRequest, 'bounds'>, from: number, to = from + 1): number {
  const next = firstWhere(0, bounds.length, (index) => (bounds[index] ?? 0) > from);
  let count = 0;
  for (let index = next - (next % 2); (bounds[index] ?? to) < to; index += 2)
    count += Math.min(to, bounds[index + 1] ?? 0) - Math.max(from, bounds[index] ?? 0);
  return count;
}

/** Delays the size retention of one shard, so that unneeded records are deleted before the oldest ones. @internal */
export class SizeRetentionDelay {
  #untilMs: number | undefined;
  #examinedTo = 0;

  /** Returns whether retention must wait, given how much it would delete. */
  defers(excess: number, nowMs: number): boolean {
    this.#untilMs = excess > 0 ? (this.#untilMs ?? nowMs + DELAY_MS_MAX) : undefined;
    return this.#untilMs === undefined || nowMs < this.#untilMs;
  }

  /** `excessBytes` is the amount by which the remaining records below `examinedTo` exceed the limit. */
  onReclaimed(examinedTo: number, excessBytes: number): void {
    if (excessBytes > 0) this.#untilMs = Number.NEGATIVE_INFINITY;
    else if (examinedTo > this.#examinedTo) this.#untilMs = undefined;
    this.#examinedTo = Math.max(this.#examinedTo, examinedTo);
  }
}

/** Whether an append serves to delete other records, so that a full storage should accept it. */
export function freesSpace({
  priority,
  records,
}: {
  readonly priority?: 'reclaim' | undefined;
  readonly records: readonly { readonly key?: string | undefined; readonly payload: Uint8Array }[];
}): boolean {
  return priority === 'reclaim' || records.every(({ key, payload }) => key !== undefined && payload.length === 0);
}
