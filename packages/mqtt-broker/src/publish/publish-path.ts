// The path of a message, from the packet to the receivers and back to the ack.
//
// Invariants:
//   - A QoS 1 or 2 message is answered with success only when it is kept as its durable receivers need it: in its
//     message shard when a durable session wants it, in the retained shard when it is retained. A message that no
//     durable receiver wants is kept as well while another broker may have taken over (ownership-check.ts).
//   - When keeping it fails nothing was promised: MQTT 5 gets a reason code, MQTT 3 is closed without an
//     ack, and the client sends again. What it had sent behind that message is refused, too, until it can know: stored
//     meanwhile, it would lie before what the client sends again.
//   - A QoS 2 packet is published once until PUBREL, however often it is sent (repeated-publish.ts). [MQTT-4.3.3-10]
//   - Messages of one publisher to one topic leave in the order they came: one that waits for storage is
//     followed by those that need none. Across QoS the protocol asks for no order [MQTT-4.6.0-6]; we keep it
//     all the same, because clients rely on it. A publisher of QoS 0 alone never waits for a disk, but for what it
//     retains: that leaves in the order of all publishers, or those who have it would end with another state than the
//     one that is retained.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { type Producer, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import type { BrokersWanting } from '../cluster/filter-table.js';
import { idOfPlace, OnceMessages } from '../cluster/once-messages.js';
import type { FromElsewhere } from '../cluster/other-brokers.js';
import type { PayloadAhead } from '../cluster/payloads-ahead.js';
import { sendElsewhere, sendPayloadAhead } from '../cluster/send-elsewhere.js';
import type { FrameOutcome } from '../cluster/unconfirmed-frames.js';
import type { DeliveryStats } from '../delivery/delivery-stats.js';
import { isInTime } from '../delivery/is-in-time.js';
import type { LocalMessage } from '../delivery/local-message.js';
import type { QueueBudget } from '../delivery/queue-budget.js';
import type { LiveTopics } from '../diagnostics/live-topics.js';
import type { Backlog } from '../limits/backlog.js';
import { CountedLines } from '../limits/counted-lines.js';
import { FENCE_RECORD } from '../log/fence-record.js';
import type { HandedOut } from '../log/handed-out.js';
import { LogFollower } from '../log/log-follower.js';
import { refusalBehind } from '../log/lost-append.js';
import type { MessageReader } from '../log/message-reader.js';
import type { MessageShards } from '../log/message-shards.js';
import { ShardAppender, type ShardAppenderHandler } from '../log/shard-appender.js';
import type { StoredAt } from '../log/stored-at.js';
import { encodeStoredMessage, StoredMessage } from '../log/stored-message.js';
import type { OwnershipCheck } from '../metadata/ownership-check.js';
import type { Message } from '../protocol/message.js';
import { OutgoingMessage } from '../protocol/outgoing-message.js';
import type { PublishPacket, QoS } from '../protocol/packets.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { RetainedStore } from '../retained/retained-store.js';
import type { LinkToClient } from '../session/session.js';
import type { SessionMatch } from '../session/session-index.js';
import { AckWaits } from './ack-waits.js';
import { birthCertificateOf } from './birth-certificate.js';
import type { Audience, Dispatcher } from './dispatcher.js';
import { PendingPublish } from './pending-publish.js';
import { receiversInWords, reportReceivers } from './receivers.js';
import { Settlement } from './settlement.js';

export interface PublishPathDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly dispatcher: Dispatcher;
  readonly stats: DeliveryStats;
  readonly retained: RetainedStore;
  readonly storage: ShardStorage;
  readonly newBacklog: () => Backlog;
  readonly queueBudget: QueueBudget;
  readonly ownership: OwnershipCheck;
  readonly shards: Pick<MessageShards, 'ids' | 'ends' | 'storages'>;
  readonly reader: MessageReader;
  readonly handedOut: HandedOut;
  /** Topics that people look at. */
  readonly live: LiveTopics;
  /** A stored message was handed out. */
  readonly onHandedOut: (message: OutgoingMessage, at: StoredAt) => void;
}

