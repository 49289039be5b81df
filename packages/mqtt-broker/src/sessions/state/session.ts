// The in-memory state of a session: its subscriptions, in-flight messages and will. A session is persistent (`durable`)
// if it was created with an expiry interval above 0.

import { assert } from '@robustmq/stdx/assert';
import type { Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { clientKind } from '../../access/client-kinds.js';
import type { PausablePublisher } from '../../limits/backpressure-gate.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { QoS } from '../../protocol/packets.js';
import { ReasonCode } from '../../protocol/reason-codes.js';
import { type SubscriptionTarget, topicMatches } from '../../protocol/topic-filter.js';
import { highestOffsets } from '../../storage/log/compact-offsets.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import type { AckQueue } from '../delivery/ack-queue.js';
import type {
  DeliveryLink,
  GroupAssignment,
  OfferOutcome,
  SessionDelivery,
  SubscriptionGrant,
} from '../delivery/delivery-interfaces.js';
import type { DeliveryStats } from '../delivery/delivery-stats.js';
import { lowerQoS } from '../delivery/effective-qos.js';
import type { PersistentSessionDelivery } from '../delivery/persistent-session-delivery.js';
import type { ReplayedOffsets } from '../delivery/replayed-offsets.js';
import { sendQoS0 } from '../delivery/send-publish.js';
import type { CloseCause, SessionPort } from '../delivery/session-connection-interface.js';
import type { Consumer, ConsumerChannel } from '../delivery/share-group-member.js';
import { groupKey } from '../delivery/subscriber-queue.js';
import type { FilterSubscribers } from '../routing/filter-subscribers.js';
import { NO_SLOT, type Subscription } from '../routing/subscription.js';
import { type ImportedQueue, rangeAt } from './imported-queue.js';
import { IncomingPackets } from './incoming-packets.js';
import { isInSpan, type ReplaySpan } from './replay-spans.js';
import type { RewindRecord, SessionHolder, SessionRecord, WillRecord } from './session-record.js';
import type { SessionRecordWriter } from './session-record-writer.js';
import type { SubscriptionChanges } from './session-store.js';
import { isHeir, SubscriptionLookup } from './subscription-lookup.js';
import { FROM_NOW_ON, isSameSubscription, type SubscriptionRecord } from './subscription-record.js';

/**
 * A session's current connection, as used by everything that sends to the client. Implemented in
 * engine/session-lifecycle/session-packet-handler.ts.
 */
export interface LinkToClient extends DeliveryLink, PausablePublisher {
  readonly session: Session;
  /** The pending acknowledgements of the client's PUBLISH packets. */
  readonly acks: AckQueue;
  /** Whether CONNACK has been queued or sent. */
  readonly isStarted: boolean;
  /** Number of messages that the client has published, including refused ones. */
  published: number;
  /** Number of subscriptions of the persistent session that this connection discarded. */
  readonly replacedSubscriptions?: number;
  /** Set if the peers know this connection from `UnrecordedClients`, because it has no session record. */
  readonly unrecordedKey?: number | undefined;
  /** See LinkToSession. */
  publishNow(): void;
  /** Deactivates an old connection, so that its remaining packets are ignored. */
  retire(): void;
}

/**
 * Looks up the filters that match a topic name, with their subscribers, excluding share groups. This avoids scanning a
 * session's subscriptions, of which there may be 100,000.
 */
export interface FilterIndex {
  filtersOf(topicName: string): readonly FilterSubscribers<Session>[];
}

/** Size of a session's cache of granted options by topic. */
const GRANT_CACHE_SIZE = 256;

const NO_SUBSCRIPTIONS: ReadonlyMap<string, ActiveSubscription> = new Map();
const NOTHING_UNSAVED: SubscriptionChanges = new Map();

export interface ActiveSubscription {
  readonly record: SubscriptionRecord;
  /** The parsed filter and its prefix. */
  readonly target: SubscriptionTarget;
}

type HeldSubscriptions =
  | SubscriptionRecord
  | SubscriptionRecord[]
  | ActiveSubscription
  | Map<string, ActiveSubscription>;

/** Up to this many subscriptions are held as a list, from which each access builds a Map, and need no index. */
const LISTED_MAX = 8;

/**
 * After this many subscriptions a session reuses numbers, because keys have room for three digits (session-store.ts).
 */
const NUMBERS_BEFORE_REUSE = 36 ** 3;

/** Creates the session's delivery, which reads from the log or from memory. Called once by the constructor. */
type DeliveryFields =
  | { readonly lifetime: 'durable'; readonly delivery: (session: Session) => PersistentSessionDelivery }
  | { readonly lifetime: 'transient'; readonly delivery: (session: Session) => SessionDelivery };

export type SessionFields = DeliveryFields & {
  readonly clientId: string;
  /** Creates the record writer on first use. Most clean sessions never need one. */
  readonly writer: (session: Session) => SessionRecordWriter;
  readonly isStored: boolean;
};

/** engine/session-lifecycle/session-lifecycle.ts describes the phases, and is the only file that changes them. */
export type SessionPhase =
  | 'new'
  | 'connecting'
  | 'connected'
  | 'offline'
  | 'migrating'
  | 'unconfirmed'
  | 'ending'
  | 'ended';

interface FailureLog {
  error(fields: object, message: string): void;
}

/** The session of one client id on this broker, with or without a connection. */
export class Session implements Consumer {
  readonly clientId: string;
  readonly lifetime: 'transient' | 'durable';
  /**
   * Holds a single subscription, which is the common case, or a Map by topic filter. A Map with one entry would take
   * 184 bytes. If the single subscription is a plain one, only its record is held. The same applies to a few plain
   * subscriptions, once they are stored.
   */
  #subscriptions: HeldSubscriptions | undefined;
  /** Only a session that has needed the index gets the property. */
  declare private lookup: SubscriptionLookup<ActiveSubscription> | undefined;
  /** Cache of the granted options by topic, used while reading the log. Cleared when a subscription changes. */
  #grants: Map<string, SubscriptionGrant | undefined> | undefined;
  /** Cache of the highest offsets that earlier grants cover. Only a session that has needed it gets the property. */
  declare private earlierUntil: ReadonlyMap<number, number> | undefined;
  #incoming: IncomingPackets | undefined;
  /** Only a session whose replays have sent QoS 2 messages gets the property. */
  declare replayed: ReplayedOffsets | undefined;
  readonly delivery: SessionDelivery;
  /** Unsaved subscription changes, by number. */
  #unsaved: Map<number, SubscriptionRecord | undefined> | undefined;
  /** Number of subscriptions at QoS 0. */
  subscriptionsAtQoS0 = 0;
  /** The memory of the subscriptions, which subscription-limits.ts counts. */
  subscriptionBytes = 0;
  #lastNumber = -1;
  /** Free numbers of ended subscriptions. Computed only once numbers are reused. */
  #freeNumbers: number[] | undefined;
  /**
   * For each message shard, the highest offset at which a subscription started or was downgraded to QoS 0.
   * Subscriptions that have ended count too.
   */
  #lastSince: ReadonlyMap<number, number> | undefined;
  readonly #makeWriter: ((session: Session) => SessionRecordWriter) | undefined;
  #writer: SessionRecordWriter | undefined;
  link: LinkToClient | undefined;
  /** Whether an earlier connection was sent more than its network link could carry (inflight-byte-limiter.ts). */
  hasSlowLink = false;
  slot = NO_SLOT;
  phase: SessionPhase = 'new';
  /** The user who owns the session, or undefined if it is anonymous. */
  username: string | undefined;
  /** Only a session that has login permissions gets the property. */
  declare private login: string | undefined;
  /** Only a session that has been released gets the property. */
  declare private transferable: true | undefined;
  /** Only a bridge that has needed them gets the property. */
  declare private spans: readonly ReplaySpan[] | undefined;
  /** Only a bridge gets the property; see BridgeSessions.keepInflight(). */
  declare asksToKeepInflight: boolean | undefined;
  /** The session's first epoch. `epoch` is the latest, and increases with every connection. */
  born = 0;
  /** The log end offsets of the message shards when the session was created. */
  beginnings: readonly number[] = [];
  imported: ImportedQueue | undefined;
  rewind: RewindRecord | undefined;
  /** See SessionRecord. */
  nextPacketId: number | undefined;
  /** The log end offsets at the time of a broker crash, if the client was connected then. */
  interruptedAt: readonly number[] | undefined;
  epoch = 0;
  /** The ticket of the latest CONNECT attached on this broker, and its arrival time. 0 before the first. */
  ticket = 0;
  connectMs = 0;
  expirySeconds = 0;
  requestedExpirySeconds: number | undefined;
  offlineSinceMs: number | undefined;
  will: WillRecord | undefined;
  /** Wills of earlier connections that are not stored as messages yet. */
  lateWills: readonly WillRecord[] | undefined;
  expiresAtMs: number | undefined;
  /** True while the stored record may still say that the client is unaware of the session. */
  isUntold: true | undefined;
  /** This broker, if it is part of a cluster. */
  holder: SessionHolder | undefined;
  expiryTimer: Timer | undefined;
  willTimer: Timer | undefined;

  constructor(fields: SessionFields) {
    const { clientId, lifetime, writer, isStored } = fields;
    this.clientId = clientId;
    this.lifetime = lifetime;
    this.delivery = fields.delivery(this);
    if (isStored) this.#writer = writer(this);
    else this.#makeWriter = writer;
  }

  /** The delivery of a persistent session, or undefined for a clean session. */
  get durable(): PersistentSessionDelivery | undefined {
    return this.lifetime === 'durable' ? (this.delivery as PersistentSessionDelivery) : undefined; // guaranteed by DeliveryFields
  }

  /** Whether a graceful shutdown and a migration keep its QoS 1 messages in flight. */
  get keepsInflight(): boolean {
    return this.lifetime === 'durable' && (clientKind(this.clientId).keepsInflight || this.asksToKeepInflight === true);
  }

  /** Created on first use, because most clients never publish at QoS 2. */
  get incoming(): IncomingPackets {
    this.#incoming ??= new IncomingPackets();
    return this.#incoming;
  }

  get hasIncoming(): boolean {
    return this.#incoming !== undefined && this.#incoming.size > 0;
  }

  /** Whether the session is in its first connection, and has no state that its end would delete or change. */
  get isUnused(): boolean {
    const hasMessages = this.hasIncoming || this.delivery.inflight > 0;
    const hasDelayedWill = (this.will?.will.properties?.willDelayInterval ?? 0) > 0;
    return this.epoch === this.born && this.#lastNumber === -1 && !hasMessages && !hasDelayedWill;
  }

  get writer(): SessionRecordWriter {
    this.#writer ??= this.#makeWriter?.(this);
    assert(this.#writer, 'a session must have a writer');
    return this.#writer;
  }

  /** Whether a record may exist in the metadata service. */
  get hasRecord(): boolean {
    return this.#writer?.exists === true;
  }

  /** Without its last subscription, only the record can show that the client knows of its session. */
  saveSubscriptions(): Promise<void> {
    if (this.isUntold !== true || this.subscriptionCount > 0) return this.writer.saveSubscriptions();
    this.isUntold = undefined;
    return this.writer.save();
  }

  /** Writes the session's changes. A failure is logged, and the next change retries the write. */
  async writeChanges(log: FailureLog, changed: 'record' | 'subscriptions' = 'record'): Promise<void> {
    if (this.phase === 'ended') return;
    try {
      await (changed === 'record' ? this.writer.save() : this.saveSubscriptions());
    } catch (error) {
      log.error(
        { clientId: this.clientId, error: errorMessage(error) },
        'a session could not be stored in the metadata',
      );
    }
  }

  onFenced(): void {
    this.link?.port.disconnect(ReasonCode.sessionTakenOver, 'broker', 'another broker owns the session now');
  }

  /** The subscriptions by topic filter, as sent by the client. */
  get subscriptions(): ReadonlyMap<string, ActiveSubscription> {
    return this.#subscriptions === undefined ? NO_SUBSCRIPTIONS : byFilter(this.#subscriptions);
  }

  /** Cheaper than `subscriptions.get()` if there is no such subscription, because it then allocates no Map. */
  subscriptionTo(topicFilter: string): ActiveSubscription | undefined {
    const held = this.#subscriptions;
    if (Array.isArray(held) && held.every((one) => one.topicFilter !== topicFilter)) return undefined;
    if (held === undefined || ('topicFilter' in held && held.topicFilter !== topicFilter)) return undefined;
    return byFilter(held).get(topicFilter);
  }

  /** Cheaper than `subscriptions.size`, which allocates a Map for a single subscription. */
  get subscriptionCount(): number {
    if (this.#subscriptions === undefined) return 0;
    if (Array.isArray(this.#subscriptions)) return this.#subscriptions.length;
    return this.#subscriptions instanceof Map ? this.#subscriptions.size : 1;
  }

  /** Undefined if the subscriptions are few enough to scan. */
  get #index(): SubscriptionLookup<ActiveSubscription> | undefined {
    if (this.subscriptionCount > LISTED_MAX) this.lookup ??= new SubscriptionLookup(this.subscriptions.values());
    return this.lookup;
  }

  /** Returns the subscriptions, of any kind, whose filter matches the topic. */
  matching(topicName: string): Iterable<ActiveSubscription> {
    return this.#index?.matching(topicName) ?? this.#scan(({ target }) => topicMatches(target.filter, topicName));
  }

  /**
   * Returns the subscriptions whose filter overlaps one of these, and possibly others. Returns undefined if they may be
   * more than `countMax`.
   */
  overlapping(filters: readonly string[], countMax: number): Iterable<ActiveSubscription> | undefined {
    const found = this.#index?.overlapping(filters, countMax);
    return found ?? (this.subscriptionCount <= countMax ? this.subscriptions.values() : undefined);
  }

  /** Returns the filters of all subscriptions, without their prefixes, unless they are so many that they are indexed. */
  fewFilters(): string[] | undefined {
    return this.#index === undefined ? this.#scan(() => true).map(({ target }) => target.filter) : undefined;
  }

  /** Returns the newest subscription for which a hook or plug-in has replaced this filter. */
  requestedAs(filter: string): ActiveSubscription | undefined {
    return [...(this.#index?.requestedAs(filter) ?? this.#scan(({ record }) => record.requestedFilter === filter))].at(
      -1,
    );
  }

  /** Returns the subscriptions that have inherited queued messages. */
  heirs(): Iterable<ActiveSubscription> {
    return this.#index?.heirs() ?? this.#scan(isHeir);
  }

  #scan(isWanted: (subscription: ActiveSubscription) => boolean): ActiveSubscription[] {
    const held = this.#subscriptions;
    return (held !== undefined && 'record' in held ? [held] : [...this.subscriptions.values()]).filter(isWanted);
  }

  hold(subscription: ActiveSubscription): void {
    const { record } = subscription;
    const replaced = this.subscriptionTo(record.topicFilter);
    const before = replaced?.record;
    if (replaced !== undefined) this.lookup?.delete(replaced);
    this.lookup?.add(subscription);
    const otherCount = this.subscriptionCount - (before === undefined ? 0 : 1);
    const held = this.#subscriptions;
    const isPlain = subscription.target.kind === 'plain';
    if (held === undefined || otherCount === 0) this.#subscriptions = isPlain ? record : subscription;
    else if (isPlain && before === undefined && otherCount < LISTED_MAX && !(held instanceof Map || 'record' in held))
      this.#subscriptions = Array.isArray(held) ? held.toSpliced(held.length, 0, record) : [held, record]; // without spare slots
    else this.#subscriptions = byFilter(held).set(record.topicFilter, subscription);
    this.subscriptionsAtQoS0 += countAtQoS0(record) - countAtQoS0(before);
    if (before?.number !== record.number) this.#takeNumber(record.number);
    // Many clients resubscribe on every connect, so unchanged subscriptions are not written.
    if (before === undefined || !isSameSubscription(before, record)) this.#markUnsaved(record.number, record);
    this.#onGrantsChanged(record);
  }

  #onGrantsChanged({ since, earlier = [] }: SubscriptionRecord): void {
    this.#clearCaches();
    this.#recordChange(since);
    for (const { until } of earlier) {
      this.#recordChange(until);
      this.durable?.readBelow(until);
    }
  }

  /** Whether a subscription still has unacknowledged messages that were queued before its downgrade to QoS 0. */
  get hasEarlierBacklog(): boolean {
    if (this.subscriptionsAtQoS0 === 0) return false;
    this.earlierUntil ??= [...this.subscriptions.values()]
      .flatMap(({ record }) => record.earlier ?? [])
      .reduce((highest, { until }) => highestOffsets(highest, until), FROM_NOW_ON);
    return this.earlierUntil.size > 0 && (this.durable?.waitingBelow(this.earlierUntil).size ?? 0) > 0;
  }

  #clearCaches(): void {
    this.#grants = undefined;
    if (this.earlierUntil !== undefined) this.earlierUntil = undefined;
  }

  isEarlierQueued({ earlier = [] }: SubscriptionRecord): boolean {
    return earlier.some(({ until }) => (this.durable?.waitingBelow(until).size ?? 0) > 0);
  }

  #recordChange(places: ReadonlyMap<number, number>): void {
    if (places.size > 0) this.#lastSince = highestOffsets(this.#lastSince, places);
  }

  drop(topicFilter: string): void {
    const held = this.subscriptions.get(topicFilter);
    if (held === undefined) return;
    if (Array.isArray(this.#subscriptions)) this.#subscriptions = byFilter(this.#subscriptions);
    if (this.#subscriptions instanceof Map) this.#subscriptions.delete(topicFilter);
    else this.#subscriptions = undefined;
    this.subscriptionsAtQoS0 -= countAtQoS0(held.record);
    assert(this.subscriptionsAtQoS0 >= 0, 'the QoS 0 subscription count must not be negative');
    this.#freeNumbers?.push(held.record.number);
    this.#markUnsaved(held.record.number, undefined);
    this.#clearCaches();
    this.lookup?.delete(held);
    if (this.lookup !== undefined && this.subscriptionCount <= LISTED_MAX) this.lookup = undefined;
  }

  /** Returns an unused number for a new subscription. */
  freeNumber(): number {
    if (this.#lastNumber + 1 < NUMBERS_BEFORE_REUSE) return this.#lastNumber + 1;
    this.#freeNumbers ??= this.#findFreeNumbers();
    return this.#freeNumbers.at(-1) ?? this.#lastNumber + 1;
  }

  #findFreeNumbers(): number[] {
    const taken = new Set(Array.from(this.subscriptions.values(), ({ record }) => record.number));
    const left: number[] = [];
    for (let number = this.#lastNumber; number >= 0; number--) if (!taken.has(number)) left.push(number);
    return left;
  }

  #takeNumber(number: number): void {
    if (this.#freeNumbers?.at(-1) === number) this.#freeNumbers.pop();
    else if (number <= this.#lastNumber) this.#freeNumbers = undefined; // not from freeNumber(): recompute
    this.#lastNumber = Math.max(this.#lastNumber, number);
  }

  #markUnsaved(number: number, record: SubscriptionRecord | undefined): void {
    if (this.lifetime === 'transient') return; // never stored
    this.#unsaved ??= new Map();
    this.#unsaved.set(number, record);
  }

  get hasUnsaved(): boolean {
    return this.#unsaved !== undefined;
  }

  /** Whether all subscriptions are stored as they are. Ended ones may remain to be deleted. */
  get areSubscriptionsSaved(): boolean {
    return this.writer.isCertain && ![...(this.#unsaved?.values() ?? [])].some((record) => record !== undefined);
  }

  /** Whether no write has stored this change, or still may. */
  isUnwritten(record: SubscriptionRecord): boolean {
    return this.writer.isCertain && this.#unsaved?.get(record.number) === record;
  }

  markSaved({ number }: SubscriptionRecord): void {
    if (this.#unsaved?.delete(number) && this.#unsaved.size === 0) this.#unsaved = undefined;
  }

  /** Returns the subscription changes since the last call. The caller must write them. */
  takeUnsaved(): SubscriptionChanges {
    const unsaved = this.#unsaved ?? NOTHING_UNSAVED;
    this.#unsaved = undefined;
    this.#compact();
    return unsaved;
  }

  #compact(): void {
    if (!(this.#subscriptions instanceof Map) || this.#subscriptions.size > LISTED_MAX) return;
    const held = [...this.#subscriptions.values()];
    if (held.every(({ target }) => target.kind === 'plain')) this.#subscriptions = held.map(({ record }) => record);
  }

  /** Restores changes that could not be written. Newer changes take precedence. */
  restoreUnsaved(changes: SubscriptionChanges): void {
    if (changes.size > 0) this.#unsaved = new Map([...changes, ...(this.#unsaved ?? [])]);
  }

  /** Returns all subscriptions as changes, for a writer that does not know what is stored. */
  allUnsaved(): SubscriptionChanges {
    return new Map(Array.from(this.subscriptions.values(), ({ record }) => [record.number, record]));
  }

  get isLocal(): boolean {
    return this.link !== undefined;
  }

  get canTakeMessage(): boolean {
    return this.delivery.assignmentCapacity > 0 && !this.link?.port.remoteWorker?.pauses;
  }

  get inflightCount(): number {
    return this.delivery.inflight;
  }

  get isConnected(): boolean {
    return this.isLocal && !this.link?.port.remoteWorker?.pauses;
  }

  /** The connection, once CONNACK is queued. No packet may precede CONNACK. [MQTT-3.2.0-1] */
  get openPort(): SessionPort | undefined {
    return this.link?.isStarted === true ? this.link.port : undefined;
  }

  get channel(): ConsumerChannel | undefined {
    return this.link?.port;
  }

  get packetBytesMax(): number | undefined {
    const { maySend, maximumPacketSize } = this.link?.port ?? {};
    return maySend === undefined && Number.isFinite(maximumPacketSize) ? maximumPacketSize : undefined; // a hook may shorten it
  }

  isMemberFor({ topicName }: OutgoingMessage): boolean {
    for (const { target } of this.matching(topicName)) if (target.kind === 'shared') return true;
    return false;
  }

  evict(cause: CloseCause, text: string): void {
    this.link?.port.disconnect(ReasonCode.quotaExceeded, cause, text);
  }

  mayRead(topicName: string): boolean {
    return this.link?.port.mayRead?.(topicName) !== false;
  }

  take(assignment: GroupAssignment, stats: DeliveryStats): OfferOutcome {
    const { message, terms } = assignment;
    const port = this.openPort;
    if (port?.mayRead?.(message.topicName) === false) return 'refused'; // another member may read it
    if (lowerQoS(message.qos, terms.qos) > 0) return this.delivery.deliverAssigned(assignment);
    return sendQoS0(port, assignment, stats);
  }

  expedite(): void {
    this.openPort?.writeBuffer.expedite();
  }

  /** Those of the last login. */
  get loginPermissions(): string | undefined {
    return this.login;
  }

  set loginPermissions(text: string | undefined) {
    if (text !== this.login) this.login = text;
  }

  /** See SessionRecord. */
  get isTransferable(): true | undefined {
    return this.transferable;
  }

  set isTransferable(value: true | undefined) {
    if (value !== this.transferable) this.transferable = value;
  }

  /** The messages that the plain subscriptions leave to replays. */
  get replaySpans(): readonly ReplaySpan[] | undefined {
    return this.spans;
  }

  set replaySpans(spans: readonly ReplaySpan[] | undefined) {
    if (spans !== this.spans) this.spans = spans;
  }

  record(): Required<SessionRecord> {
    this.#dropConsumedImport();
    const { imported, rewind } = this;
    const { username, born, beginnings, epoch, expirySeconds, offlineSinceMs, will, lateWills, holder } = this;
    const isUntold = this.ticket === 0 ? this.isUntold : undefined;
    assert(epoch >= born, 'the epoch must not predate the session');
    assert(holder === undefined || holder.since <= epoch, 'ownership must not start after the current epoch');
    return {
      username,
      isTransferable: this.transferable,
      loginPermissions: this.login,
      born,
      beginnings,
      epoch,
      expirySeconds,
      requestedExpirySeconds: this.requestedExpirySeconds,
      offlineSinceMs,
      will,
      lateWills,
      holder,
      isUntold,
      imported,
      rewind,
      replaySpans: this.spans,
      nextPacketId: this.nextPacketId,
    };
  }

  /**
   * Drops the imported queue once the client has received all of it. Also raises the session's start offset, because a
   * lower cursor would match the imported messages of other sessions.
   */
  #dropConsumedImport(): void {
    if (this.imported === undefined || (this.durable?.cursors()[0] ?? 0) < this.imported.end) return;
    this.beginnings = [this.imported.end, ...this.beginnings.slice(1)];
    this.imported = undefined;
  }

  /** The reverse of record(). */
  restoreFrom(record: SessionRecord): void {
    const { lateWills, holder, isUntold, imported, rewind } = record; // an absent field must be reset too
    // With these type arguments, compilation fails if the record has a field that Session lacks.
    Object.assign<Required<SessionRecord>, SessionRecord, Partial<SessionRecord>>(this, record, {
      isTransferable: record.isTransferable,
      loginPermissions: record.loginPermissions,
      requestedExpirySeconds: record.requestedExpirySeconds,
      lateWills,
      holder,
      isUntold,
      imported,
      rewind,
      replaySpans: record.replaySpans,
      nextPacketId: record.nextPacketId,
    });
  }

  /**
   * Returns whether the client may already have received a message, because it was in the log when the broker crashed.
   */
  mayHaveBeenSent({ shard, offset }: StoredAt): boolean {
    return offset < (this.interruptedAt?.[shard] ?? 0);
  }

  /** Queues the messages from this position on again. They are new deliveries, so DUP is not set. */
  rewindTo(from: StoredAt): void {
    this.durable?.rewind(from);
    this.interruptedAt = this.interruptedAt?.map((end, shard) =>
      shard === from.shard ? Math.min(end, from.offset) : end,
    );
  }

  /** Returns whether a subscription may have started or changed after this position. grantFor() decides exactly. */
  mayStartAfter({ shard, offset }: StoredAt): boolean {
    return (this.#lastSince?.get(shard) ?? 0) > offset || this.spans !== undefined;
  }

  /** Changes a subscription's offsets or mark. The record keeps its identity, by which its SUBSCRIBE knows it. */
  amend(
    record: Mutable<SubscriptionRecord>,
    change: Partial<Pick<SubscriptionRecord, 'since' | 'earlier' | 'isRetainedOwed'>>,
  ): void {
    const held = this.lookup && this.subscriptions.get(record.topicFilter);
    if (held !== undefined) this.lookup?.delete(held);
    Object.assign(record, change);
    if (held !== undefined) this.lookup?.add(held);
    this.#markUnsaved(record.number, record);
    this.#onGrantsChanged(record);
  }

  /** Sets the start offsets of a subscription that is not in effect yet. */
  moveStart(record: SubscriptionRecord, since: SubscriptionRecord['since']): void {
    this.#grants = undefined;
    if ([...since].some(([shard, offset]) => record.since.get(shard) !== offset)) this.amend(record, { since });
  }

  /**
   * Returns the options with which the session's plain subscriptions receive a stored message, or undefined if none
   * matches.
   */
  grantFor(message: OutgoingMessage, at: StoredAt, index: FilterIndex): SubscriptionGrant | undefined {
    const { topicName, qos } = message;
    if (this.imported !== undefined && at.shard === 0 && at.offset < this.imported.end) {
      const identifiers = rangeAt(this.imported, at.offset)?.slice(2);
      if (identifiers === undefined) return undefined;
      const subscriptionIdentifiers =
        identifiers.length > 0 ? identifiers : this.#findGrant(message, at, index)?.subscriptionIdentifiers;
      return { qos, retainAsPublished: true, subscriptionIdentifiers };
    }
    // Options that depend on more than the topic are not cached.
    if (message.publisherId === this.clientId || this.mayStartAfter(at)) return this.#findGrant(message, at, index);
    if (this.#grants?.has(topicName)) return this.#grants.get(topicName);
    const found = this.#findGrant(message, at, index);
    if (this.#grants === undefined || this.#grants.size >= GRANT_CACHE_SIZE) this.#grants = new Map();
    this.#grants.set(topicName, found);
    assert(this.#grants.size <= GRANT_CACHE_SIZE, 'the grant cache must stay bounded');
    return found;
  }

  /** Returns the options of the session's matching shared subscription, if any. Default `number`: the lowest. */
  groupGrantFor({ topicName }: OutgoingMessage, number?: number): SubscriptionGrant | undefined {
    return this.#grantOf('shared', topicName, number);
  }

  /** Returns the options of the session's matching replay, if any. Default `number`: the lowest. */
  replayGrantFor({ topicName }: OutgoingMessage, number?: number): SubscriptionGrant | undefined {
    return this.#grantOf('replay', topicName, number);
  }

  /** Returns the number of the subscription through which a share group has assigned a message. */
  numberInGroup({ message, source }: GroupAssignment): number | undefined {
    for (const { record, target } of this.matching(message.topicName))
      if (target.kind === 'shared' && groupKey(target) === source?.group) return record.number;
    return undefined;
  }

  /** Returns the number of the session's replays that match the message. */
  replaysOf({ topicName }: OutgoingMessage): number {
    let count = 0;
    for (const { target } of this.matching(topicName)) if (target.kind === 'replay') count++;
    return count;
  }

  #grantOf(kind: 'shared' | 'replay', topicName: string, number: number | undefined): SubscriptionGrant | undefined {
    let first: SubscriptionRecord | undefined;
    for (const { record, target } of this.matching(topicName)) {
      if (target.kind !== kind || record.number !== (number ?? record.number)) continue;
      if (record.number < (first?.number ?? Number.POSITIVE_INFINITY)) first = record;
    }
    if (first === undefined) return undefined;
    const { qos, retainAsPublished, identifier } = first;
    return { qos, retainAsPublished, subscriptionIdentifiers: identifier === undefined ? undefined : [identifier] };
  }

  #findGrant(message: OutgoingMessage, at: StoredAt, index: FilterIndex): SubscriptionGrant | undefined {
    let found: Mutable<SubscriptionGrant> | undefined;
    let identifiers: number[] | undefined;
    for (const subscribers of index.filtersOf(message.topicName)) {
      const subscription = subscribers.of(this);
      const qos = subscription && grantedQoS(subscription, message, at);
      if (subscription === undefined || qos === undefined) continue;
      found ??= { qos: 0, retainAsPublished: false, subscriptionIdentifiers: undefined };
      if (qos > found.qos) found.qos = qos;
      found.retainAsPublished ||= subscription.retainAsPublished;
      if (subscription.subscriptionIdentifier === undefined) continue;
      identifiers ??= [];
      identifiers.push(subscription.subscriptionIdentifier); // duplicates are kept (MQTT5 §3.3.4)
      found.subscriptionIdentifiers = identifiers;
    }
    return found;
  }
}

/**
 * Decides whether a subscription owes a stored message that matches its filter, for sending and for counting alike.
 * Returns the QoS that applied at the message's position, or undefined if the subscription does not cover it.
 */
export function grantedQoS(
  { session, qos, noLocal, since, earlier }: Subscription<Session>,
  { topicName, publisherId }: OutgoingMessage,
  at: StoredAt,
): QoS | undefined {
  const { shard, offset } = at;
  if (session.replaySpans !== undefined && isInSpan(session.replaySpans, topicName, at)) return undefined;
  const isOwn = publisherId === session.clientId;
  if (isOwn && noLocal) return undefined; // [MQTT-3.8.3-3]
  for (const grant of earlier ?? []) {
    if (offset < (grant.since.get(shard) ?? 0) || offset >= (grant.until.get(shard) ?? 0)) continue;
    if (grant.filter === undefined || (topicMatches(grant.filter, topicName) && !(isOwn && grant.noLocal)))
      return grant.qos;
  }
  return offset < (since?.get(shard) ?? 0) ? undefined : qos;
}

const countAtQoS0 = (record: SubscriptionRecord | undefined): number => (record?.qos === 0 ? 1 : 0);

function byFilter(held: HeldSubscriptions): Map<string, ActiveSubscription> {
  if (held instanceof Map) return held;
  const map = new Map<string, ActiveSubscription>();
  if ('record' in held) return map.set(held.record.topicFilter, held);
  for (const record of Array.isArray(held) ? held : [held])
    map.set(record.topicFilter, { record, target: { kind: 'plain', filter: record.topicFilter } });
  return map;
}

type Mutable<T> = { -readonly [K in keyof T]: T[K] };
