// A change of streams moves topics between shards, and so divides the log into periods. A reader finishes each period in
// all shards before it begins the next, which keeps every topic in order. Pure.

import type { StoredAt } from './message-position.js';

/** Where a period ends in each shard that may have lost topics then. In the others, it continues into the next period. */
export type PeriodEnds = readonly StoredAt[];

interface Period {
  /** Rises with time. */
  readonly number: number;
  /** The offset after its last record in one shard. */
  readonly end: number;
}

const CURRENT: Period = { number: Number.POSITIVE_INFINITY, end: Number.POSITIVE_INFINITY };

export class RoutingPeriods {
  /** By shard, oldest first. */
  readonly #ended: Period[][] = [];

  constructor(periods: readonly PeriodEnds[] = []) {
    for (const [number, ends] of periods.entries())
      for (const { shard, offset: end } of ends) this.#ended[shard] = [...(this.#ended[shard] ?? []), { number, end }];
  }

  of({ shard, offset }: StoredAt): Period {
    const ended = this.#ended[shard];
    if (offset >= (ended?.at(-1)?.end ?? 0)) return CURRENT;
    return ended?.find(({ end }) => offset < end) ?? CURRENT;
  }

  hasEnded(at: StoredAt): boolean {
    return this.of(at) !== CURRENT;
  }
}
