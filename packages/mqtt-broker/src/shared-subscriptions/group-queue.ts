// Assigns the messages of one share group to its members, and handles the outcomes. (MQTT5 §4.8.2)
//
//   - Members that are offline, have a full send window or are at `max_inflight` are skipped. With a hash strategy, a
//     message waits for its member instead (key-order.ts).
//   - If a member disconnects, its QoS 1 messages go to another member. Its QoS 2 messages stay with it [MQTT-4.8.2-4]
//     and are discarded with its session [MQTT-4.8.2-5].
//   - A failed message is retried or given up (delivery-failures.ts). With a delivery limit, it then becomes a dead
//     letter. It holds back the cursor while it waits for either.
//   - A message that is withheld from a member, or too large for it, goes to another. Only connected members are
//     considered, because waiting for an offline member would block the group.

import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { isRefusedMessage } from '../access/reserved-topics.js';
import type { ConnectionLoss, Exclusion, Monitoring, Undelivered } from '../delivery/delivery-interfaces.js';
import type { DeliveryStats } from '../delivery/delivery-stats.js';
import { lowerQoS } from '../delivery/effective-qos.js';
import { checkExpiry } from '../delivery/message-expiry.js';
import type { GroupMember } from '../delivery/share-group-member.js';
import { shareName } from '../delivery/subscriber-queue.js';
import type { StoredAt } from '../log/message-position.js';
import type { DiscardCause } from '../losses/discard.js';
import { expiryNow, type OutgoingMessage } from '../protocol/outgoing-message.js';
import type { QoS } from '../protocol/packets.js';
import type { ShareGroupPolicy } from '../routing/share-group-policy.js';
import type { SharedGroup, SharedSubscription } from '../routing/shared-group.js';
import { describeFailure, type Failure, isOfHandler, judgeFailure, NO_FAILURES } from './delivery-failures.js';
import { GroupMessage, type GroupOutcomes, type MessageState } from './group-message.js';
import type { JobIds } from './job-id.js';
import { KeyOrder } from './key-order.js';
import type { MemberInboxes } from './member-inboxes.js';
import type { GroupName } from './share-groups.js';

export interface GroupQueueDeps {
  readonly clock: Clock;
  readonly stats: DeliveryStats;
  readonly options: { readonly queuedMessagesMax: number; readonly queuedBytesMax: number };
  readonly jobIds: JobIds;
  readonly inboxes: Pick<MemberInboxes, 'canTake' | 'offer'>;
  /** Resolves when the dead letter is stored. If it rejects, the message is delivered again. */
  readonly deadLetter: (letter: {
    readonly name: GroupName;
    readonly message: OutgoingMessage;
    readonly reason: string;
    readonly attempts: number;
    /** Undefined for a QoS 2 message that a session owns. */
    readonly jobId?: string;
  }) => Promise<void>;
}

/** State that all groups of a broker share. */
export interface NodeQueueState {
  isPaused: boolean;
  /** Bytes of the messages that wait for their member, their retry or their dead letter. */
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

/** Bounds the messages that wait for their member, their retry or their dead letter. Further messages stay in the backlog. */
const HELD_MAX = { messages: 10_000, bytes: 16 * MiB, nodeBytes: 128 * MiB };

/** The delay of a handler's job whose dead letter was refused. */
const DEAD_LETTER_RETRY_MS = 60_000;

const DISCARDED_AS: Partial<Record<Failure['cause'], DiscardCause>> = {
  rejected: 'rejected',
  abandoned: 'sessionEnded',
  tooLarge: 'tooLarge',
};

type SendOutcome = 'taken' | 'refused' | 'excluded';

export class GroupQueue implements GroupOutcomes {
  /** The number of messages that members have acknowledged. */
  acknowledged = 0;
  /** The number of QoS 0 messages that a declared queue could not pass to a member. */
  droppedAtQoS0 = 0;
  /** The unsettled messages that are not in the log, oldest first. Resent dead letters are not among them. */
  readonly unlogged = new Set<OutgoingMessage>();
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
  readonly #delayed = new Map<GroupMessage, Timer>();
  /** The number of acquired messages of each member. */
  readonly #acquired = new WeakMap<GroupMember, number>();
  /** The client ids of the members that cannot get a message. */
  #excluded: WeakMap<OutgoingMessage, Map<string, Exclusion>> | undefined;
  #resends: Map<GroupMessage, (isSettled: boolean) => void> | undefined;
  readonly #held = { messages: 0, bytes: 0, deadLetters: 0 };
  #running = 0;
  #sequence = 0;
  #mustReroute = false;
  #isWaking = false;
  #isClosed = false;
  readonly #canTake = (member: GroupMember): boolean => !this.#isFull(member) && this.#deps.inboxes.canTake(member);

