// Hands a message to all its receivers on this broker, in the turn in which it may be delivered: at once when no
// durable session wants it, otherwise when it is kept.

import { assert } from '@robustmq/stdx/assert';
import type { ChangedSubscriptions, Way } from '../cluster/changed-subscriptions.js';
import type { BrokersWanting } from '../cluster/filter-table.js';
import type { DeliveryStats } from '../delivery/delivery-stats.js';
import type { FilterPlaces } from '../delivery/filter-places.js';
import type { LargeMessages } from '../delivery/large-messages.js';
import type { MessageListener } from '../delivery/local-message.js';
import { lowerQoS } from '../delivery/lower-qos.js';
import type { AwayPlaces } from '../delivery/offline-index.js';
import type { Outbox } from '../delivery/outbox.js';
import { isAsked, sendOrDrop, sendPublish } from '../delivery/send-publish.js';
import type { SubscriptionTerms } from '../delivery/session-delivery.js';
import { SharedBatch } from '../delivery/shared-batch.js';
import type { CountedTopic } from '../diagnostics/live-topics.js';
import type { MessageShards } from '../log/message-shards.js';
import type { StoredAt } from '../log/stored-at.js';
import { topicShard } from '../log/topic-shard.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import { INLINE_PAYLOAD_BYTES_MAX, type PublishFrame } from '../protocol/publish-frame.js';
import { MANY } from '../routing/filter-subscribers.js';
import type { Receiver } from '../routing/subscription-index.js';
import type { Session } from '../session/session.js';
import type { SessionIndex, SessionMatch } from '../session/session-index.js';
import { placesOf } from '../session/subscriber-places.js';
import type { ShareDispatcher } from '../shared-subscriptions/share-dispatcher.js';
import type { LocalListeners } from './local-listeners.js';

/**
 * From this many receivers on, QoS 0 is gathered once for all of them. Then the list changes with each receiver that
 * comes or goes.
 */
const WIDE = MANY;
/** A batch copies each frame once; larger ones go by reference. */
const BATCHED_FRAME_BYTES_MAX = 4096;
/** Receivers that miss a message of QoS 0 and are named in events; the others are counted. */
const DROPS_NAMED_MAX = 16;
assert(BATCHED_FRAME_BYTES_MAX <= INLINE_PAYLOAD_BYTES_MAX, 'what is gathered for many lies whole in its frame');

const NO_GROUPS: SessionMatch['groups'] = [];

type AudienceKind = 'stream' | 'durable' | 'transient';

/** The kinds of receivers of a topic. It is kept with the match result, and dropped when a subscription changes. */
export class Audience implements CountedTopic {
  readonly shard: number;
  /**
   * `durable` when a durable session is to get it at QoS 1 or 2: then such a message is stored. `stream` when a
   * stream keeps the topic: then every message is.
   */
  readonly kind: AudienceKind;
  /** Other brokers that want the topic; undefined where there are none. */
  readonly elsewhere: BrokersWanting | undefined;
  /** Places of the filters that durable sessions have: there stored messages are noted for sessions that are away. */
  places: readonly FilterPlaces[] | undefined;
  batches: WideBatches | undefined;
  counted: CountedTopic['counted'];

  constructor(shard: number, kind: AudienceKind, elsewhere: BrokersWanting | undefined) {
    assert(shard >= 0, 'a topic has a message shard');
    this.shard = shard;
    this.kind = kind;
    this.elsewhere = elsewhere;
  }
}

/** The other brokers of a cluster. */
export interface WantingBrokers {
  wanting(topicName: string, isShared: boolean): BrokersWanting | undefined;
}

interface Arrival {
  /** Where the message lies in the log. */
  readonly at: StoredAt | undefined;
  readonly came?: 'in time' | 'late';
}

interface WideBatches {
  /** The receivers that `batches` were built for. */
  readonly receivers: readonly Receiver<Session>[];
  readonly batches: readonly {
    readonly version: 4 | 5;
    readonly batch: SharedBatch<Outbox>;
    readonly members: number;
  }[];
  /** Receivers that get frames of their own. */
  readonly apart: readonly Receiver<Session>[];
}

