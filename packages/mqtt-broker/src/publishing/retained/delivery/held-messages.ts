// Holds back a session's live messages until the retained messages of an earlier SUBSCRIBE are sent. One list contains
// the held messages in order of arrival, and a placeholder at each point where a SUBSCRIBE arrived. See
// session-sequencer.ts for an example.
//
//   - Held messages keep their order across QoS levels. A stored one is also unread in its session, so that a
//     disconnect or a crash loses nothing.
//   - When the held messages reach the fraction STOP_WAITING_AT of a time or memory limit, they stop waiting for the
//     retained messages. They are still sent in order, after the session's queue.
//   - At the full limit, the client is treated like any slow client: all held messages are released to normal delivery,
//     where QoS 0 messages can overtake queued ones.

import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { isErased } from '../../../protocol/message.js';
import { expiryNow, type OutgoingMessage } from '../../../protocol/outgoing-message.js';
import type { QueueEnd } from '../../../sessions/delivery/delivery-interfaces.js';
import type { DeliveryStats } from '../../../sessions/delivery/delivery-stats.js';
import { sendPublish } from '../../../sessions/delivery/send-publish.js';
import type { ActiveSubscription, Session } from '../../../sessions/state/session.js';
import type { StoredAt } from '../../../storage/log/message-position.js';
import { isQoS0, type LiveMessage, needsQueue } from './live-message.js';
import type { ReadPrerequisite } from './read-prerequisites.js';

/**
 * The limits on one session's held messages. `queueShare` is the fraction of a clean session's queue limit that they
 * may need. It leaves that queue enough space to pause publishers before it drops a message.
 */
const LIMITS = { waitMs: 3000, bytes: 6 * MiB, queueShare: 0.75 } as const;
const STOP_WAITING_AT = 2 / 3;
/** The memory of an entry, besides its message. */
const ENTRY_BYTES = 384;

/** A read that cannot begin before the held messages that precede its SUBSCRIBE are sent. */
interface HeldRead {
  readonly subscription: ActiveSubscription;
  readonly prerequisite: ReadPrerequisite;
}

/** Stands for the retained messages of a SUBSCRIBE among the held messages. Consecutive SUBSCRIBE packets share one. */
export class Placeholder {
  /** The number of SUBSCRIBE packets whose retained messages are not known yet. */
  unresolved = 0;
  /** What each filter's read must wait for, decided when its SUBSCRIBE arrived. */
  readonly prerequisites = new Map<string, ReadPrerequisite>();
  /** By filter, the reads that wait for the messages before this placeholder. */
  readonly reads = new Map<string, HeldRead>();
  /** Whether the retained store has every change from before the placeholder. Undefined until that is known. */
  isStoreCurrent: boolean | undefined;
}

interface HeldMessage extends LiveMessage {
  /** When it began to be held. */
  readonly sinceMs: number;
  readonly bytes: number;
}

export interface HeldMessagesDeps {
  readonly clock: Clock;
  readonly stats: DeliveryStats;
  /** The held messages of all sessions. Each counts once, and `holders` has the number of its entries. */
  readonly memory: { bytes: number; readonly bytesMax: number; readonly holders: Map<OutgoingMessage, number> };
}

interface HeldMessagesOwner {
  /** Called when no held message precedes a read. `end` is the part of the session's queue that does. */
  onReadAtFront(read: HeldRead, end: QueueEnd): void;
  hasUnsentRetained(): boolean;
  /** May be called more than once for a message. */
  beforeSending(live: LiveMessage): void;
  /** Called when a QoS 1 or 2 message was released to the queue at a limit, so that QoS 0 may overtake it. */
  onQueued(live: LiveMessage): void;
  /** Must call advance(). */
  onLimitReached(): void;
}

const isHeld = (entry: HeldMessage | Placeholder): entry is HeldMessage => !(entry instanceof Placeholder);

export class HeldMessages {
  readonly #session: Session;
  readonly #deps: HeldMessagesDeps;
  readonly #owner: HeldMessagesOwner;
  #entries: (HeldMessage | Placeholder)[] = [];
  /** The placeholders that no message may overtake yet. */
  readonly #blocking = new Set<Placeholder>();
  /** Where the session's queue ended when holding began. The first entry waits until the queue is sent up to here. */
  #queueEnd: QueueEnd = [];
  /** By topic, the held messages that change its retained message: those with the RETAIN flag. */
  readonly #retainedChanges = new Map<string, OutgoingMessage[]>();
  #bytes = 0;
  /** What the held messages would add to the queue of a clean session. */
  readonly #queueDemand = { messages: 0, bytes: 0 };
  #timer: Timer | undefined;
  /** Guards against reentry: a delivery hook may publish, subscribe or disconnect. */
  #isSending = false;

