// Records what clients sent and received, and checks these invariants under any fault:
//
//   - An acknowledged message reaches every persistent subscription that was acknowledged before the message was sent,
//     and every live subscription whose connection lasted to the end. A message that a partitioned broker acknowledged
//     exists only on that broker, and is lost with it. A live subscription created during a partition receives the
//     messages sent after it heals.
//   - A message that was acknowledged before another was sent arrives first, unless one has QoS 0. With several message
//     shards, that holds only for the same publisher.
//   - A QoS 2 message arrives once, and in a share group at only one member.
//   - The messages of a publisher arrive in order, across topics and across QoS 1 and 2. The exception is a rejected
//     message whose response was lost with the connection: the publisher resends it after later messages. With streams,
//     order holds per topic, and not at all while they change.
//   - If each connection of a publisher may reach a different broker, order at QoS 0, and both order and exactly-once
//     for live clients, hold only per connection. Messages without a persistent subscriber are not stored.
//   - A message for a share group reaches at least one member.
//   - The retained message is the last acknowledged one, or a later one.
//   - A will is published once for a lost connection, and never after DISCONNECT. While storage accepts no wills, only
//     the last eight of a client are guaranteed; the others may be lost with their broker.
//   - A delayed message is never early.
//   - An exclusive filter has one owner once the system is idle (broker-simulation.ts).
//   - A queue that has received all its messages has no record of a discard.
//   - A session expires neither early nor late.
//
// Clients cannot observe the number of brokers, or which broker did what.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { QoS } from '@robustmq/mqtt-broker';
import { DeletionStore } from '@robustmq/mqtt-broker/internal';
import { at } from '@robustmq/stdx/at';

export const LARGEST_EXPIRY_SECONDS = 0xffff_ffff;

export interface Message {
  readonly payload: string;
  readonly publisher: string;
  /** The number of the publisher's connection, starting at 1. */
  readonly connection: number;
  /** Increments with each message of the publisher. */
  readonly number: number;
  readonly topic: string;
  readonly qos: QoS;
  readonly retain: boolean;
  readonly delaySeconds: number;
  /** 0: it cannot expire during the run, and so it is owed. */
  readonly expirySeconds: number;
  /** Whether such a message has the largest Message Expiry Interval, instead of none. */
  readonly hasLargestExpiry?: boolean;
  readonly sentMs: number;
  lastSentMs: number;
  times: number;
  /** When the first subscriber received it. */
  arrivedMs?: number;
  /** Whether a broker rejected it. A publisher that receives the rejection does not resend it. */
  wasRefused: boolean;
  ackedMs: number | undefined;
  /** When its publisher received PUBCOMP. */
  completedMs?: number;
  /** The broker instance that acknowledged it. */
  ackedBy: string;
}

export interface Subscription {
  readonly client: string;
  readonly filter: string;
  readonly qos: QoS;
  /** `kept`: the session outlives its connection. */
  readonly kind: 'kept' | 'live';
  readonly group: string | undefined;
  readonly acknowledgedMs: number;
  isOver: boolean;
}

export interface Arrival {
  readonly client: string;
  readonly topic: string;
  readonly payload: string;
  readonly qos: QoS;
  readonly retain: boolean;
  readonly dup: boolean;
}

export interface WillOfConnection {
  readonly payload: string;
  readonly delaySeconds: number;
  readonly connectMs: number;
  /** When its client lost the connection. */
  lostMs?: number;
  /** `unanswered`: the outcome of CONNECT is unknown. */
  fate: 'unanswered' | 'armed' | 'due' | 'discarded' | 'uncertain';
}

export const WILLS = 'wills';
/** The tolerated clock difference between a client and a broker. */
const CLOCKS_MS = 150;
/** A message may expire in transit. */
const ON_THE_WAY_MS = 2_000;
/** The number of wills per client that brokers buffer while storage accepts none. */
const WILLS_KEPT = 8;

export interface HistoryDeps {
  readonly nowMs: () => number;
  /** The time since which no fault has had any effect. */
  readonly calmSinceMs: () => number;
  /** Returns the time until which storage may have rejected a will that was due at `atMs`. */
  readonly willsWaitUntilMs: (atMs: number) => number;
  readonly violate: (what: string) => void;
  /** Returns when the partition at `atMs` was fully healed. */
  readonly heardAgainMs: (atMs: number) => number;
  /** Whether this broker instance has ended. */
  readonly hasEnded: (process: string) => boolean;
  /** The scope of the order guarantee for messages that are not stored. */
  readonly ordered: 'publisher' | 'connection';
  /** Whether topics are in different shards, between which there is no order. */
  readonly hasStreams?: boolean;
  /** Whether topics move between shards. */
  readonly changesStreams?: boolean;
  /** Whether publishers are in different shards. */
  readonly hasShards?: boolean;
  /** Called for each delivery. Returns true if the client is rewound, and so may receive a message again. */
  readonly isRewound?: (arrival: Arrival) => boolean;
}