  constructor(source: QueueSource, deps: GroupQueueDeps, node: NodeQueueState) {
    this.#source = source;
    this.#deps = deps;
    this.#node = node;
  }

  get hasWaiting(): boolean {
    return this.#returned.length > 0 || (this.#keys?.size ?? 0) > 0;
  }

  /** The messages that members have, that wait for a retry, and that are resent dead letters in any state. */
  get counts(): { readonly running: number; readonly retrying: number; readonly resent: number } {
    return { running: this.#running, retrying: this.#delayed.size, resent: this.#resends?.size ?? 0 };
  }

  get warnings(): string[] {
    const { group } = this.#source.name;
    const dropped = `The queue ${group} cannot keep QoS 0 messages, and has dropped ${this.droppedAtQoS0}. Publish jobs at QoS 1.`;
    return this.droppedAtQoS0 > 0 ? [dropped] : [];
  }

  get hasCapacity(): boolean {
    return this.#source.group.members.some(({ session }) => this.#canTake(session));
  }

  /** Whether the group has a promise or state that spans its shards, so that they cannot be delegated. */
  get needsOneDispatcher(): boolean {
    const { inflightMax, retryDelayMs } = this.#policy ?? {};
    return this.#source.group.strategy.needsOneDispatcher === true || (inflightMax ?? retryDelayMs) !== undefined;
  }

  get #isDeclared(): boolean {
    return this.#policy?.filter === this.#source.name.filter;
  }

