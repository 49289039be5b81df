// Chooses the outbound packet ids of a persistent session, whose client may acknowledge a message on a later
// connection, or twice after a resend. Such an acknowledgement must not find another message under its id.
//
// Invariants:
//   - An id in use is never allocated again. [MQTT-2.2.1-3]
//   - A session cycles through one range of ids. While its client is connected, the stored session record already names
//     the next range. After a crash, the session therefore avoids the ids that were in flight, without a write per
//     message. After the last range, it wraps around to the first.
//   - A released id is not allocated for the next REUSE_DISTANCE messages, unless no other is free.

import { assert } from '@robustmq/stdx/assert';
import { LARGEST_PACKET_ID } from './packet-id-table.js';

export const FIRST_PACKET_ID = 1;
const REUSE_DISTANCE = 1000;
const RANGE_SIZE_MIN = 4096;
/** A bridge forwards a message under its local id, and needs the largest for SUBSCRIBE. */
const LAST_CYCLED_ID = LARGEST_PACKET_ID - 1;

/**
 * Returns the number of ids in a range: a power of two with room for the send window and the recently released ids. The
 * minimum exceeds every id in flight in a session that release 0.8 has stored.
 */
export function rangeSizeFor(inflightMax: number): number {
  let size = RANGE_SIZE_MIN;
  while (size < 2 * (inflightMax + REUSE_DISTANCE) && size < LARGEST_PACKET_ID) size *= 2;
  return size;
}

const rangeStartOf = (packetId: number, size: number): number => packetId - ((packetId - 1) % size);

/** Returns the first id of the range after the one that contains `packetId`. */
export function nextRangeStart(packetId: number, inflightMax: number): number {
  const size = rangeSizeFor(inflightMax);
  const start = rangeStartOf(packetId, size) + size;
  return start > LARGEST_PACKET_ID ? FIRST_PACKET_ID : start;
}

interface IdsInUse {
  readonly size: number;
  has(packetId: number): boolean;
}

export class PacketIdAllocator {
  readonly #inUse: IdsInUse;
  /** The first and the last id of the session's range. */
  readonly #first: number;
  readonly #last: number;
  #next: number;
  /** Released ids that the cycle would reach too soon, and skips once. Only a long-unacknowledged id gets here. */
  #skipped: Set<number> | undefined;

  constructor(inUse: IdsInUse, { next, inflightMax }: { readonly next: number; readonly inflightMax: number }) {
    const size = rangeSizeFor(inflightMax);
    this.#inUse = inUse;
    this.#first = rangeStartOf(next, size);
    this.#last = Math.min(this.#first + size - 1, LAST_CYCLED_ID);
    this.#next = Math.min(next, this.#last);
  }

  /** The id at which the cycle continues. */
  get next(): number {
    return this.#next;
  }

  get skipped(): ReadonlySet<number> | undefined {
    return this.#skipped;
  }

  /** Returns a free id. The caller must add it to the ids in use. */
  allocate(): number {
    if (this.#inUse.size > this.#last - this.#first) return this.#anyFree();
    for (;;) {
      const packetId = this.#next;
      this.#next = packetId === this.#last ? this.#first : packetId + 1;
      if (!this.#consumeSkip(packetId) && !this.#inUse.has(packetId)) return packetId;
    }
  }

  /** `unavailable` is the number of ids that the cycle may pass over before it reaches this one. */
  release(packetId: number, unavailable = this.#inUse.size + (this.#skipped?.size ?? 0)): void {
    if (packetId < this.#first || packetId > this.#last) return;
    const ahead = packetId - this.#next + (packetId < this.#next ? this.#last - this.#first + 1 : 0);
    if (ahead - unavailable >= REUSE_DISTANCE) return;
    this.#skipped ??= new Set();
    this.#skipped.add(packetId);
  }

  /** Returns whether the cycle must skip this id now. The next time, it does not. */
  #consumeSkip(packetId: number): boolean {
    if (this.#skipped?.delete(packetId) !== true) return false;
    if (this.#skipped.size === 0) this.#skipped = undefined;
    return true;
  }

  /**
   * Searches outside the range. The range can be full with the largest send window, or with messages restored from a
   * session that had a larger window.
   */
  #anyFree(): number {
    assert(this.#inUse.size < LARGEST_PACKET_ID, 'a packet id must be free');
    let packetId = this.#next;
    while (this.#inUse.has(packetId)) packetId = (packetId % LARGEST_PACKET_ID) + 1;
    return packetId;
  }
}
