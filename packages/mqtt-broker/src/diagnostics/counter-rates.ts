// Derives rates from counters that are sampled now and then, so that counting needs no clock.

interface Sample<Key> {
  readonly atMs: number;
  readonly counts: ReadonlyMap<Key, number>;
}

/** A rate covers at least this time. */
const WINDOW_MS = 4000;

export class CounterRates<Key> {
  #older: Sample<Key>;
  #newer: Sample<Key>;

  constructor(nowMs: number) {
    this.#older = { atMs: nowMs, counts: new Map() };
    this.#newer = this.#older;
  }

  sample(nowMs: number, read: () => ReadonlyMap<Key, number>): void {
    if (nowMs - this.#newer.atMs >= WINDOW_MS) {
      this.#older = this.#newer;
      this.#newer = { atMs: nowMs, counts: read() };
    }
  }

  /** A counter that is missing in the sample, or has decreased since, has started at 0. */
  perSecond(key: Key, count: number, nowMs: number): number {
    const before = this.#older.counts.get(key) ?? 0;
    return (1000 * (count < before ? count : count - before)) / Math.max(WINDOW_MS, nowMs - this.#older.atMs);
  }
}
