// Holds the messages of one share group that have not been dispatched to a member yet, or must be redispatched.
//
// While a member has capacity, messages are dispatched immediately and nothing is queued. Otherwise, a group with a
// persistent member falls back to the log, like a persistent session (persistent-session-delivery.ts). Any other group
// uses a bounded in-memory queue.
//
// Invariants:
//   - Each matching stored message is assigned to one member, settled, returned or unread. The committed cursor is the
//     lowest offset that is assigned, returned or unread, so a crash causes redelivery rather than loss.
//   - Returned messages are dispatched before new messages.
//   - A suspended shard is not dispatched here, and its cursor follows its recorded progress (shard-delegation.ts).

import { assert } from '@robustmq/stdx/assert';
import type { ShardProgress } from '../cluster/delegation-frames.js';
import { FilterOffsets } from '../delivery/filter-offsets.js';
import type { OfflineIndex } from '../delivery/offline-index.js';
import type { GroupMember } from '../delivery/share-group-member.js';
import { SubscriberQueue, type SubscriberQueueDeps, shareName } from '../delivery/subscriber-queue.js';
import type { CursorOwner } from '../log/cursor-owner-interface.js';
import type { StoredAt } from '../log/message-position.js';
import { groupByShard, type RangesByShard } from '../log/offset-ranges.js';
import { OffsetSets } from '../log/offset-sets.js';
import type { ShardReader } from '../log/shard-reader.js';
import { type LogPositionsDeps, UnreadOffsetTracker, type UnreadRange } from '../log/unread-offset-tracker.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import type { SharedGroup } from '../routing/shared-group.js';
import type { CursorCommitter } from '../session/cursor-committer.js';
import { type DeliveredOffsetsByShard, NONE_DELIVERED } from './acked-offset-tracker.js';
import { GroupQueue, type GroupQueueDeps, type NodeQueueState } from './group-queue.js';

/** A message that waits for a member. */
export interface WaitingMessage {
  readonly message: OutgoingMessage;
  /** Undefined for a message that was not stored. */
  readonly at: StoredAt | undefined;
}

export interface ShareBacklogDeps extends SubscriberQueueDeps, GroupQueueDeps {
  readonly cursors: Pick<CursorCommitter, 'moved'>;
  readonly options: SubscriberQueueDeps['options'] & { readonly tenant: string };
  readonly log: Omit<LogPositionsDeps, 'places'>;
  readonly offlineIndex: OfflineIndex;
}

interface Node extends NodeQueueState {
  readonly wake: (backlog: ShareBacklog) => void;
}

/** Records the positions of the group's messages while all members are offline. */
class GroupOffsets extends FilterOffsets {
  readonly #backlog: ShareBacklog;

  constructor(backlog: ShareBacklog) {
    super();
    this.#backlog = backlog;
  }

