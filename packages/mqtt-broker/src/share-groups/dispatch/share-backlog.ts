// Tracks which messages one share group has yet to settle, and computes its cursors from them. The group's GroupQueue
// (`queue`) chooses the members and handles their outcomes.
//
// While a member has capacity, messages are dispatched immediately and nothing is queued. Otherwise, a group with a
// persistent member falls back to the log, like a persistent session (persistent-session-delivery.ts). Any other group
// uses a bounded in-memory queue.
//
// Objects:
//   - `#role` says whether the group queues in `memoryQueue` (*volatile*) or reads the log (*durable*), as its
//     coordinator or as the delegate for some shards.
//   - `#unreadOffsets` lists what is still to be read from the log.
//   - `#assigned` has the offsets that the GroupQueue has taken: those with a member, and those that wait for one, for
//     a retry or for their dead letter.
//   - `#settledAhead` has the offsets above the cursor that reads skip, such as those that were settled under an
//     earlier coordinator or a delegate. In it and in a ShardProgress, `left` lists single offsets that are unsettled.
//
// Invariants:
//   - Each matching stored message is unread, assigned or settled. The committed cursor is the lowest offset that is
//     unread or assigned, so a crash causes redelivery rather than loss. Only the messages that a persistent session has
//     taken over are never redelivered (sessions/state/transferred-offsets.ts).
//   - A message that a member returns stays assigned, and is dispatched before new messages.
//   - A shard that is not local (shard-state.ts) is *suspended*: this broker does not read it, and its cursor follows
//     its recorded progress.
//   - A parked group gets no message dispatched, so it is offline: it relies on `offlineOffsets`.

import { assert } from '@robustmq/stdx/assert';
import { isErased } from '../../protocol/message.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import { topicMatches } from '../../protocol/topic-filter.js';
import type { OfflineIndex } from '../../sessions/delivery/offline-index.js';
import { type GroupMember, QUEUE_MEMBER } from '../../sessions/delivery/share-group-member.js';
import {
  groupKey,
  SubscriberQueue,
  type SubscriberQueueDeps,
  shareName,
} from '../../sessions/delivery/subscriber-queue.js';
import type { FilterGroups } from '../../sessions/routing/filter-groups.js';
import type { SharedGroup } from '../../sessions/routing/shared-group.js';
import type { CursorCommitter } from '../../sessions/state/cursor-committer.js';
import type { TransferredOffsets } from '../../sessions/state/transferred-offsets.js';
import type { CachedPageReader } from '../../storage/log/cached-page-reader.js';
import type { CursorOwner } from '../../storage/log/cursor-owner-interface.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { groupByShard, type RangesByShard } from '../../storage/log/offset-ranges.js';
import { OffsetSets } from '../../storage/log/offset-sets.js';
import type { ShardReader } from '../../storage/log/shard-reader.js';
import {
  type LogPositionsDeps,
  UnreadOffsetTracker,
  type UnreadRange,
} from '../../storage/log/unread-offset-tracker.js';
import type { Reread } from '../jobs/group-message.js';
import { type DeliveredOffsetsByShard, NONE_DELIVERED } from './acked-offset-tracker.js';
import { isOpenIn, type ReturnedJob, type ShardProgress } from './delegation-frames.js';
import type { GroupOffsets } from './group-offsets.js';
import { GroupQueue, type GroupQueueDeps, type NodeQueueState } from './group-queue.js';
import { AWAITING_EARLIER, assertShardTransition, LOCAL, type ShardState } from './shard-state.js';

/** A message that waits for a member. */
export interface WaitingMessage {
  readonly message: OutgoingMessage;
  /** Undefined for a message that was not stored. */
  readonly at: StoredAt | undefined;
}

export type MessagePredicate = (message: Pick<OutgoingMessage, 'topicName' | 'publishedAtMs'>, at: StoredAt) => boolean;

