/** Selects the first `max` items in sort order from any number of items offered one at a time (top-k). */
export class TopK<Item> {
  readonly #max: number;
  readonly #order: (one: Item, other: Item) => number;
  #found: Item[] = [];
  /** The cutoff. An item that sorts after it cannot be in the result. */
  #cutoff: Item | undefined;

  constructor(max: number, order: (one: Item, other: Item) => number) {
    this.#max = max;
    this.#order = order;
  }

  offer(item: Item): void {
    if (this.#cutoff !== undefined && this.#order(this.#cutoff, item) <= 0) return;
    this.#found.push(item);
    if (this.#found.length >= 2 * this.#max) this.#truncate();
  }

  get items(): readonly Item[] {
    this.#truncate();
    return this.#found;
  }

  #truncate(): void {
    this.#found = this.#found.sort(this.#order).slice(0, this.#max);
    if (this.#found.length === this.#max) this.#cutoff = this.#found.at(-1);
  }
}