  constructor(session: Session, deps: HeldMessagesDeps, owner: HeldMessagesOwner) {
    this.#session = session;
    this.#deps = deps;
    this.#owner = owner;
  }

  get isEmpty(): boolean {
    return this.#entries.length === 0;
  }

  /**
   * Whether every retained message or deletion that the retained store is still writing is held here, so that the
   * client cannot have received it.
   */
  get holdsAllChanges(): boolean {
    const [first] = this.#entries;
    return first instanceof Placeholder && first.isStoreCurrent === true;
  }

  messages(): LiveMessage[] {
    return this.#entries.filter(isHeld);
  }

  /** Returns the oldest held message of the topic that has the RETAIN flag. */
  oldestChangeOf(topicName: string): OutgoingMessage | undefined {
    return this.#retainedChanges.get(topicName)?.[0];
  }

  has(placeholder: Placeholder): boolean {
    return this.#entries.includes(placeholder);
  }

  /** Returns a placeholder behind all held messages, without making it block later ones. */
  appendPlaceholder(): Placeholder {
    const last = this.#entries.at(-1);
    if (last instanceof Placeholder) return last;
    if (last === undefined) this.#limitQueue(this.#session.delivery.queueEnd());
    const placeholder = new Placeholder();
    this.#entries.push(placeholder);
    return placeholder;
  }

  /** Returns a placeholder for a SUBSCRIBE, which later messages may not overtake. The caller must call resolve(). */
  reserve(prerequisites: ReadonlyMap<string, ReadPrerequisite>): Placeholder {
    const placeholder = this.appendPlaceholder();
    for (const [filter, prerequisite] of prerequisites) placeholder.prerequisites.set(filter, prerequisite);
    placeholder.unresolved++;
    this.#blocking.add(placeholder);
    return placeholder;
  }

  /** Records that the retained messages of one SUBSCRIBE at this placeholder are known. */
  resolve(
    placeholder: Placeholder,
    known: { isStoreCurrent: boolean | undefined; logEnds: QueueEnd | undefined },
  ): void {
    placeholder.unresolved--;
    if (known.isStoreCurrent !== undefined && placeholder.isStoreCurrent !== false)
      placeholder.isStoreCurrent = known.isStoreCurrent;
    if (known.logEnds !== undefined) this.#moveBehind(placeholder, known.logEnds);
  }

  /**
   * Moves the placeholder behind the messages that peers stored before the SUBSCRIBE, but that this broker dispatched
   * after it.
   */
  #moveBehind(placeholder: Placeholder, logEnds: QueueEnd): void {
    const from = this.#entries.indexOf(placeholder);
    const rest = this.#entries.slice(from);
    const earlier: ReadonlySet<unknown> = storedBefore(logEnds, rest.filter(isHeld), this.#session.clientId);
    if (earlier.size === 0) return;
    const moved = rest.filter((one) => earlier.has(one));
    const others = rest.filter((one) => !earlier.has(one));
    this.#entries = [...this.#entries.slice(0, from), ...moved, ...others];
    placeholder.isStoreCurrent = false; // the retained store may not have the moved messages yet
  }

