// Delayed PUBLISH: `$delayed/<seconds>/<topic>` is kept now and published to <topic> when the seconds have passed.
//
// Invariants:
//   - A QoS 1 or 2 message is acknowledged when it is kept (delayed-store.ts), and is then published, also when the
//     broker was restarted in between; one that came due while it was down, at once when it is back.
//   - Firing survives a crash in its middle. A QoS 1 or 2 message is published with a producer of its own and removed
//     after that: a message shard takes it once, so every durable session gets it once; a client whose session ended
//     with its connection has lost that connection in the crash. A QoS 0 message is removed first: at most once.
//   - When the message is due, it is what a message published in that moment would be: Message Expiry Interval begins
//     then, and who subscribed meanwhile gets it. RETAIN retains it then, unless a newer message was retained on the
//     topic after it came due: a repetition, or a late start, must not put an older state over a newer one.
//   - The messages of one topic are published in their order. One that cannot be published is tried again with those
//     behind it, and messages of other topics do not wait for it.
//   - Permission for the final topic is asked when the message is accepted, and again when it is due: it may have gone
//     meanwhile.
//   - A QoS 2 packet that is sent again before PUBREL is the same message, also after a restart (publish-path.ts), and
//     also when it was published and removed meanwhile: the session log has its packet id before it goes.
//   - Of several brokers each accepts messages, and one publishes what is due (DelayedDuty). Another one that takes its
//     place may publish a message again: nobody gets it twice (PublishPath.publishOnce). It cannot ask who has the
//     publisher's session, so that broker notes the packet id at once. It may die before it has: what was published
//     leaves a mark (published-mark.ts) until the packet is noted, or its sessions are taken over.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { LimitedLog } from '@robustmq/stdx/limited-log';
import type { Logger } from '@robustmq/stdx/logger';
import type { Producer } from '@robustmq/storage-adapter';
import type { CurrentRights } from '../access/current-rights.js';
import type { DeliveryStats } from '../delivery/delivery-stats.js';
import type { LocalMessage } from '../delivery/local-message.js';
import type { PendingAck } from '../delivery/pending-ack.js';
import { DELAYED_SHARD } from '../delivery/session-delivery.js';
import { SESSION_OPTIONS } from '../limits/option-tables.js';
import { reasonOfFailure } from '../log/failure-reason.js';
import { mayBeDone } from '../log/lost-append.js';
import type { StoredAt } from '../log/stored-at.js';
import type { PacketOrigin, StoredMessage } from '../log/stored-message.js';
import { MqttError } from '../protocol/errors.js';
import type { Message } from '../protocol/message.js';
import { OutgoingMessage } from '../protocol/outgoing-message.js';
import type { PublishPacket } from '../protocol/packets.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { PublishPath } from '../publish/publish-path.js';
import type { RetainedStore } from '../retained/retained-store.js';
import type { LinkToClient } from '../session/session.js';
import { acceptorOf, type DelayedEntry, type DelayedStore, type PublishedMark } from './delayed-store.js';
import { HeldTopics } from './held-topics.js';

export interface DelayedPublisherDeps {
  readonly store: DelayedStore;
  readonly rights: CurrentRights;
  readonly retained: RetainedStore;
  readonly publishPath: PublishPath;
  readonly stats: DeliveryStats;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly tenant: string;
}

/** The part of one broker in publishing delayed messages, where several brokers serve. */
export interface DelayedDuty {
  /** The epoch of this broker. */
  readonly epoch: number;
  /** Whether this broker publishes messages that are due. */
  readonly isOurs: () => boolean;
  /** Whether a certain life of a broker runs, or has left sessions that are still to be taken over. */
  readonly isRemembered: (epoch: number) => boolean;
}

/**
 * Called before a delayed message is removed whose packet the client may send again. Resolves when a start will know
 * the packet without the message, or the client has released it.
 */
export type KeepIncoming = (clientId: string, packetId: number, at: StoredAt) => Promise<void>;

