// Passes the share group messages of all dispatching brokers to one connection of a local member. Only here is it
// known what the member has in flight, so timeouts and failed attempts are determined here.
//
// Invariants:
//   - Messages are sent in the order of their arrival, so no broker starves another. Each broker queues at most one
//     send window.
//   - No more messages are in flight than the smallest `batchMax` among them allows.
//   - A connection that the broker or an operator closes is no failure.
//   - A message's timeout starts when it becomes the oldest unacknowledged one, so a large window does not time out a
//     member that works steadily. It also runs while the message is queued behind messages that have no timeout.

import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { isRefusedMessage } from '../access/reserved-topics.js';
import type { Assignment, AssignmentOwner, ConnectionLoss, OfferOutcome } from '../delivery/delivery-interfaces.js';
import type { DeliveryStats } from '../delivery/delivery-stats.js';
import { lowerQoS } from '../delivery/effective-qos.js';
import { checkExpiry } from '../delivery/message-expiry.js';
import type { SessionPort } from '../delivery/session-connection-interface.js';
import { expiryNow } from '../protocol/outgoing-message.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { Session } from '../session/session.js';

export interface MemberInboxDeps {
  readonly clock: Clock;
  readonly stats: DeliveryStats;
  readonly options: { readonly inflightMax: number; readonly queuedBytesMax: number };
}

/** How long a suspect waits for the messages of other subscriptions, which may always have some in flight. */
const ISOLATION_MS_MAX = 5_000;
/** How long a timeout is extended while the broker has not read the member's packets. */
const UNREAD_MS_MAX = 60_000;

type LossSnapshot = Omit<ConnectionLoss, 'isOldest'> & { readonly oldest: Assignment | undefined };

const hasTimeout = ({ monitoring }: Assignment): boolean => (monitoring?.timeoutMs ?? 0) > 0;

