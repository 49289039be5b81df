// Passes the share group messages of all dispatching brokers to one channel of a local consumer. Only here is it
// known what the member has in flight, so timeouts and failed attempts are determined here.
//
// Invariants:
//   - Messages are sent in the order of their arrival, so no broker starves another. Each broker queues at most one
//     send window.
//   - A suspect limits the messages in flight for a bounded time (suspect-isolation.ts).
//   - A connection that the broker or an operator closes is no failure.
//   - A message's timeout starts when it becomes the oldest unacknowledged one, so a large window does not time out a
//     member that works steadily. It also runs while the message is queued behind messages that have no timeout.

import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { isRefusedMessage } from '../../access/reserved-topics.js';
import { expiryNow, type OutgoingMessage } from '../../protocol/outgoing-message.js';
import { withServerProperties } from '../../protocol/server-properties.js';
import { JOB_PROPERTIES, WORKER_CODES } from '../../protocol/worker-protocol.js';
import {
  type AssignmentOwner,
  type ConnectionLoss,
  type GroupAssignment,
  handlerRejection,
  type OfferOutcome,
  rejectionText,
  type Undelivered,
} from '../../sessions/delivery/delivery-interfaces.js';
import type { DeliveryStats } from '../../sessions/delivery/delivery-stats.js';
import { lowerQoS } from '../../sessions/delivery/effective-qos.js';
import { checkArrival, checkExpiry } from '../../sessions/delivery/message-expiry.js';
import type { Consumer, ConsumerChannel } from '../../sessions/delivery/share-group-member.js';
import type { JobIds } from '../jobs/job-id.js';
import { SuspectIsolation } from './suspect-isolation.js';

export interface MemberInboxDeps {
  readonly clock: Clock;
  readonly stats: DeliveryStats;
  readonly jobIds: JobIds;
  /** Called when the member takes messages again although it has acknowledged none. */
  readonly onCapacity: (consumer: Consumer) => void;
  readonly options: { readonly inflightMax: number; readonly queuedBytesMax: number };
}

/** How long a suspect waits for the messages of other subscriptions, which may always have some in flight. */
const ISOLATION_MS_MAX = 5_000;
/** How long a timeout is extended while the broker has not read the member's packets. */
const UNREAD_MS_MAX = 60_000;
/** A remote worker reports a timeout itself, so it is disconnected only if that report is overdue. */
const WORKER_GRACE_MS = 5_000;

type LossSnapshot = Omit<ConnectionLoss, 'isOldest'> & { readonly oldest: GroupAssignment | undefined };

