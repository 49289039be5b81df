// Orders the retained messages of one session among its other messages. A SUBSCRIBE reserves a position. Its retained
// messages wait for everything before that position, and later live messages wait for them.
//
//   - Waiting messages keep their order across QoS levels. A stored one is also unread in its session, so that a
//     disconnect or a crash loses nothing.
//   - At PASS_AT of a limit, the positions are given up, and their retained messages follow the waiting ones. Only
//     the retained message of a passing message's own topic is sent ahead, because it is the older value.
//   - At the limit itself, the client is simply behind: all messages take their usual path, on which QoS 0 can overtake.
//     If that may leave it with an older retained value, the topic's deletion or current value is sent again.

import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { QueueEnd, SubscriptionGrant } from '../delivery/delivery-interfaces.js';
import type { DeliveryStats } from '../delivery/delivery-stats.js';
import { lowerQoS } from '../delivery/effective-qos.js';
import { sendPublish } from '../delivery/send-publish.js';
import type { StoredAt } from '../log/message-position.js';
import { expiryNow, type OutgoingMessage } from '../protocol/outgoing-message.js';
import type { ActiveSubscription, Session } from '../session/session.js';
import type { RetainedStore } from './retained-store.js';

/** `queueShare` leaves a clean session's queue enough space to pause publishers before it drops a message. */
const LIMITS = { waitMs: 3000, bytes: 6 * MiB, queueShare: 0.75 } as const;
const PASS_AT = 2 / 3;
/** The memory of a waiting message, besides its content. */
const ENTRY_BYTES = 384;

/** The position of consecutive SUBSCRIBE packets. */
export class Position {
  /** The packets whose retained messages are not known yet. */
  pending = 0;
  /** The subscriptions whose reads have not begun, by filter. */
  readonly reads = new Map<string, ActiveSubscription>();
  /** Whether the retained store has every change from before the position. */
  isSettled: boolean | undefined;
}

export interface Resolution {
  readonly subscriptions: readonly ActiveSubscription[];
  readonly isSettled?: boolean;
  /** The log ends at the time of the SUBSCRIBE, if peers append too. */
  readonly logEnds?: QueueEnd | undefined;
}

export interface LiveMessage {
  readonly message: OutgoingMessage;
  readonly terms: SubscriptionGrant;
  /** Set if the session reads it from the log. */
  readonly at?: StoredAt | undefined;
}

interface Waiting extends LiveMessage {
  readonly sinceMs: number;
  readonly bytes: number;
}

export interface RetainedReads {
  begin(session: Session, subscription: ActiveSubscription): void;
  repeat(session: Session, subscription: ActiveSubscription, topicName: string): void;
  /** `unread` has subscriptions whose reads have not begun, by filter. */
  sendAhead(session: Session, live: OutgoingMessage, unread: ReadonlyMap<string, ActiveSubscription>): void;
  resume(session: Session): void;
  isReading(session: Session): boolean;
}

export interface SessionOrderDeps {
  readonly clock: Clock;
  readonly stats: DeliveryStats;
  readonly retained: Pick<RetainedStore, 'get' | 'isBeingReplaced'>;
  readonly reader: () => RetainedReads;
  /** The waiting messages of all sessions. */
  readonly memory: { bytes: number; readonly bytesMax: number };
  readonly onIdle: (session: Session) => void;
}

const isWaiting = (entry: Waiting | Position): entry is Waiting => !(entry instanceof Position);
const isQoS0 = ({ message, terms }: LiveMessage): boolean => lowerQoS(message.qos, terms.qos) === 0;
const needsQueue = (live: LiveMessage): boolean => live.at === undefined && !isQoS0(live);

export class SessionOrder {
  readonly #session: Session;
  readonly #deps: SessionOrderDeps;
  #entries: (Waiting | Position)[] = [];
  #positions = 0;
  /** The part of the session's queue that precedes the first entry, or else the late reads. */
  #queueEnd: QueueEnd | undefined;
  /** The reads that have no position, by filter. They follow the queue, but delay no live message. */
  readonly #lateReads = new Map<string, ActiveSubscription>();
  /**
   * The retained topics on which QoS 0 may overtake a message that has waited. A topic is `superseded` if its queue ends
   * with a message that is newer than its retained value.
   */
  readonly #overtaken = new Map<string, 'due' | 'superseded'>();
  /** The QoS 0 deletions that are the last messages of such topics. */
  readonly #deletions = new Map<string, LiveMessage>();
  /** The waiting messages that have the RETAIN flag, by topic. */
  readonly #changes = new Map<string, OutgoingMessage[]>();
  #bytes = 0;
  /** What the waiting messages would add to the queue of a clean session. */
  readonly #toQueue = { messages: 0, bytes: 0 };
  #timer: Timer | undefined;
  /** A delivery hook may publish, subscribe or disconnect. */
  #isSending = false;

