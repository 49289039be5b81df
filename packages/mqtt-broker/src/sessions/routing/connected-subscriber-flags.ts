// Tracks which subscribers are connected to this broker, in one byte per session. Scanning 100,000 bytes takes a
// fraction of a millisecond. Checking each session object would take ten milliseconds because of cache misses.

import { assert } from '@robustmq/stdx/assert';

const INITIAL_SLOTS = 1024;

export class ConnectedSubscriberFlags {
  /** One slot per session: 1 if the session is connected locally. */
  slots = new Uint8Array(INITIAL_SLOTS);
  /** Incremented when a client connects or must be re-evaluated. A disconnect is detected on the next send instead. */
  changes = 0;
  #taken = 0;
  readonly #free: number[] = [];

  allocate(): number {
    const slot = this.#free.pop() ?? this.#taken++;
    assert(!this.slots[slot], 'a free slot must not be marked as present');
    if (slot < this.slots.length) return slot;
    const larger = new Uint8Array(this.slots.length * 2);
    larger.set(this.slots);
    this.slots = larger;
    return slot;
  }

  release(slot: number): void {
    assert(slot >= 0 && this.#free.length < this.#taken, 'a slot must be released only once');
    assert(slot < this.#taken, 'the slot must be allocated');
    this.slots[slot] = 0;
    this.#free.push(slot);
  }

  set(slot: number, isHere: boolean): void {
    assert(slot >= 0 && slot < this.#taken, 'a present session must have a slot');
    this.slots[slot] = isHere ? 1 : 0;
    if (isHere) this.changes++;
  }
}
