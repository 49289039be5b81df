// Tracks the in-flight messages of a persistent session and their handshake stages.
//
// Invariants:
//   - At QoS 2 the packet id is written to the session log before PUBLISH is sent, and PUBREC is logged before PUBREL
//     is sent. After a restart the broker therefore resends with the same packet id, and never resends a released
//     message. If a message cannot be resent, the broker sends PUBREL for it. Otherwise the client would treat the next
//     message with that id as a duplicate [MQTT-4.3.3-10].
//   - Messages are sent in log order, even while one of them waits for the session log (publish-path.ts). A QoS 0
//     message is queued after the waiting messages if one has its publisher or its topic, so that an older value never
//     arrives after a newer one. So is a retained message, and any that follows one. The others must not wait for storage.
//   - If a session log write fails, the connection is closed and the write is retried on the next connection.
//   - A stored QoS 2 message of a share group or replay belongs to the session once it is logged. It stays with this
//     client [MQTT-4.8.2-4] across restarts, and the group or replay advances past it. If the client rejects it, it
//     stays in flight until its dead letter is stored.

import { assert } from '@robustmq/stdx/assert';
import { ChurnMap } from '@robustmq/stdx/churn-map';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { FrameOrigin, PublishFrame } from '../../protocol/publish-frame.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { OffsetSets } from '../../storage/log/offset-sets.js';
import type { UnreadRange } from '../../storage/log/unread-offset-tracker.js';
import type {
  Assignment,
  AssignmentOwner,
  GroupAssignment,
  Rejection,
  SubscriptionGrant,
} from './delivery-interfaces.js';
import {
  awaitsResend,
  type DeadLetterCandidate,
  type Inflight,
  type InflightEntry,
  isUnreceived,
  mayNeedDeadLetter,
  openAssignmentOf,
  ownerOf,
} from './inflight.js';
import { entryBytesOf, type InflightAllowance } from './inflight-allowance.js';
import { PacketIdAllocator } from './packet-id-allocator.js';
import { PacketIdState, type PacketIds } from './packet-id-table.js';
import { fromLoggedPosition, type LoggedPosition, NO_POSITION, toLoggedPosition } from './qos2-log-position-codec.js';
import type { QoS2SnapshotEntry } from './qos2-snapshot-entry.js';
import type { ReplayProgress, SavedDelivery, SavedInflight } from './saved-inflight.js';
import { WaitingOrigins } from './waiting-origins.js';

export type OutboundStep = 'sent' | 'replayed' | 'received' | 'completed' | 'replaysChanged';

/** See SessionStep. */
interface LoggedStep {
  readonly kind: OutboundStep;
  readonly packetId: number;
  readonly at: LoggedPosition;
  readonly subscription?: number | undefined;
  readonly group?: string | undefined;
}

/** Callbacks for a session log write. Exactly one is called. */
export interface StepOutcome {
  readonly then: () => void;
  readonly failed: () => void;
}

/** A delivery restored after a restart. */
export interface RestoredDelivery {
  readonly packetId: number;
  readonly at: LoggedPosition;
  readonly stage: 'sent' | 'released';
  /** Default: 2. Only imported deliveries have QoS 1. */
  readonly qos?: 1 | 2;
  readonly subscription?: number | undefined;
}

/** The state with which a session starts on this broker. */
export interface RestoredInflight {
  readonly deliveries: readonly RestoredDelivery[];
  /** QoS 2 messages above the cursors that the client has already received. */
  readonly done: readonly StoredAt[];
  readonly saved?: SavedInflight | undefined;
  readonly nextPacketId: number;
}

/** The restored QoS 1 messages of one replay. */
export interface ReplayInflight extends Pick<ReplayProgress, 'position'> {
  readonly shard: number;
  /** In ascending order. */
  readonly offsets: number[];
}

export interface DurableInflightDeps {
  readonly inflightMax: number;
  readonly allowance?: Pick<InflightAllowance, 'count'> | undefined;
  /** Writes a handshake step to the session log. If the write fails, the client is disconnected. */
  readonly logStep: (step: LoggedStep, outcome?: StepOutcome) => void;
  /** Called when the packet id is persisted, so PUBLISH may be sent or resent. */
  readonly onPacketIdStored: (entry: Inflight) => void;
  /** Called when PUBREC is persisted, so PUBREL may be sent. */
  readonly onReleased: (entry: Inflight) => void;
}