export interface ShareBacklogDeps extends SubscriberQueueDeps, GroupQueueDeps {
  readonly cursors: Pick<CursorCommitter, 'moved'>;
  readonly options: SubscriberQueueDeps['options'] & { readonly tenant: string };
  readonly log: Omit<LogPositionsDeps, 'places'>;
  readonly reader: CachedPageReader;
  readonly offlineIndex: OfflineIndex;
  readonly transferred: Pick<TransferredOffsets, 'has' | 'positionsOf'>;
  readonly groupsWith: (filter: string) => FilterGroups<GroupMember> | undefined;
  /** Whether another broker may have to take over a group. If so, every group reads QoS 1 and 2 messages from the log. */
  readonly storesAll: boolean;
}

interface NodeState extends NodeQueueState {
  readonly wake: (backlog: ShareBacklog) => void;
}

/** What this broker does for the group: volatile ⇄ coordinator, or volatile → delegate. */
type Role =
  /** The group has no cursor, and queues in memory. */
  | { readonly kind: 'volatile' }
  /** Reads the log and commits the cursors. `since` is the group's start offset, by message shard. */
  | { readonly kind: 'coordinator'; readonly unreadOffsets: UnreadOffsetTracker; readonly since: readonly number[] }
  /** Reads the shards that the coordinator has delegated to this broker. */
  | { readonly kind: 'delegate'; readonly unreadOffsets: UnreadOffsetTracker; readonly shards: Set<number> };

interface SuspendedShard {
  state: Exclude<ShardState, typeof LOCAL>;
  readonly progress: ShardProgress;
  /** Whether the delegate had seen no acknowledgement for several seconds when it reported the progress. */
  readonly isIdle: boolean;
}

interface GroupContents {
  /** Also contains records of other topics. */
  readonly unread: RangesByShard;
  /** The assigned messages that are in memory or with a member. */
  readonly loaded: readonly StoredAt[];
  /** The assigned messages that wait for a retry, or behind one, and are only in the log. */
  readonly unloaded: readonly StoredAt[];
  /** The shards that a peer dispatches. */
  readonly delegated: readonly number[];
}

export class ShareBacklog implements CursorOwner {
  readonly consumer: string;
  cursorState: CursorOwner['cursorState'] = 'kept';
  committedAt: CursorOwner['committedAt'];
  readonly name: { readonly group: string; readonly filter: string };
  readonly shareName: string;
  readonly #key: string;
  /** The group's entry in the subscription index. It is replaced if the group was temporarily empty. */
  group: SharedGroup<GroupMember>;
  readonly queue: GroupQueue;
  readonly memoryQueue: SubscriberQueue<WaitingMessage>;
  readonly #assigned = new OffsetSets();
  /** The number of assigned or returned messages that are not in the log. */
  #assignedInMemory = 0;
  #role: Role = { kind: 'volatile' };
  #settledAhead = NONE_DELIVERED;
  /** Selects the messages that the queue skips after changes of its filter (filter-narrowing.ts). */
  isDeleted: MessagePredicate | undefined;
  /** The last change of the queue's filter that this progress reflects. */
  changeId: number | undefined;
  readonly #deps: ShareBacklogDeps;
  /** Created when the group first needs to redispatch a message or read the log. */
  reader: ShardReader | undefined;
  readonly #suspended = new Map<number, SuspendedShard>();
  /** Increases when the progress of a shard changes. */
  progressVersion = 0;
  readonly #node: NodeState;
  /** Whether the dispatcher has removed the group, so that it needs no offsets. */
  isEnded = false;
  /** Set once this broker is the delegate of a declared queue. */
  returnJob: ((shard: number, job: ReturnedJob) => boolean) | undefined;
  /** Shared by the groups of the filter. */
  readonly offlineOffsets: GroupOffsets<ShareBacklog>;

  constructor(
    group: SharedGroup<GroupMember>,
    offsets: GroupOffsets<ShareBacklog>,
    deps: ShareBacklogDeps,
    node: NodeState,
  ) {
    this.offlineOffsets = offsets;
    this.consumer = consumerOfGroup(deps.options.tenant, group);
    this.name = { group: group.group, filter: group.filter };
    this.shareName = shareName(group);
    this.#key = groupKey(group);
    this.group = group;
    this.memoryQueue = new SubscriberQueue(deps);
    this.#deps = deps;
    this.#node = node;
    this.queue = new GroupQueue(this, deps, node);
  }

