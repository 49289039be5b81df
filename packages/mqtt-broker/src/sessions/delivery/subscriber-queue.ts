// The in-memory message queue of one clean session or one shared subscription.
//
// Invariants:
//   - The queue is bounded by the node's budget (queue-memory-budget.ts), and by the limits on messages and bytes that
//     the user has set. Excess messages are dropped and counted. A single message fits regardless of its size.
//   - Backpressure starts before messages are dropped. A publisher whose message nearly reaches a limit, set or default,
//     is paused until the queue is down to half of it (limits/backpressure-gate.ts). Messages from a peer broker get
//     extra headroom until their publisher is paused.

import { assert } from '@robustmq/stdx/assert';
import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import { MiB } from '@robustmq/stdx/byte-size';
import type { AwaitedBacklog } from '../../limits/application-calls.js';
import { BackpressureGate } from '../../limits/backpressure-gate.js';
import { SMALL_BYTES_MAX } from '../../protocol/frame-reader.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { DeliveryStats, DroppedMessage } from './delivery-stats.js';
import type { QueueMemoryBudget } from './queue-memory-budget.js';
import { NO_CLASS, type RankedQueue } from './queue-ranking.js';

/**
 * Extra queue capacity for messages that publishers on a peer broker send before the pause request reaches them. At the
 * highest message rate, it lasts for milliseconds.
 */
const PEER_HEADROOM = { messages: 32_768, bytes: 4 * MiB } as const;
const NO_HEADROOM = { messages: 0, bytes: 0 } as const;
/** The application waits while less than this part of a byte limit is free, because its next message may be larger. */
const NEXT_MESSAGE_SHARE = 1 / 4;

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

/** Identifies a share group. Group names contain no slash. */
export const groupKey = ({ group, filter }: { readonly group: string; readonly filter: string }): string =>
  `${group}/${filter}`;

const droppedFor = (who: QueueOwner, { topicName: topic }: OutgoingMessage): DroppedMessage => ({
  client: 'clientId' in who ? who.clientId : shareName(who),
  topic,
});

/** The queue of a lagging client or shared subscription that does not read from the log. */
export class SubscriberQueue<T extends { readonly message: OutgoingMessage }> implements RankedQueue, AwaitedBacklog {
  readonly #deps: SubscriberQueueDeps;
  readonly #waiting: BoundedQueue<T>;
  readonly #backlog: BackpressureGate;
  /** Set by the first push(). */
  #who: QueueOwner | undefined;
  #largePayloads = 0;
  /** The number of push() calls since ownTightly(). */
  #pushed = 0;
  memoryBytes = 0;
  sizeClass = NO_CLASS;
  movedMs = 0;
  isStalled = false;
  onProgress: (() => void) | undefined;

