// Delivers messages to a clean session.
//
// No state outlives the connection, so only the packet ids of in-flight messages are tracked. Messages that exceed the
// send window go into a bounded per-session queue (subscriber-queue.ts), so that a slow client does not delay
// publishers for long.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { expiryNow, type OutgoingMessage } from '../../protocol/outgoing-message.js';
import { isFailure, ReasonCode } from '../../protocol/reason-codes.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import {
  type Assignment,
  type DeliveryLink,
  type DirectOutcome,
  type MessageCopy,
  type OfferOutcome,
  type QueueContents,
  type QueueEnd,
  rejectionOf,
  type SessionDelivery,
  type SubscriptionGrant,
} from './delivery-interfaces.js';
import { lowerQoS } from './effective-qos.js';
import { InflightAllowance, type InflightMemory, isLate, keptBytesOf } from './inflight-allowance.js';
import { checkExpiry } from './message-expiry.js';
import { PacketIdState, PacketIdTable } from './packet-id-table.js';
import { type Handshakes, outcomeOf, type Sending, sendPublish } from './send-publish.js';
import { SendWindow, sendPubrel, sendPubrelForUnknown } from './send-window.js';
import { SubscriberQueue, type SubscriberQueueDeps } from './subscriber-queue.js';

export interface CleanSessionDeliveryDeps<Session> extends SubscriberQueueDeps {
  readonly options: SubscriberQueueDeps['options'] & { readonly inflightMax: number };
  readonly clock: Clock;
  readonly inflightMemory: InflightMemory;
  /** Called when the session has capacity again, so that retained messages and share groups can resume. */
  readonly onCapacity: (session: Session) => void;
}

/** From this share of its limit on, a queue gets all but one in `period` turns, so that it does not overflow. */
const LONG_QUEUE = { usage: 0.5, period: 16 } as const;

interface Waiting extends Sending {
  /** The share group assignment. Undefined for a non-shared subscription. */
  readonly assignment: Assignment | undefined;
}

