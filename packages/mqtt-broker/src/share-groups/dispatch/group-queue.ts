// Assigns the messages of one share group to its members, and handles the outcomes. (MQTT5 §4.8.2)
//
// Objects:
//   - The source is the group's ShareBacklog. A message is *assigned* there from when this queue takes it until it is
//     settled, and holds back the group's cursor meanwhile. The exception is a QoS 2 message that is *transferred*: a
//     persistent session has recorded it in the session log.
//   - An `item` is a GroupMessage: one message, with its state and its failures. In a declared queue it is a *job*.
//   - A waiting item is *buffered* if its payload is in memory, or *unloaded* if it will be read again from storage. An
//     *unlogged* message is not in the log, so it cannot be unloaded.
//   - A *key* is what a hash strategy orders by: the topic or the publisher.
//   - An *adopted* job is one that a member got from the previous coordinator (inherited-job.ts).
//   - A stored dead letter can return to the queue: with its payload through resend(), or unloaded through
//     retryDeadLetter().
//
// Each message is in one of five states (group-message.ts). The usual path is the first line:
//
//   available → acquired → settled
//               acquired → available             its member has returned it
//               acquired → delayed → available   it has failed, and is retried
//               acquired → archiving → settled   it is given up, and becomes a dead letter
//
// Invariants:
//   - Only #move() changes the state. A message has a member exactly while it is acquired, and is offered to no other.
//   - Members that are offline, have a full send window or are at `max_inflight` are skipped. With a hash strategy, a
//     message waits for its member instead (key-order.ts).
//   - If a member disconnects, its QoS 1 messages go to another member. Its QoS 2 messages stay with it [MQTT-4.8.2-4]
//     and are discarded with its session [MQTT-4.8.2-5].
//   - A failed message is retried or given up (delivery-failures.ts). With a delivery limit, it then becomes a dead
//     letter. It holds back the cursor while it waits for either.
//   - A retry waits outside the queue (retry-schedule.ts). Once due, it takes turns with new messages.
//   - A dead letter that storage refuses waits outside the queue too (waiting-dead-letters.ts).
//   - A message that is withheld from a member, or too large for it, goes to another (member-eligibility.ts).
//   - An erased message counts as expired. If a member has it, any outcome settles it, without a retry or a dead letter.
//   - The delegate of a declared queue makes only first attempts, and returns the other jobs to the coordinator.