/** Finds the receivers of a message on this broker, and hands it to them. */
export class Dispatcher {
  readonly #index: SessionIndex;
  readonly #shares: ShareDispatcher;
  readonly #stats: DeliveryStats;
  readonly #shards: Pick<MessageShards, 'written' | 'streams' | 'rules'>;
  readonly #listeners: LocalListeners;
  readonly #awayPlaces: AwayPlaces;
  readonly #large: LargeMessages;
  readonly #others: WantingBrokers;
  readonly #changed: ChangedSubscriptions;
  /** The message that goes to many now. */
  #wide: OutgoingMessage | undefined;

  constructor(deps: {
    readonly index: SessionIndex;
    readonly shares: ShareDispatcher;
    readonly stats: DeliveryStats;
    readonly shards: Pick<MessageShards, 'written' | 'streams' | 'rules'>;
    readonly listeners: LocalListeners;
    readonly awayPlaces: AwayPlaces;
    readonly large: LargeMessages;
    readonly others: WantingBrokers;
    readonly changed: ChangedSubscriptions;
  }) {
    this.#index = deps.index;
    this.#shares = deps.shares;
    this.#stats = deps.stats;
    this.#shards = deps.shards;
    this.#listeners = deps.listeners;
    this.#awayPlaces = deps.awayPlaces;
    this.#large = deps.large;
    this.#others = deps.others;
    this.#changed = deps.changed;
  }

  match(topicName: string): SessionMatch {
    return this.#index.match(topicName);
  }

  audience(match: SessionMatch): Audience {
    return match.attachment instanceof Audience ? match.attachment : this.#audienceOf(match);
  }

  #audienceOf(match: SessionMatch): Audience {
    const { topicName } = match;
    const { streams, rules, written } = this.#shards;
    const stream = streams.shardOf(topicName);
    const shard = stream ?? rules.shardOf(topicName) ?? topicShard(topicName, written);
    const elsewhere = this.#others.wanting(topicName, match.groups.length > 0);
    const isKept =
      match.isKept || elsewhere?.isKept === true || match.groups.some((group) => this.#shares.needsCursor(group));
    const audience = new Audience(shard, stream !== undefined ? 'stream' : isKept ? 'durable' : 'transient', elsewhere);
    match.attachment = audience;
    return audience;
  }

  /** A session with subscriptions is to be asked for each message, or no longer. */
  receiversChanged(): void {
    this.#index.forgetReceivers();
  }

  hasListeners(): boolean {
    return this.#listeners.size > 0;
  }

  listen(topicFilter: string, listener: MessageListener): () => void {
    return this.#listeners.listen(topicFilter, listener);
  }

  dispatch(message: OutgoingMessage, match: SessionMatch, at?: StoredAt): void {
    if (at !== undefined && message.qos > 0) this.#awayPlaces.note(this.placesFor(match), at);
    if (message.qos === 0 && match.receivers.length >= WIDE && !message.retain) this.#dispatchWide(message, match);
    else this.#deliverEach(message, match.receivers, at);
    if (match.groups.length > 0) this.#dispatchToGroups(message, match, at);
    if (this.#listeners.size > 0) this.#listeners.tell(message);
  }

  #dispatchToGroups(message: OutgoingMessage, match: SessionMatch, at: StoredAt | undefined): void {
    for (const group of this.groupsOf(match)) this.#shares.dispatch(message, group, at);
  }