export class CleanSessionDelivery<Session extends { readonly clientId: string }>
  implements SessionDelivery, Handshakes<Waiting>
{
  readonly #session: Session;
  readonly #deps: CleanSessionDeliveryDeps<Session>;
  readonly #window: SendWindow<PacketIdTable>;
  #link: DeliveryLink | undefined;
  #queue: SubscriberQueue<Waiting> | undefined;
  /** In-flight share group messages, by packet id. */
  #assignments: Map<number, Assignment> | undefined;
  /** Bytes of assigned messages, which stay in memory because they may be reassigned. */
  #assignedBytes = 0;
  /** Only assigned messages count toward the node's limit. Created on first use, unless the connection is late. */
  #allowance: InflightAllowance | undefined;
  /** The number of messages that have ever been queued. */
  #queued = 0;
  cleared = 0;

  /** `deps` is shared by all sessions, to keep idle connections small. */
  constructor(session: Session, deps: CleanSessionDeliveryDeps<Session>) {
    this.#session = session;
    this.#deps = deps;
    this.#window = new SendWindow(new PacketIdTable(), deps.options.inflightMax, deps.stats);
  }

  get capacity(): number {
    if (this.#link === undefined || this.#link.port.congested || this.#waiting > 0) return 0;
    return this.#window.quota;
  }

  get assignmentCapacity(): number {
    if (this.#link?.port.writeBuffer.awaitsMemory) return 0;
    const capacity = this.#assignedBytes > this.#deps.options.queuedBytesMax ? 0 : this.capacity;
    return capacity > 0 && this.#allowance?.admits() === false ? 0 : capacity;
  }

  get queue(): string {
    return this.#session.clientId;
  }

  get isHalfAssigned(): boolean {
    return this.capacity <= this.inflight + 1 || 2 * this.#assignedBytes > this.#deps.options.queuedBytesMax;
  }

  get inflight(): number {
    return this.#window.ids.inUse;
  }

  get waiting(): SessionDelivery['waiting'] {
    return { messages: this.#waiting, isFull: this.#queue?.isFull === true };
  }

  async oldestWaiting(): Promise<number | undefined> {
    return this.#queue?.peek()?.message.publishedAtMs;
  }

  contents(): QueueContents {
    const at = (index: number) => {
      const { message, terms } = this.#queue?.at(index) ?? {};
      return message && terms && { message, terms, qos: lowerQoS(message.qos, terms.qos) };
    };
    const inMemory = { length: this.#waiting, at };
    return { inflight: [], unlistedInflight: this.inflight, inMemory, unread: new Map(), grantFor: () => undefined };
  }

  /** The unacknowledged messages of share groups and replays, oldest first. */
  assignments(): Iterable<Assignment> {
    return this.#assignments?.values() ?? [];
  }

  get #waiting(): number {
    return this.#queue === undefined ? 0 : this.#queue.length;
  }

  start(link: DeliveryLink): void {
    assert(this.#link === undefined, 'the previous connection must be detached');
    assert(this.#window.ids.inUse === 0, 'a transient session must start with nothing in flight');
    this.#link = link;
    this.#window.open(link.port.receiveMaximum);
    if (isLate(this.#deps.inflightMemory)) this.#openAllowance().onLateConnection();
  }

  #openAllowance(): InflightAllowance {
    if (this.#allowance === undefined) {
      this.#allowance = new InflightAllowance(this.#deps.inflightMemory, this);
      this.#allowance.onConnected();
    }
    return this.#allowance;
  }

  leave(): void {
    this.cleared += this.#waiting;
    this.#queue?.clear();
    this.#queue = undefined;
  }

  detach(): void {
    this.#link = undefined;
    this.#allowance?.onDisconnected();
  }

  end(): void {
    this.detach();
    this.leave();
    const assignments = this.#assignments;
    this.#assignments = undefined;
    for (const [packetId, assignment] of assignments ?? []) {
      this.#allowance?.count(keptBytesOf(assignment.message), -1);
      const isReceived = this.#window.ids.stateOf(packetId) === PacketIdState.released;
      // A message that may have been received at QoS 2 must not be reassigned. [MQTT-4.8.2-5]
      if (lowerQoS(assignment.message.qos, assignment.terms.qos) === 2)
        assignment.owner.settled(assignment.at, isReceived ? undefined : { cause: 'abandoned' });
      else assignment.owner.returned(assignment);
    }
  }

  deliver(message: OutgoingMessage, terms: SubscriptionGrant): void {
    assert(message.qos > 0 && terms.qos > 0, 'an acknowledged delivery must have QoS 1 or 2');
    const link = this.#link;
    if (link === undefined || link.port.isLeaving) return;
    const sending = { message, terms, assignment: undefined };
    if (this.capacity === 0) this.#wait(sending);
    else this.#sendNow(link, sending);
  }

  deliverDirect(message: OutgoingMessage, terms: SubscriptionGrant): DirectOutcome {
    const link = this.#link;
    if (link === undefined || link.port.isLeaving) return 'full';
    const sending = { message, terms, assignment: undefined };
    if (this.capacity > 0) return this.#sendNow(link, sending) ? 'taken' : 'dropped';
    if (!this.#openQueue().hasRoomFor(message)) return 'full';
    return this.#wait(sending) ? 'taken' : 'dropped';
  }

  deliverRetained(message: OutgoingMessage, terms: SubscriptionGrant): 'taken' | 'refused' {
    const link = this.#link;
    if (link === undefined || link.port.isLeaving) return 'refused';
    const send = () => this.#sendNow(link, { message, terms, assignment: undefined });
    if (this.#window.useReserved(send)) return 'taken';
    if (this.capacity === 0) return 'refused';
    send();
    return 'taken';
  }

  setRetainedWaiting(isWaiting: boolean): void {
    if (isWaiting)
      this.#window.reserveForRetained(this.usageWith(0, 0) >= LONG_QUEUE.usage ? LONG_QUEUE.period : undefined);
    else if (this.#window.endReservation()) this.onWritable();
  }

  /** Returns false if the message exceeds a limit. */
  #sendNow({ port }: DeliveryLink, sending: Waiting): boolean {
    const { message } = sending;
    const { stats, queueBudget } = this.#deps;
    do if (port.writeBuffer.acceptsVolatile(message)) return sendPublish(port, sending, stats, this) !== 'tooLarge';
    while (queueBudget.dropForLarge(message, this.#queue));
    const { clientId } = this.#session;
    const topic = message.topicName;
    stats.onQueueFull('node_queue', { client: clientId, topic }, () => ({ clientId, topic }));
    return false;
  }

  deliverStored(message: OutgoingMessage, terms: SubscriptionGrant, _at: StoredAt): void {
    this.deliver(message, terms);
  }

  deliverAssigned(assignment: Assignment): OfferOutcome {
    const link = this.#link;
    if (link === undefined || this.assignmentCapacity === 0) return 'refused';
    const { message, terms, at } = assignment;
    if (at !== undefined && !link.port.writeBuffer.admitsStored(message, at)) return 'refused';
    assert(lowerQoS(message.qos, terms.qos) !== 0, 'an assignment must have QoS 1 or 2');
    this.#deps.queueBudget.copier.own(message, this); // may be reassigned later
    return outcomeOf(assignment, sendPublish(link.port, { message, terms, assignment }, this.#deps.stats, this));
  }

  ownTightly(): void {
    for (const { message } of this.assignments()) message.ownTightly();
  }

  beginHandshake({ message, assignment }: Waiting, qos: 1 | 2): number {
    const packetId = this.#window.begin(qos);
    if (assignment !== undefined) {
      this.#assignments ??= new Map();
      this.#assignments.set(packetId, assignment);
      this.#assignedBytes += message.heldBytes;
      this.#openAllowance().count(keptBytesOf(assignment.message), 1);
    }
    return packetId;
  }

  queueEnd(): QueueEnd {
    return [this.#queued];
  }

  hasSent([end = 0]: QueueEnd): boolean {
    return this.#queued - this.#waiting >= end;
  }

  unsentTopics(): { queued: string[] } {
    return { queued: Array.from({ length: this.#waiting }, (_, i) => this.#queue?.at(i)?.message.topicName ?? '') };
  }

  usageWith(messages: number, bytes: number): number {
    const { queuedMessagesMax, queuedBytesMax } = this.#deps.options;
    return Math.max(
      (this.#waiting + messages) / queuedMessagesMax,
      ((this.#queue?.bytes ?? 0) + bytes) / queuedBytesMax,
    );
  }

  revoke(mayRead: (topicName: string) => boolean): void {
    const dropped = this.#queue?.retainWhere(({ message }) => mayRead(message.topicName)) ?? 0;
    if (dropped > 0) this.#deps.stats.onRevoked(this.#session.clientId, { client: this.#session.clientId }, dropped);
  }

  copies(): Iterable<MessageCopy> {
    return this.assignments();
  }

  dropQueued(matches: (message: OutgoingMessage) => boolean): number {
    return this.#queue?.retainWhere(({ message }) => !matches(message)) ?? 0;
  }

  onPuback(packetId: number, reason: ReasonCode, text?: string): void {
    const effect = this.#link && this.#window.puback(packetId, this.#link);
    if (effect === 'settled' || effect === 'cut-short') this.#settled(packetId, reason, text);
  }

  onPubrec(packetId: number, reason: ReasonCode, text?: string): void {
    const link = this.#link;
    if (link === undefined) return;
    const effect = this.#window.pubrec(packetId, reason, link);
    if (effect === 'unknown' || effect === 'cut-short') sendPubrelForUnknown(link, packetId);
    if (effect === 'settled' || effect === 'cut-short') this.#settled(packetId, reason, text);
    else if (effect === 'released' || effect === 'repeated') sendPubrel(link, packetId);
  }

  onPubcomp(packetId: number): void {
    const effect = this.#link && this.#window.pubcomp(packetId, this.#link);
    if (effect === 'settled' || effect === 'cut-short') this.#settled(packetId);
  }

  onWritable(): void {
    if (this.#waiting > 0) this.#deps.onCapacity(this.#session); // before the queue fills the socket again
    this.#drain();
    this.#deps.onCapacity(this.#session); // retained messages may be due although the send window is full
  }

  #settled(packetId: number, reason: ReasonCode = ReasonCode.success, text?: string): void {
    if (isFailure(reason) && this.#assignments?.get(packetId)?.kind !== 'group')
      this.#deps.stats.discards.record({ queue: this.#session.clientId, cause: 'rejected' });
    if (this.#assignments !== undefined) {
      const assignment = this.#assignments.get(packetId);
      if (assignment !== undefined) {
        this.#assignments.delete(packetId);
        this.#assignedBytes -= assignment.message.heldBytes;
        assert(this.#assignedBytes >= 0, 'assigned bytes must not be negative');
        this.#allowance?.onAck();
        this.#allowance?.count(keptBytesOf(assignment.message), -1);
        assignment.owner.settled(assignment.at, rejectionOf(reason, text));
      }
    }
    if (this.#waiting > 0) this.#drain();
    this.#deps.onCapacity(this.#session);
  }

  #drain(): void {
    const link = this.#link;
    const queue = this.#queue;
    if (link === undefined || queue === undefined) return;
    while (this.#window.quota > 0 && !link.port.congested) {
      const waiting = queue.shift();
      if (waiting === undefined) {
        this.#queue = undefined; // free the queue once caught up
        return;
      }
      const { message } = waiting;
      const nowMs = expiryNow(this.#deps.clock, message);
      if (checkExpiry(message, nowMs, this.#deps.stats, this.#session.clientId))
        sendPublish(link.port, waiting, this.#deps.stats, this);
    }
  }

  /** Returns false if the message exceeds a limit. */
  #wait(waiting: Waiting): boolean {
    const queue = this.#openQueue();
    if (waiting.message.publishedAtMs === 0) waiting.message.stamp(this.#deps.clock.wallTime()); // an erasure selects by it
    const isQueued = queue.push(waiting, { clientId: this.#session.clientId }) === 'waits';
    if (isQueued) this.#queued++;
    if (queue.isCrowded) this.#link?.port.writeBuffer.expedite();
    return isQueued;
  }

  #openQueue(): SubscriberQueue<Waiting> {
    this.#queue ??= new SubscriberQueue(this.#deps);
    return this.#queue;
  }
}
