// Delivers messages from the log to a persistent session.
//
// The session tracks offsets, not messages (unread-offset-tracker.ts). A session that is caught up receives a message
// in the event-loop iteration in which the message becomes durable. If the send window is full or the socket is slow,
// the session records the offset and reads the message from the log later. While the client is offline, offsets are
// recorded per filter (offline-index.ts).
//
// Objects:
//   - `#unreadOffsets` lists what is still to be read from the log. `at` is a message's shard and offset.
//   - `#inflight` has one `entry` for each open QoS 1 or 2 handshake (inflight.ts), and `#window` counts the send quota
//     (MQTT5 §4.9). Together they are the SendState, which is created on first use.
//   - *Capacity* is the part of the send quota that new messages may use: none while resends are pending, or while
//     the node's limit allows the session no more (inflight-allowance.ts). Resends ignore that limit.
//   - An *assignment* is a message from a share group or a replay, whose `owner` is told the outcome.
//   - `terms`, a SubscriptionGrant, are the granted QoS and the subscription options with which a message is sent.
//
// The delivery is in one of three states:
//   - Offline: there is no `#link`, and nothing is sent. detach() leads here from both other states.
//   - Resending: start() has found messages in flight, and `#resendQueue` lists those that are still to be sent again.
//   - Sending: `#resendQueue` is empty, so new messages are sent, live or from the log. This lasts until detach().
//
// Invariants:
//   - Every matching stored message is in flight, acknowledged or unread. The committed cursor is the lowest in-flight
//     or unread offset.
//   - After a reconnect, all in-flight messages are resent before any new message, in their original order
//     [MQTT-4.6.0-1], PUBREL before PUBLISH. [MQTT-4.4.0-1]
//   - A migration or a graceful shutdown keeps the messages in flight (saved-inflight.ts). A crash keeps only those at
//     QoS 2, and makes those at QoS 1 unread. A restored message is therefore resent when its reader, the session or a
//     replay, has reached it. Nothing else is sent until then.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { ClientIdentity } from '../../access/authorizer.js';
import { isErased } from '../../protocol/message.js';
import { expiryNow, fits, type OutgoingMessage } from '../../protocol/outgoing-message.js';
import { originOf, type PublishFrame } from '../../protocol/publish-frame.js';
import { isFailure, ReasonCode } from '../../protocol/reason-codes.js';
import type { CachedPageReader } from '../../storage/log/cached-page-reader.js';
import type { CursorOwner } from '../../storage/log/cursor-owner-interface.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { groupByShard, type RangesByShard } from '../../storage/log/offset-ranges.js';
import { type LogConsumer, ShardReader } from '../../storage/log/shard-reader.js';
import type { LogPositionsDeps } from '../../storage/log/unread-offset-tracker.js';
import { isBefore, UnreadOffsetTracker, type UnreadRange } from '../../storage/log/unread-offset-tracker.js';
import {
  type Assignment,
  type AssignmentOwner,
  type DeadLetterWriter,
  type DeliveryLink,
  type DirectOutcome,
  type GroupAssignment,
  type MessageCopy,
  NO_OWNER,
  type OfferOutcome,
  type QueueContents,
  type QueueEnd,
  type Rejection,
  rejectionOf,
  type SessionDelivery,
  type SubscriptionGrant,
} from './delivery-interfaces.js';
import type { DeliveryStats } from './delivery-stats.js';
import type { ReplayInflight, RestoredInflight } from './durable-inflight.js';
import { ANY_PACKET_ID, DurableInflight, type DurableInflightDeps } from './durable-inflight.js';
import { lowerQoS } from './effective-qos.js';
import {
  awaitsResend,
  type DeadLetterCandidate,
  type Inflight,
  isUnreceived,
  mayNeedDeadLetter,
  openAssignmentOf,
  ownerOf,
} from './inflight.js';
import { entryBytesOf, InflightAllowance, type InflightMemory, isLate, keptBytesOf } from './inflight-allowance.js';
import { recordExpiry } from './message-expiry.js';
import { oldestPublishTime } from './oldest-queued-message.js';
import { nextRangeStart, rangeSizeFor } from './packet-id-allocator.js';
import { LARGEST_PACKET_ID } from './packet-id-table.js';
import { UNUSED_POSITION } from './qos2-log-position-codec.js';
import type { QoS2SnapshotEntry } from './qos2-snapshot-entry.js';
import type { SavedInflight } from './saved-inflight.js';
import {
  applyDeliveryHook,
  type Handshakes,
  outcomeOf,
  type Sending,
  type SendOutcome,
  sendPublish,
  shapeFor,
} from './send-publish.js';
import { SendWindow, sendPubrel, sendPubrelForUnknown } from './send-window.js';
import { withStreamOffset } from './stream-offset-property.js';
import type { TightCopier } from './tight-copier.js';

export interface PersistentSessionDeliveryDeps {
  readonly clientId: string;
  /** The consumer group under which the session's cursors are committed. */
  readonly consumer: string;
  readonly generation: () => number | undefined;
  readonly options: { readonly inflightMax: number; readonly queuedBytesMax: number };
  /** Undefined if the client limits its messages in flight itself. */
  readonly inflightMemory: InflightMemory | undefined;
  readonly copier: TightCopier;
  readonly stats: DeliveryStats;
  readonly clock: Clock;
  readonly reader: CachedPageReader;
  readonly logStep: DurableInflightDeps['logStep'];
  readonly log: LogPositionsDeps;
  /** Returns the delivery options for a stored message, or undefined if no subscription matches. */
  readonly grantFor: (message: OutgoingMessage, at: StoredAt) => SubscriptionGrant | undefined;
  /** Returns filters that cover every message with a grant, or undefined if they are too many to compare. */
  readonly fewFilters: () => readonly string[] | undefined;
  /** Returns the delivery options for a message that a share group assigned before a restart. */
  readonly groupGrantFor: (message: OutgoingMessage, subscription: number | undefined) => SubscriptionGrant | undefined;
  /** Returns the delivery options for a message that a replay sent before a restart. */
  readonly replayGrantFor: (
    message: OutgoingMessage,
    subscription: number | undefined,
  ) => SubscriptionGrant | undefined;
  /** Returns the number by which the session log names the subscription of a QoS 2 message, if it may name one. */
  readonly subscriptionOf: (assignment: Assignment) => number | undefined;
  /** Returns undefined unless the session must store a dead letter if the client rejects this group message. */
  readonly deadLetterWriter: (assignment: GroupAssignment) => DeadLetterWriter | undefined;
  /** Checks read permission before a resend, because the permission may have been revoked. */
  readonly mayRead: (client: ClientIdentity, topicName: string) => boolean;
  /** Returns true if the broker crashed while the client was connected, and may have sent this message. */
  readonly mayHaveBeenSent: (at: StoredAt) => boolean;
  /** Returns whether a replay has yet to read the messages before one that was restored as in flight. */
  readonly isReplayBefore: (at: StoredAt) => boolean;
  /** Returns the readers of the session's lagging replays. */
  readonly replayReaders: () => Iterable<ShardReader>;
  readonly onCapacity: () => void;
  /** Called when a message outside the message shards (a retained message) is acknowledged. */
  readonly onRetainedTaken: () => void;
  /** Called when the cursor of a message shard has advanced since the last commit. */
  readonly onProgress: (shard: number) => void;
}

