// What clients have done and seen, and what must hold of it whatever went wrong:
//
//   acknowledged  → reaches every kept subscription that was acknowledged before the message was sent, and every live one whose
//                   connection stood to the end. What a broker has acknowledged that did not hear the others it alone has, and it is
//                   lost with that broker; a live subscription of such a time gets what is sent when all hear each other again
//                   What was acknowledged before another one of its QoS was sent comes before that
//   QoS 2         → once
//   order         → as its publisher sent them, over all topics, for each QoS; but for a message that was refused, where the answer was lost
//                   with the connection: its publisher sends it again, behind what it had sent after it
//
// Where each connection of a publisher may lead to another broker, order at QoS 0 and for live clients holds over one
// connection, and so does once for live clients: what no kept subscription wants is not stored.
//   shared        → at least one member
//   retained      → the last acknowledged, or a later one
//   a will        → once for a lost connection, never after DISCONNECT. Of a client that loses many while storage takes no wills, the last
//                   eight are sure: the others are lost with their broker
//   delayed       → not early
//   exclusive     → one client has it when all is quiet (broker-simulation.ts)
//   a session     → neither ends early nor lives too long
//
// How many brokers there are, and which of them did what, is nothing that clients see.

import type { QoS } from '@robustmq/mqtt-broker';
import { at } from '@robustmq/stdx/at';

export interface Message {
  readonly payload: string;
  readonly publisher: string;
  /** Of the publisher: its first one is 1. */
  readonly connection: number;
  /** Rises by one with each message of the publisher. */
  readonly number: number;
  readonly topic: string;
  readonly qos: QoS;
  readonly retain: boolean;
  readonly delaySeconds: number;
  /** 0: it never expires. */
  readonly expirySeconds: number;
  readonly sentMs: number;
  lastSentMs: number;
  times: number;
  /** When the first subscriber got it. */
  arrivedMs?: number;
  /** A broker has answered that it does not take it. Whoever hears that does not send it again. */
  wasRefused: boolean;
  ackedMs: number | undefined;
  /** When its publisher received PUBCOMP. */
  completedMs?: number;
  /** The life of the broker that has acknowledged it. */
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
  /** When its client had no connection any more. */
  lostMs?: number;
  /** `unanswered`: nobody knows how far CONNECT came. */
  fate: 'unanswered' | 'armed' | 'due' | 'discarded' | 'uncertain';
}

export const WILLS = 'wills';
/** Between what a client and a broker take for the same moment. */
const CLOCKS_MS = 150;
/** A message may expire while it is on its way. */
const ON_THE_WAY_MS = 2_000;
/** Wills of one client that brokers keep while storage takes none. */
const WILLS_KEPT = 8;

export interface HistoryDeps {
  readonly nowMs: () => number;
  /** Since when nothing has gone wrong. */
  readonly calmSinceMs: () => number;
  /** Until when storage may not have taken a will that was due then. */
  readonly willsWaitUntilMs: (atMs: number) => number;
  readonly violate: (what: string) => void;
  /** When all brokers heard each other again that did not do so then. */
  readonly heardAgainMs: (atMs: number) => number;
  /** Whether this life of a broker is over. */
  readonly hasEnded: (process: string) => boolean;
  /** As far as the order of messages reaches that are not stored. */
  readonly ordered: 'publisher' | 'connection';
}

export class History {
  readonly messages = new Map<string, Message>();
  readonly subscriptions: Subscription[] = [];
  readonly wills = new Map<string, WillOfConnection>();
  /** By client: what came, and how often. */
  readonly #arrived = new Map<string, Map<string, number>>();
  /** The highest number that came, by client, publisher and QoS. */
  readonly #last = new Map<string, number>();
  readonly #nowMs: () => number;
  readonly #deps: HistoryDeps;
  readonly #violate: (what: string) => void;
  /** In the order in which their publishers heard of it. */
  readonly #acknowledged: Message[] = [];
  /** By client and QoS: as many of these it had, or did not need, when a later message came. */
  readonly #hadBefore = new Map<string, number>();
  arrivals = 0;

  constructor(deps: HistoryDeps) {
    this.#deps = deps;
    this.#nowMs = deps.nowMs;
    this.#violate = deps.violate;
  }

  get acknowledged(): number {
    return this.#acknowledged.length;
  }

  /** `process`: the life of the broker that says so. */
  acknowledge(message: Message, process: string): void {
    if (message.ackedMs !== undefined) return;
    message.ackedMs = this.#nowMs();
    message.ackedBy = process;
    this.#acknowledged.push(message);
  }

