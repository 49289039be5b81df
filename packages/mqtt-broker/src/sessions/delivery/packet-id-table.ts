// Allocates outbound packet ids for a clean session and tracks their handshake states.
//
// Invariants:
//   - An id in use is never allocated again. [MQTT-2.2.1-3]
//   - Ids are allocated round-robin and the table is kept half empty, which delays reuse. With immediate reuse, a
//     duplicate ack would acknowledge a new message.

import { assert } from '@robustmq/stdx/assert';

/**
 * free → qos1 → free, or free → qos2 → released → free. `released` means that PUBREC was received and PUBREL was sent.
 */
export const PacketIdState = { free: 0, qos1: 1, qos2: 2, released: 3 } as const;
export type PacketIdState = (typeof PacketIdState)[keyof typeof PacketIdState];

export const LARGEST_PACKET_ID = 65_535;
/** The table is allocated on first use. It starts small and doubles when half full. */
const NONE = new Uint8Array(0);
const FIRST_SIZE = 16;

/** The outbound packet ids of one session. It needs no advance() or release() if it derives the states of its ids. */
export interface PacketIds {
  allocate(state: PacketIdState): number;
  stateOf(id: number): PacketIdState;
  /** Handles PUBREC. */
  advance?(id: number): void;
  release?(id: number): void;
}

export class PacketIdTable implements PacketIds {
  /** Indexed by id - 1. */
  #states: Uint8Array = NONE;
  #last = 0;
  #inUse = 0;

  get inUse(): number {
    return this.#inUse;
  }

  /** Allocates a free id in the given state. Returns 0 if all 65,535 ids are in use. */
  allocate(state: PacketIdState): number {
    assert(state !== PacketIdState.free, 'an allocated id must not be free');
    if (2 * this.#inUse >= this.#states.length) this.#grow();
    if (this.#inUse === this.#states.length) return 0;
    const states = this.#states;
    let at = this.#last; // the id after the last one is at index #last
    for (;;) {
      if (at >= states.length) at = 0;
      if (states[at] === PacketIdState.free) break; // terminates because inUse < length
      at++;
    }
    states[at] = state;
    this.#last = at + 1;
    this.#inUse++;
    return at + 1;
  }

  stateOf(id: number): PacketIdState {
    return (this.#states[id - 1] ?? PacketIdState.free) as PacketIdState; // only states are stored
  }

  advance(id: number): void {
    assert(this.stateOf(id) === PacketIdState.qos2, 'PUBREL must follow a QoS 2 PUBLISH once');
    this.#states[id - 1] = PacketIdState.released;
  }

  release(id: number): void {
    if (this.stateOf(id) === PacketIdState.free) return;
    this.#states[id - 1] = PacketIdState.free;
    this.#inUse--;
    assert(this.#inUse >= 0, 'an id must be released only once');
  }

  #grow(): void {
    if (this.#states.length >= LARGEST_PACKET_ID) return;
    const larger = new Uint8Array(Math.min(LARGEST_PACKET_ID, Math.max(FIRST_SIZE, this.#states.length * 2)));
    larger.set(this.#states);
    this.#last = this.#states.length;
    this.#states = larger;
  }
}
