// Lives on from one connection of a client to the next, with its subscriptions, the messages in flight either way, and
// its will. A session is durable when it was begun with an expiry interval above 0.

import { assert } from '@robustmq/stdx/assert';
import type { Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { AckQueue } from '../delivery/ack-queue.js';
import type { SessionPort } from '../delivery/client-port.js';
import type { DeliveryStats } from '../delivery/delivery-stats.js';
import type { DurableDelivery } from '../delivery/durable-delivery.js';
import type { GroupMember } from '../delivery/group-member.js';
import { lowerQoS } from '../delivery/lower-qos.js';
import { sendQoS0 } from '../delivery/send-publish.js';
import type { Assignment, DeliveryLink, SessionDelivery, SubscriptionTerms } from '../delivery/session-delivery.js';
import type { HeldPublisher } from '../limits/backlog.js';
import type { StoredAt } from '../log/stored-at.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import { type SubscriptionTarget, topicMatches } from '../protocol/topic-filter.js';
import type { FilterSubscribers } from '../routing/filter-subscribers.js';
import { NO_SEAT, type Subscription } from '../routing/subscription.js';
import { IncomingPackets } from './incoming-packets.js';
import type { RecordWriter } from './record-writer.js';
import type { SessionHolder, SessionRecord, WillRecord } from './session-record.js';
import type { SubscriptionChanges } from './session-store.js';
import { isSameSubscription, type SubscriptionRecord } from './subscription-record.js';

/**
 * The connection that a session has now, as everything calls it that answers the client or sends to it:
 * session-lifecycle/session-link.ts.
 */
export interface LinkToClient extends DeliveryLink, HeldPublisher {
  readonly session: Session;
  /** The answers to what the client publishes. */
  readonly acks: AckQueue;
  /** Whether the client has CONNACK, or it is on its way. */
  readonly isStarted: boolean;
  /** Messages that the client has published. */
  published: number;
  /** See LinkToSession. */
  publishNow(): void;
  /** Ends all effects of an old connection, whose packets may still come. */
  retire(): void;
}

/**
 * By filter, all sessions with a filter that matches a topic name, without share groups: of 20,000 subscriptions few
 * concern one message.
 */
export interface FilterIndex {
  filtersOf(topicName: string): readonly FilterSubscribers<Session>[];
}

/** Topics whose terms a session remembers: one that reads many topics asks for them again and again. */
const TERMS_KEPT = 256;

const NO_SUBSCRIPTIONS: ReadonlyMap<string, HeldSubscription> = new Map();
const NOTHING_UNSAVED: SubscriptionChanges = new Map();

export interface HeldSubscription {
  readonly record: SubscriptionRecord;
  /** The filter with its prefix taken apart. */
  readonly target: SubscriptionTarget;
}

/**
 * Beyond this many subscriptions made in its life a session uses numbers again: three digits (session-store.ts) name
 * them.
 */
const NUMBERS_BEFORE_REUSE = 36 ** 3;

/** How messages reach the client, made once by the constructor: from the log, or from memory. */
type DeliveryFields =
  | { readonly lifetime: 'durable'; readonly delivery: (session: Session) => DurableDelivery }
  | { readonly lifetime: 'transient'; readonly delivery: (session: Session) => SessionDelivery };

export type SessionFields = DeliveryFields & {
  readonly clientId: string;
  /** Called once, when there is something to keep: most clients without a durable session never have. */
  readonly writer: (session: Session) => RecordWriter;
  readonly record: 'kept' | 'none';
};

interface FailureLog {
  error(fields: object, message: string): void;
}

/** The session of one client id on this broker, with or without a connection. */
export class Session implements GroupMember {
  readonly clientId: string;
  readonly lifetime: 'transient' | 'durable';
  /**
   * The only subscription, as most clients have it, or several by topic filter: a Map for one takes 184 bytes. Of a
   * plain one the record says everything.
   */
  #subscriptions: SubscriptionRecord | HeldSubscription | Map<string, HeldSubscription> | undefined;
  /** Topics of the log and what they are granted, while the session reads there; gone when a subscription changes. */
  #terms: Map<string, SubscriptionTerms | undefined> | undefined;
  #incoming: IncomingPackets | undefined;
  readonly delivery: SessionDelivery;
  /** By number, changes of subscriptions that are not written yet. */
  #unsaved: Map<number, SubscriptionRecord | undefined> | undefined;
  /** How many of them are at QoS 0. */
  subscriptionsAtQoS0 = 0;
  #lastNumber = -1;
  /** Free numbers up to the last one, which ended subscriptions had; counted when numbers are used again. */
  #numbersLeft: number[] | undefined;
  /**
   * By message shard, where the last of the session's subscriptions begins or was lowered to QoS 0; ended subscriptions
   * count as well.
   */
  #lastSince: Map<number, number> | undefined;
  readonly #makeWriter: ((session: Session) => RecordWriter) | undefined;
  #writer: RecordWriter | undefined;
  link: LinkToClient | undefined;
  /** Whether an earlier connection was sent more than its link carried (send-pace.ts). */
  hasSlowLink = false;
  seat = NO_SEAT;
  state: 'open' | 'ended' = 'open';
  /** The user it belongs to; undefined for an anonymous one. */
  username: string | undefined;
  /** The epoch it began with, and the newest: one more with every connection. */
  born = 0;
  /** Where the message shards ended when the session began. */
  beginnings: readonly number[] = [];
  /**
   * Where the message shards ended when the broker was killed under a connected client; undefined for all other
   * sessions.
   */
  interruptedAt: readonly number[] | undefined;
  epoch = 0;
  /**
   * The ticket of the CONNECT that was last given the session here, and when that CONNECT had come; 0 before the first.
   */
  ticket = 0;
  connectMs = 0;
  expirySeconds = 0;
  offlineSinceMs: number | undefined;
  will: WillRecord | undefined;
  /** Wills of earlier connections that storage has not taken yet. */
  lateWills: readonly WillRecord[] | undefined;
  expiresAtMs: number | undefined;
  /** True while the stored record may lack that a client was told of the session. */
  isUntold: true | undefined;
  /** This broker, where several brokers have sessions. */
  holder: SessionHolder | undefined;
  expiryTimer: Timer | undefined;
  willTimer: Timer | undefined;

  constructor(fields: SessionFields) {
    const { clientId, lifetime, writer, record } = fields;
    this.clientId = clientId;
    this.lifetime = lifetime;
    this.delivery = fields.delivery(this);
    if (record === 'kept') this.#writer = writer(this);
    else this.#makeWriter = writer;
  }

  /** The delivery of a session that outlives its connection; undefined for all others. */
  get durable(): DurableDelivery | undefined {
    return this.lifetime === 'durable' ? (this.delivery as DurableDelivery) : undefined; // as DeliveryFields says
  }

  /** Made at the first use: most clients publish nothing that is to be answered. */
  get incoming(): IncomingPackets {
    this.#incoming ??= new IncomingPackets();
    return this.#incoming;
  }

  get hasIncoming(): boolean {
    return this.#incoming !== undefined && this.#incoming.size > 0;
  }

  get writer(): RecordWriter {
    this.#writer ??= this.#makeWriter?.(this);
    assert(this.#writer, 'a session has a writer or makes one');
    return this.#writer;
  }

  /** Whether meta holds a record of it, or may. */
  get hasRecord(): boolean {
    return this.#writer?.exists === true;
  }

  /** Writes what has changed of it; a failure is logged, and the next change writes again. */
  async note(log: FailureLog, changed: 'record' | 'subscriptions' = 'record'): Promise<void> {
    if (this.state === 'ended') return;
    try {
      await (changed === 'record' ? this.writer.save() : this.writer.saveSubscriptions());
    } catch (error) {
      log.error({ clientId: this.clientId, error: errorMessage(error) }, 'a session could not be noted in meta');
    }
  }

  onFenced(): void {
    this.link?.port.disconnect(ReasonCode.sessionTakenOver, 'another broker has the session now');
  }

  /** The subscriptions by topic filter, as the client wrote it. */
  get subscriptions(): ReadonlyMap<string, HeldSubscription> {
    return this.#subscriptions === undefined ? NO_SUBSCRIPTIONS : byFilter(this.#subscriptions);
  }

  /** How many it has: `subscriptions` makes a Map of a single one whenever it is asked. */
  get subscriptionCount(): number {
    if (this.#subscriptions === undefined) return 0;
    return this.#subscriptions instanceof Map ? this.#subscriptions.size : 1;
  }

  hold(subscription: HeldSubscription): void {
    const { record } = subscription;
    const before = this.subscriptions.get(record.topicFilter)?.record;
    const others = this.subscriptionCount - (before === undefined ? 0 : 1);
    if (this.#subscriptions === undefined || others === 0)
      this.#subscriptions = subscription.target.kind === 'plain' ? record : subscription;
    else this.#subscriptions = byFilter(this.#subscriptions).set(record.topicFilter, subscription);
    this.subscriptionsAtQoS0 += countAtQoS0(record) - countAtQoS0(before);
    if (before?.number !== record.number) this.#takeNumber(record.number);
    // many clients subscribe again whenever they connect
    if (before === undefined || !isSameSubscription(before, record)) this.#noteUnsaved(record.number, record);
    this.#terms = undefined;
    this.#noteChange(record.since);
    for (const { until } of record.earlier ?? []) {
      this.#noteChange(until);
      this.durable?.readBelow(until);
    }
  }

  /** Whether a subscription that was lowered to QoS 0 has messages of before that are not acknowledged. */
  get hasEarlierBacklog(): boolean {
    if (this.subscriptionsAtQoS0 === 0) return false;
    return [...this.subscriptions.values()].some(({ record }) => this.isEarlierQueued(record));
  }

  isEarlierQueued({ earlier = [] }: SubscriptionRecord): boolean {
    return earlier.some(({ until }) => (this.durable?.waitingBelow(until).size ?? 0) > 0);
  }

  #noteChange(places: ReadonlyMap<number, number>): void {
    for (const [shard, offset] of places) {
      this.#lastSince ??= new Map();
      this.#lastSince.set(shard, Math.max(this.#lastSince.get(shard) ?? 0, offset));
    }
  }

  drop(topicFilter: string): void {
    const held = this.subscriptions.get(topicFilter);
    if (held === undefined) return;
    if (this.#subscriptions instanceof Map) this.#subscriptions.delete(topicFilter);
    else this.#subscriptions = undefined;
    this.subscriptionsAtQoS0 -= countAtQoS0(held.record);
    assert(this.subscriptionsAtQoS0 >= 0, 'a subscription is dropped after it was held');
    this.#numbersLeft?.push(held.record.number);
    this.#noteUnsaved(held.record.number, undefined);
    this.#terms = undefined;
  }

  /** A free number for a new subscription. */
  freeNumber(): number {
    if (this.#lastNumber + 1 < NUMBERS_BEFORE_REUSE) return this.#lastNumber + 1;
    this.#numbersLeft ??= this.#findNumbersLeft();
    return this.#numbersLeft.at(-1) ?? this.#lastNumber + 1;
  }

  #findNumbersLeft(): number[] {
    const taken = new Set(Array.from(this.subscriptions.values(), ({ record }) => record.number));
    const left: number[] = [];
    for (let number = this.#lastNumber; number >= 0; number--) if (!taken.has(number)) left.push(number);
    return left;
  }

  #takeNumber(number: number): void {
    if (this.#numbersLeft?.at(-1) === number) this.#numbersLeft.pop();
    else if (number <= this.#lastNumber) this.#numbersLeft = undefined; // freeNumber() did not give it: count again
    this.#lastNumber = Math.max(this.#lastNumber, number);
  }

  #noteUnsaved(number: number, record: SubscriptionRecord | undefined): void {
    if (this.lifetime === 'transient') return; // its subscriptions are over with its connection
    this.#unsaved ??= new Map();
    this.#unsaved.set(number, record);
  }

  /** Returns the changes of subscriptions since the last call. The caller writes them. */
  takeUnsaved(): SubscriptionChanges {
    const unsaved = this.#unsaved ?? NOTHING_UNSAVED;
    this.#unsaved = undefined;
    return unsaved;
  }

  /** Takes back changes that could not be written. Changes made since are newer, and stay. */
  giveBackUnsaved(changes: SubscriptionChanges): void {
    if (changes.size > 0) this.#unsaved = new Map([...changes, ...(this.#unsaved ?? [])]);
  }

  /** All subscriptions as changes, for a writer that does not know what is stored. */
  allUnsaved(): SubscriptionChanges {
    return new Map(Array.from(this.subscriptions.values(), ({ record }) => [record.number, record]));
  }

  get isLocal(): boolean {
    return this.link !== undefined;
  }

  get canTakeMessage(): boolean {
    return this.delivery.roomForAssignments > 0;
  }

  get inflightCount(): number {
    return this.delivery.inflight;
  }

  get isConnected(): boolean {
    return this.isLocal;
  }

  /** The connection, once CONNACK is on its way: nothing is sent before it. [MQTT-3.2.0-1] */
  get openPort(): SessionPort | undefined {
    return this.link?.isStarted === true ? this.link.port : undefined;
  }

  take(assignment: Assignment, stats: DeliveryStats): 'taken' | 'refused' {
    const { message, terms } = assignment;
    const port = this.openPort;
    if (port?.mayRead?.(message.topicName) === false) return 'refused'; // another member may read it
    if (lowerQoS(message.qos, terms.qos) > 0) return this.delivery.deliverAssigned(assignment);
    return sendQoS0(port, assignment, stats);
  }

  hurry(): void {
    this.openPort?.outbox.hurry();
  }

  record(): Required<SessionRecord> {
    const { username, born, beginnings, epoch, expirySeconds, offlineSinceMs, will, lateWills, holder } = this;
    const isUntold = this.ticket === 0 ? this.isUntold : undefined;
    assert(epoch >= born, 'the newest connection of a session is not older than the session');
    assert(holder === undefined || holder.since <= epoch, 'a broker has a session since one of its connections');
    return { username, born, beginnings, epoch, expirySeconds, offlineSinceMs, will, lateWills, holder, isUntold };
  }

  /** The reverse of record(). */
  restoreFrom(record: SessionRecord): void {
    const all = { lateWills: undefined, holder: undefined, isUntold: undefined, ...record };
    // a field that a session lacks is an error of types
    Object.assign<Required<SessionRecord>, Required<SessionRecord>>(this, all);
  }

  /**
   * Whether the client may have got the message above its committed cursor: it lay in the log when the broker was
   * killed.
   */
  isPerhapsSent({ shard, offset }: StoredAt): boolean {
    return offset < (this.interruptedAt?.[shard] ?? 0);
  }

  /** Whether a subscription may begin or have changed behind this place: termsFor() tells which. */
  mayBeginBehind({ shard, offset }: StoredAt): boolean {
    return (this.#lastSince?.get(shard) ?? 0) > offset;
  }

  /** How the plain subscriptions of this session want a message of the log; undefined when none does. */
  termsFor(message: OutgoingMessage, at: StoredAt, index: FilterIndex): SubscriptionTerms | undefined {
    const { topicName } = message;
    // Terms that depend on more than the topic are found anew for every message.
    if (message.publisherId === this.clientId || this.mayBeginBehind(at)) return this.#findTerms(message, at, index);
    if (this.#terms?.has(topicName)) return this.#terms.get(topicName);
    const found = this.#findTerms(message, at, index);
    if (this.#terms === undefined || this.#terms.size >= TERMS_KEPT) this.#terms = new Map();
    this.#terms.set(topicName, found);
    assert(this.#terms.size <= TERMS_KEPT, 'so many topics are remembered of a session');
    return found;
  }

  /** How a shared subscription of this session wants a message of its group; undefined when it has none. */
  groupTermsFor({ topicName }: OutgoingMessage): SubscriptionTerms | undefined {
    return this.#termsOf('shared', topicName);
  }

  /** How a replay of this session wants the message; undefined when it has none. */
  replayTermsFor({ topicName }: OutgoingMessage): SubscriptionTerms | undefined {
    return this.#termsOf('replay', topicName);
  }

  /** How many of its replays want the message. */
  replaysOf({ topicName }: OutgoingMessage): number {
    let count = 0;
    for (const { target } of this.subscriptions.values())
      if (target.kind === 'replay' && topicMatches(target.filter, topicName)) count++;
    return count;
  }

  #termsOf(kind: 'shared' | 'replay', topicName: string): SubscriptionTerms | undefined {
    for (const { record, target } of this.subscriptions.values()) {
      if (target.kind !== kind || !topicMatches(target.filter, topicName)) continue;
      const { qos, retainAsPublished, identifier } = record;
      return { qos, retainAsPublished, subscriptionIdentifiers: identifier === undefined ? undefined : [identifier] };
    }
    return undefined;
  }

  #findTerms(message: OutgoingMessage, at: StoredAt, index: FilterIndex): SubscriptionTerms | undefined {
    let found: Mutable<SubscriptionTerms> | undefined;
    let identifiers: number[] | undefined;
    const own = message.publisherId === this.clientId;
    for (const subscribers of index.filtersOf(message.topicName)) {
      const subscription = subscribers.of(this);
      if (subscription === undefined) continue;
      if (own && subscription.noLocal) continue; // [MQTT-3.8.3-3]
      const { qos, since } = grantAt(subscription, at);
      if ((since?.get(at.shard) ?? 0) > at.offset) continue; // published before the client subscribed
      found ??= { qos: 0, retainAsPublished: false, subscriptionIdentifiers: undefined };
      if (qos > found.qos) found.qos = qos;
      found.retainAsPublished ||= subscription.retainAsPublished;
      if (subscription.subscriptionIdentifier === undefined) continue;
      identifiers ??= [];
      identifiers.push(subscription.subscriptionIdentifier); // equal ones as often as they match (MQTT5 §3.3.4)
      found.subscriptionIdentifiers = identifiers;
    }
    return found;
  }
}

/** The terms of the subscription when the message was handed out. */
function grantAt(
  subscription: Subscription<Session>,
  { shard, offset }: StoredAt,
): Pick<Subscription<Session>, 'qos' | 'since'> {
  return subscription.earlier?.find(({ until }) => offset < (until.get(shard) ?? 0)) ?? subscription;
}

const countAtQoS0 = (record: SubscriptionRecord | undefined): number => (record?.qos === 0 ? 1 : 0);

function byFilter(
  held: SubscriptionRecord | HeldSubscription | Map<string, HeldSubscription>,
): Map<string, HeldSubscription> {
  if (held instanceof Map) return held;
  const only = 'record' in held ? held : { record: held, target: { kind: 'plain', filter: held.topicFilter } as const };
  return new Map([[only.record.topicFilter, only]]);
}

type Mutable<T> = { -readonly [K in keyof T]: T[K] };