export class MemberInbox {
  readonly #session: Session;
  readonly #deps: MemberInboxDeps;
  readonly #port: SessionPort | undefined;
  /** Distinguishes the member's connections to this broker. */
  connection: number;
  readonly #waiting = new BoundedQueue<{ readonly assignment: Assignment; readonly isLocal: boolean }>(
    Number.MAX_SAFE_INTEGER,
  );
  /** This broker's part of the queue. It gets a turn for each message of a peer that had to wait. */
  readonly #local = { turns: 0, messages: 0, bytes: 0 };
  /** The monitored messages in flight, and those of them with a timeout, oldest first. */
  readonly #inflight = new Set<Assignment>();
  readonly #timed = new Set<Assignment>();
  /** The queued messages with a timeout, oldest first. */
  readonly #timedWaiting = new Set<Assignment>();
  /** The number of suspects in flight, and the smallest `batchMax` since there were none. */
  readonly #suspects = { count: 0, batchMax: Number.POSITIVE_INFINITY };
  /** Set while a suspect waits for unmonitored messages. */
  #isolation: Timer | 'timed out' | undefined;
  #oldest: { readonly assignment: Assignment; readonly dueMs: number } | undefined;
  #timer: { readonly timer: Timer; readonly dueMs: number } | undefined;
  /** What was in flight when the connection began to end. */
  #loss: LossSnapshot | undefined;

  constructor(session: Session, connection: number, deps: MemberInboxDeps) {
    this.#session = session;
    this.#port = session.link?.port;
    this.connection = connection;
    this.#deps = deps;
  }

  /** Whether offerLocal() would accept a message. */
  get hasCapacity(): boolean {
    return this.#isOpen || this.#hasTurn;
  }

  get #isOpen(): boolean {
    return this.#waiting.length === 0 && this.#inflight.size < this.#suspects.batchMax && this.#session.canTakeMessage;
  }

  get #hasTurn(): boolean {
    const { turns, messages, bytes } = this.#local;
    return turns > 0 && messages < this.window && bytes <= this.#deps.options.queuedBytesMax;
  }

  get window(): number {
    return Math.min(this.#session.link?.port.receiveMaximum ?? 0, this.#deps.options.inflightMax);
  }

  /** Offers a message that this broker dispatches. */
  offerLocal(assignment: Assignment): OfferOutcome {
    const { message, terms } = assignment;
    if (lowerQoS(message.qos, terms.qos) === 0) return this.#session.take(assignment, this.#deps.stats);
    if (this.#isOpen && this.#mayJoin(assignment)) return this.#send(assignment);
    // A hash strategy waits for this member, so one message is queued in order to start its timeout.
    const startsTimeout = this.#oldest === undefined && hasTimeout(assignment);
    if (!(this.hasCapacity || startsTimeout) || !this.#session.mayRead(message.topicName)) return 'refused';
    message.own();
    this.#local.turns = Math.max(0, this.#local.turns - 1);
    this.#local.messages++;
    this.#local.bytes += message.heldBytes;
    this.#push(assignment, true);
    return 'taken';
  }

  /** Accepts a message that a peer dispatches. */
  add(assignment: Assignment): void {
    if (this.#waiting.length === 0 && this.#deliver(assignment) === 'taken') return;
    assignment.message.own();
    this.#local.turns = Math.min(this.#local.turns + 1, this.window);
    this.#push(assignment, false);
  }

  drain(): void {
    // The member has made progress, but another subscription has taken the capacity.
    if (this.#isTimingWaiting && !this.#session.canTakeMessage) this.#timeOldest();
    for (let next = this.#waiting.peek(); next !== undefined; next = this.#waiting.peek()) {
      if (this.#deliver(next.assignment) === 'refused') return;
      this.#shift();
    }
  }

  /** Returns the unsent messages to their groups. */
  returnWaiting(): void {
    for (let next = this.#shift(); next !== undefined; next = this.#shift()) next.owner.returned(next);
  }

  close(): void {
    this.#timer?.timer.cancel();
    this.#endIsolation();
    this.#timed.clear();
    this.#timedWaiting.clear();
    this.#oldest = undefined;
    this.returnWaiting();
  }

  get #isTimingWaiting(): boolean {
    return this.#oldest !== undefined && this.#timed.size === 0;
  }

  #push(assignment: Assignment, isLocal: boolean): void {
    this.#waiting.push({ assignment, isLocal });
    if (!hasTimeout(assignment)) return;
    this.#timedWaiting.add(assignment);
    if (this.#oldest === undefined) this.#timeOldest();
  }

  #shift(): Assignment | undefined {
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

  #mayJoin({ monitoring }: Assignment): boolean {
    const { batchMax = Number.POSITIVE_INFINITY } = monitoring ?? {};
    if (this.#inflight.size >= Math.min(batchMax, this.#suspects.batchMax)) return false;
    if (batchMax > 1) return true;
    if (this.#session.inflightCount === 0 || this.#isolation === 'timed out') return true;
    this.#isolation ??= this.#deps.clock.setTimer(ISOLATION_MS_MAX, () => {
      this.#isolation = 'timed out';
      this.drain();
    });
    return false;
  }

  #endIsolation(): void {
    if (this.#isolation !== 'timed out') this.#isolation?.cancel();
    this.#isolation = undefined;
  }

  #deliver(assignment: Assignment): 'taken' | 'refused' {
    const { clock, stats } = this.#deps;
    const { message, owner, at } = assignment;
    const session = this.#session;
    if (!checkExpiry(message, expiryNow(clock, message), stats)) owner.settled(at, { cause: 'expired' });
    else if (session.groupGrantFor(message) === undefined)
      owner.returned(assignment); // the client has left the group
    else if (!session.mayRead(message.topicName)) {
      // A peer caches a declined topic, and would skip its dead letters even after a rule allows them.
      if (isRefusedMessage(message.topicName)) owner.excluded?.(session.clientId, 'withheld');
      else owner.returned(assignment, 'declined');
    } else {
      const outcome = this.#mayJoin(assignment) ? this.#send(assignment) : 'refused';
      if (outcome === 'taken' || outcome === 'refused') return outcome;
      owner.excluded?.(session.clientId, outcome);
    }
    return 'taken';
  }

  #send(assignment: Assignment): OfferOutcome {
    const { monitoring } = assignment;
    const { stats } = this.#deps;
    if (monitoring === undefined) return this.#session.take(assignment, stats);
    if (!this.#session.canTakeMessage) return 'refused'; // without restarting the timeout
    if (monitoring.batchMax !== 1 || this.#session.inflightCount === 0) this.#endIsolation();
    const mayBeAlone = this.#session.inflightCount === this.#inflight.size;
    this.#inflight.add(assignment);
    if (monitoring.batchMax !== undefined) {
      this.#suspects.count++;
      this.#suspects.batchMax = Math.min(this.#suspects.batchMax, monitoring.batchMax);
    }
    if (monitoring.timeoutMs > 0 && this.#timed.add(assignment).size === 1) this.#timeOldest();
    const outcome = this.#session.take({ ...assignment, owner: this.#monitor(assignment, mayBeAlone) }, stats);
    if (outcome !== 'taken') this.#forget(assignment);
    return outcome;
  }

  #monitor(assignment: Assignment, mayBeAlone: boolean): AssignmentOwner {
    const { owner } = assignment;
    const fail = (): ConnectionLoss | undefined => {
      const by = this.#port?.closeCause;
      if (by === 'broker' || by === 'operator') return undefined;
      const { cause, suspects, oldest } = this.#recordLoss(by === 'orderly' ? by : 'disconnected');
      return { cause, suspects: suspects + (mayBeAlone ? 0 : 1), isOldest: assignment === oldest };
    };
    return {
      transferred: () => owner.transferred?.(),
      settled: (at, undelivered) => {
        if (undelivered?.cause === 'abandoned') fail();
        this.#forget(assignment);
        owner.settled(at, undelivered);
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

  #forget(assignment: Assignment): void {
    this.#inflight.delete(assignment);
    if (assignment.monitoring?.batchMax !== undefined && --this.#suspects.count === 0)
      this.#suspects.batchMax = Number.POSITIVE_INFINITY;
    this.#timed.delete(assignment);
    if (this.#oldest?.assignment === assignment || this.#isTimingWaiting) this.#timeOldest();
  }

  #timeOldest(): void {
    const [assignment] = this.#timed.size > 0 ? this.#timed : this.#timedWaiting;
    this.#oldest = assignment && {
      assignment,
      dueMs: this.#deps.clock.now() + (assignment.monitoring?.timeoutMs ?? 0),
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
    // The member is not at fault while the broker holds back a suspect.
    if (this.#isTimingWaiting && this.#isolation !== undefined && this.#isolation !== 'timed out') this.#timeOldest();
    if (this.#oldest === undefined) return;
    const { assignment, dueMs } = this.#oldest;
    const nowMs = this.#deps.clock.now();
    const timeoutMs = assignment.monitoring?.timeoutMs ?? 0;
    if (nowMs < dueMs || (this.#port?.isBehind && nowMs < dueMs + UNREAD_MS_MAX)) {
      this.#arm(nowMs < dueMs ? dueMs : nowMs + Math.min(timeoutMs, 1_000));
      return;
    }
    this.#recordLoss('timeout');
    const text = `a message was not acknowledged within its share group's ack_timeout of ${timeoutMs} ms`;
    this.#port?.disconnect(ReasonCode.quotaExceeded, 'client', text);
  }
}