interface InitialState extends RestoredInflight {
  /** The start offsets, by message shard. */
  readonly positions: readonly number[];
  /** Ranges below `positions` with messages that the previous broker had not yet dispatched to the session. */
  readonly unread?: readonly UnreadRange[];
}

interface DurableSending extends Sending {
  readonly at: StoredAt | undefined;
  readonly assignment: Assignment | undefined;
}

/** Who reads the messages before a restored one: the session for its own subscriptions, or a replay. */
type ReaderKind = 'session' | 'replay';

/** The send window and its in-flight messages. */
interface SendState {
  readonly window: SendWindow;
  readonly inflight: DurableInflight;
  readonly allowance: InflightAllowance | undefined;
}

/** Immutable list shared by all sessions that have nothing in flight at start(), or are offline. */
const NOTHING_TO_RESEND = Object.freeze([] as Inflight[]) as Inflight[];
const PLAIN_GRANT = { retainAsPublished: false, subscriptionIdentifiers: undefined } as const;
/** Maximum ranges per shard that migrate with a session, which amounts to a few kilobytes. */
const MIGRATED_RANGES_MAX = 256;
/** While a QoS 2 message is unacknowledged, the client may receive this many send windows of later ones. */
const WINDOWS_AHEAD_OF_ACK_MAX = 64;
/** Discarded messages count toward that limit, but must not cause a disconnect. */
const WINDOWS_DISCARDED_MAX = WINDOWS_AHEAD_OF_ACK_MAX / 2;
/** Below this send quota, a read waits for the remaining acks of the current event-loop iteration. */
const IMMEDIATE_READ_QUOTA = 64;