  /** `deps` is shared by all queues. */
  constructor(deps: SubscriberQueueDeps) {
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

  /** Whether a limit of this queue or of the node has been reached. */
  get isFull(): boolean {
    return this.#roomFor(1, NO_HEADROOM) === 'none' || (this.length > 0 && this.#deps.queueBudget.isExhaustedFor(this));
  }

  get makesCallsWait(): boolean {
    const newest = this.length > 0 ? this.at(this.length - 1)?.message : undefined;
    if (newest === undefined) return false;
    const { options, queueBudget } = this.#deps;
    const room = this.#roomFor(Math.max(newest.heldBytes, options.queuedBytesMax * NEXT_MESSAGE_SHARE), NO_HEADROOM);
    if (room !== 'none' && !queueBudget.isShortForCallers(newest.memoryBytes, room)) return false;
    queueBudget.ranking.findStalled();
    return !this.isStalled && (room !== 'own' || !queueBudget.isDominated(this));
  }

  get hasLargePayload(): boolean {
    return this.#largePayloads > 0;
  }

  /** For a caller that can wait. The node's budget may still refuse the message. */
  hasRoomFor({ heldBytes, memoryBytes }: OutgoingMessage): boolean {
    const room = this.#roomFor(heldBytes, NO_HEADROOM);
    return (
      room === 'own' ||
      (room === 'spare' && !this.isStalled && !this.#deps.queueBudget.isShortForCallers(memoryBytes, room))
    );
  }

  /** `own`: it is within the queue's limits. `spare`: it exceeds only a limit that the user has not set. */
  #roomFor(bytes: number, headroom: { readonly messages: number; readonly bytes: number }): 'own' | 'spare' | 'none' {
    const { queuedMessagesMax, queuedBytesMax } = this.#deps.options;
    const queuedBytes = this.#backlog.bytes;
    const isFirst = queuedBytes === 0 && queuedBytesMax > 0; // a single message always fits
    const fitsBytes = isFirst || queuedBytes + bytes <= queuedBytesMax + headroom.bytes;
    const fitsCount = queuedMessagesMax > 0 && this.length < queuedMessagesMax + headroom.messages;
    if (fitsBytes && fitsCount) return 'own';
    const { isByteLimitSet, isMessageLimitSet } = this.#deps.queueBudget.policy;
    return (!fitsBytes && isByteLimitSet) || (!fitsCount && isMessageLimitSet) ? 'none' : 'spare';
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
    const { bytes } = this;
    const outcome = this.#push(item, who);
    this.#deps.queueBudget.application?.waitIfFull(this, outcome === 'waits' ? bytes : 0);
    return outcome;
  }

  #push(item: T, who: QueueOwner): 'waits' | 'dropped' {
    const { options, stats, queueBudget } = this.#deps;
    const { message } = item;
    const bytes = message.heldBytes;
    const { bytes: queuedBytes } = this.#backlog;
    const { queuedMessagesMax: messagesMax, queuedBytesMax: bytesMax } = options;
    const isInFlight = queueBudget.isMessageFromPeer && this.#backlog.isAwaited;
    const room = this.#roomFor(bytes, isInFlight ? PEER_HEADROOM : NO_HEADROOM);
    if (room === 'none') {
      stats.onQueueFull('queue', droppedFor(who, message), () => {
        const queued = { messages: this.length, messagesMax, queuedBytes, bytesMax };
        return { ...who, topic: message.topicName, bytes, ...queued };
      });
      return 'dropped';
    }
    const isLargeExcess = room === 'spare' && message.payload.length > SMALL_BYTES_MAX;
    if ((isLargeExcess && !queueBudget.makeRoomForLarge(message, this)) || !queueBudget.makeRoomFor(message, this)) {
      this.#reportNodeFull(message, who);
      queueBudget.pauseIfQueuesFull(message, this, this.#backlog);
      return 'dropped';
    }
    this.#who = who;
    this.#waiting.push(item);
    this.#count(message, 1);
    this.#pushed++;
    queueBudget.copier.own(message, this);
    this.#backlog.add(bytes);
    if (this.#backlog.bytes + bytes > bytesMax) this.#backlog.fill(); // no space for another of this size
    queueBudget.pauseIfQueuesFull(message, this, this.#backlog);
    return 'waits';
  }

  ownTightly(): void {
    for (let i = Math.max(0, this.length - this.#pushed); i < this.length; i++) this.at(i)?.message.ownTightly();
    this.#pushed = 0;
  }

  dropOldest(): void {
    const oldest = this.#waiting.shift();
    assert(oldest !== undefined && this.#who !== undefined, 'a queue that loses a message must have one');
    this.#release(oldest);
    this.#reportNodeFull(oldest.message, this.#who);
  }

  #reportNodeFull(message: OutgoingMessage, who: QueueOwner): void {
    const { stats, queueBudget } = this.#deps;
    stats.onQueueFull('node_queue', droppedFor(who, message), () => {
      return { ...who, topic: message.topicName, bytes: message.heldBytes, queuedBytes: queueBudget.bytes };
    });
  }

  #count(message: OutgoingMessage, sign: 1 | -1): void {
    if (message.payload.length > SMALL_BYTES_MAX) this.#largePayloads += sign;
    this.#deps.queueBudget.count(message, this, sign);
  }

  /** Removes the oldest item for its delivery, which counts as progress. */
  shift(): T | undefined {
    const item = this.#waiting.shift();
    if (item === undefined) return undefined;
    this.#deps.queueBudget.ranking.onDelivered(this);
    this.#release(item);
    this.onProgress?.();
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
    this.#count(message, -1);
  }
}