interface LateRetained {
  readonly dueAtMs: number;
  readonly retainedAtMs: number;
}

type Read = Awaited<ReturnType<DelayedStore['read']>>;

interface Due {
  readonly entry: DelayedEntry;
  readonly read: PromiseSettledResult<Read>;
}

/** Fired together: enough for a group commit, few enough that a burst is no burst of memory. */
const FIRED_TOGETHER = 256;
assert(FIRED_TOGETHER < SESSION_OPTIONS.appendingMessagesMax.standard, 'what is due together holds no publisher back');
const RETRY_MS = 1000;
/** The wall clock may be set forward, so it is looked at again. */
const LOOK_AGAIN_MS = 60_000;

export class DelayedPublisher {
  readonly #deps: DelayedPublisherDeps;
  readonly #refusals: LimitedLog;
  #timer: Timer | undefined;
  /** When the timer is to fire. */
  #armedForMs = Number.POSITIVE_INFINITY;
  /** By topic, the last message that was published late and is retained, and the last one on its way to be. */
  readonly #lateRetained = new Map<string, LateRetained>();
  readonly #lateComing = new Map<string, LateRetained>();
  #firing: Promise<void> | undefined;
  readonly #held = new HeldTopics();
  /** Removals of published messages, which go on while the next messages are published. */
  #removals: Promise<void>[] = [];
  readonly #failures: LimitedLog;
  readonly #unkept: LimitedLog;
  readonly #forgotten: LimitedLog;
  #state: 'new' | 'open' | 'closed' = 'new';
  readonly #producers = new WeakMap<DelayedEntry, Producer>();
  /** Published, and not removed yet because storage failed: not published again by this process. */
  readonly #published = new WeakSet<DelayedEntry>();
  /** Keys of QoS 2 messages that were accepted here, and whose packets are not noted yet. As many as may wait. */
  readonly #unnoted = new Set<string>();
  #keepIncoming: KeepIncoming = () => Promise.resolve();
  #duty: DelayedDuty | undefined;
  fired = 0;

  constructor(deps: DelayedPublisherDeps) {
    this.#deps = deps;
    this.#refusals = new LimitedLog(deps.clock, deps.logger, { level: 'warn' });
    this.#failures = new LimitedLog(deps.clock, deps.logger, { level: 'warn' });
    this.#unkept = new LimitedLog(deps.clock, deps.logger, { level: 'error' });
    this.#forgotten = new LimitedLog(deps.clock, deps.logger, { level: 'warn', linesMax: 1 });
  }