  *waiting(): Generator<GroupMessage> {
    yield* this.#delayed.keys();
    yield* this.#keys?.waiting() ?? [];
    for (let i = 0, item = this.#returned.at(0); item !== undefined; item = this.#returned.at(++i)) yield item;
  }

  /** Applies the policy and the group's current strategy. */
  configure(policy: ShareGroupPolicy | undefined): void {
    const { keyOf } = this.#source.group.strategy;
    const { ackTimeoutMs, deliveriesMax, inflightMax, retryDelayMs } = policy ?? {};
    const isMonitored = (keyOf ?? ackTimeoutMs ?? deliveriesMax ?? inflightMax ?? retryDelayMs) !== undefined;
    if (retryDelayMs !== this.#policy?.retryDelayMs || keyOf !== this.#keyOf) this.#endDelays();
    this.#policy = policy;
    this.#monitoring = isMonitored ? { timeoutMs: ackTimeoutMs ?? 0 } : undefined;
    if (keyOf !== this.#keyOf) this.#orderBy(keyOf);
    if (this.#keys !== undefined) this.#keys.isSerial = retryDelayMs !== undefined;
    this.#mustReroute = true;
  }

  #orderBy(keyOf: ((message: OutgoingMessage) => string) | undefined): void {
    const waiting = this.#takeWaiting();
    this.#keyOf = keyOf;
    this.#keys =
      keyOf &&
      new KeyOrder({
        keyOf: ({ message }) => keyOf(message),
        memberFor: ({ message }) => this.#memberFor(message),
        isUndeliverable: ({ message }) => this.#isUndeliverable(message),
        send: (item, member) => this.#sendKeyed(item, member),
        onWaiting: (item, change) => this.#hold(item, change),
      });
    for (const item of waiting) this.#requeue(item);
  }

  /** Offers the next QoS 1 or 2 message. A message that is dropped counts as taken. */
  offer(message: OutgoingMessage, at: StoredAt | undefined): 'taken' | 'refused' {
    if (this.#node.isPaused || this.#isClosed || this.#returned.length > 0) return 'refused';
    if (this.#held.deadLetters + this.#delayed.size > 0 && !this.#canHold(at)) return 'refused';
    const item = new GroupMessage(message, at, this.#sequence++, this);
    this.#source.assign(at);
    if (at === undefined) this.unlogged.add(message);
    const outcome =
      this.#keys === undefined ? this.#sendToAny(item) : this.#keys.offer(item, this.#canHold(at) && this.hasCapacity);
    if (outcome === 'taken') return outcome;
    this.#source.settle(at);
    this.unlogged.delete(message);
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
      const outcome = member === undefined ? this.#failIfUndeliverable(item) : this.#send(item, member, true);
      if (outcome !== 'excluded') return outcome;
    }
  }

  /** Queues the `unlogged` messages of an earlier instance of the group. */
  restore(messages: Iterable<OutgoingMessage>): void {
    for (const message of new Set(messages)) {
      this.unlogged.add(message);
      this.#source.assign(undefined);
      this.#requeue(new GroupMessage(message, undefined, this.#sequence++, this));
    }
  }

  /** Queues a message that is not in the log. Resolves with true when it is settled, or false if the group ends. */
  resend(message: OutgoingMessage, jobId?: string): Promise<boolean> {
    const item = new GroupMessage(message, undefined, this.#sequence++, this);
    item.id = jobId;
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
    this.#endDelays();
    this.#takeWaiting();
    for (const resolve of this.#resends?.values() ?? []) resolve(false);
  }

  settled(item: GroupMessage, undelivered: Undelivered | undefined): void {
    if (undelivered === undefined) {
      this.acknowledged++;
      this.#finish(item);
    } else if (undelivered.cause === 'expired') this.#discard(item, 'expired');
    else this.#fail(item, undelivered);
  }

  returned(item: GroupMessage, loss: ConnectionLoss | undefined): void {
    if (item.isTransferred) this.#finish(item);
    else if (loss === undefined) this.#release(item);
    else this.#fail(item, loss);
  }

  excluded(item: GroupMessage, clientId: string, why: Exclusion): void {
    this.#exclude(item.message, clientId, why);
    if (this.#failIfUndeliverable(item) === 'refused') this.#release(item);
  }

  transferred({ at, message }: GroupMessage): void {
    this.#source.settle(at);
    if (at !== undefined) this.#source.moved(at.shard);
    else this.unlogged.delete(message);
  }

  /** `member` is the one that acquires the message. */
  #move(item: GroupMessage, state: MessageState, member?: GroupMember): void {
    item.transitionTo(state);
    const holder = member ?? item.member;
    if (holder !== undefined) this.#acquired.set(holder, (this.#acquired.get(holder) ?? 0) + (member ? 1 : -1));
    if (holder !== undefined) this.#running += member ? 1 : -1;
    item.member = member;
  }

  #idOf(item: GroupMessage): string {
    item.id ??= this.#deps.jobIds.of(item.message, item.at);
    return item.id;
  }

  #isFull(member: GroupMember): boolean {
    const limit = this.#policy?.inflightMax;
    return limit !== undefined && (this.#acquired.get(member) ?? 0) >= limit;
  }

  #fail(item: GroupMessage, failure: Failure): void {
    const verdict = judgeFailure(item.history, failure, { ...this.#policy, isDeclared: this.#isDeclared });
    item.history = verdict.history;
    // The cursor has passed a transferred message, so a crash would lose its retry.
    if (verdict.next === 'retry' && !item.isTransferred) this.#retry(item, verdict.delayMs);
    else if (this.#policy?.deliveriesMax !== undefined || isOfHandler(failure)) void this.#deadLetter(item, failure);
    else this.#discardOrRelease(item, failure);
  }

  #retry(item: GroupMessage, delayMs: number): void {
    if (delayMs === 0 || this.#isClosed) {
      this.#release(item);
      return;
    }
    this.#move(item, 'delayed');
    this.#keys?.delayed(item);
    this.#hold(item, 1);
    this.#delayed.set(
      item,
      this.#deps.clock.setTimer(delayMs, () => this.#endDelay(item)),
    );
  }

  #endDelay(item: GroupMessage): void {
    this.#delayed.get(item)?.cancel();
    this.#delayed.delete(item);
    this.#excluded?.delete(item.message); // the members may have reconnected with other limits
    this.#hold(item, -1);
    this.#release(item);
  }

  #endDelays(): void {
    for (const item of this.#delayed.keys()) this.#endDelay(item);
  }

  /** Handles a message that is given up by a group without dead letters. */
  #discardOrRelease(item: GroupMessage, { cause }: Failure): void {
    const discardedAs = DISCARDED_AS[cause];
    if (discardedAs === undefined) this.#release(item);
    else this.#discard(item, discardedAs);
  }

  #discard(item: GroupMessage, cause: DiscardCause): void {
    const { stats } = this.#deps;
    const queue = shareName(this.#source.name);
    if (cause === 'tooLarge') stats.drop(cause, { client: queue, topic: item.message.topicName }); // [MQTT-3.1.2-25]
    if (item.message.qos > 0) stats.discards.record({ queue, cause });
    this.#finish(item);
  }

  #finish(item: GroupMessage): void {
    this.#move(item, 'settled');
    if (item.message.qos > 0 && !item.isTransferred) this.transferred(item);
    if (this.#keys?.settled(item)) this.#wakeSoon();
    this.#resends?.get(item)?.(true);
    this.#resends?.delete(item);
  }

  async #deadLetter(item: GroupMessage, failure: Failure): Promise<void> {
    if (this.#isClosed && !item.isTransferred) return; // the cursor has not passed the message
    const { message, history } = item;
    this.#move(item, 'archiving');
    if (this.#keys?.settled(item)) this.#wakeSoon();
    this.#held.deadLetters++;
    this.#hold(item, 1);
    if (failure.cause === 'tooLarge') await Promise.resolve(); // the message may still be being dispatched
    try {
      await this.#deps.deadLetter({
        name: this.#source.name,
        message,
        reason: describeFailure(failure),
        attempts: history.attempts,
        jobId: this.#idOf(item),
      });
      this.#finish(item);
    } catch {
      if (this.#node.isPaused) this.#release(item);
      else if (isOfHandler(failure)) this.#retry(item, DEAD_LETTER_RETRY_MS);
      else this.#discardOrRelease(item, failure); // the limit was removed
    }
    this.#held.deadLetters--;
    this.#hold(item, -1);
    this.#wakeSoon();
  }

  #release(item: GroupMessage): void {
    this.#move(item, 'available');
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
      if (this.#isEligible(member.session, message) && this.#send(item, member, isBurst) === 'taken') return 'taken';
      tried = (tried ?? new Set<GroupMember>()).add(member.session);
    }
    return this.#failIfUndeliverable(item);
  }

  #sendKeyed(item: GroupMessage, session: GroupMember | undefined): SendOutcome {
    if (this.#dropIfExpired(item)) return 'taken';
    const member = this.#subscriptionOf(session);
    return member === undefined ? this.#failIfUndeliverable(item) : this.#send(item, member, false);
  }

  #send(item: GroupMessage, member: SharedSubscription<GroupMember>, isBurst: boolean): SendOutcome {
    const { session, retainAsPublished, subscriptionIdentifier } = member;
    const { message, at } = item;
    const qos = this.#isDeclared ? lowerQoS(member.qos, 1) : member.qos; // it may have subscribed before the declaration
    const sentQoS = lowerQoS(message.qos, qos);
    if (sentQoS > 0 && this.#isFull(session)) return 'refused';
    const subscriptionIdentifiers = subscriptionIdentifier === undefined ? undefined : [subscriptionIdentifier];
    this.#move(item, 'acquired', session); // first, because the offer may settle it
    const outcome = this.#deps.inboxes.offer(session, {
      owner: item,
      message,
      terms: { qos, retainAsPublished, subscriptionIdentifiers },
      at,
      onDetach: 'return',
      isBurst,
      isShared: true,
      monitoring: this.#monitoringOf(item, sentQoS),
    });
    if (outcome !== 'taken') this.#move(item, 'available');
    else if (sentQoS === 0) this.#finish(item);
    if (outcome === 'taken' || outcome === 'refused') return outcome;
    this.#exclude(message, session.clientId, outcome);
    return 'excluded';
  }

  #monitoringOf(item: GroupMessage, qos: QoS): Monitoring | undefined {
    const { history, at } = item;
    const jobId = at === undefined && qos > 0 && this.#isDeclared ? this.#idOf(item) : undefined;
    if (this.#monitoring === undefined || (history === NO_FAILURES && qos < 2 && !jobId)) return this.#monitoring;
    const { failures, batchMax } = history;
    if (this.#policy?.deliveriesMax === undefined) return { ...this.#monitoring, failures, jobId };
    return { ...this.#monitoring, failures, jobId, batchMax, group: qos === 2 ? this.#source.name : undefined };
  }

  #memberFor(message: OutgoingMessage): GroupMember | undefined {
    return this.#source.group.pickWhere(message, (member) => this.#isEligible(member, message))?.session;
  }

  #subscriptionOf(member: GroupMember | undefined): SharedSubscription<GroupMember> | undefined {
    return member && this.#source.group.members.find(({ session }) => session === member);
  }

  /** A declared queue entrusts no job to a member that subscribed at QoS 0 before the declaration. */
  #isConsumer(member: GroupMember, { qos }: OutgoingMessage): boolean {
    return member.isConnected && !(qos > 0 && this.#isDeclared && this.#source.group.isAtQoS0(member));
  }

  #isEligible(member: GroupMember, message: OutgoingMessage): boolean {
    return (
      this.#isConsumer(member, message) &&
      !this.#isExcluded(member, message) &&
      member.mayRead?.(message.topicName) !== false
    );
  }

