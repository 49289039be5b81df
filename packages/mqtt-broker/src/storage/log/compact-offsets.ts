// Every subscription may have a start offset in every message shard. A Map takes about 40 bytes per shard, and an array 8.

type Offsets = ReadonlyMap<number, number>;

/** The capacity of the smallest Map. */
const MAP_SIZE_MAX = 4;
const ABSENT = -1;

/** Returns the same offsets by shard, in the smaller representation. */
export function compactOffsets(offsets: Offsets): Offsets {
  if (offsets.size <= MAP_SIZE_MAX) return offsets;
  const length = Math.max(...offsets.keys()) + 1;
  if (length > 4 * offsets.size) return offsets;
  return new OffsetArray(Array.from({ length }, (_, shard) => offsets.get(shard) ?? ABSENT));
}

/** Returns the higher offset of each shard. Usually that is one of the arguments, which is then shared. */
export function highestOffsets(one: Offsets | undefined, other: Offsets): Offsets {
  if (one === undefined || covers(other, one)) return other;
  if (covers(one, other)) return one;
  const merged = new Map(one);
  for (const [shard, offset] of other) merged.set(shard, Math.max(offset, one.get(shard) ?? 0));
  return compactOffsets(merged);
}

function covers(higher: Offsets, lower: Offsets): boolean {
  for (const [shard, offset] of lower) if ((higher.get(shard) ?? ABSENT) < offset) return false;
  return true;
}

/** Only get() and has() are fast. */
class OffsetArray implements Offsets {
  readonly #offsets: readonly number[];

  constructor(offsets: readonly number[]) {
    this.#offsets = offsets;
  }

  get(shard: number): number | undefined {
    const offset = this.#offsets[shard];
    return offset === ABSENT ? undefined : offset;
  }

  has(shard: number): boolean {
    return this.get(shard) !== undefined;
  }

  get size(): number {
    return this.#toMap().size;
  }

  keys(): MapIterator<number> {
    return this.#toMap().keys();
  }

  values(): MapIterator<number> {
    return this.#toMap().values();
  }

  entries(): MapIterator<[number, number]> {
    return this.#toMap().entries();
  }

  [Symbol.iterator](): MapIterator<[number, number]> {
    return this.entries();
  }

  forEach(visit: (offset: number, shard: number, all: Offsets) => void): void {
    for (const [shard, offset] of this) visit(offset, shard, this);
  }

  #toMap(): Offsets {
    const map = new Map<number, number>();
    for (const [shard, offset] of this.#offsets.entries()) if (offset !== ABSENT) map.set(shard, offset);
    return map;
  }
}

/** Raises each cursor to its minimum. Returns the same array if nothing changes, because many sessions share one. */
export function raisedTo(minimums: readonly number[] | undefined, cursors: readonly number[]): readonly number[] {
  if (minimums === undefined || cursors.every((offset, shard) => offset >= (minimums[shard] ?? 0))) return cursors;
  return cursors.map((offset, shard) => Math.max(offset, minimums[shard] ?? 0));
}