  /** Sessions are back: what came due meanwhile may be published. `duty`: other brokers delay messages, too. */
  start(keepIncoming: KeepIncoming, duty?: DelayedDuty): void {
    assert(this.#state === 'new', 'sessions are back once');
    this.#keepIncoming = keepIncoming;
    this.#duty = duty;
    this.#state = 'open';
    this.#dropMarks();
    if (duty !== undefined) this.#deps.store.follow(duty.epoch, () => this.look());
    this.#arm();
  }

  /** Called when more messages may be due, or when it may be this broker's part to publish them. */
  look(): void {
    this.#dropMarks();
    if ((this.#deps.store.nextDueAtMs ?? Number.POSITIVE_INFINITY) < this.#armedForMs) this.#arm();
  }

  /** A PUBLISH of a client that may publish to the final topic, which the packet names. */
  receive(link: LinkToClient, packet: PublishPacket, delaySeconds: number): void {
    assert(delaySeconds > 0, 'what is due now goes another way');
    const { store } = this.#deps;
    const { packetId, qos } = packet;
    assert(qos === 0 || packetId > 0, 'a packet that is answered has an id');
    const { session } = link;
    const publisher = { publisherId: session.clientId, publisherName: link.port.username };
    const message = this.#messageOf(packet, { delaySeconds, publisher });
    if (store.admits(message) === 'full') {
      if (qos !== 0) link.acks.refuse({ packetId, qos }, ReasonCode.quotaExceeded, 'no more delayed messages are kept');
      return; // one of QoS 0 is counted and logged by the store
    }
    // a packet that is sent again is known by it
    const origin = qos === 2 && session.lifetime === 'durable' ? { packetId, sessionEpoch: session.epoch } : undefined;
    const key = store.nextKey;
    const isKept = this.#keep(message, origin);
    store.backlog.holdIfFull(link);
    if (qos === 0) {
      isKept.catch((error: unknown) => this.#notKept(message, error));
      return;
    }
    const ack: PendingAck = { packetId, qos, answer: undefined, acks: link.acks };
    if (qos === 2) session.incoming.set(packetId, { kind: 'storing', ack });
    if (origin !== undefined && this.#duty !== undefined) this.#awaitNote(key);
    link.acks.push(ack);
    isKept.then(
      (at) => {
        if (qos === 2 && session.incoming.isStoring(ack))
          session.incoming.set(packetId, { kind: 'received', at: origin && at });
        else ack.onForgottenStored?.(at);
        if (origin === undefined || this.#duty === undefined) this.#answer(ack);
        else void this.#noteAndAnswer(ack, { clientId: session.clientId, at, key });
      },
      (error: unknown) => {
        this.#notKept(message, error);
        if (qos === 2 && session.incoming.isStoring(ack)) session.incoming.take(packetId);
        if (origin !== undefined && mayBeDone(error)) {
          // The key stays: when the message is published after all, it leaves a mark, and its packet is known. PUBREC
          // would free the packet id.
          ack.acks?.disconnect(reasonOfFailure(error));
          return;
        }
        this.#unnoted.delete(key);
        ack.acks?.fail(ack, reasonOfFailure(error));
      },
    );
  }

  /**
   * Remembers a message until its packet is noted. A message may stay here if its append had no answer, or its packet
   * could not be noted: the oldest goes for the next.
   */
  #awaitNote(key: string): void {
    const { messagesMax } = this.#deps.store;
    assert(messagesMax > 0, 'a message was admitted');
    const { done, value: oldest } = this.#unnoted.keys().next();
    if (this.#unnoted.size >= messagesMax && done !== true) {
      this.#unnoted.delete(oldest);
      this.#forgotten.say(
        { messagesMax },
        'the packets of so many delayed messages of QoS 2 could not be noted that the oldest is forgotten: if its client sends it again at another broker, it may be published twice. Look at the errors of storage',
      );
    }
    this.#unnoted.add(key);
    assert(this.#unnoted.size <= messagesMax, 'as many packets wait to be noted as messages may wait');
  }

  #answer(ack: PendingAck): void {
    assert(ack.answer === undefined, 'a delayed message is answered once');
    ack.answer = ReasonCode.success; // it is kept
    ack.acks?.release();
  }

  async #noteAndAnswer(
    ack: PendingAck,
    { clientId, at, key }: { readonly clientId: string; readonly at: StoredAt; readonly key: string },
  ): Promise<void> {
    try {
      await this.#keepIncoming(clientId, ack.packetId, at);
      this.#unnoted.delete(key);
      this.#dropMarks();
      this.#answer(ack);
    } catch {
      // reported by the session log; the packet comes again, and is known
      ack.acks?.disconnect(ReasonCode.unspecifiedError);
    }
  }

  /**
   * Delays a message that code of this process publishes. Resolves when it is kept. Errors: QUOTA_EXCEEDED,
   * StorageError.
   */
  async publishLocal(message: LocalMessage, delaySeconds: number): Promise<void> {
    const { messageExpiryInterval, properties } = message;
    const expiry = messageExpiryInterval === undefined ? {} : { messageExpiryInterval };
    const fields = { ...message, properties: { ...properties, ...expiry } };
    const delayed = this.#messageOf(fields, { delaySeconds, publisher: { publisherId: '' } });
    if (this.#deps.store.admits(delayed) === 'full')
      throw new MqttError(
        'QUOTA_EXCEEDED',
        'no more delayed messages are kept: wait until some are due, or raise the limit',
      );
    await this.#keep(delayed, undefined);
  }

  /** Ends publishing; waiting messages stay in storage. */
  async close(): Promise<void> {
    this.#state = 'closed';
    this.#timer?.cancel();
    this.#deps.store.unfollow();
    await this.#firing;
    assert(this.#firing === undefined, 'nothing is published when this has closed');
    await this.#deps.store.quiet();
  }

  async #keep(message: Message, origin: PacketOrigin | undefined): Promise<StoredAt> {
    const place = await this.#deps.store.keep(message, origin);
    this.look(); // it may be due before all others
    return place;
  }

  #messageOf(
    {
      topicName,
      payload,
      qos,
      retain,
      properties: given,
    }: Pick<PublishPacket, 'topicName' | 'payload' | 'qos' | 'retain' | 'properties'>,
    {
      delaySeconds,
      publisher,
    }: {
      readonly delaySeconds: number;
      readonly publisher: Pick<Message, 'publisherId' | 'publisherName'>;
    },
  ): Message {
    const dueAtMs = this.#deps.clock.wallTime() + delaySeconds * 1000;
    const { messageExpiryInterval, topicAlias: _, ...properties } = given ?? {};
    // its lifetime begins when it is due
    const expiresAtMs = messageExpiryInterval === undefined ? undefined : dueAtMs + messageExpiryInterval * 1000;
    return { topicName, payload, qos, retain, properties, ...publisher, publishedAtMs: dueAtMs, expiresAtMs };
  }

  /** Logs a message that could not be kept. At QoS 1 and 2 its publisher gets no success, and sends it again. */
  #notKept({ topicName, qos }: Message, error: unknown): void {
    const advice = qos > 0 ? ': its client is to send it again' : '';
    this.#unkept.say(
      { topic: topicName, qos, error: errorMessage(error) },
      mayBeDone(error)
        ? `nobody knows whether a delayed message was stored${advice}`
        : `a delayed message was not stored${advice}`,
    );
  }

  #arm(): void {
    const { store, clock } = this.#deps;
    if (this.#state !== 'open' || this.#firing !== undefined) return;
    this.#timer?.cancel();
    const isOurs = this.#duty?.isOurs() !== false;
    if (!isOurs) this.#release(Number.POSITIVE_INFINITY); // when it is ours again they are due
    const dueAtMs = isOurs ? (store.nextDueAtMs ?? Number.POSITIVE_INFINITY) : Number.POSITIVE_INFINITY;
    this.#armedForMs = dueAtMs;
    const delayMs = Math.min(dueAtMs - clock.wallTime(), this.#held.nextAtMs - clock.now());
    if (delayMs < Number.POSITIVE_INFINITY)
      this.#timer = clock.setTimer(Math.min(delayMs, LOOK_AGAIN_MS), () => this.#onDue());
  }

  #release(nowMs: number): void {
    for (const entry of this.#held.release(nowMs)) this.#deps.store.putBack(entry);
  }

  #onDue(): void {
    assert(this.#firing === undefined, 'what is due is published by one run at a time');
    this.#firing = this.#fireDue().then(() => {
      this.#firing = undefined;
      this.#arm(); // the wall clock may have gone back: then the timer is set again, and nothing was due
    });
  }

