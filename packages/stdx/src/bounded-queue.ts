import { assert } from './assert.js';

/**
 * A bounded FIFO queue on a ring buffer. When it is full, the caller must apply backpressure, reject the item or report
 * the drop.
 */
export class BoundedQueue<T> {
  readonly capacity: number;
  #ring: (T | undefined)[];
  #head = 0;
  #length = 0;

  constructor(capacity: number) {
    assert(Number.isSafeInteger(capacity) && capacity > 0, 'a queue has a capacity of at least one');
    this.capacity = capacity;
    this.#ring = new Array(Math.min(capacity, 16));
  }

  get length(): number {
    return this.#length;
  }

  get isFull(): boolean {
    return this.#length === this.capacity;
  }

  /** Adds an item. Returns false, without adding it, if the queue is full. */
  push(item: T): boolean {
    if (this.isFull) return false;
    if (this.#length === this.#ring.length) this.#grow();
    this.#ring[(this.#head + this.#length) % this.#ring.length] = item;
    this.#length++;
    return true;
  }

  shift(): T | undefined {
    if (this.#length === 0) return undefined;
    const item = this.#ring[this.#head];
    this.#ring[this.#head] = undefined;
    this.#head = (this.#head + 1) % this.#ring.length;
    this.#length--;
    return item;
  }

  peek(): T | undefined {
    return this.#length === 0 ? undefined : this.#ring[this.#head];
  }

  /** Returns the item at this distance from the head. */
  at(index: number): T | undefined {
    return index >= 0 && index < this.#length ? this.#ring[(this.#head + index) % this.#ring.length] : undefined;
  }

  clear(): void {
    this.#ring = new Array(Math.min(this.capacity, 16));
    this.#head = 0;
    this.#length = 0;
  }

  #grow(): void {
    const larger: (T | undefined)[] = new Array(Math.min(this.capacity, this.#ring.length * 2));
    for (let i = 0; i < this.#length; i++) larger[i] = this.#ring[(this.#head + i) % this.#ring.length];
    this.#ring = larger;
    this.#head = 0;
  }
}