interface MatchedPublish {
  /**
   * Found in this turn. The receivers of a message that is stored are looked up again when it is: subscriptions may
   * have changed.
   */
  readonly match: SessionMatch;
  /** True when earlier messages of this publisher may be on their way. */
  readonly mustFollow: boolean;
}

/** A message in the turn of its packet. */
interface Matched {
  readonly message: OutgoingMessage;
  readonly match: SessionMatch;
  readonly audience: Audience;
}

/** Publishes all messages of one broker. */
export class PublishPath implements ShardAppenderHandler<PendingPublish> {
  readonly log: ShardAppender<PendingPublish>;
  /** Decides when each message is answered. */
  readonly settlement: Settlement;
  readonly acks: AckWaits;
  readonly #deps: PublishPathDeps;
  readonly #follower: LogFollower;
  /** Failed appends, counted by error code. */
  readonly #failures: CountedLines<string>;
  /**
   * Producers whose message went out without being stored: where it could not be retained, its owner tries only that
   * again.
   */
  readonly #deliveredUnstored = new WeakSet<Producer>();
  /** Messages that may be published again, by this broker or another one. */
  readonly #once = new OnceMessages();
  /** Messages sent to other brokers, and those that wait until all of them have it. */
  sentElsewhere = 0;
  awaitsOthers = 0;
  received = 0;
  /** How many of them the broker has published itself, under $SYS. */
  readings = 0;
  /** Bytes of payload received from clients. */
  receivedBytes = 0;
  stored = 0;
  /** Bytes of payload stored. */
  storedBytes = 0;