  async #fireDue(): Promise<void> {
    const { store, clock } = this.#deps;
    while (this.#state === 'open' && this.#duty?.isOurs() !== false) {
      this.#release(clock.now());
      const taken = store.takeDue(clock.wallTime(), FIRED_TOGETHER);
      if (taken.length === 0) {
        if (this.#held.isEmpty) this.#lateRetained.clear();
        return;
      }
      const due = taken.filter((entry) => !this.#held.takes(entry));
      const read = await Promise.allSettled(due.map((entry) => store.read(entry)));
      const nowMs = clock.wallTime();
      // Other clients may have retained on a topic since its message came due.
      if (this.#duty !== undefined && read.some((one) => (retainedIn(one)?.publishedAtMs ?? nowMs) < nowMs))
        await this.#deps.retained.settledSoon();
      const byTopic = new Map<number, Due[]>();
      for (const [i, entry] of due.entries()) {
        const ofTopic = byTopic.get(entry.topicHash) ?? [];
        byTopic.set(entry.topicHash, ofTopic);
        ofTopic.push({ entry, read: at(read, i) });
      }
      await Promise.all([...byTopic.values()].map((ofTopic) => this.#fireInOrder(ofTopic)));
      await Promise.all(this.#removals.splice(0));
    }
  }

  /**
   * Publishes messages of one topic in their order. While storage is away all wait behind the first; otherwise they
   * need not wait for each other. But a message of QoS 0 is removed before it is published, and later ones must not
   * overtake it meanwhile.
   */
  async #fireInOrder(ofTopic: readonly Due[]): Promise<void> {
    const underWay: Promise<void>[] = [];
    for (const [i, one] of ofTopic.entries()) {
      const fired = this.#fireOrHold(one);
      underWay.push(fired);
      const next = ofTopic[i + 1];
      if (i === 0 || (isQoS0(one) && next !== undefined && !isQoS0(next))) await fired;
    }
    await Promise.all(underWay);
  }

  async #fireOrHold({ entry, read }: Due): Promise<void> {
    if (this.#state === 'closed' || this.#held.takes(entry)) return; // it stays in storage
    try {
      if (read.status === 'rejected') throw read.reason;
      await this.#fire(entry, read.value);
    } catch (error) {
      this.#tryAgain(entry, error);
    }
  }

  #tryAgain(entry: DelayedEntry, error: unknown): void {
    this.#held.hold(entry, this.#deps.clock.now() + RETRY_MS);
    this.#failures.say({ error: errorMessage(error) }, 'delayed messages could not be published; trying again');
  }

  /** Publishes a message that is due, and has it removed. May be repeated after any failure. */
  async #fire(entry: DelayedEntry, read: Read): Promise<void> {
    const { publishPath, stats, clock, tenant } = this.#deps;
    if (read === 'gone' && this.#duty !== undefined) return; // it was published, and a mark may stand there
    const message = typeof read === 'object' ? read : undefined;
    if (message === undefined || this.#published.has(entry) || !this.#mayStillPublish(message)) {
      await this.#remove(entry, message);
      return;
    }
    const nowMs = clock.wallTime();
    const isExpired = message.expiresAtMs !== undefined && message.expiresAtMs <= nowMs;
    const { topicName, payload, qos, properties, publisherId, expiresAtMs } = message;
    if (qos === 0 || isExpired) await this.#remove(entry, message);
    if (isExpired) stats.drop('expired', { topic: topicName });
    else {
      const retain = message.retain && this.#isNewest(message); // asked last: a newer one may have come meanwhile
      const fields = { topicName, payload, qos, retain, properties, publisherId, expiresAtMs, publishedAtMs: nowMs };
      const due = new OutgoingMessage(fields, nowMs, 'chunk');
      const isOut = publishPath.publishOnce(due, this.#producerOf(entry, tenant));
      if (retain) this.#noteRetained(message, due.publishedAtMs, isOut);
      await (qos === 0 ? isOut.catch((error: unknown) => this.#notRepeated(message, error)) : isOut);
      this.#published.add(entry);
      this.fired++;
    }
    if (qos > 0 && !isExpired)
      this.#removals.push(this.#remove(entry, message).catch((error: unknown) => this.#tryAgain(entry, error)));
  }

  #notRepeated({ topicName }: StoredMessage, error: unknown): void {
    this.#unkept.say(
      { topic: topicName, error: errorMessage(error) },
      'publishing a delayed message of QoS 0 failed: it has left its store, and is not tried again',
    );
  }

  /**
   * Whether the message is the newest of its topic. A change after it came due is newer, unless that was a late message
   * which came due before it.
   */
  #isNewest({ topicName, publishedAtMs: dueAtMs }: StoredMessage): boolean {
    const changedAtMs = this.#deps.retained.lastChangeMs(topicName);
    if (changedAtMs === undefined || changedAtMs <= dueAtMs) return true;
    return [this.#lateComing.get(topicName), this.#lateRetained.get(topicName)].some(
      (late) => late !== undefined && late.dueAtMs <= dueAtMs && late.retainedAtMs === changedAtMs,
    );
  }

  /** Notes that a late message is retained. The next message of its topic may need that before it is kept. */
  #noteRetained(
    { topicName, publishedAtMs: dueAtMs }: StoredMessage,
    retainedAtMs: number,
    isOut: Promise<void>,
  ): void {
    const late = { dueAtMs, retainedAtMs };
    this.#lateComing.set(topicName, late);
    const onSettled = () => {
      if (this.#lateComing.get(topicName) === late) this.#lateComing.delete(topicName);
      if (this.#deps.retained.changedAtMs(topicName) === retainedAtMs) this.#lateRetained.set(topicName, late);
    };
    isOut.then(onSettled, onSettled);
  }

  /**
   * The producer of a message, one for all attempts: publishPath knows by it what went out although it could not be
   * retained.
   */
  #producerOf(entry: DelayedEntry, tenant: string): Producer {
    const known = this.#producers.get(entry);
    if (known !== undefined) return known;
    const producer = { id: `mqtt/${tenant}/delayed/${entry.key}`, epoch: 0, sequence: 0 };
    this.#producers.set(entry, producer);
    return producer;
  }

  /** Checks the right to publish again: the publisher may have lost it since the message was accepted. */
  #mayStillPublish({
    topicName,
    payload,
    qos,
    retain,
    properties,
    publisherId,
    publisherName,
  }: StoredMessage): boolean {
    const { rights, stats } = this.#deps;
    if (publisherId === '') return true; // code in this process
    const who = { clientId: publisherId, username: publisherName };
    const message = { topicName, payload, qos, retain, properties };
    if (rights.mayPublish({ ...who, due: 'delayed message' }, message) === 'allow') return true;
    stats.drop('revoked', { client: publisherId, topic: topicName });
    this.#refusals.say({ ...who, topic: topicName }, 'a delayed message is not published: its client may not any more');
    return false;
  }

  /** Removes a message, and makes sure that its packet is still known if the client sends it again. */
  async #remove(entry: DelayedEntry, message: StoredMessage | undefined): Promise<void> {
    const { store } = this.#deps;
    const at = { shard: DELAYED_SHARD, offset: entry.offset };
    if (message?.origin !== undefined && this.#duty === undefined)
      await this.#keepIncoming(message.publisherId, message.origin.packetId, at);
    if (message?.origin !== undefined && this.#needsMark(entry)) await store.mark(entry, message, message.origin);
    else await store.remove(entry);
  }

  /**
   * Whether the broker that accepted the message may not have noted its packet, and what it left is still to be read.
   */
  #needsMark({ key }: Pick<PublishedMark, 'key'>): boolean {
    const acceptedBy = acceptorOf(key);
    if (acceptedBy === this.#duty?.epoch) return this.#unnoted.has(key);
    return this.#duty?.isRemembered(acceptedBy) === true;
  }

  /**
   * Removes marks. Each broker removes those of messages that it has accepted, and the broker that publishes due
   * messages those of brokers that have ended.
   */
  #dropMarks(): void {
    const { store } = this.#deps;
    if (this.#state !== 'open') return; // it is not known yet who is there
    for (const mark of store.marks) {
      const isOurs = this.#duty === undefined || mark.acceptedBy === this.#duty.epoch || this.#duty.isOurs();
      if (isOurs && !this.#needsMark(mark)) store.unmark(mark);
    }
  }
}

function isQoS0({ read }: Due): boolean {
  return read.status === 'fulfilled' && typeof read.value === 'object' && read.value.qos === 0;
}

/** The message, if it is to be retained. */
function retainedIn(read: PromiseSettledResult<Read>): StoredMessage | undefined {
  return read.status === 'fulfilled' && typeof read.value === 'object' && read.value.retain ? read.value : undefined;
}