export class MemberInbox {
  readonly #consumer: Consumer;
  readonly #deps: MemberInboxDeps;
  readonly #channel: ConsumerChannel | undefined;
  /** Distinguishes the member's connections to this broker. */
  connection: number;
  readonly #waiting = new BoundedQueue<{ readonly assignment: GroupAssignment; readonly isLocal: boolean }>(
    Number.MAX_SAFE_INTEGER,
  );
  /** This broker's part of the queue. It gets a turn for each message of a peer that had to wait. */
  readonly #local = { turns: 0, messages: 0, bytes: 0 };
  /** The monitored messages in flight, and those of them with a timeout, oldest first. */
  readonly #inflight = new Set<GroupAssignment>();
  readonly #timed = new Set<GroupAssignment>();
  /** The queued messages with a timeout, oldest first. */
  readonly #timedWaiting = new Set<GroupAssignment>();
  readonly #suspects: SuspectIsolation;
  /** Set while a suspect waits for unmonitored messages. */
  #isolation: Timer | 'timed out' | undefined;
  #oldest: { readonly assignment: GroupAssignment; readonly dueMs: number } | undefined;
  #timer: { readonly timer: Timer; readonly dueMs: number } | undefined;
  /** What was in flight when the connection began to end. */
  #loss: LossSnapshot | undefined;

  constructor(consumer: Consumer, connection: number, deps: MemberInboxDeps) {
    this.#consumer = consumer;
    this.#channel = consumer.channel;
    this.connection = connection;
    this.#deps = deps;
    this.#suspects = new SuspectIsolation(deps.clock, () => this.#resume());
  }

  /** Whether offerLocal() would accept a message. */
  get hasCapacity(): boolean {
    return this.#isOpen || this.#hasTurn;
  }

  get #isOpen(): boolean {
    return this.#waiting.length === 0 && this.#inflight.size < this.#suspects.batchMax && this.#consumer.canTakeMessage;
  }

  get #hasTurn(): boolean {
    const { turns, messages, bytes } = this.#local;
    return turns > 0 && messages < this.window && bytes <= this.#deps.options.queuedBytesMax;
  }

  get window(): number {
    const { channel, worker } = this.#consumer;
    if (channel?.remoteWorker?.pauses) return 0;
    return worker?.concurrency ?? Math.min(channel?.receiveMaximum ?? 0, this.#deps.options.inflightMax);
  }

  /** Offers a message that this broker dispatches. */
  offerLocal(assignment: GroupAssignment): OfferOutcome {
    const { message, terms } = assignment;
    if (lowerQoS(message.qos, terms.qos) === 0) return this.#consumer.take(assignment, this.#deps.stats);
    if (this.#isOpen && this.#mayJoin(assignment)) return this.#send(assignment);
    // A hash strategy waits for this member, so one message is queued in order to start its timeout.
    const startsTimeout = this.#oldest === undefined && this.#hasTimeout(assignment);
    if (!(this.hasCapacity || startsTimeout) || !this.#consumer.mayRead(message.topicName)) return 'refused';
    message.ownTightly();
    this.#local.turns = Math.max(0, this.#local.turns - 1);
    this.#local.messages++;
    this.#local.bytes += message.heldBytes;
    this.#push(assignment, true);
    return 'taken';
  }

  /** Accepts a message that a peer dispatches. */
  add(assignment: GroupAssignment): void {
    if (this.#waiting.length === 0 && this.#deliver(assignment, checkArrival) === 'taken') return;
    assignment.message.ownTightly();
    this.#local.turns = Math.min(this.#local.turns + 1, this.window);
    this.#push(assignment, false);
  }

  drain(): void {
    // The member has made progress, but another subscription has taken the capacity.
    if (this.#isTimingWaiting && !this.#consumer.canTakeMessage) this.#timeOldest();
    for (let next = this.#waiting.peek(); next !== undefined; next = this.#waiting.peek()) {
      if (this.#deliver(next.assignment) === 'refused') return;
      this.#shift();
    }
  }

  /** Yields the waiting messages, and the monitored ones in flight, of which the member may have a changed copy. */
  *copies(): Generator<GroupAssignment> {
    for (let i = 0, next = this.#waiting.at(0); next !== undefined; next = this.#waiting.at(++i)) yield next.assignment;
    yield* this.#inflight;
  }

  /** Returns the unsent messages to their groups. */
  returnWaiting(): void {
    for (let next = this.#shift(); next !== undefined; next = this.#shift()) next.owner.returned(next);
  }

  close(): void {
    this.#timer?.timer.cancel();
    this.#endIsolation();
    this.#suspects.close();
    this.#timed.clear();
    this.#timedWaiting.clear();
    this.#oldest = undefined;
    this.returnWaiting();
  }

  /** An embedded worker times each job itself. An MQTT client cannot be told to give up one message. */
  #hasTimeout({ monitoring }: GroupAssignment): boolean {
    return (monitoring?.timeoutMs ?? 0) > 0 && this.#consumer.worker === undefined;
  }

  get #isTimingWaiting(): boolean {
    return this.#oldest !== undefined && this.#timed.size === 0;
  }

  #push(assignment: GroupAssignment, isLocal: boolean): void {
    this.#waiting.push({ assignment, isLocal });
    if (!this.#hasTimeout(assignment)) return;
    this.#timedWaiting.add(assignment);
    if (this.#oldest === undefined) this.#timeOldest();
  }

  #shift(): GroupAssignment | undefined {
    const first = this.#waiting.shift();
    if (first?.isLocal) {
      this.#local.messages--;
      this.#local.bytes -= first.assignment.message.heldBytes;
    }
    if (first !== undefined && this.#oldest !== undefined) {
      this.#timedWaiting.delete(first.assignment);
      if (this.#isTimingWaiting) this.#timeOldest();
    }
    return first?.assignment;
  }

  #mayJoin(assignment: GroupAssignment): boolean {
    const batchMax = assignment.monitoring?.batchMax;
    if (this.#inflight.size >= this.#suspects.batchMax) return false;
    if (batchMax === undefined) return true;
    if (!this.#suspects.admits(assignment, this.#inflight)) return false;
    if (batchMax > 1 || this.#inflight.size > 0) return true;
    if (this.#consumer.inflightCount === 0 || this.#isolation === 'timed out') return true;
    this.#isolation ??= this.#deps.clock.setTimer(ISOLATION_MS_MAX, () => {
      this.#isolation = 'timed out';
      this.#resume();
    });
    return false;
  }

  #resume(): void {
    this.drain();
    this.#deps.onCapacity(this.#consumer);
  }

  #endIsolation(): void {
    if (this.#isolation !== 'timed out') this.#isolation?.cancel();
    this.#isolation = undefined;
  }

  #deliver(assignment: GroupAssignment, check = checkExpiry): 'taken' | 'refused' {
    const { clock, stats } = this.#deps;
    const { message, owner, at } = assignment;
    const consumer = this.#consumer;
    if (assignment.source?.isRevoked()) owner.returned(assignment);
    else if (!check(message, expiryNow(clock, message), stats)) owner.settled(at, { cause: 'expired' });
    else if (!consumer.isMemberFor(message))
      owner.returned(assignment); // the client has left the group
    else if (!consumer.mayRead(message.topicName)) {
      // A peer caches a declined topic, and would skip its dead letters even after a rule allows them.
      if (isRefusedMessage(message.topicName)) owner.excluded?.(consumer.clientId, 'withheld');
      else owner.returned(assignment, 'declined');
    } else {
      const outcome = this.#mayJoin(assignment) ? this.#send(assignment) : 'refused';
      if (outcome === 'taken' || outcome === 'refused') return outcome;
      owner.excluded?.(consumer.clientId, outcome);
    }
    return 'taken';
  }

  #send(assignment: GroupAssignment): OfferOutcome {
    const { monitoring } = assignment;
    const { stats } = this.#deps;
    if (monitoring === undefined) return this.#consumer.take(assignment, stats);
    if (!this.#consumer.canTakeMessage) return 'refused'; // without restarting the timeout
    if (monitoring.batchMax !== 1 || this.#consumer.inflightCount === 0) this.#endIsolation();
    const mayBeAlone = this.#consumer.inflightCount === this.#inflight.size;
    this.#inflight.add(assignment);
    this.#suspects.onSent(assignment, this.#inflight.size);
    if (this.#hasTimeout(assignment) && this.#timed.add(assignment).size === 1) this.#timeOldest();
    const message = this.#withJobProperties(assignment);
    const outcome = this.#consumer.take(
      { ...assignment, message, owner: this.#monitor(assignment, mayBeAlone) },
      stats,
    );
    if (outcome !== 'taken') this.#forget(assignment);
    return outcome;
  }

  /** They come last, so that a worker can tell them from a publisher's properties of the same names. */
  #withJobProperties({ message, at, monitoring }: GroupAssignment): OutgoingMessage {
    const isWorker = this.#channel?.remoteWorker !== undefined && message.qos > 0;
    if (monitoring === undefined || !(isWorker || monitoring.addsProperties)) return message;
    const { jobId = this.#deps.jobIds.of(message, at), failures = 0, timeoutMs } = monitoring;
    const values = [jobId, 1 + failures, timeoutMs];
    const added = JOB_PROPERTIES.slice(0, isWorker ? 3 : 2).map((name, i) => [name, String(values[i])] as const);
    message.own(); // the group keeps the original
    return message.changed({ properties: withServerProperties(message.properties, added) });
  }

  /** A remote worker's rejection is that of a handler. */
  #outcomeOf(undelivered: Undelivered | undefined): Undelivered | undefined {
    if (undelivered?.cause !== 'rejected' || this.#channel?.remoteWorker === undefined) return undelivered;
    const { code, text = 'no reason was given' } = undelivered;
    return handlerRejection(code === WORKER_CODES.permanent ? 'permanent' : 'retryable', text);
  }

  #monitor(assignment: GroupAssignment, mayBeAlone: boolean): AssignmentOwner {
    const { owner } = assignment;
    const fail = (): ConnectionLoss | undefined => {
      const by = this.#channel?.closeCause;
      if (by === 'broker' || by === 'operator') return undefined;
      const { cause, suspects, oldest } = this.#recordLoss(by === 'orderly' ? by : 'disconnected');
      return {
        cause,
        suspects: suspects + (mayBeAlone ? 0 : 1),
        isOldest: assignment === oldest,
        text: rejectionText(this.#channel?.closeText),
      };
    };
    return {
      transferred: () => owner.transferred?.(),
      settled: (at, undelivered) => {
        if (undelivered?.cause === 'abandoned') fail();
        this.#forget(assignment);
        owner.settled(at, this.#outcomeOf(undelivered));
      },
      returned: () => {
        const failure = fail();
        this.#forget(assignment);
        owner.returned(assignment, failure);
      },
    };
  }

  #recordLoss(cause: ConnectionLoss['cause']): LossSnapshot {
    const [oldest] = this.#inflight;
    const unsent = cause === 'timeout' && this.#isTimingWaiting ? 1 : 0;
    this.#loss ??= { cause, suspects: this.#inflight.size + unsent, oldest };
    return this.#loss;
  }

  #forget(assignment: GroupAssignment): void {
    this.#inflight.delete(assignment);
    if (assignment.monitoring?.batchMax !== undefined) this.#suspects.onEnded(assignment);
    this.#timed.delete(assignment);
    if (this.#oldest?.assignment === assignment || this.#isTimingWaiting) this.#timeOldest();
  }

  #timeOldest(): void {
    const [assignment] = this.#timed.size > 0 ? this.#timed : this.#timedWaiting;
    const graceMs = this.#channel?.remoteWorker === undefined ? 0 : WORKER_GRACE_MS;
    this.#oldest = assignment && {
      assignment,
      dueMs: this.#deps.clock.now() + (assignment.monitoring?.timeoutMs ?? 0) + graceMs,
    };
    if (this.#oldest !== undefined) this.#arm(this.#oldest.dueMs);
  }

  /** Keeps an earlier timer, so that an acknowledgement costs no timer operation. */
  #arm(dueMs: number): void {
    const { clock } = this.#deps;
    if (this.#timer !== undefined && this.#timer.dueMs <= dueMs) return;
    this.#timer?.timer.cancel();
    // After a pause of this process, the acknowledgements that have arrived are read first.
    const timer = clock.setTimer(Math.max(0, Math.ceil(dueMs - clock.now())), () => {
      this.#timer = undefined;
      clock.setImmediate(() => this.#checkTimeout());
    });
    this.#timer = { timer, dueMs };
  }

  #checkTimeout(): void {
    // The member is not at fault while the broker holds back a suspect or a large message.
    const isIsolating = this.#isolation !== undefined && this.#isolation !== 'timed out';
    if (this.#isTimingWaiting && (isIsolating || this.#channel?.writeBuffer?.awaitsMemory)) this.#timeOldest();
    if (this.#oldest === undefined) return;
    const { assignment, dueMs } = this.#oldest;
    const nowMs = this.#deps.clock.now();
    const timeoutMs = assignment.monitoring?.timeoutMs ?? 0;
    if (nowMs < dueMs || (this.#channel?.isBehind && nowMs < dueMs + UNREAD_MS_MAX)) {
      this.#arm(nowMs < dueMs ? dueMs : nowMs + Math.min(timeoutMs, 1_000));
      return;
    }
    this.#recordLoss('timeout');
    const text = `a message was not acknowledged within its share group's ack_timeout of ${timeoutMs} ms`;
    if (this.#consumer.channel === this.#channel) this.#consumer.evict('client', text);
  }
}
