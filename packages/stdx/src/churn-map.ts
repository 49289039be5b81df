// A Map and a Set for short-lived entries. They avoid a V8 garbage collection problem.
//
// When the internal table of a Map is full, V8 allocates a new table, even if most entries were deleted. The old table
// still references its entries and the new table. Once one table is in the old generation, minor collections therefore
// retain all later tables and their entries. ChurnMap copies its entries to a fresh Map instead, so that old tables do
// not reference new ones.

/**
 * After this many deletions, the remaining entries are copied to a new table. V8 would replace the table slightly
 * earlier.
 */
const DELETIONS = 64;
/** Larger maps are not copied. Most of their entries are long-lived, and copying would take too long. */
const ENTRIES_MAX = 1024;

/** Supports modification during iteration, like a Map. */
export class ChurnMap<Key, Value> {
  #map = new Map<Key, Value>();
  #deletions = 0;
  /** The number of active iterators. The table is not replaced while there are any. */
  #readers = 0;

  get size(): number {
    return this.#map.size;
  }

  has(key: Key): boolean {
    return this.#map.has(key);
  }

  get(key: Key): Value | undefined {
    return this.#map.get(key);
  }

  set(key: Key, value: Value): void {
    this.#map.set(key, value);
  }

  delete(key: Key): boolean {
    if (!this.#map.delete(key)) return false;
    this.#deletions++;
    const { size } = this.#map;
    if (this.#deletions >= DELETIONS && this.#deletions * 2 >= size && size <= ENTRIES_MAX && this.#readers === 0) {
      this.#map = new Map(this.#map);
      this.#deletions = 0;
    }
    return true;
  }

  clear(): void {
    this.#map = new Map();
    this.#deletions = 0;
  }

  keys(): IterableIterator<Key> {
    return this.#each(this.#map.keys());
  }

  values(): IterableIterator<Value> {
    return this.#each(this.#map.values());
  }

  *#each<Item>(items: Iterable<Item>): IterableIterator<Item> {
    this.#readers++;
    try {
      yield* items;
    } finally {
      this.#readers--;
    }
  }
}

export class ChurnSet<Item> {
  readonly #items = new ChurnMap<Item, true>();

  get size(): number {
    return this.#items.size;
  }

  has(item: Item): boolean {
    return this.#items.has(item);
  }

  add(item: Item): void {
    this.#items.set(item, true);
  }

  delete(item: Item): boolean {
    return this.#items.delete(item);
  }

  [Symbol.iterator](): IterableIterator<Item> {
    return this.#items.keys();
  }
}
