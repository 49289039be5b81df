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

import { assert } from '@robustmq/stdx/assert';
import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import type { AssignmentOwner } from '../delivery/delivery-interfaces.js';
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
import { type DeliveredOffsetsByShard, NONE_DELIVERED } from './acked-offset-tracker.js';

/** A message that waits for a member. */
export interface WaitingMessage {
  readonly message: OutgoingMessage;
  /** Undefined for a message that was not stored. */
  readonly at: StoredAt | undefined;
}

export interface ShareBacklogDeps extends SubscriberQueueDeps {
  readonly options: SubscriberQueueDeps['options'] & { readonly tenant: string };
  readonly log: Omit<LogPositionsDeps, 'places'>;
  readonly offlineIndex: OfflineIndex;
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
  /** Messages that members returned. Bounded by the members' receive windows. */
  readonly returned = new BoundedQueue<WaitingMessage>(Number.MAX_SAFE_INTEGER);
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
  /** Receives the outcomes of the messages assigned to members. */
  owner: AssignmentOwner | undefined;
  readonly places: FilterOffsets = new GroupOffsets(this);

  constructor(group: SharedGroup<GroupMember>, deps: ShareBacklogDeps) {
    this.consumer = consumerOfGroup(deps.options.tenant, group);
    this.name = { group: group.group, filter: group.filter };
    this.shareName = shareName(group);
    this.group = group;
    this.waiting = new SubscriberQueue(deps);
    this.#deps = deps;
  }

  get isDurable(): boolean {
    return this.#positions !== undefined;
  }

  get hasWork(): boolean {
    return this.returned.length > 0 || this.waiting.length > 0 || this.hasUnread;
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

  /** Returns whether a member received this message before this broker took over the group. */
  wasDelivered(at: StoredAt): boolean {
    return this.#deliveredAhead.has(at);
  }

  /** Returns the messages above the cursor that members have received, or undefined if there are none. */
  deliveredAhead(): DeliveredOffsetsByShard | undefined {
    if (this.#positions === undefined) return undefined;
    const deliveredAhead = this.#deliveredAhead.offsetsWith(this.#positions.lowest(), this.#assigned.values());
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
  }

  /** Whether members have unacknowledged stored messages. */
  get hasAssigned(): boolean {
    return !this.#assigned.isEmpty;
  }

  assign(at: StoredAt | undefined): void {
    if (at !== undefined) this.#assigned.add(at);
    else this.#assignedInMemory++;
  }

  settle(at: StoredAt | undefined): void {
    if (at !== undefined) this.#assigned.delete(at);
    else if (this.#assignedInMemory > 0) this.#assignedInMemory--;
  }

  /** Locates the messages that no member has acknowledged. `unread` also contains records of other topics. */
  contents(): { readonly unread: RangesByShard; readonly assigned: readonly StoredAt[]; readonly inMemory: number } {
    return {
      unread: groupByShard(this.#positions?.unreadRanges() ?? []),
      assigned: [...this.#assigned.values()],
      inMemory: this.waiting.length + this.#assignedInMemory,
    };
  }

  /**
   * Returns the lowest assigned, returned or unread offset of each message shard. Resuming there after a crash loses no
   * message.
   */
  cursors(): number[] {
    // This broker's read position may still be below the group's start offset.
    const lowest = this.#positions?.lowest().map((offset, shard) => Math.max(offset, this.#since[shard] ?? 0)) ?? [];
    for (const { shard, offset } of this.#assigned.values()) lowest[shard] = Math.min(lowest[shard] ?? offset, offset);
    return lowest;
  }

  /** Returns ranges that contain every assigned, returned or unread message. */
  pendingRanges(): RangesByShard {
    const assigned = Array.from(this.#assigned.values(), (at) => ({ ...at, to: at.offset + 1 }));
    return groupByShard([...(this.#positions?.unreadRanges() ?? []), ...assigned]);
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