  get isDurable(): boolean {
    return this.#role.kind !== 'volatile';
  }

  /** Whether a job that is repeated must be followed by the later ones of its key. */
  get isKeyed(): boolean {
    return this.group.strategy.keyOf !== undefined;
  }

  get #unreadOffsets(): UnreadOffsetTracker | undefined {
    return this.#role.kind === 'volatile' ? undefined : this.#role.unreadOffsets;
  }

  #startOf(shard: number): number {
    return this.#role.kind === 'coordinator' ? (this.#role.since[shard] ?? 0) : 0;
  }

  get hasWork(): boolean {
    return this.queue.hasWaiting || this.hasUnoffered;
  }

  get hasUnoffered(): boolean {
    return this.memoryQueue.length > 0 || this.hasUnread;
  }

  /**
   * Switches the group's backlog from memory to the log. `settledAhead` lists the messages above `startOffsets` that
   * members have already received.
   */
  becomeDurable(startOffsets: readonly number[], settledAhead = NONE_DELIVERED): void {
    this.#role = { kind: 'coordinator', unreadOffsets: this.#createUnreadOffsets(startOffsets), since: startOffsets };
    this.cursorState = 'kept';
    this.#settledAhead = settledAhead;
  }

  #createUnreadOffsets(offsets: readonly number[]): UnreadOffsetTracker {
    const { log, offlineIndex } = this.#deps;
    assert(this.#role.kind === 'volatile', 'the group must not have a cursor yet');
    return new UnreadOffsetTracker(offsets, { ...log, places: offlineIndex.of(() => [this.offlineOffsets]) });
  }

  get isDelegate(): boolean {
    return this.#role.kind === 'delegate';
  }

  /** Takes a shard to dispatch on behalf of the coordinator, which commits the cursors. */
  acceptDelegation(shard: number, progress: ShardProgress): void {
    if (this.#role.kind !== 'delegate') {
      this.#role = {
        kind: 'delegate',
        unreadOffsets: this.#createUnreadOffsets(this.#deps.log.ends()),
        shards: new Set(),
      };
      this.#role.unreadOffsets.arrive();
      this.cursorState = 'suspended';
      this.queue.history.isStored = false;
    }
    this.#role.shards.add(shard);
    this.#setSuspended(shard, { state: AWAITING_EARLIER, progress, isIdle: false });
  }

  /** Returns whether the shard is delegated to this broker. */
  isDelegatedHere(shard: number): boolean {
    return this.#role.kind === 'delegate' && this.#role.shards.has(shard);
  }

  endDelegation(shard: number): { readonly wasLast: boolean } {
    assert(this.#role.kind === 'delegate', 'only a delegate can give a shard back');
    if (!this.#suspended.has(shard)) this.suspend(shard, AWAITING_EARLIER);
    this.#suspended.delete(shard);
    this.#role.shards.delete(shard);
    return { wasLast: this.#role.shards.size === 0 };
  }

  stateOf(shard: number): ShardState {
    return this.#suspended.get(shard)?.state ?? LOCAL;
  }

  /** Changes the state of a shard. A local shard was dispatched up to `end`, and its assigned messages stay assigned. */
  suspend(shard: number, state: SuspendedShard['state'], end?: number): void {
    assertShardTransition(this.stateOf(shard), state);
    const suspended = this.#suspended.get(shard);
    if (suspended !== undefined) suspended.state = state;
    else {
      this.#setSuspended(shard, { state, progress: this.#unassignedIn(shard, end), isIdle: false });
      this.moveTo({ shard, offset: Number.MAX_SAFE_INTEGER });
    }
  }

  /** Records a delegate's report, and takes over the jobs that it returns. */
  setProgress(shard: number, report: Omit<SuspendedShard, 'state'>, returned: readonly ReturnedJob[] = []): void {
    const state = this.stateOf(shard);
    assert(state.kind === 'delegated', 'only a delegated shard has reports');
    const before = this.unassignedProgressOf(shard);
    this.#setSuspended(shard, { state, ...report });
    if (returned.length === 0) return;
    // A job that was running during a forced move also runs a second time, and only one outcome may count.
    const wasOpen = isOpenIn(before);
    const isOpen = isOpenIn(report.progress);
    for (const job of returned)
      if (wasOpen(job.offset) && !isOpen(job.offset) && !this.#assigned.has({ shard, offset: job.offset }))
        this.queue.onReturnedByDelegate(shard, job);
  }

  /** The number of messages that members have got from delegates, as of their last reports. */
  get runningOnDelegates(): number {
    const delegated = [...this.#suspended.values()].filter(({ state }) => state.kind === 'delegated');
    return delegated.reduce((sum, { progress }) => sum + progress.left.length, 0);
  }

  #setSuspended(shard: number, suspended: SuspendedShard): void {
    const { left, unread, end } = suspended.progress;
    this.#suspended.set(shard, suspended);
    this.#settledAhead = this.#settledAhead.with(shard, { to: unread[0]?.from ?? end, left });
  }

  /** Cancels a move. Returns whether the shard was suspended and has become local. */
  resume(shard: number): boolean {
    if (this.stateOf(shard).kind === 'draining') this.suspend(shard, AWAITING_EARLIER);
    const progress = this.#suspended.get(shard)?.progress;
    if (progress === undefined || this.#deps.log.endOf(shard) < progress.end || this.#awaitsEarlierShard(shard))
      return false;
    assertShardTransition(this.stateOf(shard), LOCAL);
    const unreadOffsets = this.#unreadOffsets;
    assert(unreadOffsets?.isOffline === false, 'a suspended shard requires an online group');
    unreadOffsets.leave();
    for (const range of this.#rangesOf(shard, progress)) unreadOffsets.takeOver(range);
    unreadOffsets.arrive();
    this.#suspended.delete(shard);
    return true;
  }

  /** Returns whether the message's shard is suspended. Suspends it if an earlier generation must be finished first. */
  skips({ shard, offset }: StoredAt): boolean {
    if (this.#suspended.size === 0) return false;
    if (!this.#suspended.has(shard) && this.#awaitsEarlierShard(shard)) this.suspend(shard, AWAITING_EARLIER, offset);
    return this.#suspended.has(shard);
  }

  #awaitsEarlierShard(shard: number): boolean {
    for (const other of this.#suspended.keys())
      if (this.#deps.log.order.precedes(other, shard) && !this.hasFinished(other)) return true;
    return false;
  }

  /** Returns whether later generations may pass a suspended shard. Without keys, a stuck member does not block them. */
  hasFinished(shard: number): boolean {
    const { progress, isIdle = false } = this.#suspended.get(shard) ?? {};
    if (progress === undefined || progress.unread.length > 0 || progress.end < this.#deps.log.endOf(shard))
      return false;
    return progress.left.length === 0 || (isIdle && !this.isKeyed);
  }

  unassignedProgressOf(shard: number): ShardProgress {
    return this.#suspended.get(shard)?.progress ?? this.#unassignedIn(shard);
  }

  progressOf(shard: number): ShardProgress {
    const progress = this.unassignedProgressOf(shard);
    const left = new Set(progress.left);
    const to = progress.unread[0]?.from ?? progress.end;
    for (const at of this.#assigned.values()) if (at.shard === shard && at.offset < to) left.add(at.offset);
    return { ...progress, left: [...left].sort((a, b) => a - b) };
  }

  #unassignedIn(shard: number, dispatched = this.#deps.log.endOf(shard)): ShardProgress {
    const ranges = [...(this.#unreadOffsets?.unreadRanges() ?? [])].filter((range) => range.shard === shard);
    const end = Math.max(dispatched, this.#startOf(shard), ranges.at(-1)?.to ?? 0);
    const ahead = this.#settledAhead.from({ shard, offset: ranges[0]?.offset ?? end });
    const unread = ranges.flatMap(({ offset, to }) => (to > ahead.to ? { from: Math.max(offset, ahead.to), to } : []));
    return { left: ahead.left, unread, end: Math.max(end, ahead.to) };
  }

  #rangesOf(shard: number, { left, unread, end }: ShardProgress, logEnd = this.#deps.log.endOf(shard)): UnreadRange[] {
    return [...left.map((from) => ({ from, to: from + 1 })), ...unread, { from: end, to: logEnd }].flatMap(
      ({ from, to }) => (from < to ? { shard, offset: from, to } : []),
    );
  }

  /** Returns the lowest offset of each shard that is neither assigned nor settled. */
  #lowestUnassigned(): number[] {
    // This broker's read position may still be below the group's start offset.
    const lowest = this.#unreadOffsets?.lowest().map((offset, shard) => Math.max(offset, this.#startOf(shard))) ?? [];
    for (const [shard, { progress }] of this.#suspended)
      lowest[shard] = progress.left[0] ?? progress.unread[0]?.from ?? progress.end;
    return lowest;
  }

  /** Returns whether a record in an unread range is a message that the group has yet to deliver. */
  isQueued(message: OutgoingMessage, at: StoredAt): boolean {
    return !this.#settledAhead.has(at) && !this.isTransferred(at) && this.#matches(message, at);
  }

  /** Returns whether a persistent session has taken over the message, which a repeated dispatch must then skip. */
  isTransferred(at: StoredAt): boolean {
    return this.#deps.transferred.has(this.#key, at);
  }

  /** Returns whether the group has yet to skip such a message in the shard. A delegate would not know of it. */
  hasTransferredIn(shard: number): boolean {
    const positions = [...this.#deps.transferred.positionsOf(this.#key)].filter((at) => at.shard === shard);
    if (positions.length === 0) return false;
    const isOpen = isOpenIn(this.unassignedProgressOf(shard));
    return positions.some(({ offset }) => isOpen(offset));
  }

  #matches(message: OutgoingMessage, at: StoredAt): boolean {
    if (message.qos === 0 || !topicMatches(this.name.filter, message.topicName)) return false;
    return this.isDeleted?.(message, at) !== true;
  }

  /** Returns whether a change of the filter may have deleted a job whose publish time is unknown. */
  mayBeDeleted(topicName: string, at: StoredAt): boolean {
    return !topicMatches(this.name.filter, topicName) || this.isDeleted?.({ topicName, publishedAtMs: 0 }, at) === true;
  }

  /** Returns the unsettled messages that are not in the log, oldest first, without resent dead letters. */
  unloggedMessages(): OutgoingMessage[] {
    const messages = [...this.queue.unlogged];
    for (let i = 0, next = this.memoryQueue.at(0); next !== undefined; next = this.memoryQueue.at(++i))
      messages.push(next.message);
    return messages.filter((message) => !isErased(message));
  }

  settledOffsets(): DeliveredOffsetsByShard {
    return this.#settledAhead.offsetsWith(this.#lowestUnassigned(), this.#assigned.values());
  }

  /** Returns the messages above the cursor that members have received, or undefined if there are none. */
  progressForSuccessor(): DeliveredOffsetsByShard | undefined {
    if (!this.isDurable || (!this.hasAssigned && this.#settledAhead === NONE_DELIVERED)) return undefined;
    const settled = this.settledOffsets();
    const cursors = this.cursors();
    const { to, left } = settled;
    const hasSettled = to.some((end, shard) => end - (cursors[shard] ?? end) > (left[shard]?.length ?? 0));
    return hasSettled || this.queue.hasJobsToResume ? settled : undefined;
  }

  /**
   * Returns whether the message was published before the group had a member. A lagging log reader can encounter such
   * messages.
   */
  startsAfter({ shard, offset }: StoredAt): boolean {
    return offset < this.#startOf(shard);
  }

  becomeVolatile(): void {
    assert(this.#role.kind === 'coordinator', 'the group must have a cursor');
    this.#role = { kind: 'volatile' };
    this.unpark();
  }

  get isOffline(): boolean {
    return this.#unreadOffsets?.isOffline === true;
  }

  /** If the group is offline, returns the offset from which it relies on the offline index. */
  offlineSince(shard: number): number | undefined {
    return this.#unreadOffsets?.offlineSince(shard);
  }

  /** Takes the group online if a member is connected. Returns whether the group is online. */
  tryGoOnline(): boolean {
    if (!this.isOffline) return true;
    if (!this.hasConnectedMember) return false;
    this.#goOnline();
    return true;
  }

  #goOnline(): void {
    this.#unreadOffsets?.arrive();
    this.unpark();
  }

  get hasConnectedMember(): boolean {
    return this.group.members.some(({ session }) => session.isConnected);
  }

  /** Takes a group with a cursor offline and parks it, unless a member is connected or a shard is suspended. */
  tryPark(): void {
    const role = this.#role;
    if (role.kind !== 'coordinator' || this.#suspended.size > 0 || this.hasConnectedMember) return;
    // It would go offline below its start, and so receive messages from before its first subscription.
    if (role.since.some((start, shard) => start > this.#deps.log.endOf(shard))) return;
    role.unreadOffsets.leave();
    this.#deps.groupsWith(this.name.filter)?.park(this.group);
  }

  /** Lets the dispatcher visit the group again. That is always safe, even if the group stays offline. */
  unpark(): void {
    this.#deps.groupsWith(this.name.filter)?.unpark(this.group);
  }

  /** Returns whether the group is caught up on the shard. If not, its messages are read from the log later. */
  isLive(shard: number): boolean {
    return this.#unreadOffsets === undefined || this.#unreadOffsets.isLive(shard);
  }

  markUnread(at: StoredAt): void {
    assert(this.#unreadOffsets !== undefined, 'unread messages require a durable group');
    this.#unreadOffsets.markUnread(at);
    this.progressVersion++;
  }

  /** Whether the log has unread messages for the group. */
  get hasUnread(): boolean {
    if (this.#unreadOffsets === undefined) return false;
    if (this.#unreadOffsets.hasUnread) return true;
    const { endOf } = this.#deps.log;
    return this.#unreadOffsets.isOffline && this.#unreadOffsets.lowest().some((offset, shard) => offset < endOf(shard));
  }

  /** Returns the next range of the log to read. A waiting retry may hold the cursor far behind, so settled records are skipped. */
  next(): UnreadRange | undefined {
    for (let range = this.#unreadOffsets?.next(); range !== undefined; range = this.#unreadOffsets?.next()) {
      const offset = this.#settledAhead.nextOpen(range);
      if (offset === range.offset) return range;
      this.moveTo({ shard: range.shard, offset });
    }
    return undefined;
  }

  /** Returns a test for the records that are assigned or may be unread. It is valid until the next dispatch. */
  unsettledPositions(): (at: StoredAt) => boolean {
    const lowest = this.#lowestUnassigned();
    return (at) => this.#assigned.has(at) || (at.offset >= (lowest[at.shard] ?? 0) && !this.#settledAhead.has(at));
  }

  /**
   * Lets the reader skip these records, as far as the recorded progress reaches, and returns them in order. The caller
   * must assign them. Call before the group reads.
   */
  excludeFromReads<Job extends { readonly at: StoredAt }>(jobs: readonly Job[]): Job[] {
    return [...new Set(jobs.map(({ at }) => at.shard))].flatMap((shard) => {
      let { to, left } = this.#settledAhead.from({ shard, offset: this.#startOf(shard) });
      const open = new Set(left);
      const claimed: Job[] = [];
      for (const job of jobs.filter(({ at }) => at.shard === shard).sort((a, b) => a.at.offset - b.at.offset)) {
        if (job.at.offset === to && to < this.#deps.log.endOf(shard)) open.add(to++);
        if (open.delete(job.at.offset)) claimed.push(job);
      }
      this.#settledAhead = this.#settledAhead.with(shard, { to, left: [...open] });
      return claimed;
    });
  }

  /** Whether an assigned message can be read again, because it holds back a cursor of this broker. */
  get canReread(): boolean {
    return this.#role.kind === 'coordinator';
  }

  /** Other groups read their assigned messages again when a shard or their last member moves to another broker. */
  get keepsAssigned(): boolean {
    return !this.#deps.storesAll || this.group.members.some(({ session }) => session === QUEUE_MEMBER);
  }

  async reread(at: StoredAt): Promise<Reread> {
    const { reader } = this.#deps;
    if (this.isDelegate && !this.isDelegatedHere(at.shard)) return 'absent'; // the coordinator has it again
    try {
      const page = await reader.read(at.shard, { from: at.offset, maxRecords: 1, consumer: this.consumer });
      const message = page.records.messageAt(at.offset);
      if (page.next <= at.offset) return 'failed';
      if (page.isDeleted) reader.onSkipped(this.shareName, { ...at, to: page.next });
      return message !== undefined && this.#matches(message, at) ? message : 'absent';
    } catch (error) {
      reader.onFailed(this.consumer, error);
      return 'failed';
    }
  }

  endOfRange(from: StoredAt): number | undefined {
    return this.#unreadOffsets?.endOfRange(from);
  }

  moveTo(at: StoredAt): void {
    this.#unreadOffsets?.moveTo(at);
    this.progressVersion++;
  }

  /** Whether members have unacknowledged stored messages. */
  get hasAssigned(): boolean {
    return !this.#assigned.isEmpty;
  }

  hasAssignedIn(shard: number): boolean {
    return this.#assigned.countOf(shard) > 0;
  }

  onCursorMoved(shard: number): void {
    this.progressVersion++;
    this.#deps.cursors.moved(this, shard);
  }

  wake(): void {
    this.#node.wake(this);
  }

  /** Returns the publish time of the oldest waiting message that is not in the log, or Infinity. */
  oldestInMemoryAtMs(): number {
    let oldest = this.queue.oldestRetriedDeadLetter?.publishedAtMs || Number.POSITIVE_INFINITY;
    oldest = Math.min(oldest, this.memoryQueue.peek()?.message.publishedAtMs ?? oldest);
    for (const { at, message } of this.queue.waiting())
      if (at === undefined) oldest = Math.min(oldest, message.publishedAtMs);
    return oldest;
  }

  assign(at: StoredAt | undefined): void {
    this.progressVersion++;
    if (at !== undefined) this.#assigned.add(at);
    else this.#assignedInMemory++;
  }

  settle(at: StoredAt | undefined): void {
    if (at !== undefined) this.#assigned.delete(at);
    else if (this.#assignedInMemory > 0) this.#assignedInMemory--;
  }

  /** Returns the unread ranges, without the messages that were settled before this broker took over the group. */
  #unsettledRanges(): UnreadRange[] {
    const ranges = [...(this.#unreadOffsets?.unreadRanges() ?? [])];
    if (this.#settledAhead === NONE_DELIVERED) return ranges;
    return [...new Set(ranges.map(({ shard }) => shard))].flatMap((shard) =>
      this.#rangesOf(shard, this.#unassignedIn(shard)),
    );
  }

  /** The number of unsettled messages outside the log, including resent dead letters. */
  get inMemory(): number {
    return this.memoryQueue.length + this.#assignedInMemory;
  }

  /** Locates the stored messages that no member has acknowledged. */
  contents(): GroupContents {
    const unread = this.#unsettledRanges();
    const delegated: number[] = [];
    const { hasConnectedMember } = this;
    for (const [shard, { state, progress }] of this.#suspended) {
      if (state.kind === 'delegated') delegated.push(shard);
      // A delegate that was caught up has probably delivered the messages since its report.
      const isLive =
        state.kind === 'delegated' &&
        hasConnectedMember &&
        progress.unread.length === 0 &&
        !this.#awaitsEarlierShard(shard);
      unread.push(...this.#rangesOf(shard, progress, isLive ? progress.end : undefined));
    }
    const inLog = new OffsetSets();
    for (const at of this.queue.unloaded()) if (this.#assigned.has(at)) inLog.add(at);
    const loaded = [...this.#assigned.values()].filter((at) => !inLog.has(at));
    return { unread: groupByShard(unread), loaded, unloaded: [...inLog.values()], delegated };
  }

  /** Gives up the messages below these offsets, except those that it keeps in memory and those of delegated shards. */
  dropBelow(offsets: readonly number[]): void {
    const isBelow = ({ shard, offset }: StoredAt): boolean => offset < (offsets[shard] ?? 0);
    for (const at of this.keepsAssigned ? this.queue.unloaded() : this.#assigned.values())
      if (isBelow(at)) this.settle(at);
    this.queue.dropUnloaded(isBelow);
    this.#unreadOffsets?.dropBelow(offsets);
    for (const [shard, start] of offsets.entries()) {
      const suspended = this.#suspended.get(shard);
      if (suspended !== undefined && suspended.state.kind !== 'delegated')
        this.#setSuspended(shard, { ...suspended, progress: progressFrom(start, suspended.progress) });
      if (this.isDurable) this.onCursorMoved(shard);
    }
  }

  /** Gives up all messages. The cursors stay where they are, for a successor. */
  end(): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.#goOnline(); // the offline index no longer keeps its offsets, from which the final cursors are computed
    this.reader?.cancelRetry();
    this.memoryQueue.clear();
    this.queue.close();
  }

  /**
   * Returns the lowest assigned, returned or unread offset of each message shard. Resuming there after a crash loses no
   * message.
   */
  cursors(): number[] {
    return this.#lowestUnassigned().map((offset, shard) => Math.min(offset, this.#assigned.lowestOf(shard)));
  }

  /** Returns ranges that contain every assigned, returned or unread message. */
  pendingRanges(): RangesByShard {
    const assigned = Array.from(this.#assigned.values(), (at) => ({ ...at, to: at.offset + 1 }));
    const suspended = [...this.#suspended].flatMap(([shard, { progress }]) => this.#rangesOf(shard, progress));
    return groupByShard([
      ...(this.#unreadOffsets?.unreadRanges() ?? []),
      ...assigned,
      ...suspended,
      ...this.#keyedRangesToRepeat(),
    ]);
  }

  /**
   * Above the committed cursor of a keyed group, only the handover record may skip finished jobs. Ranges are inexact, so
   * they could repeat a job without its successors.
   */
  #keyedRangesToRepeat(): UnreadRange[] {
    if (!this.isKeyed) return [];
    return this.settledOffsets()
      .to.map((to, shard) => ({ shard, offset: this.committedAt?.[shard] ?? this.#startOf(shard), to }))
      .filter(({ offset, to }) => offset < to);
  }

  /**
   * Returns the lowest offsets that the group needs in the log. Empty if the group has no cursor and queues in memory.
   */
  needed(): number[] {
    return this.#unreadOffsets === undefined ? [] : this.cursors();
  }

  committed(): void {
    // Nothing to release, because only assigned messages are tracked above the cursor.
  }
}

const progressFrom = (start: number, { left, unread, end }: ShardProgress): ShardProgress => ({
  left: left.filter((offset) => offset >= start),
  unread: unread.flatMap(({ from, to }) => (to > start ? { from: Math.max(from, start), to } : [])),
  end: Math.max(end, start),
});

export function consumerOfGroup(
  tenant: string,
  { group, filter }: { readonly group: string; readonly filter: string },
): string {
  return consumerOfGroupKey(tenant, groupKey({ group, filter }));
}

export const consumerOfGroupKey = (tenant: string, key: string): string => `mqtt/${tenant}/shares/${key}`;