  constructor(deps: PublishPathDeps) {
    this.#deps = deps;
    this.acks = new AckWaits(deps.clock);
    this.settlement = new Settlement(this.#once, this.acks);
    const { clock, logger, storage, shards, newBacklog, reader, handedOut } = deps;
    this.#follower = new LogFollower({
      messages: reader,
      handedOut,
      onRead: (message, place, nowMs) => this.#onRead(message, place, nowMs),
    });
    this.log = new ShardAppender(
      {
        ...{ storage, clock, handler: this, fence: FENCE_RECORD, follower: this.#follower, newBacklog },
        behindRefused: 'refused',
      },
      shards.ids.map((id, n) => ({ id, end: at(shards.ends, n), storage: at(shards.storages, n) })),
    );
    this.#failures = new CountedLines(clock, (code, fields) =>
      logger.error(
        { code, ...fields },
        'messages could not be stored; publishers are told, and they are not delivered',
      ),
    );
  }

  /**
   * Sends the payload of a large PUBLISH to other brokers before it is received; undefined when none of them waits for
   * it.
   */
  sendAhead({ topicName, payload, qos }: PublishPacket): PayloadAhead | undefined {
    const { dispatcher } = this.#deps;
    const { elsewhere, kind } = dispatcher.audience(dispatcher.match(topicName));
    if (elsewhere === undefined) return undefined;
    return sendPayloadAhead(payload, qos === 0 || kind === 'transient' ? elsewhere.any : elsewhere.live);
  }

  /** A PUBLISH of a client that may publish it. */
  receive(link: LinkToClient, packet: PublishPacket): void {
    this.received++;
    link.published++;
    this.receivedBytes += packet.payload.length;
    const message = messageOf(link, packet, this.#deps.clock);
    const { dispatcher, queueBudget, live, stats } = this.#deps;
    const match = dispatcher.match(packet.topicName);
    const audience = dispatcher.audience(match);
    if (live.isOn) live.count(message, audience);
    if (stats.traces.isOn) this.#traceReceivers(link, packet, match);
    if (!packet.retain && !this.#needsStorage(packet.qos, audience) && this.#mayPass(link, packet, audience))
      this.#publishFree(link, packet, { message, match, audience });
    else this.#publishKept(link, packet, { message, match, audience });
    if (queueBudget.isTight) queueBudget.holdIfTight(link, message);
    const certificate = birthCertificateOf(packet);
    if (certificate !== undefined) this.publishLocal(certificate).catch(() => {}); // the log names what storage refuses
  }

  #traceReceivers({ port }: LinkToClient, { topicName, qos, payload }: PublishPacket, match: SessionMatch): void {
    const { dispatcher, stats } = this.#deps;
    const message = { topicName, qos, payloadBytes: payload.length, publisherId: port.clientId };
    const others = dispatcher.audience(match).elsewhere?.any ?? [];
    const nodes = others.map(({ node }) => node);
    const say = () => receiversInWords(reportReceivers(message, match, dispatcher.groupsOf(match)), nodes);
    stats.traces.note(port, { way: 'broker', topic: topicName, say });
  }

  /**
   * Publishes a message that has to be stored or retained, to wait for other brokers, or to follow a message that does.
   */
  #publishKept(link: LinkToClient, packet: PublishPacket, { message, match, audience }: Matched): void {
    const mustFollow = packet.retain || !link.acks.isClear;
    if (packet.qos === 0) {
      link.acks.waitingQoS0++; // until it is settled, which may be now
      this.#publish(new PendingPublish(message, { acks: link.acks }), { match, mustFollow });
      this.#slowDown(link, audience, packet); // a stream keeps QoS 0 too
      return;
    }
    const publication = new PendingPublish(message, {
      packetId: packet.packetId,
      session: link.session,
      acks: link.acks,
    });
    this.acks.begun(publication);
    if (packet.qos === 2) link.session.incoming.set(packet.packetId, { kind: 'storing', ack: publication });
    link.acks.push(publication);
    this.#publish(publication, { match, mustFollow });
    if (packet.dup && packet.retain) this.#deps.retained.noteRepeat(message);
    this.#slowDown(link, audience, packet);
  }

  /** Delivers and answers a message in this turn, and forgets it. So it is with most messages. */
  #publishFree(link: LinkToClient, { qos, packetId }: PublishPacket, { message, match, audience }: Matched): void {
    const { dispatcher } = this.#deps;
    assert(!message.retain, 'what is retained is kept before it is answered');
    let reason: ReasonCode = ReasonCode.success;
    if (!match.isEmpty || dispatcher.hasListeners()) dispatcher.dispatch(message, match);
    else reason = ReasonCode.noMatchingSubscribers;
    if (qos === 0) {
      if (audience.elsewhere !== undefined) this.#sendFleeting(message, audience.elsewhere);
      return;
    }
    if (qos === 2) link.session.incoming.set(packetId, RECEIVED);
    this.acks.atOnce++;
    link.acks.answer(packetId, qos, reason);
  }

  #sendFleeting(message: OutgoingMessage, elsewhere: BrokersWanting): void {
    this.sentElsewhere += sendElsewhere(message, elsewhere, nobodyWaits, UNSTORED);
  }

  /**
   * Whether the message can be answered now: its answer waits for no other broker, and no earlier message of this
   * publisher to this topic is on its way.
   */
  #mayPass({ acks }: LinkToClient, { qos }: PublishPacket, { shard, elsewhere }: Audience): boolean {
    return (elsewhere === undefined || qos === 0) && (acks.isClear || !this.log.isBusy(shard));
  }

  /** Whether the message has to be stored. Most messages need not: no durable session wants them. */
  #needsStorage(qos: QoS, { kind }: Audience): boolean {
    return kind === 'stream' || (qos > 0 && (kind === 'durable' || !this.#deps.ownership.isCertain));
  }

  /** Holds the publisher back while more waits than storage takes. */
  #slowDown(link: LinkToClient, { shard }: Audience, { retain }: PublishPacket): void {
    this.log.backlogOf(shard).holdIfFull(link);
    if (retain) this.#deps.retained.backlog.holdIfFull(link);
  }

  /** A message of the broker itself or of code around it. */
  publishLocal(message: LocalMessage): Promise<void> {
    this.received++;
    if (message.topicName.startsWith('$SYS/')) this.readings++;
    this.#deps.ownership.refresh();
    const nowMs = this.#deps.clock.wallTime();
    const { topicName, payload, qos, retain, properties, messageExpiryInterval } = message;
    const expiresAtMs = messageExpiryInterval === undefined ? undefined : nowMs + messageExpiryInterval * 1000;
    const fields = { topicName, payload, qos, retain, properties, publisherId: '', publishedAtMs: nowMs, expiresAtMs };
    return this.#publishAndWait(new OutgoingMessage(fields, nowMs, 'lent'), undefined);
  }

  /** A will: counted once for this producer, also when a restart fires it again. */
  publishWill(message: Message, producer: Producer): Promise<void> {
    return this.publishOnce(new OutgoingMessage(message, message.publishedAtMs, 'own'), producer);
  }

  /** A message that a message shard takes once, however often it is tried. */
  publishOnce(message: OutgoingMessage, producer: Producer): Promise<void> {
    this.#deps.ownership.refresh();
    return this.#publishAndWait(message, producer);
  }

  #publishAndWait(message: OutgoingMessage, producer: Producer | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const { dispatcher, live } = this.#deps;
      const match = dispatcher.match(message.topicName);
      if (live.isOn) live.count(message, dispatcher.audience(match));
      this.#publish(
        new PendingPublish(message, { waiter: { resolve, reject }, producerId: producer?.id }),
        { match, mustFollow: true },
        producer,
      );
    });
  }

  /**
   * Hands a stored message to the receivers that do not read the log, unless they have it. Resolves when they have it,
   * with `some` when not all were reached.
   */
  dispatchAgain(message: OutgoingMessage, place: StoredAt): Promise<PendingPublish['reached']> {
    return new Promise((settle, reject) => {
      const resolve = () => settle(publication.reached);
      const publication = new PendingPublish(message, { waiter: { resolve, reject }, producerId: idOfPlace(place) });
      publication.at = place;
      if (this.log.isBusy(place.shard)) this.#enqueueBehind(place.shard, publication);
      else {
        this.settlement.begin(publication);
        this.onReleased(publication);
      }
    });
  }

  #publish(publication: PendingPublish, matched: MatchedPublish, producer?: Producer): void {
    this.settlement.begin(publication); // it is answered when this has found out what it waits for
    const isRefused =
      isRefusedToo(publication) || (publication.message.retain && !this.#retain(publication, this.#deps.retained));
    const isDelivered = producer !== undefined && this.#deliveredUnstored.has(producer);
    if (!isRefused && !isDelivered) this.#storeOrDispatch(publication, matched, producer);
    this.settlement.end(publication);
  }

  #storeOrDispatch(publication: PendingPublish, { match, mustFollow }: MatchedPublish, producer?: Producer): void {
    const { message } = publication;
    const { dispatcher } = this.#deps;
    const audience = dispatcher.audience(match);
    const { shard, elsewhere } = audience;
    const isStored = this.#needsStorage(message.qos, audience) || mustBeKnown(publication);
    if (producer !== undefined && !isStored) this.#deliveredUnstored.add(producer);
    if (isStored) this.#store(publication, shard, producer);
    else if (mustFollow && this.log.isBusy(shard))
      this.#enqueueBehind(shard, publication); // it must not overtake what its publisher sent before
    else {
      if (!match.isEmpty || dispatcher.hasListeners()) this.#dispatch(publication, match, 'all');
      else if (!message.retain && elsewhere === undefined) publication.answer = ReasonCode.noMatchingSubscribers;
      if (elsewhere !== undefined) this.#sendToBrokers(publication, elsewhere);
    }
  }

  /** False when the message is refused because no more can be retained. */
  #retain(publication: PendingPublish, retained: RetainedStore): boolean {
    const { message } = publication;
    message.own();
    message.stamp(retained.timeOfNext(message));
    if (message.publisherId === '' && message.topicName.startsWith('$SYS/')) {
      retained.show(message); // a reading of the broker
      return true;
    }
    const isFull = retained.admits(message) === 'full'; // counted there
    if (isFull && message.qos > 0 && publication.acks?.version === 5) {
      publication.answer = ReasonCode.quotaExceeded;
      return false;
    }
    const isKept = isFull ? retained.removeOlder(message) : retained.keep(message, () => this.onOverdue(publication));
    this.settlement.waitFor(publication, isKept);
    return true;
  }

  #store(publication: PendingPublish, shard: number, producer: Producer | undefined): void {
    const { message, session, packetId } = publication;
    if (!message.retain) message.stamp(this.#deps.clock.wallTime()); // one that is retained has its time
    this.settlement.begin(publication);
    // Only a durable publisher comes back with the same packet id after a restart.
    const origin =
      message.qos === 2 && session?.lifetime === 'durable' ? { packetId, sessionEpoch: session.epoch } : undefined;
    const payload = encodeStoredMessage(message, origin);
    message.ownFrom(payload);
    const record = { payload };
    if (producer === undefined) this.log.enqueue(shard, record, publication);
    else this.log.enqueueOnce(shard, record, { publication, producer });
  }

  #enqueueBehind(shard: number, publication: PendingPublish): void {
    publication.message.own();
    this.settlement.begin(publication);
    this.log.enqueueBehind(shard, publication, publication.message.heldBytes);
  }

  // Called by the appender with the outcome for a message.

  onStored(publication: PendingPublish, shard: number, offset: number, handOut: 'now' | 'later'): void {
    assert(publication.at === undefined, 'a message lies in one place');
    const { message } = publication;
    const place = { shard, offset };
    publication.at = mustBeKnown(publication) ? { shard, offset, publishedAtMs: message.publishedAtMs } : place;
    this.stored++;
    this.storedBytes += message.payload.length;
    this.#dispatchLater(publication, handOut === 'now' ? 'all' : 'direct');
    if (handOut === 'now') this.#deps.onHandedOut(message, place);
    this.#sendToBrokers(publication);
    this.settlement.end(publication);
  }

  onRepeated(publication: PendingPublish, shard: number, offset: number): void {
    assert(publication.producerId !== undefined, 'only what counts once may have been there before');
    assert(publication.at === undefined, 'a message lies in one place');
    publication.at = { shard, offset };
    // the broker that had it stored may have had no answer, or have died before it told sessions that do not read the
    // log
    this.#dispatchLater(publication, 'direct');
    this.#sendToBrokers(publication);
    this.settlement.end(publication);
  }

  /**
   * Called when the messages before this one have gone. A message that is stored already goes to the sessions that do
   * not read the log.
   */
  onReleased(publication: PendingPublish): void {
    if (!isRefusedToo(publication)) {
      this.#dispatchLater(publication, publication.at === undefined ? 'all' : 'direct');
      this.#sendToBrokers(publication);
    }
    this.settlement.end(publication);
  }

  onFailed(publication: PendingPublish, error: unknown): void {
    assert(publication.at === undefined, 'what is stored does not fail afterwards');
    publication.failure = error; // before any other: it says whether the message may be stored
    if (publication.packetId !== 0 && publication.acks !== undefined) publication.acks.refusal ??= refusalBehind(error);
    const code = error instanceof StorageError ? error.code : 'UNKNOWN';
    this.#failures.count(code, { topic: publication.message.topicName, error: errorMessage(error) });
    this.settlement.end(publication);
  }

  /**
   * The message can be neither acknowledged nor refused, and it blocks all later responses to its publisher. A
   * disconnect tells the client, which sends it again. Only a durable session recognizes a repeated QoS 2 packet, so
   * any other client with one in flight stays connected.
   */
  onOverdue({ acks, packetId, session }: PendingPublish): void {
    if (acks === undefined || packetId === 0) return;
    if (session?.lifetime !== 'durable' && acks.length > acks.waitingQoS1) return;
    acks.disconnect(ReasonCode.implementationSpecificError, 'the storage has not confirmed a message for 30 seconds');
  }

  /**
   * Dispatches a message in a later turn than that of its packet. `direct`: sessions that read the log have it from
   * there.
   */
  #dispatchLater(publication: PendingPublish, to: 'all' | 'direct'): void {
    const { message, acks, at } = publication;
    const { dispatcher, queueBudget, clock, stats, handedOut } = this.#deps;
    if (to === 'direct' && at !== undefined) handedOut.noteEnd({ shard: at.shard, offset: at.offset + 1 });
    if (message.expiresAtMs !== undefined && !isInTime(message, clock.wallTime(), stats)) return; // storage took long
    this.#dispatch(publication, dispatcher.match(message.topicName), to);
    if (queueBudget.isTight && acks !== undefined) queueBudget.holdIfTight(acks.publisher, message);
  }

  #dispatch(publication: PendingPublish, match: SessionMatch, to: 'all' | 'direct'): void {
    const { dispatcher } = this.#deps;
    const { message, at, producerId } = publication;
    const isRepeated = this.#isRepetition(producerId);
    if (to === 'all' && !isRepeated) dispatcher.dispatch(message, match, at);
    else if (to === 'all' && at !== undefined) dispatcher.dispatchBy('log', message, match, { at });
    else if (to === 'direct' && !isRepeated)
      dispatcher.dispatchBy('direct', message, match, { at: readAt(publication) });
  }

  /** Whether those who do not read the log have the message from before; and remembers it, so it is asked once. */
  #isRepetition(producerId: string | undefined): boolean {
    return producerId !== undefined && this.#once.remember(producerId) === 'again';
  }

  /**
   * Subscribers on other brokers get it from here where they do not read it from the log: it is answered when they have
   * it.
   */
  #sendToBrokers(publication: PendingPublish, elsewhere = this.#brokersWanting(publication)): void {
    const { message } = publication;
    if (elsewhere === undefined) return;
    this.settlement.begin(publication);
    this.awaitsOthers++;
    const onSettled = (outcome: FrameOutcome) => {
      if (outcome === 'unheard') publication.reached = 'some';
      this.awaitsOthers--;
      assert(this.awaitsOthers >= 0, 'others say once that they have a message');
      this.settlement.end(publication);
    };
    const producerId = publication.producerId ?? repeatableAs(publication);
    this.sentElsewhere += sendElsewhere(message, elsewhere, onSettled, { at: readAt(publication), producerId });
    const publisher = publication.acks?.publisher;
    if (publisher !== undefined) for (const peer of elsewhere.live) peer.holdIfBehind(publisher);
  }

  #brokersWanting({ message }: PendingPublish): BrokersWanting | undefined {
    const { dispatcher } = this.#deps;
    return dispatcher.audience(dispatcher.match(message.topicName)).elsewhere;
  }

  // Called for messages that other brokers publish.

  /**
   * A message that a client of another broker has published, for those here who do not read it from the log. A view,
   * valid in this turn.
   */
  onElsewhere(stored: Buffer, from: FromElsewhere): void {
    if (this.#isRepetition(from.producerId)) return;
    const { dispatcher, clock, stats, handedOut, queueBudget } = this.#deps;
    if (from.at !== undefined) handedOut.noteEnd({ shard: from.at.shard, offset: from.at.offset + 1 });
    const sent = new StoredMessage(stored);
    const nowMs = sent.expiresAtMs === undefined ? 0 : clock.wallTime(); // most messages never expire
    const message = new OutgoingMessage(sent, nowMs, 'chunk');
    const match = dispatcher.match(message.topicName);
    if (!isInTime(message, nowMs, stats)) return;
    if (message.retain) this.#deps.retained.noteComing(message);
    queueBudget.arriving = 'from afar';
    if (message.qos === 0) dispatcher.dispatch(message, match);
    else dispatcher.dispatchBy('direct', message, match, from);
    queueBudget.arriving = 'from here';
    if (queueBudget.isTight) queueBudget.holdIfTight(from.sender.publishers.of(message.publisherId), message);
  }

  /** A shard holds more than this broker has appended: up to `end`, exclusive. */
  onGrown(shard: number, end: number): void {
    if (end > this.#deps.handedOut.endOf(shard)) this.#follower.onGrown({ shard, offset: end });
  }

  /** A message that others have stored, or this broker behind one of theirs. */
  #onRead(message: OutgoingMessage, place: StoredAt, nowMs: number): void {
    const { dispatcher, stats, retained, onHandedOut } = this.#deps;
    if (message.retain) retained.noteComing(message);
    if (message.qos > 0 && isInTime(message, nowMs, stats))
      dispatcher.dispatchBy('log', message, dispatcher.match(message.topicName), { at: place });
    onHandedOut(message, place);
  }

  /**
   * A boundary for each message shard. Messages that this broker has appended lie below it when their places are known,
   * and above it otherwise. What was handed out may end elsewhere, because other brokers append as well.
   */
  settledEnds(): number[] {
    const { log } = this;
    const ends = this.#deps.handedOut.ends();
    return ends.map((end, shard) => (log.isBusy(shard) ? log.endOf(shard) : Math.max(log.endOf(shard), end)));
  }

  /** Ends reading the log; messages that were appended are still settled. */
  close(): void {
    this.#follower.close();
  }
}