import { assert } from '@robustmq/stdx/assert';
import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import { MiB } from '@robustmq/stdx/byte-size';
import { ageOf } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { StorageError } from '@robustmq/storage-adapter';
import { isRefusedMessage } from '../../access/reserved-topics.js';
import { isErased, type Message } from '../../protocol/message.js';
import { expiryNow, type OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { QoS } from '../../protocol/packets.js';
import type {
  AssignmentSource,
  ConnectionLoss,
  Exclusion,
  Monitoring,
  Undelivered,
} from '../../sessions/delivery/delivery-interfaces.js';
import type { DeliveryStats } from '../../sessions/delivery/delivery-stats.js';
import { lowerQoS } from '../../sessions/delivery/effective-qos.js';
import { checkArrival, checkExpiry } from '../../sessions/delivery/message-expiry.js';
import { type GroupMember, takesOver } from '../../sessions/delivery/share-group-member.js';
import { groupKey, shareName } from '../../sessions/delivery/subscriber-queue.js';
import { NEW_QUEUE_DEFAULTS, type ShareGroupPolicy } from '../../sessions/routing/share-group-policy.js';
import type { ShareMessage } from '../../sessions/routing/share-strategy.js';
import type { SharedGroup, SharedSubscription } from '../../sessions/routing/shared-group.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import type { DiscardCause } from '../../storage/losses/discard.js';
import { type AdoptedJob, AdoptedJobs } from '../jobs/adopted-jobs.js';
import type { CrashGuard, GuardedQueue } from '../jobs/crash-guard.js';
import {
  backoffMs,
  crashBatchMax,
  describeFailure,
  type Failure,
  ISOLATION,
  isOfHandler,
  judgeFailure,
  NO_FAILURES,
} from '../jobs/delivery-failures.js';
import {
  GroupMessage,
  type GroupOutcomes,
  type MessageState,
  type Reread,
  type StoredLetter,
} from '../jobs/group-message.js';
import type { InheritedJob } from '../jobs/inherited-job.js';
import { JobHistory, type JobHistoryDeps } from '../jobs/job-history.js';
import { publishTimeOf } from '../jobs/job-id.js';
import type { JobMemory } from '../jobs/job-memory.js';
import { encodeJobRecord, type JobRecord, type JobStatus, waitingAfter } from '../jobs/job-record.js';
import { RetrySchedule } from '../jobs/retry-schedule.js';
import type { GroupName } from '../jobs/share-groups.js';
import { type PendingLetter, WaitingDeadLetters } from '../jobs/waiting-dead-letters.js';
import { MemberEligibility } from '../members/member-eligibility.js';
import type { MemberInboxes } from '../members/member-inboxes.js';
import type { ReturnedJob } from './delegation-frames.js';
import { KeyOrder } from './key-order.js';
import { QueueWarnings } from './queue-warnings.js';

export interface GroupQueueDeps extends JobHistoryDeps {
  readonly logger: Logger;
  readonly stats: DeliveryStats;
  readonly options: { readonly queuedMessagesMax: number; readonly queuedBytesMax: number };
  readonly crashGuard: CrashGuard;
  readonly jobMemory: JobMemory;
  readonly inboxes: Pick<MemberInboxes, 'canTake' | 'offer'>;
  /** Returns whether all brokers have the feature `namedHandshakes`. */
  readonly namesHandshakes: () => boolean;
  /** Retries until the dead letter is stored. If it rejects, the message is delivered again. */
  readonly deadLetter: (letter: GivenUpMessage, progress?: PendingLetter['progress']) => Promise<void>;
  /** Makes one attempt to store a dead letter. */
  readonly tryDeadLetter: (letter: GivenUpMessage, progress: PendingLetter['progress']) => Promise<void>;
}

interface GivenUpMessage {
  readonly name: GroupName;
  readonly message: OutgoingMessage;
  readonly reason: string;
  readonly attempts: number;
  /** Undefined for a QoS 2 message that a session owns. */
  readonly jobId?: string;
  /** Whether the job is a retried dead letter. */
  readonly isRetried?: boolean;
}

/** State that all groups of a broker share. */
export interface NodeQueueState {
  /** Set for good when the broker stops. Outcomes are still handled, but nothing is sent. */
  isPaused: boolean;
  /** The memory of the groups' buffered messages. */
  bufferedBytes: number;
  readonly bufferedBytesMax: number;
  /** The number of messages in the groups' retry schedules, and of their waiting dead letters. */
  scheduled: number;
  readonly scheduledMax: number;
}

/** Returns the limits of NodeQueueState, which follow the node's limit on queued bytes. */
export function nodeLimitsOf(queuedNodeBytesMax: number): Pick<NodeQueueState, 'bufferedBytesMax' | 'scheduledMax'> {
  const scale = Math.min(1, Math.max(NODE_MAX.scaleMin, queuedNodeBytesMax / NODE_MAX.queuedBytes));
  return { bufferedBytesMax: NODE_MAX.bufferedBytes * scale, scheduledMax: Math.floor(NODE_MAX.scheduled * scale) };
}

/** The group's backlog. A message is assigned from when the queue takes it until it is settled. */
interface QueueSource {
  readonly name: GroupName;
  readonly group: SharedGroup<GroupMember>;
  /** Whether messages wait to be offered. */
  readonly hasUnoffered: boolean;
  readonly canReread: boolean;
  readonly isDelegate: boolean;
  /** Takes an assigned job for the coordinator. Returns false if the job must stay. */
  readonly returnJob: ((shard: number, job: ReturnedJob) => boolean) | undefined;
  /** Never rejects: a read that fails gives `failed`. */
  reread(at: StoredAt): Promise<Reread>;
  unsettledPositions(): (at: StoredAt) => boolean;
  mayBeDeleted(topicName: string, at: StoredAt): boolean;
  excludeFromReads<Job extends { readonly at: StoredAt }>(jobs: readonly Job[]): Job[];
  assign(at: StoredAt | undefined): void;
  settle(at: StoredAt | undefined): void;
  /** Called when a cursor may have advanced. */
  onCursorMoved(shard: number): void;
  /** Requests a call of dispatchWaiting(). */
  wake(): void;
}

/** Bounds the messages that wait with their payload. Further messages stay in the backlog. */
const BUFFERED_MAX = { messages: 10_000, bytes: 16 * MiB };

/** The limits of a node that may queue at least `queuedBytes`. A smaller one has less, down to `scaleMin` of them. */
const NODE_MAX = { queuedBytes: 256 * MiB, bufferedBytes: 128 * MiB, scheduled: 250_000, scaleMin: 1 / 8 };

/** At the node's limit, a group takes no new messages, unless it has fewer than this in its own schedule. */
const SCHEDULED_RESERVED = 100;
/** Further retried dead letters wait in storage, so that one queue cannot fill the node's schedule with them. */
const RETRIED_DEAD_LETTERS_MAX = 100_000;
/** The delay of a dead letter that no member of a declared queue may read. */
const UNREADABLE_RETRY_MS = 5_000;
/** The delay of a handler's job whose dead letter was refused. */
const DEAD_LETTER_RETRY_MS = 60_000;

const DISCARDED_AS: Partial<Record<Failure['cause'], DiscardCause>> = {
  rejected: 'rejected',
  abandoned: 'sessionEnded',
  tooLarge: 'tooLarge',
};

/** The group does not learn which of the two it was. A member's broker logs the second as an error. */
const TOO_LARGE = "the members' Maximum Packet Size was exceeded, or their copy could not be encoded";

type SendOutcome = 'taken' | 'refused' | 'excluded';

export class GroupQueue implements GroupOutcomes, GuardedQueue {
  /** The number of messages that members have acknowledged. */
  acknowledged = 0;
  /** The number of QoS 0 messages that a declared queue could not pass to a member. */
  droppedAtQoS0 = 0;
  /** The unsettled messages that are not in the log, oldest first. Resent dead letters are not among them. */
  readonly unlogged = new Set<OutgoingMessage>();
  readonly history: JobHistory;
  readonly #source: QueueSource;
  readonly #deps: GroupQueueDeps;
  readonly #node: NodeQueueState;
  readonly #eligibility: MemberEligibility;
  readonly #warnings: QueueWarnings;
  /** Created on first use. */
  #asSource: AssignmentSource | undefined;

  // What configure() sets.

  /** The options for the group's name. They also apply to groups with another filter than the declared queue's. */
  #policy: ShareGroupPolicy | undefined;
  /** Shared by all first deliveries. Undefined if no option depends on what a member has in flight. */
  #monitoring: Monitoring | undefined;
  /** Set under a hash strategy, and then so is `#keys`. */
  #keyOf: ((message: ShareMessage) => string) | undefined;

  // Where the unsettled messages are, by their MessageState.

  /** With keys: all `available` messages. It also follows the acquired ones, which tie their key to a member. */
  #keys: KeyOrder<GroupMessage, GroupMember> | undefined;
  /**
   * Without keys: the `available` messages, which members have returned or whose delay has ended. A new message never
   * waits here; it is refused, and stays in the backlog. So the members' send windows bound this queue.
   */
  readonly #redeliveries = new BoundedQueue<GroupMessage>(Number.MAX_SAFE_INTEGER);
  /**
   * The number of `acquired` messages of each member. Unlike the member's own count, it leaves out other groups, and
   * includes messages that wait in its inbox or in the crash guard.
   */
  readonly #acquiredByMember = new WeakMap<GroupMember, number>();
  /** The sum of `#acquiredByMember`, including members that have left. */
  #acquiredTotal = 0;
  /** The clients whose broker has stopped with acquired messages that may yet return. No later message may pass those. */
  #inDoubt: Set<string> | undefined;
  /** The `delayed` messages. */
  readonly #schedule: RetrySchedule;
  /** Those of them that keep their payload, because they cannot be read again. */
  readonly #delayedInMemory = new Set<GroupMessage>();
  /** The number of `archiving` messages whose dead letters are being stored. */
  #deadLetterWrites = 0;
  /** The other `archiving` messages. */
  readonly #waitingDeadLetters: WaitingDeadLetters;
  /** What counts towards BUFFERED_MAX: the messages waiting in `#keys`, `#delayedInMemory` and `#deadLetterWrites`. */
  readonly #buffered = { messages: 0, bytes: 0, memoryBytes: 0 };
  /** The resent dead letters in any state, each with the callback of its resend(). */
  #resends: Map<GroupMessage, (isSettled: boolean) => void> | undefined;
  /** Set by resume(). They are not assigned, because the backlog still has them. */
  #adopted: AdoptedJobs | undefined;

  // The progress of dispatching.

  /** The next GroupMessage.sequence. It orders the messages of a key, which offsets cannot do across shards. */
  #sequence = 0;
  /** The message that is being offered, which has not waited for its key. */
  #offered: GroupMessage | undefined;
  /** False from the dispatch of a retry until a new message has had its chance, so that neither starves the other. */
  #isRetryTurn = true;
  /** Whether keys may belong to other members now. Rerouting visits every key, so it waits for the next dispatch. */
  #mustReroute = false;
  /** Whether a wake-up is scheduled. One serves all changes of an event-loop iteration. */
  #isWakeScheduled = false;
  /** Once set, nothing is queued. Unsettled messages stay assigned, so the final cursor does not pass them. */
  #isClosed = false;
  readonly #canTake = (member: GroupMember): boolean =>
    !this.#mustAwaitOutcomes(member) && !this.#isWorkerOnDelegate(member) && this.#deps.inboxes.canTake(member);

  constructor(source: QueueSource, deps: GroupQueueDeps, node: NodeQueueState) {
    this.#source = source;
    this.#deps = deps;
    this.#node = node;
    this.history = new JobHistory(source.name.group, deps);
    this.#eligibility = new MemberEligibility(source);
    this.#warnings = new QueueWarnings(source.name.group, node.scheduledMax, deps);
    const { clock } = deps;
    this.#schedule = new RetrySchedule({
      clock,
      node,
      reload: (item) => this.#reload(item),
      wake: () => source.wake(),
      wakeSoon: () => this.#wakeSoon(),
    });
    this.#waitingDeadLetters = new WaitingDeadLetters({
      clock,
      node,
      attempt: (letter) => this.#storeDeadLetterAgain(letter),
    });
  }

  // Configuration and closing.

  /** Applies the policy and the group's current strategy. */
  configure(policy: ShareGroupPolicy | undefined): void {
    const { keyOf } = this.#source.group.strategy;
    const { ackTimeoutMs, deliveriesMax, inflightMax, retryDelayMs } = policy ?? {};
    const isMonitored = (keyOf ?? ackTimeoutMs ?? deliveriesMax ?? inflightMax ?? retryDelayMs) !== undefined;
    if (retryDelayMs !== this.#policy?.retryDelayMs) this.#schedule.endDelays();
    this.#policy = policy;
    this.#eligibility.needsAcknowledgements = this.#isDeclared;
    this.history.isStored = this.#isDeclared && !this.#source.isDelegate;
    const group = this.#isDeclared || keyOf !== undefined ? this.#source.name : undefined;
    this.#monitoring = isMonitored ? { timeoutMs: ackTimeoutMs ?? 0, group } : undefined;
    if (keyOf !== this.#keyOf) this.#orderBy(keyOf);
    this.#updateKeys();
  }

  get #isDeclared(): boolean {
    return this.#policy?.filter === this.#source.name.filter;
  }

  #orderBy(keyOf: ((message: ShareMessage) => string) | undefined): void {
    const waiting = this.#takeWaiting();
    this.#schedule.forgetKeys();
    this.#keyOf = keyOf;
    this.#keys =
      keyOf &&
      new KeyOrder({
        keyOf: ({ message }) => keyOf(message),
        memberFor: ({ message }) => this.#memberFor(message),
        isUndeliverable: ({ message }) => this.#eligibility.whyUndeliverable(message) !== undefined,
        send: (item, member) => this.#sendKeyed(item, member),
        onWaiting: (item, change) => this.#countBuffered(item, change),
      });
    for (const item of waiting) this.#requeue(item);
  }

  #takeWaiting(): GroupMessage[] {
    const items = this.#keys?.clear() ?? [];
    for (let item = this.#redeliveries.shift(); item !== undefined; item = this.#redeliveries.shift()) items.push(item);
    return items;
  }

  /** Called when a member has joined, left, connected or disconnected, or its permissions have changed. */
  onMembersChanged(): void {
    if (this.#keys === undefined) return;
    this.#updateKeys();
    this.#wakeSoon();
  }

  /** A key has one message in flight if that may be retried later. */
  #updateKeys(): void {
    if (this.#keys === undefined) return;
    const { members } = this.#source.group;
    this.#keys.isSerial = this.#policy?.retryDelayMs !== undefined || members.some(({ session }) => session.worker);
    this.#mustReroute = true;
  }

  close(): void {
    this.#isClosed = true;
    this.#schedule.close();
    void this.#storeDeadLettersAfterClose(this.#waitingDeadLetters.close());
    for (const item of this.#delayedInMemory) this.#countBuffered(item, -1);
    this.#delayedInMemory.clear();
    this.#takeWaiting();
    for (const resolve of this.#resends?.values() ?? []) resolve(false);
  }

  // The transitions, which all other methods share.

  /** `member` is the one that acquires the message. */
  #move(item: GroupMessage, state: MessageState, member?: GroupMember): void {
    assert((state === 'acquired') === (member !== undefined), 'exactly an acquired message must have a member', state);
    item.transitionTo(state);
    const holder = member ?? item.member;
    if (holder !== undefined)
      this.#acquiredByMember.set(holder, (this.#acquiredByMember.get(holder) ?? 0) + (member ? 1 : -1));
    if (holder !== undefined) this.#acquiredTotal += member ? 1 : -1;
    assert(this.#acquiredTotal >= 0, 'a message must leave its member only once');
    if (item.member?.worker !== undefined) this.#deps.crashGuard.onEnded(item);
    item.member = member;
  }

  #makeAvailable(item: GroupMessage): void {
    if (this.#returnToCoordinator(item, { state: 'waiting', delayMs: 0 })) return;
    this.#move(item, 'available');
    this.#requeue(item);
  }

  /** The message stays assigned, which holds back the cursor. */
  #requeue(item: GroupMessage): void {
    if (this.#isClosed) return;
    if (item.message.publishedAtMs === 0) item.message.stamp(this.#deps.clock.wallTime());
    if (this.#keys === undefined) this.#redeliveries.push(item);
    else this.#keys.returned(item);
    this.#mustReroute = true;
    this.#wakeSoon(); // after the member has returned all its messages
  }

  #settle(item: GroupMessage): void {
    this.#move(item, 'settled');
    if (((item.at ?? item.letter) !== undefined || item.message.qos > 0) && !item.isTransferred) this.transferred(item);
    this.history.onSettled(item);
    this.#schedule.onEnded(item);
    if (this.#keys?.settled(item)) this.#wakeSoon();
    this.#resends?.get(item)?.(true);
    this.#resends?.delete(item);
  }

  #wakeSoon(): void {
    if (this.#isWakeScheduled) return;
    this.#isWakeScheduled = true;
    this.#deps.clock.setImmediate(() => {
      this.#isWakeScheduled = false;
      if (!this.#isClosed) this.#source.wake();
    });
  }

  // Taking new messages.

  /** Offers the next QoS 1 or 2 message. A message that is dropped counts as taken. */
  offer(message: OutgoingMessage, at: StoredAt | undefined): 'taken' | 'refused' {
    if (this.#node.isPaused || this.#isClosed || this.#redeliveries.length > 0) return 'refused';
    const outcome = this.#acceptsNewMessage(at)
      ? this.#take(new GroupMessage(message, at, this.#sequence++, this))
      : 'refused';
    if (this.hasDelayed && (outcome === 'taken' || this.hasCapacity)) {
      this.#isRetryTurn = true;
      this.#dispatchDueRetries();
      if (outcome === 'refused' && this.#canDispatchRetry) this.#wakeSoon(); // no acknowledgement may follow
    }
    return outcome;
  }

  #acceptsNewMessage(at: StoredAt | undefined): boolean {
    if (this.#isScheduleFull) {
      this.#warnings.logFullSchedule();
      return false;
    }
    if (this.hasDelayed && this.#schedule.isReordering) return false;
    if (this.#keys !== undefined && this.#source.returnJob !== undefined) return false; // the shard is about to go back
    return this.#deadLetterWrites + (at === undefined ? this.#delayedInMemory.size : 0) === 0 || this.#canBuffer(at);
  }

  #take(item: GroupMessage): 'taken' | 'refused' {
    const { message, at } = item;
    this.#source.assign(at);
    if (at === undefined) this.unlogged.add(message);
    if (this.#applyRecord(item) === 'handled' || this.#delayIfBlocked(item)) return 'taken';
    this.#offered = item;
    const outcome =
      this.#keys === undefined
        ? this.#sendToAny(item)
        : this.#keys.offer(item, this.#canBuffer(at) && this.hasCapacity);
    this.#offered = undefined;
    if (outcome === 'taken') return outcome;
    this.#source.settle(at);
    this.unlogged.delete(message);
    return outcome;
  }

  /** Continues a job from the record of an earlier coordinator. */
  #applyRecord(item: GroupMessage): 'handled' | 'available' {
    const record = this.history.find(item);
    if (record === undefined) return 'available';
    item.history = record.history;
    const delayMs = this.#remainingDelayMs(record);
    const key = this.#keyOf?.(item.message);
    // A delay would put the job at the head of its key, before an earlier one that is being repeated.
    const mayDelay = key === undefined || (this.#keys?.isSerial && !this.#keys.has(key));
    if (record.status.state === 'done' && key === undefined) this.#settle(item);
    else if (record.status.state === 'dead') void this.#moveToDeadLetters(item, record.status.failure);
    else if (delayMs > 0 && mayDelay) this.#delay(item, delayMs);
    else return 'available';
    return 'handled';
  }

  /** Sends a QoS 0 message, which never waits. */
  offerQoS0(message: OutgoingMessage): 'taken' | 'refused' {
    if (this.#node.isPaused) return 'refused';
    const item = new GroupMessage(message, undefined, 0, this);
    if (this.#keyOf === undefined) return this.#sendToAny(item) === 'taken' ? 'taken' : this.#sendToAny(item, true);
    const holder = this.#keys?.holderOf(this.#keyOf(message));
    for (;;) {
      const member =
        this.#subscriptionOf(holder && this.#eligibility.allows(holder, message) ? holder : undefined) ??
        this.#subscriptionOf(this.#memberFor(message));
      const outcome = member === undefined ? this.#failIfUndeliverable(item) : this.#send(item, member, true);
      if (outcome !== 'excluded') return outcome;
    }
  }

  // Assigning `available` messages to members.

  get hasWaiting(): boolean {
    return this.#redeliveries.length > 0 || (this.#keys?.size ?? 0) > 0 || this.#schedule.hasDue;
  }

  get hasCapacity(): boolean {
    return this.#source.group.members.some(({ session }) => this.#canTake(session));
  }

  #mustAwaitOutcomes(member: GroupMember): boolean {
    if (this.#inDoubt?.has(member.clientId)) return true;
    const limit = this.#policy?.inflightMax;
    if (limit === undefined) return false;
    return (this.#acquiredByMember.get(member) ?? 0) >= Math.min(limit, member.worker?.concurrency ?? limit);
  }

  /** A worker of work() needs the crash guard's job records, which only the coordinator writes. */
  #isWorkerOnDelegate(member: GroupMember): boolean {
    return member.worker !== undefined && this.#source.isDelegate;
  }

  /** Sends the waiting messages. Returns `refused` if newer messages must wait behind them. */
  dispatchWaiting(): 'taken' | 'refused' {
    if (this.#node.isPaused) return 'refused';
    this.#sendAvailable();
    if (this.hasDelayed) this.#dispatchDueRetries();
    return this.#redeliveries.length > 0 ? 'refused' : 'taken';
  }

  #sendAvailable(): void {
    if (this.#mustReroute) this.#keys?.reroute();
    this.#mustReroute = false;
    this.#keys?.drain();
    for (let next = this.#redeliveries.peek(); next !== undefined; next = this.#redeliveries.peek()) {
      if (!this.#dropIfExpired(next) && this.#sendToAny(next) === 'refused') return;
      this.#redeliveries.shift();
    }
  }

  /** Offers the message to each member until one accepts it. */
  #sendToAny(item: GroupMessage, isBurst = false): 'taken' | 'refused' {
    const { group } = this.#source;
    const { message } = item;
    let tried: Set<GroupMember> | undefined;
    for (let left = group.members.length; left > 0; left--) {
      const member = group.pick(message, tried, this.#canTake);
      if (member === undefined) break;
      if (this.#eligibility.allows(member.session, message) && this.#send(item, member, isBurst) === 'taken')
        return 'taken';
      tried = (tried ?? new Set<GroupMember>()).add(member.session);
    }
    return this.#failIfUndeliverable(item);
  }

  #sendKeyed(item: GroupMessage, session: GroupMember | undefined): SendOutcome {
    if (this.#dropIfExpired(item, item === this.#offered ? checkArrival : checkExpiry)) return 'taken';
    const member = this.#subscriptionOf(session);
    return member === undefined ? this.#failIfUndeliverable(item) : this.#send(item, member, false);
  }

  #memberFor(message: OutgoingMessage): GroupMember | undefined {
    return this.#source.group.pickWhere(message, (member) => this.#eligibility.allows(member, message))?.session;
  }

  #subscriptionOf(member: GroupMember | undefined): SharedSubscription<GroupMember> | undefined {
    return member && this.#source.group.members.find(({ session }) => session === member);
  }

  #dropIfExpired(item: GroupMessage, check = checkExpiry): boolean {
    const { clock, stats } = this.#deps;
    const { message } = item;
    if (
      message.expiresAtMs === undefined ||
      check(message, expiryNow(clock, message), stats, shareName(this.#source.name))
    )
      return false;
    this.#settle(item);
    return true;
  }

  #failIfUndeliverable(item: GroupMessage): 'taken' | 'refused' {
    const { message } = item;
    const why = this.#isClosed ? undefined : this.#eligibility.whyUndeliverable(message);
    if (why === undefined) return 'refused';
    if (why === 'tooLarge') this.#fail(item, { cause: 'tooLarge' });
    else if (!isRefusedMessage(message.topicName)) this.#discard(item, 'hook');
    else if (this.#isDeclared && message.qos > 0) this.#retry(item, UNREADABLE_RETRY_MS);
    else this.#settle(item); // it remains a dead letter
    return 'taken';
  }

  #send(item: GroupMessage, member: SharedSubscription<GroupMember>, isBurst: boolean): SendOutcome {
    const { session } = member;
    const isAcknowledged = item.message.qos > 0 && member.qos > 0;
    const usesCrashGuard = isAcknowledged && session.worker !== undefined;
    if (usesCrashGuard ? !this.#canTake(session) : isAcknowledged && this.#mustAwaitOutcomes(session)) return 'refused';
    this.#move(item, 'acquired', session); // first, because the offer may settle it
    if (!usesCrashGuard || this.#deps.crashGuard.admit(item, this) === 'now')
      return this.#deliver(item, member, isBurst);
    item.message.ownTightly();
    return 'taken';
  }

  /** Called by the crash guard when a job that it has delayed may go to its worker. */
  start(item: GroupMessage): void {
    const member = this.#isClosed || this.#node.isPaused ? undefined : this.#subscriptionOf(item.member);
    if (member === undefined) this.#makeAvailable(item);
    else if (this.#dropIfExpired(item, checkArrival)) this.#wakeSoon();
    else if (this.#deliver(item, member, false) !== 'taken') this.#requeue(item);
  }

  /** Offers an acquired message to its member. Unless it is taken, it is available again. */
  #deliver(item: GroupMessage, member: SharedSubscription<GroupMember>, isBurst: boolean): SendOutcome {
    const { session, retainAsPublished, subscriptionIdentifier } = member;
    assert(item.member === session, 'a message must be offered only to the member that has acquired it');
    const { message, at } = item;
    const qos = this.#isDeclared ? lowerQoS(member.qos, 1) : member.qos; // it may have subscribed before the declaration
    const sentQoS = lowerQoS(message.qos, qos);
    const subscriptionIdentifiers = subscriptionIdentifier === undefined ? undefined : [subscriptionIdentifier];
    const outcome = this.#deps.inboxes.offer(session, {
      kind: 'group',
      owner: item,
      message,
      terms: { qos, retainAsPublished, subscriptionIdentifiers },
      at,
      isBurst,
      monitoring: this.#monitoringOf(item, sentQoS),
      queue: at !== undefined || !this.unlogged.has(message) ? this.#monitoring?.group : undefined,
      source: takesOver({ session, qos }) ? this.#sourceIfNamed() : undefined,
    });
    if (outcome !== 'taken') this.#move(item, 'available');
    else if (sentQoS === 0) this.#settle(item);
    if (outcome === 'taken' || outcome === 'refused') return outcome;
    this.#eligibility.exclude(message, session.clientId, outcome);
    return 'excluded';
  }

  /** The member's QoS 1 messages get it too, so that a revocation cannot let them pass its QoS 2 messages. */
  #sourceIfNamed(): AssignmentSource | undefined {
    if (!this.#deps.namesHandshakes()) return undefined;
    this.#asSource ??= {
      group: groupKey(this.#source.name),
      isRevoked: () => this.#isClosed,
      setInDoubt: (clientId, isInDoubt) => {
        this.#inDoubt ??= new Set();
        if (isInDoubt) this.#inDoubt.add(clientId);
        else if (this.#inDoubt.delete(clientId)) this.#wakeSoon();
      },
    };
    return this.#asSource;
  }

  #monitoringOf(item: GroupMessage, qos: QoS): Monitoring | undefined {
    const { history, at } = item;
    const isJob = qos > 0 && this.#isDeclared;
    const addsProperties = (isJob && this.#policy?.jobProperties && item.member?.worker === undefined) || undefined;
    const jobId = addsProperties || (isJob && at === undefined) ? this.history.idOf(item) : undefined;
    if (this.#monitoring === undefined || (history === NO_FAILURES && qos < 2 && !jobId)) return this.#monitoring;
    const { failures, batchMax } = history;
    const monitoring = { ...this.#monitoring, failures, jobId, addsProperties };
    const usesCrashGuard = item.member?.worker !== undefined && crashBatchMax(history) === batchMax;
    if (usesCrashGuard || this.#policy?.deliveriesMax === undefined) return monitoring;
    const isolationMs = batchMax && (history.isolationMs || ISOLATION.firstMs);
    return { ...monitoring, batchMax, isolationMs, group: qos === 2 ? this.#source.name : monitoring.group };
  }

  // The outcomes of `acquired` messages.

  settled(item: GroupMessage, undelivered: Undelivered | undefined): void {
    if (undelivered === undefined) {
      this.acknowledged++;
      this.#settle(item);
    } else if (undelivered.cause !== 'expired') this.#fail(item, undelivered);
    else if (item.message.expiresAtMs) this.#discard(item, 'expired');
    else this.#settle(item); // erased, possibly only on the member's broker so far
  }

  returned(item: GroupMessage, loss: ConnectionLoss | undefined): void {
    if (loss?.cause === 'crashed') this.#deps.crashGuard.onCrash();
    if (item.isTransferred) this.#settle(item);
    else if (loss === undefined || (loss.cause === 'crashed' && !this.history.isStarted(item)))
      this.#makeAvailable(item);
    else this.#fail(item, loss);
  }

  excluded(item: GroupMessage, clientId: string, why: Exclusion): void {
    this.#eligibility.exclude(item.message, clientId, why);
    if (this.#failIfUndeliverable(item) === 'refused') this.#makeAvailable(item);
  }

  /** Lets the cursor pass the message, because a persistent session has taken it over or it is settled. */
  transferred(item: GroupMessage): void {
    const { at } = item;
    this.#source.settle(at);
    if (at !== undefined) this.#source.onCursorMoved(at.shard);
    else if (item.isLoaded) this.unlogged.delete(item.message);
  }

  #fail(item: GroupMessage, failure: Failure): void {
    if (isErased(item.message)) {
      this.#settle(item);
      return;
    }
    const verdict = judgeFailure(item.history, failure, { ...this.#policy, isDeclared: this.#isDeclared });
    // An application may close its broker because of a job, so the orderly returns of a worker are stored too.
    const mustSave = verdict.history.failures > item.history.failures || item.member?.worker !== undefined;
    item.history = verdict.history;
    if (verdict.next === 'retry' && this.#returnToCoordinator(item, waitingAfter(failure, verdict.delayMs))) return;
    if (mustSave && verdict.next === 'retry') this.history.save(item, waitingAfter(failure, verdict.delayMs));
    // The cursor has passed a transferred message, so a crash would lose its retry.
    if (verdict.next === 'retry' && !item.isTransferred) this.#retry(item, verdict.delayMs);
    else if (this.#policy?.deliveriesMax !== undefined || isOfHandler(failure))
      void this.#moveToDeadLetters(item, failure);
    else this.#discardOrRedeliver(item, failure);
  }

  /** Handles a message that is given up by a group without dead letters. */
  #discardOrRedeliver(item: GroupMessage, { cause }: Failure): void {
    const discardedAs = DISCARDED_AS[cause];
    if (discardedAs === undefined) this.#makeAvailable(item);
    else this.#discard(item, discardedAs);
  }

  #discard(item: GroupMessage, cause: DiscardCause): void {
    // The backlog was counted with this message, or its successor has it.
    if (this.#isClosed && !item.isTransferred) {
      this.#makeAvailable(item);
      return;
    }
    const { stats } = this.#deps;
    const queue = shareName(this.#source.name);
    if (cause === 'tooLarge') stats.drop(cause, { client: queue, topic: item.message.topicName }); // [MQTT-3.1.2-25]
    if (item.message.qos > 0)
      stats.discards.record({ queue, cause, ...(cause === 'tooLarge' && { details: TOO_LARGE }) });
    this.#settle(item);
  }

  // Retries: the `delayed` messages.

  get hasDelayed(): boolean {
    return this.#schedule.size > 0;
  }

  get #isScheduleFull(): boolean {
    return (
      this.#node.scheduled >= this.#node.scheduledMax &&
      this.#schedule.size + this.#waitingDeadLetters.size >= SCHEDULED_RESERVED
    );
  }

  #retry(item: GroupMessage, delayMs: number): void {
    if (delayMs === 0 || this.#isClosed) {
      this.#makeAvailable(item);
      return;
    }
    this.#markDelayed(item, delayMs);
    item.message.ownTightly();
    this.#keys?.delayed(item);
    queueMicrotask(() => this.#addToSchedule(item)); // the message may still be being dispatched
  }

  #delayIfBlocked(item: GroupMessage): boolean {
    const isBlocked = this.#keyOf !== undefined && this.#schedule.isBlocked(this.#keyOf(item.message));
    if (isBlocked) this.#delay(item, 0);
    return isBlocked;
  }

  #delay(item: GroupMessage, delayMs: number): void {
    this.#markDelayed(item, delayMs);
    this.#addToSchedule(item);
  }

  #markDelayed(item: GroupMessage, delayMs: number): void {
    this.#move(item, 'delayed');
    item.dueMs = this.#deps.clock.now() + delayMs;
  }

  /** The schedule then blocks its key. A key with several messages in flight stays in `#keys`, which blocks it. */
  #addToSchedule(item: GroupMessage): void {
    if (this.#isClosed) return;
    const key = this.#keyOf?.(item.message);
    const blocksKey = key !== undefined && (this.#keys?.isSerial || this.#schedule.isBlocked(key));
    this.#eligibility.forget(item.message); // the members may reconnect with other limits
    if (item.letter !== undefined || (item.at !== undefined && this.#source.canReread)) item.unload();
    else {
      this.#delayedInMemory.add(item);
      this.#countBuffered(item, 1);
    }
    this.#schedule.add(item, blocksKey ? key : undefined);
    const followers = (blocksKey && this.#keys?.evict(item)) || [];
    for (const follower of followers) this.#delay(follower, 0);
    if (followers.length > 0) this.#wakeSoon();
  }

  #restoreRetry(item: GroupMessage, record: JobRecord | undefined, key?: string): void {
    item.history = record?.history ?? NO_FAILURES;
    this.#source.assign(item.at);
    this.#markDelayed(item, record === undefined ? 0 : this.#remainingDelayMs(record));
    this.#schedule.add(item, key);
  }

  /** Neither a wrong clock nor an earlier, longer retry delay extends the wait. */
  #remainingDelayMs({ status, history, writtenAtMs }: JobRecord): number {
    if (status.state !== 'waiting') return 0;
    const delayMsMax = backoffMs(this.#policy?.retryDelayMs ?? NEW_QUEUE_DEFAULTS.retryDelayMs, history);
    return Math.min(status.delayMs, delayMsMax) - Math.max(0, ageOf(this.#deps.clock, writtenAtMs));
  }

  async #reload(item: GroupMessage): Promise<'loaded' | 'gone' | 'failed'> {
    const found = await (item.at === undefined ? item.letter?.read() : this.#source.reread(item.at));
    assert(found !== undefined, 'an unloaded message must be stored');
    if (found === 'failed' || this.#isClosed) return 'failed';
    if (typeof found !== 'string') {
      item.load(found);
      this.history.onReloaded(item);
      return 'loaded';
    }
    this.#settle(item);
    return 'gone';
  }

  get #canDispatchRetry(): boolean {
    if (!this.#schedule.hasReady || this.#redeliveries.length > 0 || !this.hasCapacity) return false;
    // With keys, a retry may have to wait for its member although another has capacity.
    return this.#keys?.isSerial !== true || this.#keys.size === 0 || this.#isWithinBufferedMax;
  }

  #dispatchDueRetries(): void {
    while (this.#canDispatchRetry && (this.#isRetryTurn || !this.#source.hasUnoffered || this.#isScheduleFull)) {
      const item = this.#schedule.shift();
      assert(item !== undefined, 'a ready retry must be available');
      this.#isRetryTurn = false;
      if (this.#delayedInMemory.delete(item)) this.#countBuffered(item, -1);
      this.#move(item, 'available');
      const status = item.letter && this.history.find(item)?.status;
      if (status?.state === 'dead') void this.#moveToDeadLetters(item, status.failure);
      else if (item.blockedKey !== undefined && this.#keys !== undefined) this.#keys.offer(item, true);
      else if (!this.#delayIfBlocked(item)) this.#requeue(item);
      this.#sendAvailable();
    }
    this.#schedule.prepare();
  }

  // Dead letters: the `archiving` messages.

  async #moveToDeadLetters(item: GroupMessage, failure: Failure): Promise<void> {
    if (this.#isClosed && !item.isTransferred) return; // the cursor has not passed the message
    this.#move(item, 'archiving');
    this.history.save(item, { state: 'dead', failure });
    this.#schedule.onEnded(item);
    if (this.#keys?.settled(item)) this.#wakeSoon();
    item.message.ownTightly();
    const letter = { item, failure, progress: { isAdded: false }, bytes: item.message.heldBytes };
    // Dead letters are stored in order, so one waits behind the others.
    const mustWait =
      this.#waitingDeadLetters.size > 0 && this.#canUnloadDeadLetter(item) && failure.cause !== 'tooLarge';
    if (!mustWait && (await this.#storeDeadLetter(letter)) === 'ended') return;
    if (mustWait) await Promise.resolve(); // the message may still be being dispatched
    item.unload();
    if (this.#isClosed) await this.#storeDeadLettersAfterClose([letter]);
    else this.#waitingDeadLetters.add(letter);
  }

  /** A delegate's assigned message holds back the coordinator's cursor. */
  #canUnloadDeadLetter({ at, letter, isTransferred }: GroupMessage): boolean {
    const { canReread, isDelegate } = this.#source;
    return !isTransferred && (letter !== undefined || (at !== undefined && (canReread || isDelegate)));
  }

  /** Stores the dead letter of a loaded message. A message that cannot be read again waits here, with its payload. */
  async #storeDeadLetter({ item, failure, progress }: PendingLetter): Promise<'ended' | 'refused'> {
    const { message } = item;
    const { deadLetter, tryDeadLetter } = this.#deps;
    const mayWait = this.#canUnloadDeadLetter(item);
    const letter = this.#deadLetterOf(item, message, failure);
    this.#deadLetterWrites++;
    this.#countBuffered(item, 1);
    if (failure.cause === 'tooLarge') await Promise.resolve(); // the message may still be being dispatched
    try {
      await (mayWait ? tryDeadLetter(letter, progress) : deadLetter(letter, progress));
      this.#settle(item);
    } catch (error) {
      // A handler's job needs no delivery limit to become a dead letter.
      const isWanted =
        this.#policy?.deliveriesMax !== undefined || (isOfHandler(failure) && error instanceof StorageError);
      if (mayWait && isWanted) {
        this.#warnings.onLetterRefused(error);
        return 'refused';
      }
      if (this.#node.isPaused) this.#makeAvailable(item);
      else if (isOfHandler(failure)) this.#retry(item, DEAD_LETTER_RETRY_MS);
      else this.#discardOrRedeliver(item, failure); // the limit was removed
    } finally {
      this.#deadLetterWrites--;
      this.#countBuffered({ message }, -1);
      this.#wakeSoon();
    }
    return 'ended';
  }

  #deadLetterOf(item: GroupMessage, message: OutgoingMessage, failure: Failure): GivenUpMessage {
    const { attempts } = item.history;
    const jobId = item.id ?? this.#deps.jobIds.of(message, item.at);
    const isRetried = item.letter !== undefined;
    return { name: this.#source.name, message, reason: describeFailure(failure), attempts, jobId, isRetried };
  }

  async #storeDeadLetterAgain(letter: PendingLetter): Promise<'ended' | 'refused' | 'unreadable'> {
    const found = await this.#reload(letter.item);
    if (found !== 'loaded') return found === 'gone' ? 'ended' : 'unreadable';
    const outcome = await this.#storeDeadLetter(letter);
    if (outcome === 'refused') letter.item.unload();
    return outcome;
  }

  /** The backlog ends with its group, so as many waiting dead letters as fit into memory move there. */
  async #storeDeadLettersAfterClose(letters: readonly PendingLetter[]): Promise<void> {
    for (const { item, failure, progress } of letters.slice(0, BUFFERED_MAX.messages)) {
      if (this.#node.isPaused || !this.#isWithinBufferedMax) return;
      const message = item.at === undefined || item.isLoaded ? 'absent' : await this.#source.reread(item.at);
      if (typeof message === 'string') continue;
      this.#countBuffered({ message }, 1);
      const release = () => this.#countBuffered({ message }, -1);
      void this.#deps.deadLetter(this.#deadLetterOf(item, message, failure), progress).then(release, release);
    }
  }

  // Resending dead letters.

  /** Whether all messages of resend() are settled or wait for a retry, and there is memory for more. */
  get acceptsResends(): boolean {
    return this.#isWithinBufferedMax && [...(this.#resends?.keys() ?? [])].every(({ state }) => state === 'delayed');
  }

  /** Queues a message that is not in the log. Resolves with true when it is settled, or false if the group ends. */
  resend(message: OutgoingMessage): Promise<boolean> {
    const item = new GroupMessage(message, undefined, this.#sequence++, this);
    message.ownTightly();
    this.#source.assign(undefined);
    if (!this.#delayIfBlocked(item)) this.#requeue(item);
    return this.#trackResend(item);
  }

  get acceptsDeadLetterRetries(): boolean {
    return !this.#isScheduleFull && (this.#resends?.size ?? 0) < RETRIED_DEAD_LETTERS_MAX;
  }

  /** Like resend(), but reads the message only when it is its turn. */
  retryDeadLetter(letter: StoredLetter): Promise<boolean> {
    const adopted = this.#adopted?.take(letter.id);
    const item = adopted?.item ?? new GroupMessage(undefined, undefined, this.#sequence++, this);
    item.id = letter.id;
    item.letter = letter;
    const outcome = this.#trackResend(item);
    if (adopted === undefined) {
      this.#repeatAdopted(letter, () => true);
      this.history.onResent(item);
      this.#restoreRetry(item, this.history.find(item), this.#keyOf?.(letter));
    }
    this.#assignAdopted(adopted);
    return outcome;
  }

  #trackResend(item: GroupMessage): Promise<boolean> {
    return new Promise((resolve) => {
      this.#resends = (this.#resends ?? new Map()).set(item, resolve);
    });
  }

  get oldestRetriedDeadLetter(): StoredLetter | undefined {
    const [item] = this.#resends?.keys() ?? [];
    return item?.letter;
  }

  // Taking over from an earlier coordinator or instance of the group.

  /** Whether a successor needs the group's progress for resume(). */
  get hasJobsToResume(): boolean {
    return this.#isDeclared && (this.hasDelayed || (this.#node.isPaused && this.#acquiredTotal > 0));
  }

  /**
   * Takes over the running jobs and the waiting retries of the previous coordinator, without reading the log. Those
   * with a key are left to the reader, because an earlier job of that key may have to be repeated first.
   */
  resume(inherited: readonly InheritedJob[]): void {
    const isUnsettled = this.#source.unsettledPositions();
    const adopted = new AdoptedJobs();
    this.#adopted = adopted;
    for (const job of inherited) {
      const item = this.#acquireInherited(job);
      // Otherwise the previous coordinator has already handled the outcome.
      const isOpen = item.history.failures <= (job.assignment.monitoring?.failures ?? 0);
      if (isOpen && (item.at === undefined || isUnsettled(item.at)))
        adopted.add({ id: this.history.idOf(item), key: this.#keyOf?.(item.message), item, job });
    }
    if (this.#keys !== undefined) return;
    const known: { id: string; at: StoredAt; record?: JobRecord }[] = [];
    for (const { id, item } of adopted.all) if (item.at !== undefined) known.push({ id, at: item.at });
    for (const [id, record] of this.history.records ?? []) {
      const at = this.#deps.jobIds.positionOf(id);
      const isDelayed = record.status.state === 'waiting' && record.status.delayMs > 0 && !record.isUnlogged;
      if (at === undefined || !isDelayed || adopted.has(id)) continue;
      // A record outlasts a job that a change of the filter has deleted. The reader skips such a job.
      if (!record.origin || !this.#source.mayBeDeleted(record.origin.topicName, at)) known.push({ id, at, record });
    }
    for (const { id, at, record } of this.#source.excludeFromReads(known))
      if (record === undefined) this.#assignAdopted(adopted.take(id));
      else this.#restoreRetry(Object.assign(new GroupMessage(undefined, at, this.#sequence++, this), { id }), record);
  }

  /** Counts an inherited job against its member and its key, for as long as the member holds it. */
  #acquireInherited(job: InheritedJob): GroupMessage {
    const { message, at, monitoring } = job.assignment;
    const item = new GroupMessage(message, at, this.#sequence++, this);
    item.id = monitoring?.jobId;
    item.history = this.history.find(item)?.history ?? NO_FAILURES;
    this.#acquire(item, job.member);
    if (job.member.worker !== undefined) this.#deps.crashGuard.adopt(item, this);
    job.onEnded(() => {
      this.#move(item, 'available');
      this.#keys?.settled(item);
      this.#wakeSoon();
    });
    return item;
  }

  #acquire(item: GroupMessage, member: GroupMember): void {
    this.#move(item, 'acquired', member);
    this.#keys?.acquired(item, member);
  }

  /** Called for each message that the reader reaches. Returns whether it is an adopted job, which needs no offer(). */
  assignIfAdopted(message: OutgoingMessage, at: StoredAt): boolean {
    if (!this.#adopted?.size) return false;
    const adopted = this.#adopted.take(this.#deps.jobIds.of(message, at));
    if (adopted === undefined) this.#repeatAdopted(message, ({ item }) => item.at !== undefined);
    this.#assignAdopted(adopted);
    return adopted !== undefined;
  }

  /** Lets the outcome of an adopted job count, even if it has arrived already. */
  #assignAdopted(adopted: AdoptedJob | undefined): void {
    if (adopted === undefined) return;
    const { item, job } = adopted;
    this.#source.assign(item.at);
    if (job.hasEnded) this.#acquire(item, job.member);
    job.bind(item);
  }

  /** The message is repeated, so the adopted jobs that follow it in its key must run again. It waits for their end. */
  #repeatAdopted(message: ShareMessage, follows: (adopted: AdoptedJob) => boolean): void {
    if (this.#keyOf === undefined) return;
    for (const { id, item } of this.#adopted?.ofKey(this.#keyOf(message)).filter(follows) ?? []) {
      this.#adopted?.take(id);
      this.#keys?.delayed(item);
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

  // Delegating shards to peers.

  /** Whether the group has a promise or state that spans its shards, so that they cannot be delegated. */
  get needsOneDispatcher(): boolean {
    if (this.#isDeclared) return !this.isParallel;
    const { inflightMax, retryDelayMs } = this.#policy ?? {};
    return this.#source.group.strategy.needsOneDispatcher === true || (inflightMax ?? retryDelayMs) !== undefined;
  }

  /** Whether the group is a declared queue that several brokers may dispatch now. */
  get isParallel(): boolean {
    return this.#policy?.parallelDispatch === true && this.allowsParallel && !this.#isScheduleFull;
  }

  /** Order and the workers of work() need the job records, which only the coordinator has. */
  get allowsParallel(): boolean {
    const { strategy, members } = this.#source.group;
    const isOrdered = strategy.needsOneDispatcher === true || strategy.keyOf !== undefined;
    return this.#isDeclared && !isOrdered && members.every(({ session }) => session.worker === undefined);
  }

  /** Returns whether an unread job of the shard has a record or is running, which a delegate would not know. */
  hasKnownJobsIn(shard: number, isUnread: (offset: number) => boolean): boolean {
    for (const ids of [this.#adopted?.ids, this.history.records?.keys()])
      for (const id of ids ?? []) {
        const at = this.#deps.jobIds.positionOf(id);
        if (at?.shard === shard && isUnread(at.offset)) return true;
      }
    return false;
  }

  /** Returns false unless this broker is the delegate of a declared queue. */
  #returnToCoordinator(item: GroupMessage, status: JobStatus): boolean {
    const { at } = item;
    if (this.#source.returnJob === undefined || at === undefined || item.isTransferred) return false;
    const record = item.history === NO_FAILURES ? undefined : this.history.recordOf(item, status);
    const job = { offset: at.offset, id: this.history.idOf(item), record: record && String(encodeJobRecord(record)) };
    if (!this.#source.returnJob(at.shard, job)) return false;
    this.#move(item, 'settled');
    return true;
  }

  /** Continues a job that a delegate has returned. */
  onReturnedByDelegate(shard: number, { offset, id, record }: ReturnedJob): void {
    const item = Object.assign(new GroupMessage(undefined, { shard, offset }, this.#sequence++, this), { id });
    if (this.#isClosed) this.#source.assign(item.at);
    else this.#restoreRetry(item, this.history.receive(id, record));
  }

  // Payloads: buffered in memory, or only in the log.

  #canBuffer(at: StoredAt | undefined): boolean {
    const { messages, bytes, memoryBytes } = this.#buffered;
    const { queuedMessagesMax, queuedBytesMax } = this.#deps.options;
    if (at === undefined && (messages >= queuedMessagesMax || bytes >= queuedBytesMax)) return false;
    // A group leaves as much as it takes. Otherwise its backlog would keep the keys of other groups behind a busy one.
    return this.#isWithinBufferedMax && memoryBytes < this.#node.bufferedBytesMax - this.#node.bufferedBytes;
  }

  get #isWithinBufferedMax(): boolean {
    const { messages, bytes } = this.#buffered;
    return (
      messages < BUFFERED_MAX.messages &&
      bytes < BUFFERED_MAX.bytes &&
      this.#node.bufferedBytes < this.#node.bufferedBytesMax
    );
  }

  #countBuffered({ message }: Pick<GroupMessage, 'message'>, change: 1 | -1): void {
    if (change === 1) this.#deps.jobMemory.copier.own(message, this);
    if (message.publishedAtMs === 0) message.stamp(this.#deps.clock.wallTime());
    this.#buffered.messages += change;
    this.#buffered.bytes += change * message.heldBytes;
    this.#buffered.memoryBytes += change * message.memoryBytes;
    this.#node.bufferedBytes += change * message.memoryBytes;
  }

  ownTightly(): void {
    for (const item of this.waiting()) if (item.isLoaded) item.message.ownTightly();
  }

  /** Yields the messages that wait with their payload. */
  *waiting(): Generator<GroupMessage> {
    yield* this.#delayedInMemory;
    yield* this.#keys?.waiting() ?? [];
    for (let i = 0, item = this.#redeliveries.at(0); item !== undefined; item = this.#redeliveries.at(++i)) yield item;
  }

  /** Yields the messages in memory that no member has. */
  *copies(): Generator<GroupMessage> {
    const adopted = this.#adopted?.all.map(({ item }) => item) ?? [];
    for (const items of [this.waiting(), this.#schedule.items(), this.#waitingDeadLetters.items(), adopted])
      for (const item of items) if (item.isLoaded) yield item;
  }

  /**
   * Settles the waiting retries that an erasure has selected, which frees their keys. One whose record does not tell is
   * settled when it is due. So is a dead letter, which is selected by the time of its original.
   */
  dropErased(isSelected: (job: Pick<Message, 'topicName' | 'publishedAtMs'>, at: StoredAt) => boolean): void {
    if (!this.hasDelayed) return;
    const isGone = (item: GroupMessage): boolean => {
      const { id, at } = item;
      if (item.isLoaded) return false;
      const topicName = id === undefined ? undefined : this.history.find(item)?.origin?.topicName;
      if (id === undefined || at === undefined || topicName === undefined || isRefusedMessage(topicName)) return false;
      return isSelected({ topicName, publishedAtMs: publishTimeOf(id) }, at);
    };
    for (const item of this.#schedule.remove(isGone)) this.#settle(item);
    this.#wakeSoon();
  }

  /** Whether messages wait for a retry or for their dead letter, so that their payloads may be only in the log. */
  get hasUnloaded(): boolean {
    return this.hasDelayed || this.#waitingDeadLetters.size > 0;
  }

  /** Returns the positions of the assigned messages that are only in the log. */
  unloaded(): StoredAt[] {
    return [...this.#schedule.items(), ...this.#waitingDeadLetters.items()].flatMap(({ at, isLoaded }) =>
      at === undefined || isLoaded ? [] : at,
    );
  }

  /** Settles those of them that the log has lost, which frees their keys. */
  dropUnloaded(isDeleted: (at: StoredAt) => boolean): void {
    const isLost = ({ at, isLoaded }: GroupMessage) => at !== undefined && !isLoaded && isDeleted(at);
    for (const item of [...this.#schedule.remove(isLost), ...this.#waitingDeadLetters.remove(isLost)])
      this.#settle(item);
    this.#wakeSoon();
  }

  // Status.

  get awaitsOutcomes(): boolean {
    return this.#acquiredTotal + this.#deadLetterWrites > 0;
  }

  /** The messages that members have, that wait for a retry, and that are resent dead letters in any state. */
  get counts(): { readonly running: number; readonly retrying: number; readonly resent: number } {
    return { running: this.#acquiredTotal, retrying: this.#schedule.retrying, resent: this.#resends?.size ?? 0 };
  }

  /** Returns the messages that have failed and wait for their next attempt. */
  retries(): GroupMessage[] {
    return [...this.#schedule.items()].filter(({ id, history }) => id !== undefined && history.failures > 0);
  }

  get warnings(): string[] {
    return this.#warnings.list({
      droppedAtQoS0: this.droppedAtQoS0,
      waitingLetters: this.#waitingDeadLetters.size,
      isScheduleFull: this.#isScheduleFull,
      members: this.#source.group.members.map(({ session }) => session),
      inflightMax: this.#policy?.inflightMax,
      isAtInflightMax: (member) => this.#mustAwaitOutcomes(member),
    });
  }
}
