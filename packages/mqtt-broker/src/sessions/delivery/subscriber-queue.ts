// The in-memory message queue of one clean session or one shared subscription.
//
// Invariants:
//   - The queue is bounded by message count, by bytes and by the node's budget. Excess messages are dropped and
//     counted. A single message fits regardless of its size.
//   - A limit that the user has not set gives way to the allowance of a QoS 0 burst, so that QoS 1 never loses more.
//   - Backpressure starts before messages are dropped. A publisher whose message nearly fills the queue is paused until
//     the queue is half empty (limits/backpressure-gate.ts). Messages from a peer broker get extra headroom until their publisher
//     is paused.

import { assert } from '@robustmq/stdx/assert';
import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import { MiB } from '@robustmq/stdx/byte-size';
import { BackpressureGate } from '../../limits/backpressure-gate.js';
import { ENTRY_BYTES } from '../../network/buffers/blocked-publish-queue.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { DeliveryStats, DroppedMessage } from './delivery-stats.js';
import type { QueueMemoryBudget } from './queue-memory-budget.js';

/**
 * Extra queue capacity for messages that publishers on a peer broker send before the pause request reaches them. At the
 * highest message rate, it lasts for milliseconds.
 */
const PEER_HEADROOM = { messages: 32_768, bytes: 4 * MiB } as const;
const NO_HEADROOM = { messages: 0, bytes: 0 } as const;

export interface SubscriberQueueDeps {
  readonly options: { readonly queuedMessagesMax: number; readonly queuedBytesMax: number };
  readonly stats: DeliveryStats;
  readonly queueBudget: QueueMemoryBudget;
}

/** A client, or a shared subscription. */
export type QueueOwner = { readonly clientId: string } | { readonly group: string; readonly filter: string };

/** Returns the filter to which the members of a group subscribe. */
export const shareName = ({ group, filter }: { readonly group: string; readonly filter: string }): string =>
  `$share/${group}/${filter}`;

const droppedFor = (who: QueueOwner, { topicName: topic }: OutgoingMessage): DroppedMessage => ({
  client: 'clientId' in who ? who.clientId : shareName(who),
  topic,
});

/** The queue of a lagging client or shared subscription that does not read from the log. */
export class SubscriberQueue<T extends { readonly message: OutgoingMessage }> {
  readonly #deps: SubscriberQueueDeps;
  readonly #waiting: BoundedQueue<T>;
  readonly #backlog: BackpressureGate;
  readonly #burstBytes: number;

  /** `deps` is shared by all queues. */
  constructor(deps: SubscriberQueueDeps, burstBytes = deps.queueBudget.bursts.burstBytes) {
    this.#burstBytes = burstBytes;
    this.#deps = deps;
    const { queuedMessagesMax: messagesMax, queuedBytesMax: bytesMax } = deps.options;
    this.#backlog = new BackpressureGate(deps.queueBudget.kinds.subscriber, { messagesMax, bytesMax });
    this.#waiting = new BoundedQueue(Number.MAX_SAFE_INTEGER); // push() enforces the limits
  }

  get length(): number {
    return this.#waiting.length;
  }

  get bytes(): number {
    return this.#backlog.bytes;
  }

  /** Whether the message or byte limit has been reached. */
  get isFull(): boolean {
    return !this.#fits(1, NO_HEADROOM);
  }

  /** The node's budget may still refuse the message. */
  hasRoomFor({ heldBytes }: OutgoingMessage): boolean {
    return this.#fits(heldBytes, NO_HEADROOM);
  }

  #fits(bytes: number, headroom: { readonly messages: number; readonly bytes: number }): boolean {
    const { queuedMessagesMax, queuedBytesMax } = this.#deps.options;
    const queuedBytes = this.#backlog.bytes;
    const isFirst = queuedBytes === 0 && queuedBytesMax > 0; // a single message always fits
    const fitsBytes = isFirst || queuedBytes + bytes <= queuedBytesMax + headroom.bytes;
    const fitsCount = queuedMessagesMax > 0 && this.length < queuedMessagesMax + headroom.messages;
    if (fitsBytes && fitsCount) return true;
    const { bursts, burstShare } = this.#deps.queueBudget;
    if ((!fitsBytes && bursts.isByteLimitSet) || (!fitsCount && bursts.isMessageLimitSet)) return false;
    return queuedBytes + bytes + this.length * ENTRY_BYTES <= Math.min(this.#burstBytes, burstShare);
  }

  /** Whether the queue applies backpressure to publishers. */
  get isCrowded(): boolean {
    return this.#backlog.isFull;
  }

  peek(): T | undefined {
    return this.#waiting.peek();
  }

  at(index: number): T | undefined {
    return this.#waiting.at(index);
  }

  /** Queues the item, or drops it and reports the drop for `who`. */
  push(item: T, who: QueueOwner): 'waits' | 'dropped' {
    const { options, stats, queueBudget } = this.#deps;
    const { message } = item;
    const bytes = message.heldBytes;
    const { bytes: queuedBytes } = this.#backlog;
    const { queuedMessagesMax: messagesMax, queuedBytesMax: bytesMax } = options;
    const isInFlight = queueBudget.isMessageFromPeer && this.#backlog.isAwaited;
    if (!this.#fits(bytes, isInFlight ? PEER_HEADROOM : NO_HEADROOM)) {
      stats.onQueueFull('queue', droppedFor(who, message), () => {
        const queued = { messages: this.length, messagesMax, queuedBytes, bytesMax };
        return { ...who, topic: message.topicName, bytes, ...queued };
      });
      return 'dropped';
    }
    if (queueBudget.reserve(message) === 'full') {
      stats.onQueueFull('node_queue', droppedFor(who, message), () => {
        return { ...who, topic: message.topicName, bytes, queuedBytes: queueBudget.bytes };
      });
      return 'dropped';
    }
    this.#waiting.push(item);
    this.#backlog.add(bytes);
    if (this.#backlog.bytes + bytes > bytesMax) this.#backlog.fill(); // no space for another of this size
    queueBudget.pauseIfFull(message, this.#backlog);
    return 'waits';
  }

  shift(): T | undefined {
    const item = this.#waiting.shift();
    if (item !== undefined) this.#release(item);
    return item;
  }

  /** Removes the items that fail the predicate, preserving order. Returns the number removed. */
  retainWhere(isWanted: (item: T) => boolean): number {
    let dropped = 0;
    for (let left = this.length; left > 0; left--) {
      const item = this.#waiting.shift();
      assert(item !== undefined, 'the queue must not be empty');
      if (isWanted(item)) this.#waiting.push(item);
      else {
        this.#release(item);
        dropped++;
      }
    }
    return dropped;
  }

  close(): void {
    this.#backlog.close();
  }

  /** Discards all queued messages. */
  clear(): void {
    while (this.shift() !== undefined);
  }

  /** Releases the memory accounted for a removed item. */
  #release({ message }: T): void {
    const bytes = message.heldBytes;
    this.#backlog.remove(bytes);
    assert(this.length > 0 || this.#backlog.bytes === 0, 'an empty queue must have no bytes');
    this.#deps.queueBudget.release(message);
  }
}