/** A queued frame. It waits until its own message, or an earlier QoS 2 message, is recorded in the session log. */
interface Outgoing {
  readonly entry: Pick<Inflight, 'packetId' | 'stage' | 'mayBeDuplicate'>;
  readonly frame: PublishFrame;
  readonly origin: FrameOrigin;
}

/** Placeholder entry for all queued QoS 0 frames. */
const QOS_0: Outgoing['entry'] = { packetId: 0, stage: 'sent', mayBeDuplicate: false };
/** Above this limit, queued QoS 0 frames are sent without waiting for the session log, which may be slow. */
const QOS_0_BYTES_MAX = 256 * 1024;

/** A step needs a packet id, but ends its handshake only if the position matches too. */
export const ANY_PACKET_ID = 1;

export class DurableInflight implements PacketIds {
  readonly #deps: DurableInflightDeps;
  /** Entries by packet id, in send order. PUBREC moves an entry to the end. */
  readonly #entries = new ChurnMap<number, InflightEntry>();
  readonly #ids: PacketIdAllocator;
  /** The restored QoS 1 messages whose replays have not resumed yet, by subscription number. */
  #ofReplays: Map<number, ReplayInflight & { readonly entries: Inflight[] }> | undefined;
  /**
   * QoS 2 messages that the client has received, and discarded messages, that the committed cursor has not passed yet.
   * They must not be read again after a restart.
   */
  readonly #done = new OffsetSets();
  /** The discarded ones among them that are not in the session log. */
  readonly #unlogged = new OffsetSets();
  /** Messages that were in flight before a restart. Log reads skip them. */
  readonly #restored = new OffsetSets();
  /** Frames blocked by a pending session log write. Usually empty. */
  #outgoing: Outgoing[] = [];
  /** The origins in `#outgoing`. Counted only once a QoS 0 frame has arrived while they wait. */
  #origins: WaitingOrigins | undefined;
  /** Bytes of QoS 0 in `#outgoing`. */
  #outgoingBytes = 0;
  /** Bytes of assigned messages, which stay in memory because they may be reassigned. */
  assignedBytes = 0;

  constructor(deps: DurableInflightDeps, from: RestoredInflight) {
    this.#deps = deps;
    this.#ids = new PacketIdAllocator(this.#entries, { next: from.nextPacketId, inflightMax: deps.inflightMax });
    for (const at of from.done) this.#done.add(at);
    for (const { packetId, at: logged, stage: noted, qos = 2, subscription } of from.deliveries) {
      const { kind, at } = fromLoggedPosition(logged);
      const stage = at === undefined ? 'released' : noted; // release it if it cannot be resent
      this.#restore({ packetId, qos, kind, at, stage }, subscription);
    }
    if (from.saved !== undefined) this.#restoreSaved(from.saved);
  }

