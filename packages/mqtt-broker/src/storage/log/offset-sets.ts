import type { StoredAt } from './message-position.js';

/** A set of positions (shard and offset). */
export class OffsetSets {
  #sets: Map<number, Set<number>> | undefined;

  get isEmpty(): boolean {
    return this.#sets === undefined || this.#sets.size === 0;
  }

  add({ shard, offset }: StoredAt): void {
    this.#sets ??= new Map();
    const offsets = this.#sets.get(shard);
    if (offsets) offsets.add(offset);
    else this.#sets.set(shard, new Set([offset]));
  }

  has({ shard, offset }: StoredAt): boolean {
    return this.#sets?.get(shard)?.has(offset) === true;
  }

  countOf(shard: number): number {
    return this.#sets?.get(shard)?.size ?? 0;
  }

  /** Returns the earliest added offset of the shard that is still in the set. */
  oldestOf(shard: number): number | undefined {
    for (const offset of this.#sets?.get(shard) ?? []) return offset;
    return undefined;
  }

  /** Returns Infinity if the shard has none. */
  lowestOf(shard: number): number {
    let lowest = Number.POSITIVE_INFINITY;
    for (const offset of this.#sets?.get(shard) ?? []) if (offset < lowest) lowest = offset;
    return lowest;
  }

  delete({ shard, offset }: StoredAt): void {
    const offsets = this.#sets?.get(shard);
    if (offsets?.delete(offset) && offsets.size === 0) this.#sets?.delete(shard);
  }

  dropBelow(shard: number, end: number): void {
    const offsets = this.#sets?.get(shard);
    if (offsets === undefined) return;
    for (const offset of offsets) if (offset < end) offsets.delete(offset);
    if (offsets.size === 0) this.#sets?.delete(shard);
  }

  /** Removes the offsets of a shard from this position on. */
  dropFrom({ shard, offset: from }: StoredAt): void {
    for (const offset of this.#sets?.get(shard) ?? []) if (offset >= from) this.delete({ shard, offset });
  }

  *values(): Generator<StoredAt> {
    for (const [shard, offsets] of this.#sets ?? []) for (const offset of offsets) yield { shard, offset };
  }
}
