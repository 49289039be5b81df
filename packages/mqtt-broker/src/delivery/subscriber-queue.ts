// The messages that wait in memory for one client without a durable session, or for one shared subscription.
//
// Invariants:
//   - Bounded in messages and bytes, and by what the node has left: what does not fit is dropped and counted. One
//     message fits whatever its size.
//   - Publishers are slowed before that: one whose message takes one of the last places is asked to wait, until half of
//     them are free (limits/backlog.ts). Messages from another broker have some more room until their publisher waits.

import { assert } from '@robustmq/stdx/assert';
import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import { MiB } from '@robustmq/stdx/byte-size';
import { Backlog } from '../limits/backlog.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import type { DeliveryStats, DroppedMessage } from './delivery-stats.js';
import type { QueueBudget } from './queue-budget.js';

/**
 * Room for messages that publishers at another broker send before they hear that they are to wait: milliseconds of the
 * fastest.
 */
const UNDER_WAY = { messages: 32_768, bytes: 4 * MiB } as const;
const NOTHING_UNDER_WAY = { messages: 0, bytes: 0 } as const;

export interface SubscriberQueueDeps {
  readonly options: { readonly queuedMessagesMax: number; readonly queuedBytesMax: number };
  readonly stats: DeliveryStats;
  readonly queueBudget: QueueBudget;
}

/** A client, or a shared subscription. */
export type QueueOwner = { readonly clientId: string } | { readonly group: string; readonly filter: string };

/** The filter of a group as its members subscribe to it. */
export const shareName = ({ group, filter }: { readonly group: string; readonly filter: string }): string =>
  `$share/${group}/${filter}`;

const droppedFor = (who: QueueOwner, { topicName: topic }: OutgoingMessage): DroppedMessage => ({
  client: 'clientId' in who ? who.clientId : shareName(who),
  topic,
});

/** The queue of one client or shared subscription that is behind and has nothing in the log. */
export class SubscriberQueue<T extends { readonly message: OutgoingMessage }> {
  readonly #deps: SubscriberQueueDeps;
  readonly #waiting: BoundedQueue<T>;
  readonly #backlog: Backlog;

  /** `deps` are shared by all. */
  constructor(deps: SubscriberQueueDeps) {
    this.#deps = deps;
    const { queuedMessagesMax: messagesMax, queuedBytesMax: bytesMax } = deps.options;
    this.#backlog = new Backlog(deps.queueBudget.kinds.subscriber, { messagesMax, bytesMax });
    const most = Number.MAX_SAFE_INTEGER - UNDER_WAY.messages;
    this.#waiting = new BoundedQueue(Math.min(messagesMax, most) + UNDER_WAY.messages);
  }

  get length(): number {
    return this.#waiting.length;
  }

  /** Whether another message like the last one is dropped. */
  get isFull(): boolean {
    const { queuedMessagesMax, queuedBytesMax } = this.#deps.options;
    return this.length >= queuedMessagesMax || this.#backlog.bytes >= queuedBytesMax;
  }

  /** Whether publishers are asked to wait. */
  get isCrowded(): boolean {
    return this.#backlog.isFull;
  }

  peek(): T | undefined {
    return this.#waiting.peek();
  }

  /** `who` is named where the item must be dropped. */
  push(item: T, who: QueueOwner): 'waits' | 'dropped' {
    const { options, stats, queueBudget } = this.#deps;
    const { message } = item;
    const bytes = message.heldBytes;
    const { bytes: queuedBytes } = this.#backlog;
    const fits = queuedBytes === 0 && options.queuedBytesMax > 0; // one does, whatever its size
    const { queuedMessagesMax: messagesMax, queuedBytesMax: bytesMax } = options;
    const isUnderWay = queueBudget.arriving === 'from afar' && this.#backlog.isAwaited;
    const more = isUnderWay ? UNDER_WAY : NOTHING_UNDER_WAY;
    const isFull = !fits && queuedBytes + bytes > bytesMax + more.bytes;
    if (messagesMax === 0 || this.length >= messagesMax + more.messages || isFull) {
      stats.onQueueFull('queue', droppedFor(who, message), () => {
        const queued = { messages: this.length, messagesMax, queuedBytes, bytesMax };
        return { ...who, topic: message.topicName, bytes, ...queued };
      });
      return 'dropped';
    }
    if (queueBudget.take(bytes) === 'full') {
      stats.onQueueFull('node_queue', droppedFor(who, message), () => {
        return { ...who, topic: message.topicName, bytes, queuedBytes: queueBudget.bytes };
      });
      return 'dropped';
    }
    message.own();
    this.#waiting.push(item);
    this.#backlog.add(bytes);
    if (this.#backlog.bytes + bytes > bytesMax) this.#backlog.fill(); // another like it does not fit
    queueBudget.crowds(message, this.#backlog);
    return 'waits';
  }

  shift(): T | undefined {
    const item = this.#waiting.shift();
    if (item !== undefined) this.#give(item);
    return item;
  }

  /** Keeps what passes, in its order; returns how many did not. */
  keepWhere(isWanted: (item: T) => boolean): number {
    let dropped = 0;
    for (let left = this.length; left > 0; left--) {
      const item = this.#waiting.shift();
      assert(item !== undefined, 'as many wait as were counted');
      if (isWanted(item)) this.#waiting.push(item);
      else {
        this.#give(item);
        dropped++;
      }
    }
    return dropped;
  }

  close(): void {
    this.#backlog.close();
  }

  /** Gives everything up. */
  clear(): void {
    while (this.shift() !== undefined);
  }

  /** The item has left the queue. */
  #give({ message }: T): void {
    const bytes = message.heldBytes;
    this.#backlog.remove(bytes);
    assert(this.length > 0 || this.#backlog.bytes === 0, 'an empty queue holds nothing');
    this.#deps.queueBudget.give(bytes);
  }
}
