import { assert } from '@robustmq/stdx/assert';

/**
 * A bounded two-generation cache of match results. Each generation has half the capacity. A hit moves the entry to the
 * young generation, and when that is full the old generation is dropped. Evicting single entries from a Map would be
 * slower, because it leaves holes that every search for the oldest entry must skip.
 *
 * Size is measured by weight, so a result with many receivers counts proportionally. A result above half the capacity
 * is still cached, alone in its generation.
 */
export class MatchCache<Result extends { readonly weight: number }> {
  readonly #youngMax: number;
  #young = new Map<string, Result>();
  #youngWeight = 0;
  #old = new Map<string, Result>();

  constructor(weightMax: number) {
    this.#youngMax = Math.max(1, weightMax >> 1);
  }

  get size(): number {
    return this.#young.size + this.#old.size;
  }

  get(key: string): Result | undefined {
    const young = this.#young.get(key);
    if (young !== undefined) return young;
    const old = this.#old.get(key);
    if (old === undefined) return undefined;
    this.#old.delete(key);
    this.set(key, old);
    return old;
  }

  set(key: string, result: Result): void {
    const replaced = this.#young.get(key);
    if (replaced !== undefined) this.#youngWeight -= replaced.weight;
    else if (this.#youngWeight + result.weight > this.#youngMax && this.#young.size > 0) this.#turnOver();
    this.#young.set(key, result);
    this.#youngWeight += result.weight;
    assert(this.#youngWeight >= result.weight, 'a cached result must be included in the weight');
  }

  delete(key: string): void {
    const young = this.#young.get(key);
    if (young !== undefined) this.#youngWeight -= young.weight;
    assert(this.#youngWeight >= 0, 'the cache weight must not be negative');
    this.#young.delete(key);
    this.#old.delete(key);
  }

  deleteWhere(isStale: (result: Result) => boolean): void {
    for (const generation of [this.#old, this.#young])
      for (const [key, result] of generation) if (isStale(result)) this.delete(key);
  }

  #turnOver(): void {
    this.#old = this.#young;
    this.#young = new Map();
    this.#youngWeight = 0;
  }
}