  /**
   * Hands a message to those who get it one way: by reading the log in its order, or directly. `late`: a session that
   * outlives its connection may have had a direct one at another broker, and does not get it.
   */
  dispatchBy(way: Way, message: OutgoingMessage, match: SessionMatch, { at, came = 'in time' }: Arrival): void {
    assert(way === 'direct' || at !== undefined, 'a message that is read in the log lies there');
    if (way === 'log' && at !== undefined) this.#awayPlaces.note(this.placesFor(match), at);
    for (const receiver of match.receivers) {
      if (this.#wayOf(message, receiver, at) !== way) continue;
      if (way === 'log' && at !== undefined) this.#deliverRead(message, receiver, at);
      else if (receiver.session.lifetime === 'transient') this.#deliver(message, receiver, undefined);
      // What a durable session wants above QoS 0 and does not read was published before the other brokers knew that it
      // reads: it comes at QoS 0, also where the window is full.
      else if (came === 'in time') this.#deliver(message, receiver.qos > 0 ? atQoS0(receiver) : receiver, undefined);
    }
    for (const group of this.groupsOf(match)) {
      const isRead = message.qos > 0 && this.#shares.backlogOf(group).isDurable;
      if (isRead === (way === 'log')) this.#shares.dispatch(message, group, isRead ? at : undefined);
    }
    if (way === 'direct' && this.#listeners.size > 0) this.#listeners.tell(message);
  }

  /** The places where a stored message is noted, besides those of share groups. */
  placesFor(match: SessionMatch): readonly FilterPlaces[] {
    const audience = this.audience(match);
    audience.places ??= match.subscribers.flatMap((subscribers) => placesOf(subscribers) ?? []);
    return audience.places;
  }

  /** The share groups whose messages this broker hands out. */
  groupsOf({ groups }: SessionMatch): SessionMatch['groups'] {
    return this.#shares.handsOut === 'here' ? groups : NO_GROUPS;
  }

  #deliver(message: OutgoingMessage, receiver: Receiver<Session>, at: StoredAt | undefined): void {
    const { session } = receiver;
    const terms = session.clientId === message.publisherId ? receiver.toPublisher : receiver;
    if (terms === undefined) {
      // No Local; a durable session still has to move past it, which its position does by itself.
      return;
    }
    const qos = lowerQoS(message.qos, terms.qos);
    if (qos === 0) this.#deliverQoS0(message, terms);
    else if (at === undefined) session.delivery.deliver(message, terms);
    else session.delivery.deliverStored(message, terms, at);
  }

  /** Delivers a message that was read from the log, on the terms of its place there. */
  #deliverRead(message: OutgoingMessage, receiver: Receiver<Session>, at: StoredAt): void {
    const { session } = receiver;
    const terms = session.mayBeginBehind(at) ? session.termsFor(message, at, this.#index) : undefined;
    if (terms === undefined) this.#deliver(message, receiver, at);
    else if (terms.qos > 0) session.delivery.deliverStored(message, terms, at);
    else this.#deliverQoS0(message, { ...terms, session });
  }

  /** The way a session gets a message; undefined for one that was published before it subscribed. */
  #wayOf(message: OutgoingMessage, receiver: Receiver<Session>, at: StoredAt | undefined): Way | undefined {
    const { session } = receiver;
    if (at === undefined || message.qos === 0 || session.lifetime === 'transient') return 'direct';
    const terms = session.mayBeginBehind(at) ? session.termsFor(message, at, this.#index) : receiver;
    if (terms !== undefined && terms.qos > 0) return 'log';
    return this.#changed.wayOf(session, message.topicName, at) ?? (terms && 'direct');
  }

  #deliverQoS0(message: OutgoingMessage, terms: SubscriptionTerms & Pick<Receiver<Session>, 'session'>): void {
    const port = terms.session.openPort;
    if (port === undefined) return; // QoS 0 does not wait for anybody
    if (port.congested) sendOrDrop(port, { message, terms }, this.#stats);
    else sendPublish(port, { message, terms }, this.#stats);
    if (port.congested) this.#large.fill(port, message);
  }

  #dispatchWide(message: OutgoingMessage, match: SessionMatch): void {
    const audience = this.audience(match);
    if (audience.batches?.receivers !== match.receivers) audience.batches = this.#gatherWide(match.receivers);
    const { batches, apart } = audience.batches;
    // All versions are checked before any receiver has the message, because properties make the frame of one larger.
    // With a trace each receiver gets a frame of its own, so that the trace can name it.
    if (
      this.#stats.traces.isOn ||
      batches.some(({ version }) => plainFrame(message, version).bytes > BATCHED_FRAME_BYTES_MAX)
    ) {
      this.#deliverEach(message, match.receivers, undefined);
      return;
    }
    for (const { version, batch, members } of batches) {
      const frame = plainFrame(message, version);
      this.#wide = message;
      assert(frame.payload === undefined, 'what is gathered for many lies whole in its frame: nothing else is copied');
      batch.append(frame);
      this.#stats.onDelivered(message.payload.length, members);
    }
    this.#wide = undefined;
    this.#deliverEach(message, apart, undefined);
  }

  #deliverEach(message: OutgoingMessage, receivers: readonly Receiver<Session>[], at: StoredAt | undefined): void {
    // An iterator would take a third of what V8 puts into a caller, and leave no room for #deliver().
    for (let i = 0; i < receivers.length; i++) this.#deliver(message, receivers[i] as Receiver<Session>, at);
  }