export class History {
  readonly messages = new Map<string, Message>();
  readonly subscriptions: Subscription[] = [];
  readonly wills = new Map<string, WillOfConnection>();
  /** The delivery count of each message, by client. */
  readonly #arrived = new Map<string, Map<string, number>>();
  /** The highest number received, by client, publisher and scope of the order. */
  readonly #last = new Map<string, number>();
  readonly #nowMs: () => number;
  readonly #deps: HistoryDeps;
  readonly #violate: (what: string) => void;
  /** In the order in which the publishers received the acknowledgements. */
  readonly #acknowledged: Message[] = [];
  /**
   * By client, the length of the prefix of #acknowledged that was received, or not needed, before a later
   * message.
   */
  readonly #wasDelivered = new Map<string, number>();
  arrivals = 0;

  constructor(deps: HistoryDeps) {
    this.#deps = deps;
    this.#nowMs = deps.nowMs;
    this.#violate = deps.violate;
  }

  get acknowledged(): number {
    return this.#acknowledged.length;
  }

  /** `process` is the acknowledging broker instance. */
  acknowledge(message: Message, process: string): void {
    if (message.ackedMs !== undefined) return;
    message.ackedMs = this.#nowMs();
    message.ackedBy = process;
    this.#acknowledged.push(message);
  }