  constructor(session: Session, deps: SessionOrderDeps) {
    this.#session = session;
    this.#deps = deps;
  }

  get isHolding(): boolean {
    return this.#entries.length > 0;
  }

  /** The position whose retained messages may be sent now. */
  get current(): Position | undefined {
    const [first] = this.#entries;
    return first instanceof Position && this.#isQueueSent ? first : undefined;
  }

  get #isQueueSent(): boolean {
    return this.#queueEnd !== undefined && this.#session.delivery.hasSent(this.#queueEnd);
  }

  firstChangeOf(topicName: string): OutgoingMessage | undefined {
    return this.#changes.get(topicName)?.[0];
  }

  /** The caller must call resolve(). */
  reserve(): Position {
    if (!this.isHolding) this.#limitQueue(this.#session.delivery.queueEnd());
    const last = this.#entries.at(-1);
    const position = last instanceof Position ? last : new Position();
    if (position !== last) {
      this.#entries.push(position);
      this.#positions++;
    }
    position.pending++;
    return position;
  }

  resolve(position: Position | undefined, { subscriptions, isSettled, logEnds }: Resolution): void {
    const kept = position !== undefined && this.#entries.includes(position) ? position : undefined;
    for (const one of subscriptions) (kept?.reads ?? this.#lateReads).set(one.target.filter, one);
    if (kept !== undefined) {
      kept.pending--;
      if (isSettled !== undefined && kept.isSettled !== false) kept.isSettled = isSettled;
      if (logEnds !== undefined) this.#moveBehind(kept, logEnds);
    } else if (!this.isHolding && subscriptions.length > 0) this.#queueEnd = undefined;
    this.advance();
  }

  /** Peers may have stored messages before the SUBSCRIBE that this broker has dispatched after it. */
  #moveBehind(position: Position, logEnds: QueueEnd): void {
    const from = this.#entries.indexOf(position);
    const rest = this.#entries.slice(from);
    const earlier: ReadonlySet<unknown> = storedBefore(logEnds, rest.filter(isWaiting), this.#session.clientId);
    if (earlier.size === 0) return;
    const [moved, others] = [rest.filter((one) => earlier.has(one)), rest.filter((one) => !earlier.has(one))];
    this.#entries = [...this.#entries.slice(0, from), ...moved, ...others];
    position.isSettled = false; // the store may still lack what the client now gets first
  }

  /** Returns false if the caller must deliver the message. */
  hold(live: LiveMessage): boolean {
    if (this.#add(live)) return true;
    this.#beforeSending(live);
    return false;
  }

  /** Keeps an older retained value from being the last one of the message's topic. May be repeated. */
  #beforeSending(live: LiveMessage): void {
    const { message } = live;
    const { topicName, retain, payload } = message;
    if (retain && payload.length === 0 && isQoS0(live) && this.#overtaken.has(topicName)) {
      message.own();
      this.#deletions.set(topicName, live);
    } else this.#deletions.delete(topicName);
    if (this.#overtaken.has(topicName) && (retain || !isQoS0(live)))
      this.#overtaken.set(topicName, retain ? 'due' : 'superseded');
    // If a change still waits, the retained value is the newer one.
    if (retain || !this.#changes.has(topicName)) this.#deps.reader().sendAhead(this.#session, message, this.#lateReads);
  }

  #add(live: LiveMessage): boolean {
    if (!this.isHolding) return false;
    const { message, terms, at } = live;
    const entry = { ...live, sinceMs: this.#deps.clock.now(), bytes: message.heldBytes + ENTRY_BYTES };
    this.#enforce(() => this.#usageWith(entry));
    if (!this.isHolding) return false;
    message.own();
    if (at !== undefined) this.#session.delivery.deliverStored(message, terms, at);
    this.#entries.push(entry);
    this.#count(entry, 1);
    this.#timer ??= this.#deps.clock.setTimer(LIMITS.waitMs * PASS_AT, () => this.#onTimer());
    return true;
  }

  /** Returns the highest share of a limit. A message that could expire or be dropped while it waits reaches it. */
  #usageWith(entry: Waiting): number {
    const { clock, memory } = this.#deps;
    const { openPort: port, delivery } = this.#session;
    const { message, bytes } = entry;
    if (port === undefined || port.writeBuffer.burstRefusal !== undefined) return 1;
    if (message.isExpiredAt(expiryNow(clock, message) + LIMITS.waitMs)) return 1;
    const queue = this.#toQueue;
    const ofQueue = needsQueue(entry) ? delivery.usageWith?.(queue.messages + 1, queue.bytes + message.heldBytes) : 0;
    return Math.max(
      (this.#bytes + bytes) / Math.min(LIMITS.bytes, port.writeBuffer.burstBytes / 2),
      (memory.bytes + bytes) / memory.bytesMax,
      (ofQueue ?? 0) / LIMITS.queueShare,
    );
  }

  #onTimer(): void {
    const { clock } = this.#deps;
    const waitedMs = () => clock.now() - (this.#entries.find(isWaiting)?.sinceMs ?? clock.now());
    this.#timer = undefined;
    this.#enforce(() => waitedMs() / LIMITS.waitMs);
    const leftMs = LIMITS.waitMs * (this.#positions > 0 ? PASS_AT : 1) - waitedMs();
    if (this.#bytes > 0) this.#timer ??= clock.setTimer(Math.max(1, leftMs), () => this.#onTimer());
  }

  #enforce(usage: () => number): void {
    if (this.#isSending || usage() < PASS_AT) return;
    this.#giveUpPositions();
    this.advance();
    if (this.isHolding && usage() >= 1) this.#releaseAll();
  }

  #giveUpPositions(): void {
    if (this.#positions === 0) return;
    for (const entry of this.#entries)
      if (!isWaiting(entry)) for (const [filter, one] of entry.reads) this.#lateReads.set(filter, one);
    this.#entries = this.#entries.filter(isWaiting);
    this.#positions = 0;
    if (!this.isHolding) this.#limitQueue(undefined);
  }

  /** Ends the wait if a waiting message has such a topic. */
  releaseIf(matches: (topicName: string) => boolean): void {
    if (this.#entries.some((entry) => isWaiting(entry) && matches(entry.message.topicName))) this.#enforce(() => 1);
  }

  #releaseAll(): void {
    this.#whileSending(() => {
      for (let entry = this.#shift(); entry !== undefined; entry = this.#shift()) {
        if (!isWaiting(entry)) continue;
        const { retain, topicName } = entry.message;
        if (retain && !isQoS0(entry)) this.#overtaken.set(topicName, 'due');
        this.#beforeSending(entry);
        this.#send(entry);
      }
    });
    this.advance();
  }

  /** The reads stay, and follow what is queued until the client returns. */
  onDisconnected(): void {
    this.#giveUpPositions();
    this.#releaseAll();
    this.#queueEnd = undefined;
    if (this.#lateReads.size + this.#overtaken.size === 0) this.#deps.onIdle(this.#session);
  }

  cancelRead(filter: string): void {
    this.#lateReads.delete(filter);
    for (const entry of this.#entries) if (!isWaiting(entry)) entry.reads.delete(filter);
  }

  /** Drops the messages that the client may no longer read. The session itself checks those in the log. */
  revoke(mayRead: (topicName: string) => boolean): void {
    if (!this.isHolding) return;
    const { clientId } = this.#session;
    this.#entries = this.#entries.filter((entry) => {
      if (!isWaiting(entry) || mayRead(entry.message.topicName)) return true;
      this.#count(entry, -1);
      if (needsQueue(entry)) this.#deps.stats.onRevoked(clientId, { client: clientId, topic: entry.message.topicName });
      return false;
    });
    if (!this.isHolding) this.#limitQueue(undefined);
    this.advance();
  }

  /** Sends what may be sent now. */
  advance(): void {
    const session = this.#session;
    if (this.#isSending || session.openPort?.isLeaving !== false) return;
    this.#whileSending(() => {
      while (this.#isQueueSent && this.#step());
    });
    if (this.isHolding) return;
    this.#queueEnd ??= session.delivery.queueEnd();
    if (!this.#isQueueSent) return;
    this.#deps.onIdle(session);
    this.#beginReads();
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
    const session = this.#session;
    const [entry] = this.#entries;
    if (entry === undefined) return false;
    if (isWaiting(entry)) this.#beforeSending(entry);
    if (entry !== this.#entries[0]) return true; // a delivery hook has ended the wait
    if (!isWaiting(entry)) {
      this.#beginReads(entry);
      if (entry.pending > 0 || this.#deps.reader().isReading(session)) return false;
      this.#shift();
    } else if (entry.at !== undefined) this.#stepInLog(entry.message, entry.at);
    else if (needsQueue(entry) && session.delivery.capacity === 0) return false;
    else {
      this.#shift();
      this.#send(entry);
    }
    return true;
  }

  /** Extends the queue by a stored message, which stays first until the session has sent it. */
  #stepInLog(message: OutgoingMessage, at: StoredAt): void {
    const end = [...(this.#queueEnd ?? [])];
    if (at.offset < (end[at.shard] ?? 0)) this.#shift();
    else {
      end[at.shard] = at.offset + 1;
      this.#limitQueue(end, { message, at });
    }
  }

  #beginReads(position?: Position): void {
    const session = this.#session;
    const { retained, reader } = this.#deps;
    for (const [topicName, { message, terms }] of this.#deletions) {
      this.#deletions.delete(topicName);
      const isCurrent = retained.get(topicName) === undefined || retained.isBeingReplaced(topicName);
      if (isCurrent && [...session.matching(topicName)].some(getsRetained))
        this.#send({ message, terms: { ...terms, retainAsPublished: true } });
    }
    for (const one of [...this.#lateReads.values(), ...(position?.reads.values() ?? [])]) reader().begin(session, one);
    for (const [topicName, state] of this.#overtaken) {
      if (state === 'superseded') continue;
      if (retained.get(topicName)?.qos !== 0 && !retained.isBeingReplaced(topicName)) continue;
      const one = [...session.matching(topicName)].find(getsRetained);
      if (one !== undefined) reader().repeat(session, one, topicName);
    }
    for (const begun of [this.#overtaken, this.#lateReads, position?.reads]) begun?.clear();
    reader().resume(session);
  }

  /** A QoS 0 message is written even to a congested socket, because it was admitted when it arrived. */
  #send(entry: LiveMessage): void {
    const { clock, stats } = this.#deps;
    const { openPort: port, delivery, clientId } = this.#session;
    const { message, terms } = entry;
    message.ageTo(expiryNow(clock, message));
    if (port === undefined || port.isLeaving) {
      if (needsQueue(entry)) stats.discards.record({ queue: clientId, cause: 'sessionEnded' });
    } else if (isQoS0(entry)) sendPublish(port, { message, terms }, stats);
    else if (needsQueue(entry)) delivery.deliver(message, terms);
  }

  #shift(): Waiting | Position | undefined {
    const entry = this.#entries.shift();
    if (entry === undefined) return undefined;
    if (isWaiting(entry)) this.#count(entry, -1);
    else this.#positions--;
    if (!this.isHolding) this.#limitQueue(undefined);
    return entry;
  }

  #limitQueue(end: QueueEnd | undefined, next?: { readonly message: OutgoingMessage; readonly at: StoredAt }): void {
    this.#queueEnd = end;
    this.#session.durable?.sendOnlyBelow(end, next);
  }

  #count(entry: Waiting, sign: 1 | -1): void {
    const { message, bytes } = entry;
    this.#bytes += sign * bytes;
    this.#deps.memory.bytes += sign * bytes;
    if (this.#bytes === 0) {
      this.#timer?.cancel();
      this.#timer = undefined;
    }
    if (needsQueue(entry)) {
      this.#toQueue.messages += sign;
      this.#toQueue.bytes += sign * (bytes - ENTRY_BYTES);
    }
    if (!message.retain) return;
    const changes = this.#changes.get(message.topicName) ?? [];
    if (sign === 1) changes.push(message);
    else changes.shift();
    if (changes.length > 0) this.#changes.set(message.topicName, changes);
    else this.#changes.delete(message.topicName);
  }
}

/**
 * Returns the messages below `logEnds`, and those that must precede them in a shard, on a topic or from a publisher.
 * The ends are read just after the SUBSCRIBE, so they may include the subscriber's own end marker, which is left out.
 */
function storedBefore(logEnds: QueueEnd, waiting: readonly Waiting[], subscriberId: string): Set<Waiting> {
  const ends = [...logEnds];
  for (const { at, message } of waiting)
    if (at && message.publisherId === subscriberId) ends[at.shard] = Math.min(ends[at.shard] ?? 0, at.offset);
  const [found, topics, publishers] = [new Set<Waiting>(), new Set<string>(), new Set<string>()];
  for (const entry of waiting.toReversed()) {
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

const getsRetained = ({ target: { kind }, record }: ActiveSubscription): boolean =>
  kind !== 'shared' && kind !== 'replay' && record.retainHandling !== 2;
