// Assigns log offsets to the queued messages of all sessions.
//
// Invariants:
//   - The offsets of each queue ascend, so that a session reads its messages in queue order.
//   - Sessions share a record if they get the same message with the same QoS and retain flag.
//
// Records are in publish order. An entry that follows a newer message in its queue, such as a retained message, gets
// an extra record after that newer message, its anchor.

import { assert } from '@robustmq/stdx/assert';
import type { QoS } from '../../protocol/packets.js';
import type { QueueEntry } from './session-queue.js';

export type QueuedRecord = Pick<QueueEntry, 'message' | 'qos' | 'retain'>;

interface ExtraRecord extends QueuedRecord {
  /** The distance from the anchor in the queue. */
  readonly distance: number;
  offset: number;
}

/** Three QoS levels, each with and without the retain flag. */
const VARIANTS = 6;
const variantOf = ({ qos, retain }: QueuedRecord): number => qos * 2 + Number(retain);
const keyOf = (entry: QueuedRecord, distance: number): string => `${distance} ${entry.message} ${variantOf(entry)}`;

export class QueueLayout {
  /** The number of records. */
  readonly size: number;
  /** By message, one bit for each variant that has a record. */
  readonly #variants: Uint8Array;
  /** By message, the offset of its first record. */
  readonly #starts: Float64Array;
  /** By anchor. */
  readonly #extras = new Map<number, Map<string, ExtraRecord>>();

  constructor(messageCount: number, queues: Iterable<readonly QueueEntry[]>) {
    this.#variants = new Uint8Array(messageCount);
    this.#starts = new Float64Array(messageCount);
    for (const queue of queues) mapAnchored(queue, (entry, anchor, distance) => this.#add(entry, anchor, distance));
    let offset = 0;
    for (let message = 0; message < messageCount; message++) {
      this.#starts[message] = offset;
      offset += this.#countBelow(message, VARIANTS);
      for (const extra of this.#extrasAfter(message)) extra.offset = offset++;
    }
    this.size = offset;
  }

  /** Returns the offset of each entry of a queue that was passed to the constructor. */
  offsetsOf(queue: readonly QueueEntry[]): number[] {
    return mapAnchored(queue, (entry, anchor, distance) => {
      if (distance === 0) return (this.#starts[anchor] ?? 0) + this.#countBelow(anchor, variantOf(entry));
      const extra = this.#extras.get(anchor)?.get(keyOf(entry, distance));
      assert(extra !== undefined, 'the queue is part of the layout');
      return extra.offset;
    });
  }

  /** Yields the records in offset order. */
  *records(): Generator<QueuedRecord> {
    for (const [message, variants] of this.#variants.entries()) {
      for (let variant = 0; variant < VARIANTS; variant++)
        if (variants & (1 << variant)) yield { message, qos: (variant >> 1) as QoS, retain: variant % 2 === 1 }; // 0 to 2
      yield* this.#extrasAfter(message);
    }
  }

  #add(entry: QueueEntry, anchor: number, distance: number): void {
    const { message, qos, retain } = entry;
    if (distance === 0) this.#variants[message] = (this.#variants[message] ?? 0) | (1 << variantOf(entry));
    else {
      const extras = this.#extras.get(anchor) ?? new Map<string, ExtraRecord>();
      this.#extras.set(anchor, extras.set(keyOf(entry, distance), { message, qos, retain, distance, offset: 0 }));
    }
  }

  #extrasAfter(anchor: number): ExtraRecord[] {
    return [...(this.#extras.get(anchor)?.values() ?? [])].sort((one, other) => one.distance - other.distance);
  }

  #countBelow(message: number, variant: number): number {
    let count = 0;
    for (let bits = (this.#variants[message] ?? 0) & ((1 << variant) - 1); bits > 0; bits >>= 1) count += bits & 1;
    return count;
  }
}

/** Maps each entry with the newest message so far in the queue, and its distance from that message. */
function mapAnchored<T>(
  queue: readonly QueueEntry[],
  map: (entry: QueueEntry, anchor: number, distance: number) => T,
): T[] {
  let anchor = -1;
  let distance = 0;
  return queue.map((entry) => {
    distance = entry.message > anchor ? 0 : distance + 1;
    anchor = Math.max(anchor, entry.message);
    return map(entry, anchor, distance);
  });
}
