// Tracks which subscribers are connected to this broker, in one byte per session. Scanning 100,000 bytes takes a
// fraction of a millisecond. Checking each session object would take ten milliseconds because of cache misses.

import { assert } from '@robustmq/stdx/assert';

const INITIAL_SLOTS = 1024;

export class Presence {
  /** One slot per session: 1 if the session is connected locally. */
  slots = new Uint8Array(INITIAL_SLOTS);
  /** Incremented when a client connects or must be re-evaluated. A disconnect is detected on the next send instead. */
  changes = 0;
  #taken = 0;
  readonly #free: number[] = [];

  take(): number {
    const seat = this.#free.pop() ?? this.#taken++;
    assert(!this.slots[seat], 'nobody is here on a seat that is free');
    if (seat < this.slots.length) return seat;
    const larger = new Uint8Array(this.slots.length * 2);
    larger.set(this.slots);
    this.slots = larger;
    return seat;
  }

  giveBack(seat: number): void {
    assert(seat >= 0 && this.#free.length < this.#taken, 'a seat is given back once');
    assert(seat < this.#taken, 'a seat was taken before');
    this.slots[seat] = 0;
    this.#free.push(seat);
  }

  set(seat: number, isHere: boolean): void {
    assert(seat >= 0 && seat < this.#taken, 'who is noted has a seat');
    this.slots[seat] = isHere ? 1 : 0;
    if (isHere) this.changes++;
  }
}