  addRead(placeholder: Placeholder, read: HeldRead): void {
    if (placeholder === this.#entries[0]) this.#owner.onReadAtFront(read, this.#queueEnd);
    else placeholder.reads.set(read.subscription.target.filter, read);
  }

  cancelRead(filter: string): void {
    for (const entry of this.#entries) {
      if (isHeld(entry)) continue;
      entry.prerequisites.delete(filter);
      entry.reads.delete(filter);
    }
  }

  /** Returns false if the message is not held. */
  add(live: LiveMessage): boolean {
    if (this.isEmpty) return false;
    const { message, terms, at } = live;
    const entry = { ...live, sinceMs: this.#deps.clock.now(), bytes: message.heldBytes + ENTRY_BYTES };
    this.#enforceLimits(() => this.#usageWith(entry));
    if (this.isEmpty) return false;
    message.ownTightly();
    if (at !== undefined) this.#session.delivery.deliverStored(message, terms, at);
    this.#entries.push(entry);
    this.#updateTotals(entry, 1);
    this.#timer ??= this.#deps.clock.setTimer(LIMITS.waitMs * STOP_WAITING_AT, () => this.#onTimer());
    return true;
  }

  /**
   * Returns the used fraction of the nearest limit if this entry were added. Returns 1 if the message could expire or
   * be dropped while it is held.
   */
  #usageWith(entry: HeldMessage): number {
    const { clock, memory } = this.#deps;
    const { openPort: port, delivery } = this.#session;
    const { message, bytes } = entry;
    if (port === undefined || port.writeBuffer.burstRefusal !== undefined) return 1;
    if (message.isExpiredAt(expiryNow(clock, message) + LIMITS.waitMs)) return 1;
    const queue = this.#queueDemand;
    const queueUsage = needsQueue(entry)
      ? delivery.usageWith?.(queue.messages + 1, queue.bytes + message.heldBytes)
      : 0;
    return Math.max(
      (this.#bytes + bytes) / Math.min(LIMITS.bytes, port.writeBuffer.burstBytes / 2),
      (memory.bytes + ENTRY_BYTES + (memory.holders.has(message) ? 0 : message.memoryBytes)) / memory.bytesMax,
      (queueUsage ?? 0) / LIMITS.queueShare,
    );
  }

  #onTimer(): void {
    const { clock } = this.#deps;
    const waitedMs = () => clock.now() - (this.#entries.find(isHeld)?.sinceMs ?? clock.now());
    this.#timer = undefined;
    this.#enforceLimits(() => waitedMs() / LIMITS.waitMs);
    const leftMs = LIMITS.waitMs * (this.#blocking.size > 0 ? STOP_WAITING_AT : 1) - waitedMs();
    if (this.#bytes > 0) this.#timer ??= clock.setTimer(Math.max(1, leftMs), () => this.#onTimer());
  }

  /** `usage` returns the used fraction of the nearest limit. It is called again after messages may have been sent. */
  #enforceLimits(usage: () => number): void {
    if (this.#isSending || usage() < STOP_WAITING_AT) return;
    this.#blocking.clear();
    this.#owner.onLimitReached();
    if (this.isEmpty || usage() < 1) return;
    this.releaseAll();
    this.#owner.onLimitReached();
  }

  /** Releases all messages if the topic of any of them matches. */
  releaseIf(matches: (topicName: string) => boolean): void {
    if (this.#entries.some((entry) => isHeld(entry) && matches(entry.message.topicName))) this.#enforceLimits(() => 1);
  }

  releaseAll(): void {
    const { delivery, durable } = this.#session;
    const logEnd = [...this.#queueEnd];
    this.#whileSending(() => {
      for (let entry = this.#shift(); entry !== undefined; entry = this.#shift()) {
        if (!isHeld(entry)) {
          this.#releaseReads(entry, durable ? [...logEnd] : delivery.queueEnd());
          continue;
        }
        if (entry.at !== undefined) logEnd[entry.at.shard] = Math.max(logEnd[entry.at.shard] ?? 0, entry.at.offset + 1);
        this.#owner.beforeSending(entry);
        this.#send(entry);
        if (!isQoS0(entry)) this.#owner.onQueued(entry);
      }
    });
  }

  revoke(mayRead: (topicName: string) => boolean): void {
    const { clientId } = this.#session;
    this.#entries = this.#entries.filter((entry) => {
      if (!isHeld(entry) || mayRead(entry.message.topicName)) return true;
      this.#updateTotals(entry, -1);
      if (needsQueue(entry)) this.#deps.stats.onRevoked(clientId, { client: clientId, topic: entry.message.topicName });
      return false;
    });
    if (this.isEmpty) this.#session.durable?.sendOnlyBelow(undefined);
  }

  /** Sends what may be sent now. */
  advance(): void {
    if (this.#isSending) return;
    this.#whileSending(() => {
      while (this.#step());
    });
  }

  #whileSending(send: () => void): void {
    const wasSending = this.#isSending;
    this.#isSending = true;
    try {
      send();
    } finally {
      this.#isSending = wasSending;
    }
  }

  /** Handles the first entry. Returns false if there is none, or it must wait. */
  #step(): boolean {
    const [entry] = this.#entries;
    if (entry === undefined) return false;
    return isHeld(entry) ? this.#stepMessage(entry) : this.#stepPlaceholder(entry);
  }

  #stepPlaceholder(placeholder: Placeholder): boolean {
    // Placeholders can become adjacent, if the messages between them are revoked or moved.
    for (const entry of this.#entries) {
      if (isHeld(entry)) break;
      this.#releaseReads(entry, this.#queueEnd);
    }
    if (this.#blocking.has(placeholder) && (placeholder.unresolved > 0 || this.#owner.hasUnsentRetained()))
      return false;
    this.#shift();
    return true;
  }