  subscribed(subscription: Omit<Subscription, 'acknowledgedMs' | 'isOver'>): void {
    this.subscriptions.push({ ...subscription, acknowledgedMs: this.#nowMs(), isOver: false });
  }

  /** Call when the client's session has ended, which for a clean session is when its connection ends. */
  forget(client: string): void {
    for (const subscription of this.subscriptions) if (subscription.client === client) subscription.isOver = true;
    for (const key of [...this.#last.keys()]) if (key.startsWith(`${client} `)) this.#last.delete(key);
    if (this.#kindOf(client) !== 'kept') this.#arrived.delete(client);
  }

  #kindOf(client: string): Subscription['kind'] | undefined {
    return this.subscriptions.find((subscription) => subscription.client === client)?.kind;
  }

  arrived(arrival: Arrival): void {
    this.arrivals++;
    const { client, topic, payload, qos } = arrival;
    if (arrival.retain) return; // sent for a new subscription; it may also arrive as a new message
    const seen = this.#arrived.get(client) ?? new Map<string, number>();
    this.#arrived.set(client, seen);
    const before = seen.get(payload) ?? 0;
    seen.set(payload, before + 1);
    if (this.#deps.isRewound?.(arrival) && before > 0) return;
    const group = this.subscriptions.find((one) => one.client === client && one.group !== undefined)?.group;
    const hasArrived = before > 0 || (qos === 2 && group !== undefined && this.#hasReachedOther(group, arrival));
    const isRepeated = this.#isOfConnection(client, qos) && (this.messages.get(payload)?.times ?? 0) > 1;
    if (qos === 2 && hasArrived && !isRepeated) this.#violate(`${client} got ${payload} twice at QoS 2`);
    if (topic === WILLS) return;
    const message = this.messages.get(payload);
    if (!message || message.topic !== topic) {
      this.#violate(`${client} got ${payload} on ${topic}, which nobody sent`);
      return;
    }
    message.arrivedMs ??= this.#nowMs();
    this.#checkTimes(message, arrival);
    if (before > 0 || group || message.delaySeconds > 0 || this.#deps.changesStreams) return;
    this.#checkOrder(message, arrival);
    if (qos > 0 && !this.#deps.hasStreams) this.#checkEarlier(message, arrival);
  }

  #hasReachedOther(group: string, { client, payload }: Arrival): boolean {
    return this.subscriptions.some(
      (one) => one.group === group && one.client !== client && this.#arrived.get(one.client)?.has(payload),
    );
  }

  /**
   * Checks that no message that was acknowledged before this one was sent arrives after it, regardless of the
   * publisher if there is one shard.
   */
  #checkEarlier({ publisher, payload, sentMs }: Message, { client }: Arrival): void {
    const subscriptions = this.subscriptions.filter((one) => one.client === client && !one.isOver);
    const { hasShards } = this.#deps;
    const key = `${client} ${hasShards ? publisher : ''}`;
    let had = this.#wasDelivered.get(key) ?? 0;
    for (; had < this.#acknowledged.length; had++) {
      const earlier = at(this.#acknowledged, had);
      const { ackedMs = 0, delaySeconds } = earlier;
      if (ackedMs >= sentMs) break;
      if (hasShards && earlier.publisher !== publisher) continue;
      if (delaySeconds > 0 || this.#arrived.get(client)?.has(earlier.payload)) continue;
      const isOwed = (one: Subscription) =>
        this.#isOwed(one, earlier) && (one.kind === 'kept' || this.#deps.heardAgainMs(ackedMs) === ackedMs);
      if (subscriptions.some(isOwed))
        this.#violate(`${client} got ${payload}, and had not got what was acknowledged before: ${describe([earlier])}`);
    }
    this.#wasDelivered.set(key, had);
  }

  #checkTimes({ payload, sentMs, lastSentMs, delaySeconds, expirySeconds }: Message, { client, dup }: Arrival): void {
    const nowMs = this.#nowMs();
    if (nowMs < sentMs + delaySeconds * 1000 - CLOCKS_MS) this.#violate(`${client} got ${payload} before its time`);
    const isOnTime = this.#deps.calmSinceMs() < sentMs; // otherwise its broker may have sent it long ago
    if (
      expirySeconds > 0 &&
      !dup &&
      isOnTime &&
      nowMs > lastSentMs + (delaySeconds + expirySeconds) * 1000 + ON_THE_WAY_MS
    )
      this.#violate(`${client} got ${payload}, which had expired`);
  }

  #checkOrder(message: Message, { client, topic, qos }: Arrival): void {
    const { publisher, connection, number, payload, sentMs, lastSentMs, times, expirySeconds, wasRefused } = message;
    const since = this.subscriptions.findLast((one) => one.client === client && !one.isOver)?.acknowledgedMs;
    if (since === undefined || sentMs <= since) return; // its publisher may have resent it after a lost response
    // The first attempt may have expired while later messages did not. A message that no client received before the
    // resend may have been rejected after its connection closed, so that the response was lost.
    const wasTaken = !wasRefused && (message.arrivedMs ?? lastSentMs) < lastSentMs;
    if (times > 1 && (expirySeconds > 0 || !wasTaken)) return;
    const isOfConnection = this.#isOfConnection(client, qos);
    if (times > 1 && isOfConnection) return; // on any of its connections
    const own = isOfConnection ? `/${connection}` : '';
    const key = `${client} ${publisher}${own} ${Math.min(qos, 1)} ${this.#deps.hasStreams ? topic : ''}`;
    const last = this.#last.get(key) ?? -1;
    if (number < last) this.#violate(`${client} got ${payload} after ${publisher}:${last}, at QoS ${qos}`);
    this.#last.set(key, Math.max(last, number));
  }

  /** Whether the guarantees for this client hold only per connection of the publisher. */
  #isOfConnection(client: string, qos: QoS): boolean {
    return this.#deps.ordered === 'connection' && (qos === 0 || this.#kindOf(client) !== 'kept');
  }

  /** Returns the clients that received a message from this publisher. */
  receiversOf(publisher: string): string[] {
    const isHis = (payload: string) => this.messages.get(payload)?.publisher === publisher;
    return [...this.#arrived].filter(([, seen]) => [...seen.keys()].some(isHis)).map(([client]) => client);
  }

  /** Runs the final checks. Call it when the system is idle and all deliveries have had time to complete. */
  judge(): void {
    this.#judgeDeliveries();
    this.#judgeGroups();
    this.#judgeWills();
  }

  /** A persistent queue that lasted has received all its messages, so only expired ones may be recorded as discarded. */
  async judgeRecords(meta: MetaClient): Promise<void> {
    for (const { code, cause, queues, isExact } of await new DeletionStore(meta).list('all'))
      for (const { name, messages, isExact: isCounted = isExact } of code === 'expired' ? [] : queues) {
        const own = this.subscriptions.filter(
          ({ client, group, filter }) => name === (group ? `$share/${group}/${filter}` : client),
        );
        if (
          isCounted &&
          own.length > 0 &&
          own.every(({ kind, isOver, filter }) => kind === 'kept' && !isOver && filter[0] !== '$')
        )
          this.#violate(`${name} has lost nothing, but ${messages} messages are recorded: ${cause}`);
      }
  }

  #judgeDeliveries(): void {
    for (const subscription of this.subscriptions) this.#judgeDelivery(subscription);
  }

  #judgeDelivery(subscription: Subscription): void {
    const { client, kind, filter, group, isOver, acknowledgedMs } = subscription;
    if (isOver || group !== undefined || filter === WILLS) return;
    const missing = this.#owed(subscription).filter(({ payload }) => !this.#arrived.get(client)?.has(payload));
    if (missing.length === 0) return;
    const since = `${kind}, ${filter}, since ${Math.round(acknowledgedMs)}`;
    this.#violate(`${client} (${since}) never got ${missing.length} acknowledged messages: ${describe(missing)}`);
  }

  #owed(subscription: Subscription): Message[] {
    return this.#acknowledged.filter((message) => this.#isOwed(subscription, message));
  }

  #isOwed({ filter, qos, acknowledgedMs, kind }: Subscription, message: Message): boolean {
    const { heardAgainMs, hasEnded, calmSinceMs } = this.#deps;
    const sinceMs = kind === 'live' ? heardAgainMs(acknowledgedMs) : acknowledgedMs;
    const { ackedMs = 0, ackedBy, delaySeconds, sentMs } = message;
    // Another broker publishes a delayed message, at a time that is unknown during faults.
    const isLost =
      kind === 'live' &&
      (delaySeconds > 0 ? calmSinceMs() > sentMs : heardAgainMs(ackedMs) > ackedMs && hasEnded(ackedBy));
    return (
      message.expirySeconds === 0 &&
      Math.min(message.qos, qos) > 0 &&
      sentMs > sinceMs &&
      matches(filter, message.topic) &&
      !isLost
    );
  }

  #judgeGroups(): void {
    for (const group of new Set(this.subscriptions.map((one) => one.group))) {
      const members = this.subscriptions.filter((one) => one.group === group && !one.isOver);
      const first = members.find(({ kind }) => kind === 'kept');
      if (group === undefined || !first) continue;
      const isThere = ({ payload }: Message) => members.some(({ client }) => this.#arrived.get(client)?.has(payload));
      const missing = this.#owed(first).filter((message) => !isThere(message));
      if (missing.length > 0) this.#violate(`nobody of group ${group} got ${describe(missing)}`);
    }
  }

  #judgeWills(): void {
    for (const { client, isOver, acknowledgedMs } of this.subscriptions.filter(({ filter }) => filter === WILLS)) {
      if (isOver) continue;
      const came = this.#arrived.get(client);
      for (const will of this.wills.values()) {
        const { payload, fate, connectMs } = will;
        if (fate === 'due' && !came?.has(payload) && connectMs > acknowledgedMs && !this.#isOneOfTooMany(will))
          this.#violate(`${payload} was due, and never came`);
        if (fate === 'discarded' && came?.has(payload)) this.#violate(`${payload} came after DISCONNECT`);
      }
    }
  }

  #isOneOfTooMany({ payload, lostMs = 0 }: WillOfConnection): boolean {
    const untilMs = this.#deps.willsWaitUntilMs(lostMs);
    const ofClient = payload.slice(0, payload.lastIndexOf('/') + 1);
    const behind = [...this.wills.values()].filter(
      (other) => other.payload.startsWith(ofClient) && (other.lostMs ?? 0) > lostMs && (other.lostMs ?? 0) < untilMs,
    );
    return behind.length >= WILLS_KEPT;
  }

  /** `retained` has the messages that a new subscription received, by topic. */
  judgeRetained(retained: ReadonlyMap<string, string>): void {
    const all = [...this.messages.values()].filter(({ retain }) => retain);
    for (const topic of new Set(all.map((message) => message.topic))) {
      const sent = all.filter((message) => message.topic === topic);
      const last = sent.findLast(({ ackedMs }) => ackedMs !== undefined);
      // A resent QoS 1 message is a new message, and can replace later ones.
      if (!last || sent.some(({ qos, times }) => qos === 1 && times > 1)) continue;
      const found = this.messages.get(retained.get(topic) ?? '');
      if ((found?.number ?? -1) < last.number)
        this.#violate(
          `${retained.get(topic) ?? 'nothing'} is retained on ${topic}, where ${last.payload} was acknowledged`,
        );
    }
  }
}

export const describe = (messages: readonly Message[]): string =>
  messages
    .slice(0, 5)
    .map(
      ({ payload, topic, qos, sentMs, ackedMs = 0 }) =>
        `${payload} on ${topic} at QoS ${qos}, sent ${Math.round(sentMs)}, acknowledged ${Math.round(ackedMs)}`,
    )
    .join('; ');

/** Filters here end in # or have no wildcard. */
export function matches(filter: string, topic: string): boolean {
  return filter.endsWith('#') ? topic.startsWith(filter.slice(0, -1)) : filter === topic;
}