  lower(offsets: Map<number, number>): Iterable<void> {
    for (const [shard, offset] of offsets)
      offsets.set(shard, Math.min(offset, this.#backlog.offlineSince(shard) ?? offset));
    return [];
  }
}

export class ShareBacklog implements CursorOwner {
  readonly consumer: string;
  cursorState: CursorOwner['cursorState'] = 'kept';
  committedAt: CursorOwner['committedAt'];
  readonly name: { readonly group: string; readonly filter: string };
  readonly shareName: string;
  /** The group's entry in the subscription index. It is replaced if the group was temporarily empty. */
  group: SharedGroup<GroupMember>;
  readonly queue: GroupQueue;
  readonly waiting: SubscriberQueue<WaitingMessage>;
  readonly #assigned = new OffsetSets();
  /** The number of assigned or returned messages that are not in the log. */
  #assignedInMemory = 0;
  /** The group's read positions in the log; undefined while it has no persistent member. */
  #positions: UnreadOffsetTracker | undefined;
  /** The group's start offset, by message shard. */
  #since: readonly number[] = [];
  #deliveredAhead = NONE_DELIVERED;
  readonly #deps: ShareBacklogDeps;
  /** Created when the group first needs to redispatch a message or read the log. */
  reader: ShardReader | undefined;
  /** The suspended shards. `isIdle`: the delegate has seen no acknowledgement for several seconds. */
  readonly #suspended = new Map<number, { readonly progress: ShardProgress; readonly isIdle: boolean }>();
  /** The shards that are delegated to this broker. Undefined on the coordinator. */
  #delegated: Set<number> | undefined;
  /** Increases when the progress of a shard changes. */
  changes = 0;
  readonly #node: Node;
  readonly places: FilterOffsets = new GroupOffsets(this);

  constructor(group: SharedGroup<GroupMember>, deps: ShareBacklogDeps, node: Node) {
    this.consumer = consumerOfGroup(deps.options.tenant, group);
    this.name = { group: group.group, filter: group.filter };
    this.shareName = shareName(group);
    this.group = group;
    this.waiting = new SubscriberQueue(deps);
    this.#deps = deps;
    this.#node = node;
    this.queue = new GroupQueue(this, deps, node);
  }

  get isDurable(): boolean {
    return this.#positions !== undefined;
  }

  get hasWork(): boolean {
    return this.queue.hasWaiting || this.waiting.length > 0 || this.hasUnread;
  }

  /**
   * Switches the group's backlog from memory to the log. `ahead` lists the messages above `positions` that members have
   * already received.
   */
  becomeDurable(positions: readonly number[], deliveredAhead = NONE_DELIVERED): void {
    const { log, offlineIndex } = this.#deps;
    assert(this.#positions === undefined, 'the group must not have a cursor yet');
    this.#positions = new UnreadOffsetTracker(positions, { ...log, places: offlineIndex.of(() => [this.places]) });
    this.#since = positions;
    this.cursorState = 'kept';
    this.#deliveredAhead = deliveredAhead;
  }

  get isDelegate(): boolean {
    return this.#delegated !== undefined;
  }

  /** Prepares the backlog to dispatch shards on behalf of the coordinator, which commits the cursors. */
  becomeDelegate(): void {
    this.becomeDurable(this.#deps.log.ends());
    this.#positions?.arrive();
    this.#since = [];
    this.cursorState = 'lent';
    this.#delegated = new Set();
  }

  /** Returns whether the shard is delegated to this broker. */
  holds(shard: number): boolean {
    return this.#delegated?.has(shard) === true;
  }

  /** Ends the delegation of a shard to this broker. */
  giveUp(shard: number): 'last' | 'more' {
    this.suspend(shard);
    this.#suspended.delete(shard);
    this.#delegated?.delete(shard);
    return this.#delegated?.size === 0 ? 'last' : 'more';
  }

  /** Stops reading a shard that was dispatched up to `end`. Its assigned messages stay assigned. */
  suspend(shard: number, end?: number): void {
    if (this.#suspended.has(shard)) return;
    this.setProgress(shard, this.#unassignedIn(shard, end));
    this.moveTo({ shard, offset: Number.MAX_SAFE_INTEGER });
  }

  /** Records where a suspended shard resumes. */
  setProgress(shard: number, progress: ShardProgress, isIdle = false): void {
    const { left, unread, end } = progress;
    this.#delegated?.add(shard);
    this.#suspended.set(shard, { progress, isIdle });
    this.#deliveredAhead = this.#deliveredAhead.with(shard, { to: unread[0]?.from ?? end, left });
  }

  /** Returns whether the shard was suspended and is read again. This broker must first have reached its progress. */
  resume(shard: number): boolean {
    const progress = this.#suspended.get(shard)?.progress;
    if (progress === undefined || this.#deps.log.endOf(shard) < progress.end || this.#awaitsEarlier(shard))
      return false;
    const positions = this.#positions;
    assert(positions?.isOffline === false, 'a suspended shard requires an online group');
    positions.leave();
    for (const range of this.#rangesOf(shard, progress)) positions.takeOver(range);
    positions.arrive();
    this.#suspended.delete(shard);
    return true;
  }

  /** Returns whether the message's shard is suspended. Suspends it if an earlier generation must be finished first. */
  skips({ shard, offset }: StoredAt): boolean {
    if (this.#suspended.size === 0) return false;
    if (!this.#suspended.has(shard) && this.#awaitsEarlier(shard)) this.suspend(shard, offset);
    return this.#suspended.has(shard);
  }

  #awaitsEarlier(shard: number): boolean {
    for (const other of this.#suspended.keys())
      if (this.#deps.log.order.precedes(other, shard) && !this.hasFinished(other)) return true;
    return false;
  }

  /** Returns whether later generations may pass a suspended shard. Without keys, a stuck member does not block them. */
  hasFinished(shard: number): boolean {
    const { progress, isIdle = false } = this.#suspended.get(shard) ?? {};
    if (progress === undefined || progress.unread.length > 0 || progress.end < this.#deps.log.endOf(shard))
      return false;
    return progress.left.length === 0 || (isIdle && this.group.strategy.keyOf === undefined);
  }

  progressOf(shard: number): ShardProgress {
    const progress = this.#suspended.get(shard)?.progress ?? this.#unassignedIn(shard);
    const left = new Set(progress.left);
    const to = progress.unread[0]?.from ?? progress.end;
    for (const at of this.#assigned.values()) if (at.shard === shard && at.offset < to) left.add(at.offset);
    return { ...progress, left: [...left].sort((a, b) => a - b) };
  }

  #unassignedIn(shard: number, dispatched = this.#deps.log.endOf(shard)): ShardProgress {
    const ranges = [...(this.#positions?.unreadRanges() ?? [])].filter((range) => range.shard === shard);
    const end = Math.max(dispatched, this.#since[shard] ?? 0, ranges.at(-1)?.to ?? 0);
    const ahead = this.#deliveredAhead.from({ shard, offset: ranges[0]?.offset ?? end });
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
    const lowest = this.#positions?.lowest().map((offset, shard) => Math.max(offset, this.#since[shard] ?? 0)) ?? [];
    for (const [shard, { progress }] of this.#suspended)
      lowest[shard] = progress.left[0] ?? progress.unread[0]?.from ?? progress.end;
    return lowest;
  }

  /** Returns whether a member received this message before this broker took over the group. */
  wasDelivered(at: StoredAt): boolean {
    return this.#deliveredAhead.has(at);
  }

  /** Returns the messages above the cursor that members have received, or undefined if there are none. */
  deliveredAhead(): DeliveredOffsetsByShard | undefined {
    if (this.#positions === undefined) return undefined;
    const deliveredAhead = this.#deliveredAhead.offsetsWith(this.#lowestUnassigned(), this.#assigned.values());
    const cursors = this.cursors();
    return deliveredAhead.to.some((offset, shard) => offset > (cursors[shard] ?? offset)) ? deliveredAhead : undefined;
  }

  /**
   * Returns whether the message was published before the group had a member. A lagging log reader can encounter such
   * messages.
   */
  startsAfter({ shard, offset }: StoredAt): boolean {
    return offset < (this.#since[shard] ?? 0);
  }

  becomeTransient(): void {
    assert(this.#positions !== undefined, 'the group must have a cursor');
    this.#positions = undefined;
  }

  /** If the group is offline, returns the offset from which it relies on the offline index. */
  offlineSince(shard: number): number | undefined {
    return this.#positions?.offlineSince(shard);
  }

  /** Takes the group online if a member is connected. Returns whether the group is online. */
  arrive(): boolean {
    if (this.#positions?.isOffline !== true) return true;
    if (!this.group.members.some(({ session }) => session.isConnected)) return false;
    this.#positions.arrive();
    return true;
  }

  /** Returns whether the group is caught up on the shard. If not, its messages are read from the log later. */
  isLive(shard: number): boolean {
    return this.#positions === undefined || this.#positions.isLive(shard);
  }

  markUnread(at: StoredAt): void {
    assert(this.#positions !== undefined, 'unread messages require a durable group');
    this.#positions.markUnread(at);
    this.changes++;
  }

  /** Whether the log has unread messages for the group. */
  get hasUnread(): boolean {
    if (this.#positions === undefined) return false;
    if (this.#positions.hasUnread) return true;
    const { endOf } = this.#deps.log;
    return this.#positions.isOffline && this.#positions.lowest().some((offset, shard) => offset < endOf(shard));
  }

  /** Returns the next range of the log to read. */
  next(): UnreadRange | undefined {
    return this.#positions?.next();
  }

  endOfRange(from: StoredAt): number | undefined {
    return this.#positions?.endOfRange(from);
  }

  moveTo(at: StoredAt): void {
    this.#positions?.moveTo(at);
    this.changes++;
  }

  /** Whether members have unacknowledged stored messages. */
  get hasAssigned(): boolean {
    return !this.#assigned.isEmpty;
  }

  hasAssignedIn(shard: number): boolean {
    return this.#assigned.countOf(shard) > 0;
  }

  moved(shard: number): void {
    this.changes++;
    this.#deps.cursors.moved(this, shard);
  }

  wake(): void {
    this.#node.wake(this);
  }

  /** Returns the publish time of the oldest waiting message that is not in the log, or Infinity. */
  oldestInMemoryAtMs(): number {
    let oldest = this.waiting.peek()?.message.publishedAtMs ?? Number.POSITIVE_INFINITY;
    for (const { at, message } of this.queue.waiting())
      if (at === undefined) oldest = Math.min(oldest, message.publishedAtMs);
    return oldest;
  }

  assign(at: StoredAt | undefined): void {
    this.changes++;
    if (at !== undefined) this.#assigned.add(at);
    else this.#assignedInMemory++;
  }

  settle(at: StoredAt | undefined): void {
    if (at !== undefined) this.#assigned.delete(at);
    else if (this.#assignedInMemory > 0) this.#assignedInMemory--;
  }

  /** Locates the messages that no member has acknowledged. `unread` also contains records of other topics. */
  contents(): { readonly unread: RangesByShard; readonly assigned: readonly StoredAt[]; readonly inMemory: number } {
    const unread = [...(this.#positions?.unreadRanges() ?? [])];
    const assigned = [...this.#assigned.values()];
    const isConsumed = this.group.members.some(({ session }) => session.isConnected);
    for (const [shard, { progress }] of this.#suspended) {
      // A delegate that was caught up has probably delivered the messages since its report.
      const isLive = isConsumed && progress.unread.length === 0 && !this.#awaitsEarlier(shard);
      unread.push(...this.#rangesOf(shard, { ...progress, left: [] }, isLive ? progress.end : undefined));
      for (const offset of progress.left) assigned.push({ shard, offset });
    }
    return {
      unread: groupByShard(unread),
      assigned,
      inMemory: this.waiting.length + this.#assignedInMemory,
    };
  }

  /**
   * Returns the lowest assigned, returned or unread offset of each message shard. Resuming there after a crash loses no
   * message.
   */
  cursors(): number[] {
    const lowest = this.#lowestUnassigned();
    for (const { shard, offset } of this.#assigned.values()) lowest[shard] = Math.min(lowest[shard] ?? offset, offset);
    return lowest;
  }

  /** Returns ranges that contain every assigned, returned or unread message. */
  pendingRanges(): RangesByShard {
    const assigned = Array.from(this.#assigned.values(), (at) => ({ ...at, to: at.offset + 1 }));
    const suspended = [...this.#suspended].flatMap(([shard, { progress }]) => this.#rangesOf(shard, progress));
    return groupByShard([...(this.#positions?.unreadRanges() ?? []), ...assigned, ...suspended]);
  }

  /**
   * Returns the lowest offsets that the group needs in the log. Empty if the group has no cursor and queues in memory.
   */
  needed(): number[] {
    return this.#positions === undefined ? [] : this.cursors();
  }

  committed(): void {
    // Nothing to release, because only assigned messages are tracked above the cursor.
  }
}

export function consumerOfGroup(
  tenant: string,
  { group, filter }: { readonly group: string; readonly filter: string },
): string {
  return `mqtt/${tenant}/shares/${group}/${filter}`;
}