/** Delivery state of one persistent session, online or offline. */
export class PersistentSessionDelivery
  implements SessionDelivery, CursorOwner, LogConsumer, Handshakes<DurableSending>
{
  cursorState: CursorOwner['cursorState'] = 'kept';
  committedAt: CursorOwner['committedAt'];
  readonly #deps: PersistentSessionDeliveryDeps;
  /** Created on first use, because most clients are idle. Released when it is empty and the client is offline. */
  #sendState: SendState | undefined;
  /** Valid while there is no `#sendState`. */
  #nextPacketId: number;
  readonly #unreadOffsets: UnreadOffsetTracker;
  /** Undefined while the client is offline. */
  #link: DeliveryLink | undefined;
  /** The in-flight messages that this connection has yet to be sent again, in order. */
  #resendQueue: Inflight[] = NOTHING_TO_RESEND;
  /** Created on the first read. */
  #reader: ShardReader | undefined;
  #isReadScheduled = false;
  /** While true, non-shared messages stay in the log, so that a bridge can receive an older backlog first. */
  isDeferred = false;
  /** Later messages stay in the log, because retained messages precede them. */
  #offsetLimit: QueueEnd | undefined;

  constructor(deps: PersistentSessionDeliveryDeps, from: InitialState) {
    this.#deps = deps;
    this.#unreadOffsets = new UnreadOffsetTracker(from.positions, deps.log);
    for (const range of from.unread ?? []) this.#unreadOffsets.takeOver(range);
    this.#nextPacketId = from.nextPacketId;
    if (from.saved || from.deliveries.length + from.done.length > 0) this.#sendState = this.#createSendState(from);
    this.#releaseIdleSendState();
    this.dropBelow(deps.reader.logStarts); // the previous broker answers for them (operations/backlog/retention-monitor.ts)
  }

  // Connecting and disconnecting.

  start(link: DeliveryLink): void {
    assert(this.#link === undefined, 'the previous connection must be detached');
    assert(this.#resendQueue === NOTHING_TO_RESEND, 'the resend list must be empty after detach');
    this.#link = link;
    const { inflightMemory } = this.#deps;
    if (inflightMemory !== undefined && isLate(inflightMemory)) {
      this.#sendState ??= this.#createSendState();
      this.#sendState.allowance?.onLateConnection();
    }
    if (!this.#unreadOffsets.awaitsScan) this.#unreadOffsets.arrive();
    if (this.#sendState !== undefined) this.#resumeHandshakes(link, this.#sendState);
    this.#maybeRead();
  }

  #resumeHandshakes(link: DeliveryLink, { window, inflight, allowance }: SendState): void {
    window.open(link.port.receiveMaximum);
    allowance?.onConnected();
    this.#resendQueue = [];
    for (const entry of inflight.inResendOrder()) {
      if (entry.stage === 'released') sendPubrel(link, entry.packetId); // PUBREL before PUBLISH
      const isRejected = mayNeedDeadLetter(entry) && entry.deadLetter !== undefined;
      if (isRejected) void this.#completeRejected(link, entry);
      const isDue = isUnreceived(entry) && !isRejected;
      inflight.setResendDue(entry, isDue);
      if (isDue) this.#resendQueue.push(entry);
      else window.spend(); // an unfinished handshake uses send quota
      if (entry.hasLogWriteFailed) inflight.logStage(entry);
    }
  }

  /** Called when the backlog scan that follows broker startup has finished. */
  onBacklogScanned(): void {
    if (this.#link === undefined || !this.#unreadOffsets.isOffline || this.#unreadOffsets.awaitsScan) return;
    this.#unreadOffsets.arrive();
    this.#maybeRead();
    this.#notifyCapacity();
  }

  leave(): void {
    // Nothing to do: the log is read when the client reconnects.
  }

  revoke(): void {
    // Nothing to do: reads use the current subscriptions, and resends check permissions.
  }

  detach(): void {
    if (this.#link !== undefined) this.#link.port.lineUp = undefined;
    this.#link = undefined;
    this.#unreadOffsets.leave();
    this.#resendQueue = NOTHING_TO_RESEND;
    this.#reader?.cancelRetry();
    if (this.#sendState === undefined) return;
    const { window, inflight, allowance } = this.#sendState;
    allowance?.onDisconnected();
    inflight.clearOutgoing();
    inflight.logDiscards();
    inflight.endMonitoring();
    for (const { packetId, assignment } of inflight.takeReturnable()) {
      window.forget(packetId);
      assignment.owner.returned(assignment);
    }
    this.#releaseIdleSendState();
  }

  end(): void {
    this.detach();
    // A QoS 2 message of a share group must not be reassigned. [MQTT-4.8.2-5]
    for (const { assignment, at } of this.#sendState?.inflight.values() ?? []) assignment?.owner.settled(at);
    this.#sendState?.inflight.clear();
  }

  // The send window, and the capacity that it leaves.

  get #window(): SendWindow {
    this.#sendState ??= this.#createSendState();
    return this.#sendState.window;
  }

  get #inflight(): DurableInflight {
    this.#sendState ??= this.#createSendState();
    return this.#sendState.inflight;
  }

  #createSendState(from: RestoredInflight = { deliveries: [], done: [], nextPacketId: this.#nextPacketId }): SendState {
    const { inflightMax } = this.#deps.options;
    const logStep: DurableInflightDeps['logStep'] = (step, outcome) => this.#deps.logStep(step, outcome);
    const onPacketIdStored = () => this.#onPacketIdStored();
    const onReleased = (entry: Inflight) => this.#onReleased(entry);
    const { inflightMemory } = this.#deps;
    const allowance = inflightMemory && new InflightAllowance(inflightMemory, this);
    const inflight = new DurableInflight({ inflightMax, allowance, logStep, onPacketIdStored, onReleased }, from);
    const window = new SendWindow(inflight, inflightMax, this.#deps.stats);
    if (this.#link !== undefined) {
      window.open(this.#link.port.receiveMaximum);
      allowance?.onConnected();
    }
    return { window, inflight, allowance };
  }

  #releaseIdleSendState(): void {
    if (this.#link !== undefined || !this.#sendState?.inflight.isEmpty) return;
    assert(!this.#isResending, 'an offline session must not be resending');
    this.#nextPacketId = this.nextPacketId;
    this.#sendState = undefined;
  }

  get capacity(): number {
    return this.#isResending ? 0 : this.#sendQuota;
  }

  get #sendQuota(): number {
    const quota = this.#clientQuota;
    return quota > 0 && !this.#isResending && this.#sendState?.allowance?.admits() === false ? 0 : quota;
  }

  /** The send quota, regardless of the node's limit. */
  get #clientQuota(): number {
    const port = this.#link?.port;
    return port === undefined || port.congested || port.isWindowFull ? 0 : this.#window.quota;
  }

  get assignmentCapacity(): number {
    return this.#isResending ? 0 : this.assignmentQuota;
  }

  /** Like `assignmentCapacity`, regardless of pending resends. */
  get assignmentQuota(): number {
    if (this.#link?.port.writeBuffer.awaitsMemory) return 0;
    const quota = this.#sendQuota;
    return quota > 0 && this.#inflight.assignedBytes > this.#deps.options.queuedBytesMax ? 0 : quota;
  }

  /** Like `assignmentCapacity`, for a replay's message, which may precede a resend. */
  replayCapacity(at: StoredAt): number {
    return !this.#isResending || this.#precedesResend(at, 'replay') ? this.assignmentQuota : 0;
  }

  onWritable(): void {
    this.#maybeRead();
    this.#notifyCapacity();
  }

  /** Retained messages may be due although the send window is full. */
  #notifyCapacity(): void {
    if (this.#link !== undefined) this.#deps.onCapacity();
  }

  // Live delivery.

  deliverStored(message: OutgoingMessage, terms: SubscriptionGrant, at: StoredAt): void {
    const link = this.#link;
    if (message.qos === 0 || terms.qos === 0) return;
    if (link === undefined || this.#unreadOffsets.isOffline) {
      // The offline index records offsets for offline clients (offline-index.ts). If this client disconnected during
      // the dispatch of this message, the session must record the offset itself.
      if (at.offset < (this.offlineSince(at.shard) ?? 0)) this.#unreadOffsets.markUnread(at);
    } else if (
      this.capacity === 0 ||
      this.isDeferred ||
      this.#isBeyondOffsetLimit(at) ||
      !this.#unreadOffsets.isLive(at.shard) ||
      !link.port.writeBuffer.admitsStored(message, at)
    )
      this.#unreadOffsets.markUnread(at);
    else {
      const outcome = this.#send(link, { message, terms, at, assignment: undefined });
      if (outcome === 'tooLarge' || (outcome === 'withheld' && link.port.isSuspended?.(message.topicName)))
        this.#rememberDiscarded(at);
      else if (outcome === 'withheld' && link.port.mayRead?.(message.topicName) === false)
        this.#deps.stats.onUnreadableLive?.(link.port, message);
    }
  }

  deliverAssigned(assignment: Assignment): OfferOutcome {
    const link = this.#link;
    const { kind, message, terms, at } = assignment;
    if (link === undefined || (kind === 'replay' ? this.replayCapacity(at) : this.assignmentCapacity) === 0)
      return 'refused';
    if (at !== undefined && !link.port.writeBuffer.admitsStored(message, at)) return 'refused';
    this.#deps.copier.own(message, this); // may be reassigned later
    return outcomeOf(assignment, this.#send(link, { message, terms, at, assignment }));
  }

  deliver(message: OutgoingMessage, terms: SubscriptionGrant): void {
    if (this.#link?.port.isLeaving !== false || this.deliverDirect(message, terms) !== 'full') return;
    const { topicName: topic } = message;
    this.#deps.stats.onQueueFull('queue', { client: this.queue, topic }, () => ({ consumer: this.consumer, topic }));
  }

  /** Only the send window can hold a message that is not in the log, so the node's limit does not refuse it. */
  deliverDirect(message: OutgoingMessage, terms: SubscriptionGrant): DirectOutcome {
    assert(message.qos > 0 && terms.qos > 0, 'an acknowledged delivery must have QoS 1 or 2');
    const link = this.#link;
    if (link === undefined || link.port.isLeaving || this.#isResending || this.#clientQuota === 0) return 'full';
    this.#deps.copier.own(message, this);
    const outcome = this.#send(link, { message, terms, at: undefined, assignment: undefined });
    return outcome === 'tooLarge' ? 'dropped' : 'taken';
  }

  ownTightly(): void {
    for (const entry of this.#sendState?.inflight.values() ?? [])
      (entry.message ?? openAssignmentOf(entry)?.message)?.ownTightly();
  }

  *copies(): Generator<MessageCopy> {
    for (const entry of this.#sendState?.inflight.values() ?? []) {
      const message = entry.message ?? openAssignmentOf(entry)?.message;
      if (message !== undefined) yield { message, at: entry.at };
      if (entry.followedBy !== undefined) yield entry.followedBy;
    }
  }

  // Retained messages, and their order among the stored ones.

  deliverRetained(message: OutgoingMessage, terms: SubscriptionGrant): 'taken' | 'refused' {
    const link = this.#link;
    if (link === undefined || link.port.isLeaving || this.#isResending) return 'refused';
    const send = () => {
      message.own();
      this.#send(link, { message, terms, at: undefined, assignment: undefined });
    };
    if (this.#window.useReserved(send)) return 'taken';
    // The rest of the quota is the turn of the messages that are being read.
    const isReading = this.#isReadScheduled || this.#reader?.isReading === true;
    if (this.capacity === 0 || (isReading && this.#window.isReserving)) return 'refused';
    send();
    return 'taken';
  }

  /** Called when a retained message is sent at QoS 0. A resend must not leave the client with an older value. */
  repeatAfterResend(message: OutgoingMessage, terms: SubscriptionGrant): void {
    this.#sendState?.inflight.repeatAfterResend(message, terms);
  }

  setRetainedWaiting(isWaiting: boolean): void {
    if (this.#link === undefined) return;
    // Resends precede retained messages, so they need the whole window.
    if (isWaiting && !this.#isResending) this.#window.reserveForRetained();
    else if (this.#sendState?.window.endReservation()) this.onWritable();
  }

  /** Whether any in-flight message is outside the message shards. */
  get hasRetained(): boolean {
    for (const { kind } of this.#sendState?.inflight.values() ?? []) if (kind === 'direct') return true;
    return false;
  }

  queueEnd(): QueueEnd {
    return this.#deps.log.ends();
  }

  hasSent(end: QueueEnd): boolean {
    return !this.#isResending && !this.#unreadOffsets.isOffline && this.#unreadOffsets.nextBelow(end) === undefined;
  }

  unsentTopics(): { resends: (string | undefined)[] } {
    return { resends: this.#resendQueue.map(({ topicName }) => topicName) };
  }

  /** Sets or lifts the limit. `next` is a message below it that is still in memory, and so need not be read. */
  sendOnlyBelow(
    limit: QueueEnd | undefined,
    next?: { readonly message: OutgoingMessage; readonly at: StoredAt },
  ): void {
    this.#offsetLimit = limit;
    if (next !== undefined && this.#unreadOffsets.endOfRange(next.at) !== undefined) {
      const { message, at } = next;
      if (this.offer(message, at, expiryNow(this.#deps.clock, message)) === 'taken')
        this.moveTo({ shard: at.shard, offset: at.offset + 1 });
    }
    this.#maybeRead();
  }

  #isBeyondOffsetLimit({ shard, offset }: StoredAt): boolean {
    return this.#offsetLimit !== undefined && !this.#isResending && offset >= (this.#offsetLimit[shard] ?? 0);
  }

  // Reading the log.

  #maybeRead(): void {
    if (this.#isReadScheduled || this.#reader?.isReading === true || !this.#canRead()) return;
    if (this.#window.quota >= IMMEDIATE_READ_QUOTA) {
      this.#read();
      return;
    }
    // Acks arrive in batches, so issue one read for all acks of this event-loop iteration.
    this.#isReadScheduled = true;
    this.#deps.clock.setImmediate(() => {
      this.#isReadScheduled = false;
      if (this.#canRead()) this.#read();
      else if (this.#sendState?.window.isReserving) this.#notifyCapacity();
    });
  }

  /** Returns whether there is something to resend or read, and the client can accept it. */
  #canRead(): boolean {
    if (this.#link === undefined || this.#link.port.congested || this.#link.port.writeBuffer.awaitsMemory) return false;
    const hasWork = this.#isResending ? this.#canResend() : !this.isDeferred && this.#nextUnread() !== undefined;
    return hasWork && this.#sendQuota > 0;
  }

  #read(): void {
    this.#reader ??= new ShardReader(this.#deps.reader, this);
    this.#reader.start();
  }

  /** Returns the reader for a replay that may have to give way to it. A scheduled read starts now. */
  readerNow(): ShardReader | undefined {
    if (this.#isReadScheduled && this.#canRead()) this.#read();
    return this.#reader;
  }

  rivals(): Iterable<ShardReader> {
    return this.#deps.replayReaders();
  }

  isHalfFull(): boolean {
    return this.capacity <= this.inflight + 1;
  }

  get isHalfAssigned(): boolean {
    return this.isHalfFull() || 2 * this.#inflight.assignedBytes > this.#deps.options.queuedBytesMax;
  }

  beforeReading(): Promise<void> | undefined {
    const [first] = this.#resendQueue;
    if (first === undefined || this.#link === undefined || !this.#canRead()) return undefined;
    return this.#resendWaitingFor('session') ? undefined : this.#readAndResend(this.#link, first);
  }

  next(): UnreadRange | undefined {
    if (!this.#canRead()) return undefined;
    if (!this.#isResending) return this.#nextUnread();
    const awaited = this.#resendWaitingFor('session');
    return awaited && this.#unreadOffsets.nextUpTo(awaited);
  }

  #nextUnread(): UnreadRange | undefined {
    return this.#offsetLimit === undefined
      ? this.#unreadOffsets.next()
      : this.#unreadOffsets.nextBelow(this.#offsetLimit);
  }

  endOfRange(range: UnreadRange): number | undefined {
    return this.#link === undefined ? undefined : this.#unreadOffsets.endOfRange(range);
  }

  /** A resend and an imported message need no subscription, and any message may reach the offset limit. */
  filtersFrom(at: StoredAt): readonly string[] | undefined {
    const needsAll = this.#resendQueue.length > 0 || this.#isImported(at) || this.#offsetLimit !== undefined;
    return needsAll ? undefined : this.#deps.fewFilters();
  }

  /**
   * Handles a message read from the log. For an imported message, the read permission is checked here, because this
   * broker never authorized a SUBSCRIBE for it.
   */
  offer(message: OutgoingMessage, at: StoredAt, nowMs: number): 'taken' | 'refused' {
    const link = this.#link;
    const [first] = this.#resendQueue;
    if (link && first?.kind === 'subscription' && first.at.shard === at.shard && first.at.offset === at.offset) {
      if (this.#canRead()) this.#resendFirst(link, first, message);
      return this.#resendQueue[0] === first ? 'refused' : 'taken';
    }
    if (this.#isBeyondOffsetLimit(at)) return 'refused';
    const terms = this.#queuedGrant(message, at);
    if (terms === undefined) return 'taken';
    if (message.isExpiredAt(nowMs)) {
      const isFinal = this.#rememberDiscarded(at);
      const mayBeReceived = lowerQoS(message.qos, terms.qos) === 1 && this.#deps.mayHaveBeenSent(at);
      recordExpiry(message, this.#deps.stats, { client: this.queue, isExact: isFinal && !mayBeReceived });
      return 'taken';
    }
    message.ageTo(nowMs);
    const capacity = this.#precedesResend(at, 'session') ? this.#sendQuota : this.capacity;
    if (link === undefined || capacity === 0 || !link.port.writeBuffer.admitsStored(message, at)) return 'refused';
    if (this.#isImported(at) && !this.#mayRead(link, message)) return 'taken';
    const outcome = this.#send(link, { message, terms, at, assignment: undefined });
    if (outcome !== 'sent') this.#rememberDiscarded(at);
    const { port } = link;
    // sendPublish() has recorded the message of a suspended subscription.
    if (outcome === 'withheld' && port.mayRead?.(message.topicName) === false && !port.isSuspended?.(message.topicName))
      this.#deps.stats.onUnreadable(port, message.topicName, at);
    return 'taken';
  }

  /** Returns the delivery options of an unread message, or undefined if it is not queued for this session. */
  #queuedGrant(message: OutgoingMessage, at: StoredAt): SubscriptionGrant | undefined {
    const terms = this.#sendState?.inflight.isKnown(at) ? undefined : this.#deps.grantFor(message, at);
    return terms !== undefined && (this.#isImported(at) || (terms.qos > 0 && message.qos > 0)) ? terms : undefined;
  }

  #isImported({ shard, offset }: StoredAt): boolean {
    return shard === 0 && offset < (this.#deps.log.importedEnd ?? 0);
  }

  #mayRead({ port }: DeliveryLink, { topicName }: OutgoingMessage): boolean {
    const isAllowed = this.#deps.mayRead(port, topicName);
    if (!isAllowed) this.#deps.stats.onRevoked(port.clientId, { client: port.clientId, topic: topicName });
    return isAllowed;
  }

  /** Keeps a restart from reading and recording a discarded message again. Returns whether that is possible. */
  #rememberDiscarded(at: StoredAt): boolean {
    this.#deps.onProgress(at.shard); // no ack may follow
    return this.#sendState?.inflight.discard(at, WINDOWS_DISCARDED_MAX * this.#deps.options.inflightMax) ?? true;
  }

  moveTo(at: StoredAt): void {
    this.#unreadOffsets.moveTo(at);
    // Progress is normally reported on an ack. Imported messages may have QoS 0 and get no ack, so report it here.
    if (this.#unreadOffsets.isLive(at.shard) || (this.#deps.log.importedEnd ?? 0) > 0) this.#deps.onProgress(at.shard);
  }

  onIdle(): void {
    if (this.#canRead())
      this.#maybeRead(); // the client reconnected during the read
    else this.#notifyCapacity();
  }

  // Handshakes.

  #send({ port }: DeliveryLink, sending: DurableSending): SendOutcome {
    return sendPublish(port, sending, this.#deps.stats, this);
  }

  beginHandshake({ message, terms, at, assignment }: DurableSending, qos: 1 | 2, frame: PublishFrame): number {
    assert(this.#resendQueue[0]?.isRestored ?? !this.#isResending, 'resends must precede new messages [MQTT-4.6.0-1]');
    const packetId = this.#window.begin(qos);
    const kind = assignment?.kind ?? (at === undefined ? 'direct' : 'subscription');
    const stage = qos === 1 ? 'sent' : 'unsent';
    const mayBeDuplicate = this.#mayBeDuplicate({ at, assignment }, qos);
    const { topicName } = message;
    // One literal gives all kinds the same shape in V8. The compiler cannot see that `kind` agrees with the other fields.
    const entry = {
      packetId,
      qos,
      kind,
      at,
      message: kind === 'subscription' ? undefined : message,
      topicName,
      terms,
      assignment,
      subscription: qos === 2 && at !== undefined && assignment ? this.#deps.subscriptionOf(assignment) : undefined,
      stage,
      mayBeDuplicate,
      hasLogWriteFailed: false,
      bytes: kind === 'subscription' ? entryBytesOf(topicName) : keptBytesOf(message),
    } as Inflight;
    this.#inflight.add(entry);
    const link = this.#link;
    assert(link, 'a handshake requires a connection');
    if (qos === 2 || this.#inflight.hasOutgoing) {
      this.#inflight.enqueue(entry, frame, originOf(message, { retain: message.retain && terms.retainAsPublished }));
      link.port.writeBuffer.expect(frame);
      link.port.writeBuffer.leaveShared();
      link.port.lineUp ??= (next, origin) => {
        for (const leaving of this.#inflight.enqueueQoS0(next, origin)) write(link, leaving.entry, leaving.frame);
      };
      return 0; // queued without a topic alias, which could be overtaken
    }
    if (!mayBeDuplicate) return packetId;
    write(link, entry, frame);
    return 0;
  }

  /**
   * Returns whether a crashed broker may already have sent the message. A non-shared QoS 2 message always counts as a
   * first attempt, because an earlier send would be recorded in the session log.
   */
  #mayBeDuplicate({ at, assignment }: Pick<DurableSending, 'at' | 'assignment'>, qos: 1 | 2): boolean {
    const isKnown = assignment === undefined ? qos === 2 : assignment.kind === 'group';
    return at !== undefined && !isKnown && this.#deps.mayHaveBeenSent(at);
  }

  #onPacketIdStored(): void {
    const link = this.#link;
    if (link !== undefined) {
      for (const next of this.#inflight.takeOutgoing()) write(link, next.entry, next.frame);
      if (!this.#inflight.hasOutgoing) link.port.lineUp = undefined;
    }
    if (link === undefined) this.#sendState?.inflight.endMonitoring();
    if (this.#isResending) this.#maybeRead();
  }

  onPuback(packetId: number, reason: ReasonCode, text?: string): void {
    this.#takeQuotaIfNotResent(packetId);
    const effect = this.#link && this.#window.puback(packetId, this.#link);
    if (effect === 'settled') this.#sendState?.allowance?.onAck();
    if (effect === 'settled') this.#endDelivery(packetId, reason, text);
    else if (effect === 'cut-short') this.#logAndEndDelivery(packetId);
  }

  onPubrec(packetId: number, reason: ReasonCode, text?: string): void {
    const link = this.#link;
    if (link === undefined) return;
    const entry = this.#inflight.get(packetId);
    if (entry?.stage === 'unsent') {
      link.port.disconnect(
        ReasonCode.protocolError,
        'client',
        `PUBREC for packet id ${packetId}, which was not sent yet`,
      );
      return;
    }
    if (entry && mayNeedDeadLetter(entry) && this.#deferRejection(link, entry, rejectionOf(reason, text))) return;
    this.#takeQuotaIfNotResent(packetId);
    const effect = this.#window.pubrec(packetId, reason, link);
    if (effect === 'unknown' || effect === 'cut-short') sendPubrelForUnknown(link, packetId);
    if (entry === undefined) return;
    this.#sendState?.allowance?.onAck();
    if (effect === 'settled' || effect === 'cut-short') this.#logAndEndDelivery(packetId, reason, text);
    else if (effect === 'released') {
      this.#inflight.onPubrec(entry);
      this.#disconnectIfAckOverdue(link, entry);
    } else if (effect === 'repeated' && entry.stage === 'released') sendPubrel(link, packetId); // duplicate PUBREC
  }

  /** Returns whether a PUBREC leaves a group's message in flight, because it may need a dead letter first. */
  #deferRejection(link: DeliveryLink, entry: Readonly<DeadLetterCandidate>, rejection: Rejection | undefined): boolean {
    const { qos, stage, monitored, deadLetter } = entry;
    if (deadLetter !== undefined) return true;
    if (rejection === undefined || qos !== 2 || stage !== 'sent') return false;
    if (entry.isResendDue) {
      this.#inflight.onEarlyRejection(entry, rejection);
      return true;
    }
    if (monitored === undefined) return false;
    const store = this.#deps.deadLetterWriter(monitored);
    if (store === undefined) return false;
    // Without a limit, the message is discarded. A broker that closes has detached the session, which keeps it.
    const stored = store(rejection).catch(() => {});
    this.#inflight.onDeadLetterStarted(entry, stored);
    this.#inflight.monitor(entry, { ...monitored, owner: NO_OWNER });
    monitored.owner.settled(monitored.at);
    void this.#completeRejected(link, entry);
    this.#deps.onCapacity();
    return true;
  }

  /** An offline session may be migrating, so its next connection completes the handshake. */
  async #completeRejected(link: DeliveryLink, entry: Readonly<DeadLetterCandidate>): Promise<void> {
    await entry.deadLetter;
    if (this.#link !== link || this.#inflight.get(entry.packetId) !== entry) return;
    this.#window.forget(entry.packetId);
    this.#logAndEndDelivery(entry.packetId);
  }

  /** Disconnects a client that has skipped an ack for too long, which forces a resend. [MQTT-4.6.0-3] */
  #disconnectIfAckOverdue({ port }: DeliveryLink, { at }: Inflight): void {
    const aheadMax = WINDOWS_AHEAD_OF_ACK_MAX * this.#deps.options.inflightMax;
    const overdue = at && this.#inflight.overdue(at.shard, aheadMax);
    if (overdue === undefined) return;
    const text = `packet id ${overdue.packetId} is not acknowledged, and ${aheadMax} later messages are`;
    port.disconnect(ReasonCode.quotaExceeded, 'client', text);
  }

  #onReleased({ packetId }: Inflight): void {
    if (this.#link !== undefined) sendPubrel(this.#link, packetId);
  }

  onPubcomp(packetId: number): void {
    this.#takeQuotaIfNotResent(packetId);
    const effect = this.#link && this.#window.pubcomp(packetId, this.#link);
    if (effect === 'settled' || effect === 'cut-short') this.#logAndEndDelivery(packetId);
  }

  /**
   * An acknowledgement may arrive before the resend of its message. It resumes the handshake, which must take the send
   * quota that its end returns. Otherwise the quota would outgrow the window, and the free packet ids.
   */
  #takeQuotaIfNotResent(packetId: number): void {
    const entry = this.#isResending ? this.#inflight.get(packetId) : undefined;
    if (entry?.isResendDue && isUnreceived(entry)) this.#window.spend();
  }

  #logAndEndDelivery(packetId: number, reason?: ReasonCode, text?: string): void {
    const entry = this.#inflight.get(packetId);
    if (entry !== undefined) this.#inflight.complete(entry);
    this.#endDelivery(packetId, reason, text);
  }

  #endDelivery(packetId: number, reason: ReasonCode = ReasonCode.success, text?: string): void {
    const entry = this.#inflight.remove(packetId);
    const owner = entry && ownerOf(entry);
    if (isFailure(reason) && entry !== undefined && !isAwaitedByGroup(entry)) {
      const isExact = entry.kind === 'subscription' ? this.#rememberDiscarded(entry.at) : !owner?.mayRepeat?.(entry.at);
      if (!entry.isDropped) this.#deps.stats.discards.record({ queue: this.queue, cause: 'rejected', isExact });
    }
    if (owner) owner.settled(entry?.at, rejectionOf(reason, text));
    else if (entry?.at !== undefined) this.#deps.onProgress(entry.at.shard);
    else if (entry !== undefined) this.#deps.onRetainedTaken();
    if (this.#unreadOffsets.hasUnread || this.#isResending) this.#maybeRead();
    this.#deps.onCapacity();
  }

  // Resends.

  get #isResending(): boolean {
    return this.#resendQueue.length > 0;
  }

  /** Returns whether the next resend can be sent, or the messages before it can be read. */
  #canResend(): boolean {
    const awaited = this.#resendWaitingFor('session');
    if (awaited !== undefined && this.#unreadOffsets.nextUpTo(awaited) === undefined) return false; // the backlog scan
    // A message cannot be sent until its packet id is stored in the session log, nor pass one that waits for that.
    return this.#resendQueue[0]?.stage !== 'unsent' && !this.#inflight.hasOutgoing && !this.#resendWaitingFor('replay');
  }

  /** Returns the position of the next resend, if it waits for this reader. */
  #resendWaitingFor(reader: ReaderKind): StoredAt | undefined {
    const [first] = this.#resendQueue;
    // A replay resumes behind its restored QoS 1 messages, so only its QoS 2 messages wait for it.
    const kind = reader === 'session' ? 'subscription' : 'restoredAssignment';
    if (first?.at === undefined || first.kind !== kind || !awaitsResend(first)) return undefined;
    if (this.inflight === LARGEST_PACKET_ID || this.isDeferred) return undefined; // the reader could not send
    if (reader === 'replay') return this.#deps.isReplayBefore(first.at) ? first.at : undefined;
    return this.#unreadOffsets.isOffline || this.#unreadOffsets.nextUpTo(first.at) ? first.at : undefined;
  }

  #precedesResend(at: StoredAt, reader: ReaderKind): boolean {
    const next = this.#resendWaitingFor(reader);
    return next !== undefined && isBefore(this.#deps.log.order, at, next);
  }

  /** Called when a replay has advanced or ended, for which a resend may have waited. */
  onReplayMoved(): void {
    if (this.#isResending) this.#maybeRead();
  }

  async #readAndResend(link: DeliveryLink, entry: Inflight): Promise<void> {
    const read = entry.message ?? (entry.at && (await this.#deps.reader.readAt(entry.at, this.consumer)));
    if (this.#link === link && this.#resendQueue[0] === entry) this.#resendFirst(link, entry, read); // else disconnected
  }

  /** The entry stays first in the list if the socket has no memory for it. */
  #resendFirst(link: DeliveryLink, entry: Inflight, read: OutgoingMessage | 'deleted' | undefined): void {
    assert(this.#link === link, 'a resend must use the current connection');
    assert(this.#resendQueue[0] === entry, 'messages must be resent in their original order [MQTT-4.6.0-1]');
    const { at, packetId, qos } = entry;
    const found = read === 'deleted' || (read !== undefined && isErased(read)) ? undefined : read;
    if (found !== undefined && !link.port.writeBuffer.admitsStored(found, at)) return;
    this.#resendQueue.shift();
    if (this.#inflight.get(packetId) !== entry || entry.stage !== 'sent') return; // acknowledged meanwhile
    this.#inflight.onResent(entry);
    if (read === 'deleted' && at && !entry.isDropped)
      this.#deps.reader.onSkipped(this.queue, { ...at, to: at.offset + 1 });
    const mayRead =
      found && (entry.isDropped ? this.#deps.mayRead(link.port, found.topicName) : this.#mayRead(link, found));
    if (!mayRead) {
      this.#abandonResend(entry); // deleted by retention or erased, or the permission was revoked
      return;
    }
    if (qos === 1 && found.isExpiredAt(expiryNow(this.#deps.clock, found))) {
      // The count is an upper bound, because the client may have received the message.
      if (!entry.isDropped) recordExpiry(found, this.#deps.stats, { client: this.queue, isExact: false });
      this.#abandonResend(entry);
      return;
    }
    const { message: asPublished, terms } = this.#rebuildForResend(found, entry, link);
    if (mayNeedDeadLetter(entry)) this.#monitorResend(entry, found, terms);
    const message = applyDeliveryHook(link.port, { message: asPublished, terms, at: entry.at }, this.#deps.stats);
    if (message === undefined) this.#deps.stats.discards.record({ queue: this.queue, cause: 'hook' });
    if (message === undefined || earlyRejectionOf(entry) !== undefined) {
      this.#abandonResend(entry);
      return;
    }
    message.ageTo(expiryNow(this.#deps.clock, message));
    const shape = shapeFor(link.port, { message, terms }, qos);
    const whole = message.frame(shape);
    const frame = fits(whole, link.port.maximumPacketSize) ? whole : message.withoutOrigin().frame(shape);
    if (!fits(frame, link.port.maximumPacketSize)) {
      // This connection may have a smaller Maximum Packet Size than the previous connection.
      this.#deps.stats.onTooLarge(frame, { client: this.queue, topic: found.topicName, qos });
      this.#abandonResend(entry);
      return;
    }
    this.#window.spend();
    link.port.writeBuffer.resendFrame(frame, packetId);
    this.#inflight.setTopicName(entry, found.topicName);
    this.#repeatRetained(link, entry);
  }

  /**
   * Rebuilds a message that was sent before a restart, using the current subscriptions. An in-flight message is resent
   * even if its subscription was removed [MQTT-3.10.4-3], and at QoS 2 even if it has expired. [MQTT-4.3.3-7]
   */
  #rebuildForResend(
    found: OutgoingMessage,
    entry: Inflight,
    { port }: DeliveryLink,
  ): { readonly message: OutgoingMessage; readonly terms: SubscriptionGrant } {
    const { kind, at, qos } = entry;
    const replayed = kind === 'restoredAssignment' ? this.#deps.replayGrantFor(found, entry.subscription) : undefined;
    const terms = entry.terms ?? replayed ?? this.#grantForResend(found, entry) ?? { ...PLAIN_GRANT, qos };
    const hadStreamOffset = (kind === 'replay' || replayed !== undefined) && port.version === 5;
    if (entry.message !== undefined || at === undefined || !hadStreamOffset) return { message: found, terms };
    return { message: withStreamOffset(found, at.offset, expiryNow(this.#deps.clock, found)), terms };
  }

  #grantForResend(message: OutgoingMessage, { kind, at, subscription }: Inflight): SubscriptionGrant | undefined {
    if (kind === 'restoredAssignment') return this.#deps.groupGrantFor(message, subscription);
    return kind === 'subscription' ? this.#deps.grantFor(message, at) : undefined;
  }

  /** Keeps a resent message in memory if its rejection would need a dead letter. Its group no longer awaits it. */
  #monitorResend(entry: Readonly<DeadLetterCandidate>, message: OutgoingMessage, terms: SubscriptionGrant): void {
    const { at, monitoring, monitored } = entry;
    const resent: GroupAssignment = { kind: 'group', owner: NO_OWNER, message, terms, at, monitoring };
    if (monitored !== undefined || !this.#deps.deadLetterWriter(resent)) return;
    message.ownTightly();
    this.#inflight.monitor(entry, resent);
  }

  #repeatRetained({ port }: DeliveryLink, { followedBy }: Inflight): void {
    if (followedBy === undefined) return;
    const nowMs = expiryNow(this.#deps.clock, followedBy.message);
    if (followedBy.message.isExpiredAt(nowMs)) return;
    followedBy.message.ageTo(nowMs);
    sendPublish(port, followedBy, this.#deps.stats);
  }

  /**
   * Abandons an in-flight message that cannot be resent. At QoS 2, the client may have received it and would treat the
   * next message with that packet id as a duplicate. So the broker sends PUBREL as if PUBREC had arrived.
   */
  #abandonResend(entry: Inflight): void {
    assert(entry.stage === 'sent', 'only a sent message can be abandoned');
    if (entry.qos === 2) {
      this.#window.spend(); // restored by PUBCOMP [MQTT-3.3.4-9]
      const rejection = earlyRejectionOf(entry);
      this.onPubrec(entry.packetId, rejection?.code ?? ReasonCode.success, rejection?.text);
    } else {
      if (entry.kind === 'subscription') this.#rememberDiscarded(entry.at);
      this.#endDelivery(entry.packetId);
    }
  }

  // Cursors, and changes to the backlog.

  get consumer(): string {
    return this.#deps.consumer;
  }

  get queue(): string {
    return this.#deps.clientId;
  }

  get generation(): number | undefined {
    return this.#deps.generation();
  }

  get ownsAllShards(): boolean {
    return true;
  }

  /** Returns the lowest in-flight or unread offset of each shard. Delivery resumes there after a crash. */
  cursors(): number[] {
    const lowest = this.#unreadOffsets.lowest();
    this.#sendState?.inflight.lower(lowest, 'subscription');
    return lowest;
  }

  /** Like cursors(), but ignores the messages in flight. */
  firstUnread(): number[] {
    return this.#unreadOffsets.lowest();
  }

  needed(): number[] {
    const lowest = this.cursors();
    // The session log refers to these offsets.
    this.#sendState?.inflight.lower(lowest, 'group');
    this.#sendState?.inflight.lower(lowest, 'restoredAssignment');
    return lowest;
  }

  committed(cursors: readonly number[]): void {
    this.#sendState?.inflight.committed(cursors);
    this.#releaseIdleSendState();
  }

  /** Returns the offset from which the session relies on the offline index, or undefined if it is online. */
  offlineSince(shard: number): number | undefined {
    return this.#unreadOffsets.offlineSince(shard);
  }

  /** Returns the unacknowledged ranges that the session tracks itself, rather than through the offline index. */
  unindexedRanges(): RangesByShard {
    const unread = [...this.#unreadOffsets.unindexedRanges()];
    const inflight = this.#sendState?.inflight.ownRanges() ?? [];
    return groupByShard([...unread, ...inflight.filter(({ shard, to }) => to <= (this.offlineSince(shard) ?? to))]);
  }

  hasUnreadBelow(offsets: ReadonlyMap<number, number>): boolean {
    return this.#unreadOffsets.isOffline || this.#unreadOffsets.hasUnreadBelow(offsets);
  }

  /** Filters the given positions. A position is kept if the client still has unacknowledged messages below it. */
  waitingBelow(positionsByShard: ReadonlyMap<number, number>): ReadonlyMap<number, number> {
    const cursors = this.cursors();
    return new Map(Array.from(positionsByShard).filter(([shard, offset]) => (cursors[shard] ?? 0) < offset));
  }

  /**
   * Makes the session read every record below these offsets. This is needed after a subscription is downgraded to QoS
   * 0, because the offline index covers only current QoS 1 and 2 subscriptions.
   */
  readBelow(offsets: ReadonlyMap<number, number>): void {
    this.#unreadOffsets.readBelow(offsets);
  }

  /** Queues everything from this position on again. The client must be offline, and no log step may be pending. */
  rewind(from: StoredAt): void {
    assert(this.#link === undefined, 'a rewound session must be disconnected');
    this.#unreadOffsets.rewind(from);
    this.#sendState?.inflight.rewind(from);
  }

  /**
   * Removes the messages below these offsets from the backlog, because the log no longer has them. That needs no commit
   * of the cursor: a restored session never starts before the log does.
   */
  dropBelow(offsets: readonly number[]): void {
    this.#unreadOffsets.dropBelow(offsets);
    for (const entry of this.unacknowledged())
      if (entry.at && entry.at.offset < (offsets[entry.at.shard] ?? 0)) this.#inflight.markDropped(entry);
  }

  dropAll(): void {
    this.#unreadOffsets.dropBelow(this.#deps.log.ends());
    for (const entry of this.unacknowledged()) this.#inflight.markDropped(entry);
  }

  // The state that a restart or a migration needs.

  get nextPacketId(): number {
    return this.#sendState?.inflight.nextPacketId ?? this.#nextPacketId;
  }

  /** Whether a restored session needs more than `nextPacketId` to continue with the same range of ids. */
  get holdsPacketIds(): boolean {
    return this.#sendState?.inflight.holdsPacketIds === true;
  }

  /** The packet id with which the session must continue after a crash. */
  get nextRangeStart(): number {
    return nextRangeStart(this.nextPacketId, this.#deps.options.inflightMax);
  }

  /** Whether the session log has the current stage of every QoS 2 message. */
  get isLogged(): boolean {
    for (const { stage } of this.#sendState?.inflight.values() ?? [])
      if (stage === 'unsent' || stage === 'releasing') return false;
    return true;
  }

  /** Whether a replay is waiting for the session log to record a message before it can advance. */
  get blocksReplays(): boolean {
    for (const { kind, stage, hasLogWriteFailed } of this.#sendState?.inflight.values() ?? [])
      if (kind === 'replay' && stage === 'unsent' && !hasLogWriteFailed) return true;
    return false;
  }

  /** Returns the QoS 2 messages of share groups whose handshake is not in the session log yet. */
  unloggedTransfers(): { readonly group: string; readonly at: StoredAt }[] {
    return [...(this.#sendState?.inflight.values() ?? [])].flatMap((entry) => {
      if (entry.kind !== 'group' || entry.qos !== 2 || entry.stage !== 'unsent' || entry.at === undefined) return [];
      const group = entry.assignment?.source?.group;
      return group === undefined ? [] : [{ group, at: entry.at }];
    });
  }

  /** Only the messages of a larger window, before the setting was lowered, can exceed the limit. */
  get canSaveInflight(): boolean {
    return this.inflight <= rangeSizeFor(this.#deps.options.inflightMax);
  }

  saveInflight(): SavedInflight | undefined {
    assert(this.#link === undefined, 'a saved session must be disconnected');
    return this.canSaveInflight
      ? (this.#sendState ?? this.#createSendState()).inflight.save(this.firstUnread())
      : undefined;
  }

  /** Returns the ranges that contain all unacknowledged messages, for a migration. The client must be offline. */
  unackedRanges(): readonly UnreadRange[] {
    assert(this.#link === undefined, 'a migrating session must be disconnected');
    const byShard = groupByShard([
      ...this.#unreadOffsets.unreadRanges(),
      ...(this.#sendState?.inflight.ownRanges() ?? []),
    ]);
    return [...byShard].flatMap(([shard, ranges]) => {
      ranges.coalesce(MIGRATED_RANGES_MAX);
      return Array.from(ranges.values(), ({ from, to }) => ({ shard, offset: from, to }));
    });
  }

  /** Returns, by shard, the offset below which unacknowledged QoS 1 messages may have been sent. */
  sentBelow(): number[] {
    const below: number[] = [];
    for (const { qos, kind, at } of this.#sendState?.inflight.values() ?? [])
      if (qos === 1 && kind === 'subscription') below[at.shard] = Math.max(below[at.shard] ?? 0, at.offset + 1);
    return Array.from(below, (offset) => offset ?? 0);
  }

  /** Returns the QoS 2 deliveries for a session log snapshot. */
  qos2Snapshot(): Iterable<QoS2SnapshotEntry> {
    return this.#sendState?.inflight.qos2Snapshot() ?? [];
  }

  /** Yields the positions of all stored messages whose handshake is incomplete, including those of share groups. */
  *inflightPositions(): Generator<StoredAt> {
    for (const { at } of this.#sendState?.inflight.values() ?? []) if (at !== undefined) yield at;
  }

  /** Returns the offsets of QoS 2 messages that a replay may have assigned before a restart or migration. */
  resentOffsets(shard: number, subscription: number): ReadonlySet<number> {
    return new Set(this.#sendState?.inflight.restoredAssignments(shard, subscription));
  }

  /** See DurableInflight. */
  resumeReplay(subscription: number, replay: AssignmentOwner, terms: SubscriptionGrant): ReplayInflight | undefined {
    return this.#sendState?.inflight.resumeReplay(subscription, replay, terms);
  }

  /** Records that the next recovery must forget what a replay has sent. Resolves with whether that is stored. */
  logReplaysChanged(subscription: number): Promise<boolean> {
    const step = { kind: 'replaysChanged', packetId: ANY_PACKET_ID, at: UNUSED_POSITION, subscription } as const;
    return new Promise((resolve) => {
      const then = () => resolve(true);
      const failed = () => resolve(false);
      this.#deps.logStep(step, { then, failed });
    });
  }

  // Status.

  get inflight(): number {
    return this.#sendState === undefined ? 0 : this.#sendState.inflight.size;
  }

  get waiting(): SessionDelivery['waiting'] {
    return { messages: this.#unreadOffsets.waiting(this.#deps.reader.counter), isFull: false };
  }

  oldestWaiting(): Promise<number | undefined> {
    const inflight: number[] = []; // sparse: the lowest offset by shard
    this.#sendState?.inflight.lower(inflight, 'subscription');
    const places = [...inflight.flatMap((offset, shard) => ({ shard, offset })), ...this.#unreadOffsets.firstWaiting()];
    return oldestPublishTime(places, this.#deps, this.consumer);
  }

  contents(): QueueContents {
    const inflight = this.#unreceived().map(({ message, at, terms, qos }) => ({ message, at, terms, qos }));
    const grantFor = (message: OutgoingMessage, at: StoredAt) => this.#queuedGrant(message, at);
    const unread = groupByShard(this.#unreadOffsets.unreadRanges());
    return { inflight, unlistedInflight: 0, inMemory: [], unread, grantFor };
  }

  /** Returns the in-flight messages of the session's backlog. A share group takes back its QoS 1 messages. */
  unacknowledged(): readonly Inflight[] {
    if (this.#sendState === undefined) return NOTHING_TO_RESEND;
    return this.#unreceived().filter(
      ({ isDropped, qos, assignment }) => !isDropped && (qos === 2 || assignment?.kind !== 'group'),
    );
  }

  /** Returns the topics that the next connection is sent again. Those of restored messages need readResendTopics(). */
  resendTopics(): Set<string> {
    const resent = this.#unreceived().filter(({ kind, qos }) => kind !== 'group' || qos === 2);
    return new Set(resent.flatMap(({ topicName }) => topicName ?? []));
  }

  /** Reads the topics of the restored messages, of which only the position is saved. Rejects if a read fails. */
  async readResendTopics(): Promise<void> {
    for (const entry of this.#unreceived()) {
      if (entry.topicName !== undefined || entry.at === undefined) continue;
      const read = await this.#deps.reader.readAt(entry.at, this.consumer);
      if (read !== undefined && read !== 'deleted') this.#sendState?.inflight.setTopicName(entry, read.topicName);
    }
  }

  #unreceived(): Inflight[] {
    return [...(this.#sendState?.inflight.values() ?? [])].filter(isUnreceived);
  }
}

/** A group that still awaits a message decides what its rejection means, and records any discard itself. */
function isAwaitedByGroup(entry: Inflight): boolean {
  const assignment = openAssignmentOf(entry);
  return assignment?.kind === 'group' && assignment.owner !== NO_OWNER;
}

const earlyRejectionOf = (entry: Inflight): Rejection | undefined =>
  mayNeedDeadLetter(entry) ? entry.earlyRejection : undefined;

function write(
  { port }: DeliveryLink,
  { mayBeDuplicate, packetId }: Pick<Inflight, 'mayBeDuplicate' | 'packetId'>,
  frame: PublishFrame,
): void {
  if (!mayBeDuplicate) port.writeBuffer.writeFrame(frame, packetId);
  else port.writeBuffer.resendFrame(frame, packetId);
}