  #isExcluded(member: GroupMember, message: OutgoingMessage): boolean {
    if (member.mayRead?.(message.topicName) === false && isRefusedMessage(message.topicName)) return true;
    return this.#excluded?.get(message)?.has(member.clientId) === true;
  }

  #exclude(message: OutgoingMessage, clientId: string, why: Exclusion): void {
    this.#excluded ??= new WeakMap();
    this.#excluded.set(message, (this.#excluded.get(message) ?? new Map<string, Exclusion>()).set(clientId, why));
  }

  #isUndeliverable(message: OutgoingMessage): boolean {
    if (this.#excluded?.has(message) !== true && !isRefusedMessage(message.topicName)) return false;
    const consumers = this.#source.group.members.filter(({ session }) => this.#isConsumer(session, message));
    return consumers.length > 0 && consumers.every(({ session }) => this.#isExcluded(session, message));
  }

  #failIfUndeliverable(item: GroupMessage): 'taken' | 'refused' {
    const { message } = item;
    if (this.#isClosed || !this.#isUndeliverable(message)) return 'refused';
    if ([...(this.#excluded?.get(message)?.values() ?? [])].includes('tooLarge'))
      this.#fail(item, { cause: 'tooLarge' });
    else if (isRefusedMessage(message.topicName))
      this.#finish(item); // it remains a dead letter
    else this.#discard(item, 'hook');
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