  #restore(
    { packetId, qos, kind, at, stage }: Pick<Inflight, 'packetId' | 'qos' | 'kind' | 'at' | 'stage'>,
    subscription?: number,
  ): Inflight {
    const unknown = { message: undefined, terms: undefined, assignment: undefined, mayBeDuplicate: false } as const;
    // The compiler cannot see that `kind` and `at` belong together.
    const entry = {
      packetId,
      qos,
      kind,
      at,
      ...unknown,
      subscription,
      stage,
      hasLogWriteFailed: false,
      bytes: entryBytesOf(),
      isRestored: true,
    } as Inflight;
    const replaced = this.#entries.get(packetId);
    this.#entries.set(packetId, entry);
    if (replaced === undefined) this.#deps.allowance?.count(entry.bytes, 1);
    if (entry.kind === 'subscription') this.#restored.add(entry.at);
    return entry;
  }

  #restoreSaved({ skippedIds, deliveries, order }: SavedInflight): void {
    for (const packetId of skippedIds) this.#ids.release(packetId, order.length + skippedIds.length);
    for (const { packetId, at, replay } of deliveries) {
      const entry = this.#restore({ packetId, qos: 1, kind: replay ? 'replay' : 'subscription', at, stage: 'sent' });
      if (typeof replay !== 'object') continue;
      const { subscription, position } = replay;
      this.#ofReplays ??= new Map();
      const ofReplay = this.#ofReplays.get(subscription) ?? { shard: at.shard, position, offsets: [], entries: [] };
      this.#ofReplays.set(subscription, ofReplay);
      ofReplay.offsets.push(at.offset);
      ofReplay.entries.push(entry);
    }
    for (const entry of order.flatMap((packetId) => this.#entries.get(packetId) ?? [])) this.#moveToEnd(entry);
  }

  /** Makes a resumed replay the owner of its restored messages, and returns them. */
  resumeReplay(subscription: number, replay: AssignmentOwner, terms: SubscriptionGrant): ReplayInflight | undefined {
    const ofReplay = this.#ofReplays?.get(subscription);
    this.#ofReplays?.delete(subscription);
    for (const entry of ofReplay?.entries ?? []) Object.assign(entry, { replay, terms });
    return ofReplay;
  }

  /** Call after a disconnect, when share groups have taken back their messages. Retained ones are read again. */
  save(firstUnread: readonly number[]): SavedInflight {
    const skippedIds = [...(this.#ids.skipped ?? [])];
    const deliveries: SavedDelivery[] = [];
    const entries = this.inResendOrder();
    for (const entry of entries) {
      const { packetId, qos, kind, at } = entry;
      if (qos === 2) continue;
      const replay = ownerOf(entry);
      if (at === undefined) skippedIds.push(packetId);
      else
        deliveries.push({ packetId, at, replay: kind === 'subscription' ? undefined : (replay?.progress ?? 'ended') });
    }
    const order = entries.map(({ packetId }) => packetId);
    return { nextPacketId: this.nextPacketId, skippedIds, firstUnread, deliveries, order };
  }

  get nextPacketId(): number {
    return this.#ids.next;
  }

  /** Whether the ids that the client may still acknowledge are not all far behind `nextPacketId`. */
  get holdsPacketIds(): boolean {
    return this.#entries.size > 0 || this.#ids.skipped !== undefined;
  }

  /** add() must follow. */
  allocate(): number {
    return this.#ids.allocate();
  }

  stateOf(packetId: number): PacketIdState {
    const entry = this.#entries.get(packetId);
    if (entry === undefined) return PacketIdState.free;
    if (entry.qos === 1) return PacketIdState.qos1;
    return entry.stage === 'unsent' || entry.stage === 'sent' ? PacketIdState.qos2 : PacketIdState.released;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** True if no message is in flight or tracked for deduplication. */
  get isEmpty(): boolean {
    return !this.holdsPacketIds && this.#done.isEmpty && this.#restored.isEmpty;
  }

  values(): IterableIterator<Inflight> {
    return this.#entries.values();
  }

  /** Returns the entries in the order of their resends. Whatever this broker has sent precedes the restored ones. */
  inResendOrder(): Inflight[] {
    const all = [...this.#entries.values()];
    return [...all.filter((entry) => !awaitsResend(entry)), ...all.filter(awaitsResend)];
  }

  setResendDue(entry: InflightEntry, isDue: boolean): void {
    entry.isResendDue = isDue;
  }

  onResent(entry: InflightEntry): void {
    entry.isResendDue = false;
    if (!entry.isRestored) return;
    entry.isRestored = false;
    this.#moveToEnd(entry);
  }

  setTopicName(entry: InflightEntry, topicName: string): void {
    entry.topicName = topicName;
  }

  markDropped(entry: InflightEntry): void {
    entry.isDropped = true;
  }

  /** Makes a retained QoS 0 message follow the resend of the last earlier message of its topic. */
  repeatAfterResend(message: OutgoingMessage, terms: SubscriptionGrant): void {
    const { topicName } = message;
    let last: InflightEntry | undefined;
    for (const entry of this.#entries.values())
      if (entry.topicName === topicName && entry.assignment?.kind !== 'group' && isUnreceived(entry)) last = entry;
    if (last !== undefined) last.followedBy = { message, terms };
  }

  #moveToEnd(entry: Inflight): void {
    this.#entries.delete(entry.packetId);
    this.#entries.set(entry.packetId, entry);
  }

  get(packetId: number): Inflight | undefined {
    return this.#entries.get(packetId);
  }

  /** Returns whether a stored message was restored as in flight, or was already received by the client. */
  isKnown(at: StoredAt): boolean {
    return this.#done.has(at) || this.#restored.has(at);
  }

  /** Yields the offsets of messages that this subscription may have assigned before a restart. */
  *restoredAssignments(shard: number, number: number): Generator<number> {
    for (const { kind, at, subscription = number } of this.#entries.values())
      if (kind === 'restoredAssignment' && at.shard === shard && subscription === number) yield at.offset;
  }

  add(entry: Inflight): void {
    const before = this.#entries.size;
    this.#entries.set(entry.packetId, entry);
    assert(this.#entries.size > before, 'an in-flight packet id must be unique');
    this.#deps.allowance?.count(entry.bytes, 1);
    this.assignedBytes += leasedBytesOf(entry);
  }

  /** Queues a QoS 2 frame, or a QoS 1 frame that must follow one. */
  enqueue(entry: Inflight, frame: PublishFrame, origin: FrameOrigin): void {
    assert(entry.qos === 1 || entry.stage === 'unsent', 'a QoS 2 message must be logged before it is sent');
    assert(this.#entries.get(entry.packetId) === entry, 'a queued entry must be in flight');
    if (frame.payload !== undefined) frame.tightPayload(frame.payload); // the session log may be slow
    this.#outgoing.push({ entry, frame, origin });
    this.#origins?.count(origin, 1);
    if (entry.qos === 2) this.logStage(entry);
  }

  /** Returns the QoS 0 frames to send now: this one if it need not wait, or all if the queue is over its limit. */
  enqueueQoS0(frame: PublishFrame, origin: FrameOrigin): readonly Outgoing[] {
    assert(this.#outgoing.length > 0, 'QoS 0 is queued only after earlier messages');
    if (this.#origins === undefined) {
      this.#origins = new WaitingOrigins();
      for (const waiting of this.#outgoing) this.#origins.count(waiting.origin, 1);
    }
    const next = { entry: QOS_0, frame, origin };
    if (!this.#origins.precede(origin)) return [next];
    this.#outgoing.push(next);
    this.#origins.count(origin, 1);
    this.#outgoingBytes += frame.bytes;
    if (this.#outgoingBytes <= QOS_0_BYTES_MAX) return [];
    const leaving = this.#outgoing.filter(({ entry }) => entry === QOS_0);
    this.#outgoing = this.#outgoing.filter(({ entry }) => entry !== QOS_0);
    this.#origins = undefined;
    this.#outgoingBytes = 0;
    return leaving;
  }

  /** Dequeues the frames that are ready to be sent. */
  *takeOutgoing(): Generator<Outgoing> {
    for (let next = this.#outgoing[0]; next !== undefined && next.entry.stage !== 'unsent'; next = this.#outgoing[0]) {
      this.#outgoing.shift();
      if (this.#outgoing.length === 0) this.#origins = undefined;
      this.#origins?.count(next.origin, -1);
      if (next.entry === QOS_0) this.#outgoingBytes -= next.frame.bytes;
      yield next;
    }
  }

  get hasOutgoing(): boolean {
    return this.#outgoing.length > 0;
  }

  /** Clears the queue on disconnect. QoS 1 and 2 messages stay in flight and are sent when the session resumes. */
  clearOutgoing(): void {
    this.#outgoing = [];
    this.#origins = undefined;
    this.#outgoingBytes = 0;
  }

  onPubrec(entry: InflightEntry): void {
    assert(entry.qos === 2 && entry.stage === 'sent', 'PUBREC requires a sent QoS 2 PUBLISH');
    entry.stage = 'releasing';
    this.#moveToEnd(entry); // PUBRELs are resent in PUBREC order [MQTT-4.6.0-4]
    this.logStage(entry);
    this.#rememberDone(entry);
  }

  /** Records the end of a QoS 2 handshake. */
  complete(entry: Inflight): void {
    if (entry.qos !== 2) return;
    this.#deps.logStep({ kind: 'completed', packetId: entry.packetId, at: toLoggedPosition(entry) });
    this.#rememberDone(entry);
  }

  /** Remembers a discarded message that the cursor cannot pass yet. Returns false if `doneMax` prevents that. */
  discard(at: StoredAt, doneMax: number): boolean {
    if (this.#done.has(at) || !this.#holdsCursorBelow(at)) return true;
    if (this.#done.countOf(at.shard) >= doneMax) return false;
    this.#done.add(at);
    this.#unlogged.add(at);
    return true;
  }

  /** Call on a disconnect. Until then, acknowledgements usually make these writes unnecessary. */
  logDiscards(): void {
    for (const at of this.#unlogged.values()) {
      this.#unlogged.delete(at);
      if (this.#holdsCursorBelow(at)) this.#deps.logStep({ kind: 'completed', packetId: ANY_PACKET_ID, at });
    }
  }

  #holdsCursorBelow({ shard, offset }: StoredAt): boolean {
    for (const { kind, stage, at } of this.#entries.values())
      if (kind === 'subscription' && stage !== 'released' && at.shard === shard && at.offset < offset) return true;
    return false;
  }

  /** Marks a message so that the session's own log reads skip it. */
  #rememberDone({ kind, at }: Inflight): void {
    if (kind === 'subscription') this.#done.add(at);
  }

  /**
   * Returns a message that is still unacknowledged, although the client has received `doneMax` later messages of the
   * same shard. The later messages must be tracked until that message is acknowledged.
   */
  overdue(shard: number, doneMax: number): Inflight | undefined {
    const oldestDone = this.#done.oldestOf(shard);
    if (oldestDone === undefined || this.#done.countOf(shard) < doneMax) return undefined;
    for (const entry of this.#entries.values()) {
      const isAwaited = entry.kind === 'subscription' && entry.stage === 'sent' && entry.at.shard === shard;
      if (isAwaited && entry.at.offset < oldestDone) return entry;
    }
    return undefined;
  }

  remove(packetId: number): Inflight | undefined {
    const entry = this.#entries.get(packetId);
    if (entry === undefined) return undefined;
    this.#entries.delete(packetId);
    this.#ids.release(packetId);
    this.#deps.allowance?.count(entry.bytes, -1);
    this.assignedBytes -= leasedBytesOf(entry);
    assert(this.assignedBytes >= 0, 'assigned bytes must not be negative');
    assert(this.#entries.size > 0 || this.assignedBytes === 0, 'assigned messages must be in flight');
    return entry;
  }

  /**
   * Forgets the session's own deliveries from a position on, so that they are read and sent again. A QoS 2 handshake is
   * detached from its message and ends with PUBREL. Its packet id stays in use until then, because the client would
   * treat a PUBLISH with that id as a duplicate, and its PUBCOMP must not mark the message as received.
   */
  rewind(from: StoredAt): void {
    this.#done.dropFrom(from);
    this.#restored.dropFrom(from);
    for (const entry of [...this.#entries.values()]) {
      if (entry.kind !== 'subscription' || entry.at.shard !== from.shard || entry.at.offset < from.offset) continue;
      const { packetId, qos } = entry;
      this.remove(packetId);
      if (qos === 1) continue;
      this.add({
        ...entry,
        kind: 'direct',
        at: undefined,
        stage: 'released',
        hasLogWriteFailed: false,
      });
    }
  }

  clear(): void {
    for (const { bytes } of this.#entries.values()) this.#deps.allowance?.count(bytes, -1);
    this.#entries.clear();
    this.assignedBytes = 0;
  }

  /**
   * Writes the current stage to the session log. If a message cannot be resent, its PUBREC is not logged, because the
   * broker releases such a message after a restart anyway.
   */
  logStage(entry: InflightEntry): void {
    entry.hasLogWriteFailed = false;
    const { packetId, stage, subscription } = entry;
    assert(stage === 'unsent' || stage === 'releasing', 'only a pending stage can be logged');
    const at = toLoggedPosition(entry);
    const then = () => this.#onStored(entry);
    if (at === NO_POSITION && stage === 'releasing') {
      then();
      return;
    }
    const failed = () => {
      entry.hasLogWriteFailed = true; // retried on the next connection
    };
    const sent = entry.kind === 'replay' ? 'replayed' : 'sent';
    const group = entry.kind === 'group' && entry.at !== undefined ? entry.assignment?.source?.group : undefined;
    const step: LoggedStep =
      stage === 'unsent' ? { kind: sent, packetId, at, subscription, group } : { kind: 'received', packetId, at };
    this.#deps.logStep(step, { then, failed });
  }

  /**
   * Lowers `cursors` to the oldest in-flight offsets of one kind. Released messages are skipped, because the session
   * log covers them.
   */
  lower(cursors: number[], kind: Inflight['kind']): void {
    for (const entry of this.#entries.values()) {
      if (entry.kind !== kind || entry.at === undefined || entry.stage === 'released') continue;
      const { shard, offset } = entry.at;
      cursors[shard] = Math.min(cursors[shard] ?? offset, offset);
    }
  }

  /**
   * Returns the positions of the session's own unacknowledged messages. Messages in the `released` stage are left out,
   * because the client has already sent PUBREC for them. The cursor may also have passed them, and below the cursor the
   * session no longer tracks which messages were delivered.
   */
  ownRanges(): UnreadRange[] {
    return [...this.#entries.values()].flatMap(({ kind, at, stage }) =>
      kind === 'subscription' && stage !== 'released' ? [{ ...at, to: at.offset + 1 }] : [],
    );
  }

  /**
   * Prunes the deduplication state below the committed cursors. A message that was restored as in flight can be below
   * the committed cursor of its shard, and the next commit then moves the cursor back to it. In that case, only the
   * state below that message is pruned.
   */
  committed(cursors: readonly number[]): void {
    if (this.#done.isEmpty && this.#restored.isEmpty) return;
    const lowest = [...cursors];
    this.lower(lowest, 'subscription');
    for (const [shard, cursor] of lowest.entries()) {
      this.#done.dropBelow(shard, cursor);
      this.#unlogged.dropBelow(shard, cursor);
      this.#restored.dropBelow(shard, cursor);
    }
  }

  /** Yields the QoS 2 deliveries for a session log snapshot. */
  *qos2Snapshot(): Generator<QoS2SnapshotEntry> {
    for (const entry of this.inResendOrder()) {
      if (entry.qos !== 2) continue;
      const isReleased = entry.stage === 'released' || entry.stage === 'releasing';
      const { packetId, subscription } = entry;
      yield { kind: isReleased ? 'released' : 'sent', packetId, at: toLoggedPosition(entry), subscription };
    }
    for (const at of this.#done.values()) yield { kind: 'done', packetId: 0, at };
  }

  /**
   * Removes and yields the assignments to reassign after a disconnect. QoS 2 messages stay, because the session log may
   * already record them as sent.
   */
  *takeReturnable(): Generator<{ readonly packetId: number; readonly assignment: Assignment }> {
    for (const entry of this.#entries.values()) {
      const { packetId, assignment, qos } = entry;
      if (!assignment || (assignment.kind === 'replay' && !assignment.owner.isSuperseded) || qos === 2) continue;
      this.remove(packetId);
      yield { packetId, assignment };
    }
  }

  #onStored(entry: InflightEntry): void {
    if (entry.stage === 'unsent') {
      entry.stage = 'sent';
      if ((entry.kind === 'group' || entry.kind === 'replay') && entry.at !== undefined) this.#makeOwn(entry);
      this.#deps.onPacketIdStored(entry);
    } else {
      assert(entry.stage === 'releasing', 'the stored stage must be releasing');
      entry.stage = 'released';
      this.#deps.onReleased(entry);
    }
  }

  /**
   * Transfers a QoS 2 message from its share group or replay to the session, once the message is in the session log.
   */
  #makeOwn(entry: Extract<InflightEntry, { kind: Assignment['kind'] }>): void {
    const { assignment, at, packetId } = entry;
    if (assignment === undefined || this.#entries.get(packetId) !== entry) return; // the session has ended
    this.assignedBytes -= leasedBytesOf(entry);
    assert(this.assignedBytes >= 0, 'assigned bytes must not be negative');
    const ofGroup = entry.kind === 'group' ? entry.assignment : undefined;
    entry.assignment = undefined;
    entry.message = undefined; // reread from the log when needed
    if (entry.kind === 'replay' || ofGroup?.monitoring === undefined) assignment.owner.settled(at);
    else {
      entry.monitoring = ofGroup.monitoring;
      this.monitor(entry, ofGroup);
      assignment.owner.transferred?.();
    }
  }

  onEarlyRejection(entry: DeadLetterCandidate, rejection: Rejection): void {
    entry.earlyRejection = rejection;
  }

  onDeadLetterStarted(entry: DeadLetterCandidate, stored: Promise<void>): void {
    entry.deadLetter = stored;
  }

  monitor(entry: DeadLetterCandidate, assignment: GroupAssignment | undefined): void {
    this.assignedBytes -= leasedBytesOf(entry);
    entry.monitored = assignment;
    this.assignedBytes += leasedBytesOf(entry);
  }

  /** Tells the share groups that they can stop waiting for the QoS 2 messages that stay with the offline session. */
  endMonitoring(): void {
    for (const entry of this.#entries.values()) {
      if (!mayNeedDeadLetter(entry) || entry.monitored === undefined) continue;
      const { monitored } = entry;
      this.monitor(entry, undefined);
      monitored.owner.returned(monitored);
    }
  }
}

function leasedBytesOf(entry: Inflight): number {
  return openAssignmentOf(entry)?.message.heldBytes ?? 0;
}