  #stepMessage(entry: HeldMessage): boolean {
    const { delivery } = this.#session;
    if (!delivery.hasSent(this.#queueEnd)) return false;
    this.#owner.beforeSending(entry);
    if (entry !== this.#entries[0]) return true; // a delivery hook has released it
    if (entry.at !== undefined) this.#stepStoredMessage(entry.message, entry.at);
    else if (needsQueue(entry) && delivery.capacity === 0) return false;
    else {
      this.#shift();
      this.#send(entry);
    }
    return true;
  }

  /** Lets the session send its log up to this stored message. The entry stays first until the session has sent it. */
  #stepStoredMessage(message: OutgoingMessage, at: StoredAt): void {
    const end = [...this.#queueEnd];
    if (at.offset < (end[at.shard] ?? 0)) this.#shift();
    else {
      end[at.shard] = at.offset + 1;
      this.#limitQueue(end, { message, at });
    }
  }

  /** Hands the reads of a placeholder to the owner, because no held message precedes them any more. */
  #releaseReads({ reads }: Placeholder, end: QueueEnd): void {
    for (const read of reads.values()) this.#owner.onReadAtFront(read, end);
    reads.clear();
  }

  /** A QoS 0 message is written even to a congested socket, because it was admitted when it arrived. */
  #send(entry: LiveMessage): void {
    const { clock, stats } = this.#deps;
    const { openPort: port, delivery, clientId } = this.#session;
    const { message, terms } = entry;
    if (isErased(message)) return;
    message.ageTo(expiryNow(clock, message));
    if (port === undefined || port.isLeaving) {
      if (needsQueue(entry)) stats.discards.record({ queue: clientId, cause: 'sessionEnded' });
    } else if (isQoS0(entry)) sendPublish(port, { message, terms }, stats);
    else if (needsQueue(entry)) delivery.deliver(message, terms);
  }

  #shift(): HeldMessage | Placeholder | undefined {
    const entry = this.#entries.shift();
    if (entry === undefined) return undefined;
    if (isHeld(entry)) this.#updateTotals(entry, -1);
    else this.#blocking.delete(entry);
    if (this.isEmpty) this.#session.durable?.sendOnlyBelow(undefined);
    return entry;
  }

  /** Lets a persistent session send its queue only up to `end`. `next` is the stored message that is due there. */
  #limitQueue(end: QueueEnd, next?: { readonly message: OutgoingMessage; readonly at: StoredAt }): void {
    this.#queueEnd = end;
    this.#session.durable?.sendOnlyBelow(end, next);
  }

  /** Adds an entry to the totals and to the index of retained changes, or with -1 removes it. */
  #updateTotals(entry: HeldMessage, sign: 1 | -1): void {
    const { message, bytes } = entry;
    this.#bytes += sign * bytes;
    const { memory } = this.#deps;
    const holders = (memory.holders.get(message) ?? 0) + sign;
    if (holders === 0) memory.holders.delete(message);
    else memory.holders.set(message, holders);
    memory.bytes += sign * (ENTRY_BYTES + (holders === (sign === 1 ? 1 : 0) ? message.memoryBytes : 0));
    if (this.#bytes === 0) {
      this.#timer?.cancel();
      this.#timer = undefined;
    }
    if (needsQueue(entry)) {
      this.#queueDemand.messages += sign;
      this.#queueDemand.bytes += sign * (bytes - ENTRY_BYTES);
    }
    if (!message.retain) return;
    const changes = this.#retainedChanges.get(message.topicName) ?? [];
    if (sign === 1) changes.push(message);
    else changes.shift();
    if (changes.length > 0) this.#retainedChanges.set(message.topicName, changes);
    else this.#retainedChanges.delete(message.topicName);
  }
}

/**
 * Returns the messages below `logEnds`, and those that must precede them in a shard, on a topic or from a publisher.
 * `logEnds` is read just after the SUBSCRIBE, so it may cover a message that the subscriber has since published to
 * detect the end of its retained messages. The subscriber's own messages are therefore left out.
 */
function storedBefore(logEnds: QueueEnd, held: readonly HeldMessage[], subscriberId: string): Set<HeldMessage> {
  const ends = [...logEnds];
  for (const { at, message } of held)
    if (at && message.publisherId === subscriberId) ends[at.shard] = Math.min(ends[at.shard] ?? 0, at.offset);
  const found = new Set<HeldMessage>();
  const topics = new Set<string>();
  const publishers = new Set<string>();
  for (const entry of held.toReversed()) {
    const { at, message } = entry;
    const isBelow = at !== undefined && at.offset < (ends[at.shard] ?? 0);
    if (!isBelow && !topics.has(message.topicName) && !publishers.has(message.publisherId)) continue;
    if (at !== undefined && !isBelow) ends[at.shard] = at.offset;
    found.add(entry);
    topics.add(message.topicName);
    publishers.add(message.publisherId);
  }
  return found;
}
