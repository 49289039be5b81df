// Assigns the messages of one share group to its members, and handles the outcomes. (MQTT5 §4.8.2)
//
//   - Members that are offline or have a full send window are skipped. With a hash strategy, a message waits for its
//     member instead (key-order.ts).
//   - If a member disconnects, its QoS 1 messages go to another member. Its QoS 2 messages stay with it [MQTT-4.8.2-4]
//     and are discarded with its session [MQTT-4.8.2-5]. A message that a member rejects is not redelivered.
//     [MQTT-4.8.2-6]
//   - With a delivery limit, a message that is rejected or fails too often becomes a dead letter. It holds back the
//     cursor until the dead letter is stored.
//   - A message that a hook withholds from a member goes to another. It is dropped if it is withheld from every
//     connected member, because waiting for an offline member would block the group. The same applies to a dead letter
//     that the access rules deny, which remains in its stream.

import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { isRefusedMessage } from '../access/reserved-topics.js';
import type { DeliveryFailure, Monitoring, OfferOutcome, Rejection } from '../delivery/delivery-interfaces.js';
import type { DeliveryStats } from '../delivery/delivery-stats.js';
import { lowerQoS } from '../delivery/effective-qos.js';
import { checkExpiry } from '../delivery/message-expiry.js';
import type { GroupMember } from '../delivery/share-group-member.js';
import { shareName } from '../delivery/subscriber-queue.js';
import type { StoredAt } from '../log/message-position.js';
import { expiryNow, type OutgoingMessage } from '../protocol/outgoing-message.js';
import type { ShareGroupPolicy } from '../routing/share-group-policy.js';
import type { SharedGroup, SharedSubscription } from '../routing/shared-group.js';
import { GroupMessage, type GroupOutcomes } from './group-message.js';
import { KeyOrder } from './key-order.js';
import type { MemberInboxes } from './member-inboxes.js';
import type { GroupName } from './share-groups.js';

export interface GroupQueueDeps {
  readonly clock: Clock;
  readonly stats: DeliveryStats;
  readonly options: { readonly queuedMessagesMax: number; readonly queuedBytesMax: number };
  readonly inboxes: Pick<MemberInboxes, 'canTake' | 'offer'>;
  /** Resolves when the dead letter is stored. If it rejects, the message is delivered again. */
  readonly deadLetter: (letter: {
    readonly name: GroupName;
    readonly message: OutgoingMessage;
    readonly reason: string;
    readonly attempts: number;
  }) => Promise<void>;
}

/** State that all groups of a broker share. */
export interface NodeQueueState {
  isPaused: boolean;
  /** Bytes of the messages that wait for their member or for their dead letter. */
  heldBytes: number;
}

/** The group's backlog. A message is assigned from when the queue takes it until it is settled. */
interface QueueSource {
  readonly name: GroupName;
  readonly group: SharedGroup<GroupMember>;
  assign(at: StoredAt | undefined): void;
  settle(at: StoredAt | undefined): void;
  /** Called when a cursor may have advanced. */
  moved(shard: number): void;
  /** Requests a call of dispatchWaiting(). */
  wake(): void;
}

/** Bounds the messages that wait for their member or their dead letter. Further messages stay in the backlog. */
const HELD_MAX = { messages: 10_000, bytes: 16 * MiB, nodeBytes: 128 * MiB };

export class GroupQueue implements GroupOutcomes {
  /** The number of messages that members have acknowledged. */
  acknowledged = 0;
  readonly #source: QueueSource;
  readonly #deps: GroupQueueDeps;
  readonly #node: NodeQueueState;
  #policy: ShareGroupPolicy | undefined;
  #monitoring: Monitoring | undefined;
  /** Holds all waiting messages if the strategy has keys. */
  #keys: KeyOrder<GroupMessage, GroupMember> | undefined;
  #keyOf: ((message: OutgoingMessage) => string) | undefined;
  /** Otherwise, the returned messages. Bounded by the members' send windows. */
  readonly #returned = new BoundedQueue<GroupMessage>(Number.MAX_SAFE_INTEGER);
  /** The client ids of the members from which a hook has withheld a message. */
  #withheld: WeakMap<OutgoingMessage, Set<string>> | undefined;
  #resends: Map<GroupMessage, (isSettled: boolean) => void> | undefined;
  readonly #held = { messages: 0, bytes: 0, deadLetters: 0 };
  #sequence = 0;
  #mustReroute = false;
  #isWaking = false;
  #isClosed = false;
  readonly #canTake = (member: GroupMember): boolean => this.#deps.inboxes.canTake(member);