/**
 * The place where sessions read the message. A message of QoS 0 may lie in a stream, and comes to them without that.
 */
function readAt({ message, at }: PendingPublish): StoredAt | undefined {
  return message.qos === 0 ? undefined : at;
}

/** A packet that its client may send again to another broker, which finds its message in the log. */
function repeatableAs({ at, qos, session }: PendingPublish): string | undefined {
  return at !== undefined && qos === 2 && session?.lifetime === 'durable' ? idOfPlace(at) : undefined;
}

/**
 * A retained message that its client sends again when it could not be retained: it must be known then, or those who are
 * connected get it a second time.
 */
function mustBeKnown({ message, session }: PendingPublish): boolean {
  return message.retain && message.qos === 2 && session?.lifetime === 'durable';
}

/**
 * Whether the message follows a refused one of this client, which may not have heard of the refusal. A message of QoS 0
 * is never refused for that: nothing is promised of it, and the client does not send it again.
 */
function isRefusedToo(publication: PendingPublish): boolean {
  const { packetId, acks } = publication;
  if (packetId === 0 || acks?.refusal === undefined) return false;
  publication.failure = acks.refusal;
  return true;
}

/** Settles a message of QoS 0, which needs no answer. */
const nobodyWaits = () => {};
const UNSTORED = { at: undefined } as const;

/** A QoS 2 packet whose message lies nowhere. */
const RECEIVED = { kind: 'received', at: undefined } as const;

/** The time is asked for when it matters: a message that is neither stored nor expires needs none. */
export function messageOf(link: LinkToClient, packet: PublishPacket, clock: Clock): OutgoingMessage {
  const { topicName, payload, qos, retain, properties } = packet;
  const seconds = properties?.messageExpiryInterval;
  const nowMs = seconds === undefined ? 0 : clock.wallTime();
  const expiresAtMs = seconds === undefined ? undefined : nowMs + seconds * 1000;
  const { clientId: publisherId } = link.session;
  const fields = { topicName, payload, qos, retain, properties, publisherId, publishedAtMs: nowMs, expiresAtMs };
  return new OutgoingMessage(fields, nowMs, 'chunk', packet);
}