  subscribed(subscription: Omit<Subscription, 'acknowledgedMs' | 'isOver'>): void {
    this.subscriptions.push({ ...subscription, acknowledgedMs: this.#nowMs(), isOver: false });
  }

  /** Of a client: its session has ended, or its connection, where that is the same. */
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
    if (arrival.retain) return; // a subscription brought it; it may come as a new message as well
    const seen = this.#arrived.get(client) ?? new Map<string, number>();
    this.#arrived.set(client, seen);
    const before = seen.get(payload) ?? 0;
    seen.set(payload, before + 1);
    const group = this.subscriptions.some((one) => one.client === client && one.group !== undefined);
    const isRepeated = this.#isOfConnection(client, qos) && (this.messages.get(payload)?.times ?? 0) > 1;
    if (qos === 2 && before > 0 && !group && !isRepeated) this.#violate(`${client} got ${payload} twice at QoS 2`);
    if (topic === WILLS) return;
    const message = this.messages.get(payload);
    if (!message || message.topic !== topic) {
      this.#violate(`${client} got ${payload} on ${topic}, which nobody sent`);
      return;
    }
    message.arrivedMs ??= this.#nowMs();
    this.#checkTimes(message, arrival);
    if (before > 0 || group || message.delaySeconds > 0) return;
    this.#checkOrder(message, arrival);
    if (qos > 0) this.#checkEarlier(message, arrival);
  }

  /**
   * Checks the order of messages: one that was acknowledged before this one was sent must not come after it, whichever
   * client has published it.
   */
  #checkEarlier({ payload, sentMs }: Message, { client, qos }: Arrival): void {
    const subscriptions = this.subscriptions.filter((one) => one.client === client && !one.isOver);
    const key = `${client} ${qos}`;
    let had = this.#hadBefore.get(key) ?? 0;
    for (; had < this.#acknowledged.length; had++) {
      const earlier = at(this.#acknowledged, had);
      const { ackedMs = 0, delaySeconds } = earlier;
      if (ackedMs >= sentMs) break;
      if (delaySeconds > 0 || this.#arrived.get(client)?.has(earlier.payload)) continue;
      const isOwed = (one: Subscription) =>
        Math.min(earlier.qos, one.qos) === qos &&
        this.#isOwed(one, earlier) &&
        (one.kind === 'kept' || this.#deps.heardAgainMs(ackedMs) === ackedMs);
      if (subscriptions.some(isOwed))
        this.#violate(`${client} got ${payload}, and had not got what was acknowledged before: ${describe([earlier])}`);
    }
    this.#hadBefore.set(key, had);
  }

  #checkTimes({ payload, sentMs, lastSentMs, delaySeconds, expirySeconds }: Message, { client, dup }: Arrival): void {
    const nowMs = this.#nowMs();
    if (nowMs < sentMs + delaySeconds * 1000 - CLOCKS_MS) this.#violate(`${client} got ${payload} before its time`);
    const isOnTime = this.#deps.calmSinceMs() < sentMs; // else it may have left its broker long ago
    if (
      expirySeconds > 0 &&
      !dup &&
      isOnTime &&
      nowMs > lastSentMs + (delaySeconds + expirySeconds) * 1000 + ON_THE_WAY_MS
    )
      this.#violate(`${client} got ${payload}, which had expired`);
  }

  #checkOrder(message: Message, { client, qos }: Arrival): void {
    const { publisher, connection, number, payload, sentMs, lastSentMs, times, expirySeconds, wasRefused } = message;
    const since = this.subscriptions.findLast((one) => one.client === client && !one.isOver)?.acknowledgedMs;
    if (since === undefined || sentMs <= since) return; // it may have been repeated for a publisher that had no answer
    // The first time it may have expired, and those behind it not. What nobody had before it was sent again may have
    // been refused after its connection had ended: then there was no answer.
    const wasTaken = !wasRefused && (message.arrivedMs ?? lastSentMs) < lastSentMs;
    if (times > 1 && (expirySeconds > 0 || !wasTaken)) return;
    const isOfConnection = this.#isOfConnection(client, qos);
    if (times > 1 && isOfConnection) return; // by any of its connections
    const own = isOfConnection ? `/${connection}` : '';
    const key = `${client} ${publisher}${own} ${qos}`;
    const last = this.#last.get(key) ?? -1;
    if (number < last) this.#violate(`${client} got ${payload} after ${publisher}:${last}, at QoS ${qos}`);
    this.#last.set(key, Math.max(last, number));
  }

  /** Whether what the client got holds only for one connection of the publisher. */
  #isOfConnection(client: string, qos: QoS): boolean {
    return this.#deps.ordered === 'connection' && (qos === 0 || this.#kindOf(client) !== 'kept');
  }

  /** The clients that got a message of this publisher. */
  receiversOf(publisher: string): string[] {
    const isHis = (payload: string) => this.messages.get(payload)?.publisher === publisher;
    return [...this.#arrived].filter(([, seen]) => [...seen.keys()].some(isHis)).map(([client]) => client);
  }

  /** When all is quiet, and everybody has had the time to get what is theirs. */
  judge(): void {
    this.#judgeDeliveries();
    this.#judgeGroups();
    this.#judgeWills();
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
    // A delayed message is published by another broker, at a time that is not known when something goes wrong.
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

  /** `retained`: what a new subscription got, by topic. */
  judgeRetained(retained: ReadonlyMap<string, string>): void {
    const all = [...this.messages.values()].filter(({ retain }) => retain);
    for (const topic of new Set(all.map((message) => message.topic))) {
      const sent = all.filter((message) => message.topic === topic);
      const last = sent.findLast(({ ackedMs }) => ackedMs !== undefined);
      // One of QoS 1 that is sent again is a message again, behind later ones.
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