  constructor(source: QueueSource, deps: GroupQueueDeps, node: NodeQueueState) {
    this.#source = source;
    this.#deps = deps;
    this.#node = node;
  }

  get hasWaiting(): boolean {
    return this.#returned.length > 0 || (this.#keys?.size ?? 0) > 0;
  }

  *waiting(): Generator<GroupMessage> {
    yield* this.#keys?.waiting() ?? [];
    for (let i = 0, item = this.#returned.at(0); item !== undefined; item = this.#returned.at(++i)) yield item;
  }

  /** Applies the policy and the group's current strategy. */
  configure(policy: ShareGroupPolicy | undefined): void {
    const { keyOf } = this.#source.group.strategy;
    const isMonitored = keyOf !== undefined || (policy?.ackTimeoutMs ?? policy?.deliveriesMax) !== undefined;
    this.#policy = policy;
    this.#monitoring = isMonitored ? { timeoutMs: policy?.ackTimeoutMs ?? 0, isSuspect: false } : undefined;
    if (keyOf === this.#keyOf) return;
    const waiting = this.#takeWaiting();
    this.#keyOf = keyOf;
    this.#keys =
      keyOf &&
      new KeyOrder({
        keyOf: ({ message }) => keyOf(message),
        memberFor: ({ message }) => this.#memberFor(message),
        send: (item, member) => this.#sendKeyed(item, member),
        onWaiting: (item, change) => this.#hold(item, change),
      });
    for (const item of waiting) this.#requeue(item);
  }

  /** Offers the next QoS 1 or 2 message. A message that is dropped counts as taken. */
  offer(message: OutgoingMessage, at: StoredAt | undefined): 'taken' | 'refused' {
    if (this.#node.isPaused || this.#isClosed || this.#returned.length > 0) return 'refused';
    if (this.#held.deadLetters > 0 && !this.#canHold(at)) return 'refused';
    const item = new GroupMessage(message, at, this.#sequence++, this);
    this.#source.assign(at);
    const outcome =
      this.#keys === undefined
        ? this.#sendToAny(item)
        : this.#keys.offer(
            item,
            this.#canHold(at) && this.#source.group.members.some(({ session }) => this.#canTake(session)),
          );
    if (outcome === 'refused') this.#source.settle(at);
    return outcome;
  }

  /** Sends a QoS 0 message, which never waits. */
  offerQoS0(message: OutgoingMessage): 'taken' | 'refused' {
    if (this.#node.isPaused) return 'refused';
    const item = new GroupMessage(message, undefined, 0, this);
    if (this.#keyOf === undefined) return this.#sendToAny(item) === 'taken' ? 'taken' : this.#sendToAny(item, true);
    const holder = this.#keys?.holderOf(this.#keyOf(message));
    for (;;) {
      const member =
        this.#subscriptionOf(holder && this.#isEligible(holder, message) ? holder : undefined) ??
        this.#subscriptionOf(this.#memberFor(message));
      const outcome = member === undefined ? this.#dropIfWithheld(item) : this.#send(item, member, true);
      if (outcome !== 'withheld') return outcome;
    }
  }

  /** Queues a message that is not in the log. Resolves with true when it is settled, or false if the group ends. */
  resend(message: OutgoingMessage): Promise<boolean> {
    const item = new GroupMessage(message, undefined, this.#sequence++, this);
    message.own();
    this.#source.assign(undefined);
    this.#requeue(item);
    return new Promise((resolve) => {
      this.#resends = (this.#resends ?? new Map()).set(item, resolve);
    });
  }

  /** Sends the waiting messages. Returns `refused` if newer messages must wait behind them. */
  dispatchWaiting(): 'taken' | 'refused' {
    if (this.#node.isPaused) return 'refused';
    if (this.#mustReroute) this.#keys?.reroute();
    this.#mustReroute = false;
    this.#keys?.drain();
    for (let next = this.#returned.peek(); next !== undefined; next = this.#returned.peek()) {
      if (!this.#dropIfExpired(next) && this.#sendToAny(next) === 'refused') return 'refused';
      this.#returned.shift();
    }
    return 'taken';
  }

  /** Called when a member has joined, left, connected or disconnected, or its permissions have changed. */
  onMembersChanged(): void {
    if (this.#keys === undefined) return;
    this.#mustReroute = true;
    this.#wakeSoon();
  }

  close(): void {
    this.#isClosed = true;
    this.#takeWaiting();
    for (const resolve of this.#resends?.values() ?? []) resolve(false);
  }

  settled(item: GroupMessage, rejection: Rejection | undefined): void {
    if (rejection === undefined) this.acknowledged++;
    if (rejection === undefined || this.#policy?.deliveriesMax === undefined) this.#finish(item);
    else {
      item.attempts++;
      void this.#deadLetter(item, rejection);
    }
  }

  returned(item: GroupMessage, failure: DeliveryFailure | undefined): void {
    const limit = this.#policy?.deliveriesMax;
    if (limit !== undefined && failure !== undefined && failure !== 'declined') {
      item.isSuspect = true;
      if (failure !== 'suspected' && ++item.attempts >= limit) {
        void this.#deadLetter(item, failure);
        return;
      }
    }
    this.#release(item);
  }

  withheld(item: GroupMessage, clientId: string): void {
    this.#withhold(item.message, clientId);
    if (this.#dropIfWithheld(item) === 'refused') this.#release(item);
  }

  transferred({ at }: GroupMessage): void {
    this.#source.settle(at);
    if (at !== undefined) this.#source.moved(at.shard);
  }

  #finish(item: GroupMessage): void {
    item.transitionTo('settled');
    if (item.message.qos > 0 && !item.isTransferred) this.transferred(item);
    if (this.#keys?.settled(item)) this.#wakeSoon();
    this.#resends?.get(item)?.(true);
    this.#resends?.delete(item);
  }

  async #deadLetter(item: GroupMessage, cause: Rejection | 'timeout' | 'disconnected'): Promise<void> {
    if (this.#isClosed && !item.isTransferred) return; // the cursor has not passed the message
    const { message, attempts } = item;
    item.transitionTo('archiving');
    if (this.#keys?.settled(item)) this.#wakeSoon();
    this.#held.deadLetters++;
    this.#hold(item, 1);
    try {
      await this.#deps.deadLetter({ name: this.#source.name, message, reason: describeCause(cause), attempts });
      this.#finish(item);
    } catch {
      if (this.#node.isPaused || cause === 'timeout' || cause === 'disconnected') this.#release(item);
      else this.#finish(item); // the limit was removed, and without one the message is discarded
    }
    this.#held.deadLetters--;
    this.#hold(item, -1);
    this.#wakeSoon();
  }

  #release(item: GroupMessage): void {
    item.transitionTo('available');
    this.#requeue(item);
  }

  /** The message stays assigned, which holds back the cursor. */
  #requeue(item: GroupMessage): void {
    if (this.#isClosed) return;
    if (item.message.publishedAtMs === 0) item.message.stamp(this.#deps.clock.wallTime());
    if (this.#keys === undefined) this.#returned.push(item);
    else this.#keys.returned(item);
    this.#mustReroute = true;
    this.#wakeSoon(); // after the member has returned all its messages
  }

  #wakeSoon(): void {
    if (this.#isWaking) return;
    this.#isWaking = true;
    this.#deps.clock.setImmediate(() => {
      this.#isWaking = false;
      if (!this.#isClosed) this.#source.wake();
    });
  }

  #takeWaiting(): GroupMessage[] {
    const items = this.#keys?.clear() ?? [];
    for (let item = this.#returned.shift(); item !== undefined; item = this.#returned.shift()) items.push(item);
    return items;
  }

  #canHold(at: StoredAt | undefined): boolean {
    const { messages, bytes } = this.#held;
    const { queuedMessagesMax, queuedBytesMax } = this.#deps.options;
    if (at === undefined && (messages >= queuedMessagesMax || bytes >= queuedBytesMax)) return false;
    return messages < HELD_MAX.messages && bytes < HELD_MAX.bytes && this.#node.heldBytes < HELD_MAX.nodeBytes;
  }

  #hold({ message }: GroupMessage, change: 1 | -1): void {
    message.own();
    if (message.publishedAtMs === 0) message.stamp(this.#deps.clock.wallTime());
    this.#held.messages += change;
    this.#held.bytes += change * message.heldBytes;
    this.#node.heldBytes += change * message.heldBytes;
  }

  /** Offers the message to each member until one accepts it. */
  #sendToAny(item: GroupMessage, isBurst = false): 'taken' | 'refused' {
    const { group } = this.#source;
    const { message } = item;
    let tried: Set<GroupMember> | undefined;
    for (let left = group.members.length; left > 0; left--) {
      const member = group.pick(message, tried, this.#canTake);
      if (member === undefined) break;
      if (!this.#isWithheld(member.session, message) && this.#send(item, member, isBurst) === 'taken') return 'taken';
      tried = (tried ?? new Set<GroupMember>()).add(member.session);
    }
    return this.#dropIfWithheld(item);
  }

  #sendKeyed(item: GroupMessage, session: GroupMember | undefined): OfferOutcome {
    if (this.#dropIfExpired(item)) return 'taken';
    const member = this.#subscriptionOf(session);
    return member === undefined ? this.#dropIfWithheld(item) : this.#send(item, member, false);
  }

  #send(item: GroupMessage, member: SharedSubscription<GroupMember>, isBurst: boolean): OfferOutcome {
    const { session, qos, retainAsPublished, subscriptionIdentifier } = member;
    const { message, at, isSuspect } = item;
    const subscriptionIdentifiers = subscriptionIdentifier === undefined ? undefined : [subscriptionIdentifier];
    item.transitionTo('acquired'); // first, because the offer may settle it
    const outcome = this.#deps.inboxes.offer(session, {
      owner: item,
      message,
      terms: { qos, retainAsPublished, subscriptionIdentifiers },
      at,
      onDetach: 'return',
      isBurst,
      isShared: true,
      monitoring: isSuspect && this.#monitoring ? { ...this.#monitoring, isSuspect } : this.#monitoring,
    });
    if (outcome !== 'taken') item.transitionTo('available');
    if (outcome === 'withheld') this.#withhold(message, session.clientId);
    else if (outcome === 'taken' && lowerQoS(message.qos, qos) === 0) this.#finish(item);
    return outcome;
  }

  #memberFor(message: OutgoingMessage): GroupMember | undefined {
    return this.#source.group.pickWhere(message, (member) => this.#isEligible(member, message))?.session;
  }

  #subscriptionOf(member: GroupMember | undefined): SharedSubscription<GroupMember> | undefined {
    return member && this.#source.group.members.find(({ session }) => session === member);
  }

  #isEligible(member: GroupMember, message: OutgoingMessage): boolean {
    return member.isConnected && !this.#isWithheld(member, message) && member.mayRead?.(message.topicName) !== false;
  }

  #isWithheld(member: GroupMember, message: OutgoingMessage): boolean {
    if (member.mayRead?.(message.topicName) === false && isRefusedMessage(message.topicName)) return true;
    return this.#withheld?.get(message)?.has(member.clientId) === true;
  }

  #withhold(message: OutgoingMessage, clientId: string): void {
    this.#withheld ??= new WeakMap();
    this.#withheld.set(message, (this.#withheld.get(message) ?? new Set<string>()).add(clientId));
  }

  #dropIfWithheld(item: GroupMessage): 'taken' | 'refused' {
    if (this.#withheld?.has(item.message) !== true && !isRefusedMessage(item.message.topicName)) return 'refused';
    const connected = this.#source.group.members.filter(({ session }) => session.isConnected);
    if (connected.length === 0 || connected.some(({ session }) => !this.#isWithheld(session, item.message)))
      return 'refused';
    this.#finish(item);
    return 'taken';
  }

  #dropIfExpired(item: GroupMessage): boolean {
    const { clock, stats } = this.#deps;
    const { message } = item;
    if (
      message.expiresAtMs === undefined ||
      checkExpiry(message, expiryNow(clock, message), stats, shareName(this.#source.name))
    )
      return false;
    this.#finish(item);
    return true;
  }
}

export function describeCause(cause: Rejection | 'timeout' | 'disconnected'): string {
  if (cause === 'timeout') return 'the member did not acknowledge the message within ack_timeout';
  if (cause === 'disconnected') return 'the member disconnected without acknowledging the message';
  if (cause === 'abandoned') return "the member's session ended, and a QoS 2 message cannot be reassigned";
  return `the member rejected the message with reason code 0x${cause.toString(16).toUpperCase()}`;
}