  /**
   * Sorts the receivers of a wide topic into those that get the same bytes as many others, and those that get bytes of
   * their own.
   */
  #gatherWide(receivers: readonly Receiver<Session>[]): WideBatches {
    const v4: Outbox[] = [];
    const v5: Outbox[] = [];
    const apart: Receiver<Session>[] = [];
    for (const receiver of receivers) {
      const port = receiver.session.openPort;
      if (port === undefined) continue;
      const plain =
        receiver.toPublisher === receiver && receiver.subscriptionIdentifiers === undefined && !isAsked(port);
      if (!plain || port.maximumPacketSize < BATCHED_FRAME_BYTES_MAX) apart.push(receiver);
      else if (port.version === 5) v5.push(port.outbox);
      else v4.push(port.outbox);
    }
    const batches: WideBatches['batches'][number][] = [];
    if (v4.length > 0) batches.push(this.#batchOf(v4, 4));
    if (v5.length > 0) batches.push(this.#batchOf(v5, 5));
    return { receivers, batches, apart };
  }

  #batchOf(members: readonly Outbox[], version: 4 | 5): WideBatches['batches'][number] {
    const [first] = members;
    assert(first, 'a batch has members');
    const onSkipped = (skipped: readonly Outbox[]) => this.#deferOrDrop(skipped, version);
    return { version, batch: new SharedBatch(first.turn, { members, onSkipped }), members: members.length };
  }

  /** Gives the current message to the members that its batch has skipped. */
  #deferOrDrop(members: readonly Outbox[], version: 4 | 5): void {
    const message = this.#wide;
    assert(message, 'a batch skips members while a message is dispatched');
    const { topicName: topic } = message;
    const frame = plainFrame(message, version);
    let dropped = 0;
    for (const outbox of members) {
      if (!outbox.congested || outbox.admitsBurst(frame.bytes)) outbox.writeFrame(frame, 0);
      else if (++dropped <= DROPS_NAMED_MAX)
        this.#stats.onCongested(outbox.burstRefusal, { client: outbox.clientId, topic });
    }
    if (dropped > DROPS_NAMED_MAX) this.#stats.drop('congested', { topic }, dropped - DROPS_NAMED_MAX);
    this.#stats.onDelivered(message.payload.length, -dropped);
  }
}

/** The frame of all who get the message at QoS 0 and have asked for nothing special. */
function plainFrame(message: OutgoingMessage, version: 4 | 5): PublishFrame {
  return message.frame({ version, qos: 0, retain: false, identifiers: undefined });
}

/** Lowers a receiver to QoS 0, also for messages that its own client publishes. */
function atQoS0(receiver: Receiver<Session>): Receiver<Session> {
  const { toPublisher } = receiver;
  return { ...receiver, qos: 0, toPublisher: toPublisher && { ...toPublisher, qos: 0 } };
}
