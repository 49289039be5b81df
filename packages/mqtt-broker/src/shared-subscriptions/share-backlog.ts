// The messages that one shared subscription has not handed to a member yet, or must hand out again.
//
// While a member has room, messages pass by and nothing is kept here. When none has, a group with a durable
// member falls back to the log like a durable session does (durable-delivery.ts); another keeps a bounded
// queue.
//
// Invariants:
//   - A stored message that matches is assigned to one member, settled, returned and waiting here, or unread. The
//     committed cursor is the lowest of what is assigned, returned or unread: a crash hands it out again, it does not
//     lose it.
//   - What a member gave back goes out before anything new.

import { assert } from '@robustmq/stdx/assert';
import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import { FilterPlaces } from '../delivery/filter-places.js';
import type { GroupMember } from '../delivery/group-member.js';
import type { AwayPlaces } from '../delivery/offline-index.js';
import type { AssignmentOwner } from '../delivery/session-delivery.js';
import { SubscriberQueue, type SubscriberQueueDeps, shareName } from '../delivery/subscriber-queue.js';
import type { CursorOwner } from '../log/cursor-owner.js';
import { LogPositions, type LogPositionsDeps, type UnreadRange } from '../log/log-positions.js';
import { OffsetSets } from '../log/offset-sets.js';
import type { ShardReader } from '../log/shard-reader.js';
import type { StoredAt } from '../log/stored-at.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import type { SharedGroup } from '../routing/shared-group.js';
import { type HandedAheadOffsets, NOTHING_AHEAD } from './delivered-offsets.js';

/** A message that waits for a member. */
export interface WaitingMessage {
  readonly message: OutgoingMessage;
  /** Undefined for a message that was not stored. */
  readonly at: StoredAt | undefined;
}

export interface ShareBacklogDeps extends SubscriberQueueDeps {
  readonly options: SubscriberQueueDeps['options'] & { readonly tenant: string };
  readonly log: Omit<LogPositionsDeps, 'places'>;
  readonly awayPlaces: AwayPlaces;
}

/** Noted while no member is here to read for. */
class GroupPlaces extends FilterPlaces {
  readonly #backlog: ShareBacklog;

  constructor(backlog: ShareBacklog) {
    super();
    this.#backlog = backlog;
  }

  lower(offsets: Map<number, number>): Iterable<void> {
    for (const [shard, offset] of offsets)
      offsets.set(shard, Math.min(offset, this.#backlog.awaySince(shard) ?? offset));
    return [];
  }
}

export class ShareBacklog implements CursorOwner {
  readonly consumer: string;
  cursorState: CursorOwner['cursorState'] = 'kept';
  committedAt: CursorOwner['committedAt'];
  readonly name: { readonly group: string; readonly filter: string };
  readonly shareName: string;
  /** The members as the index knows them; replaced when the group was empty in between. */
  group: SharedGroup<GroupMember>;
  /** Messages that members gave back. Bounded by the receive windows of these members. */
  readonly returned = new BoundedQueue<WaitingMessage>(Number.MAX_SAFE_INTEGER);
  readonly waiting: SubscriberQueue<WaitingMessage>;
  readonly #assigned = new OffsetSets();
  /** The group's place in the log; undefined while it has no durable member. */
  #positions: LogPositions | undefined;
  /** By message shard, the offset where the group begins. */
  #since: readonly number[] = [];
  #ahead = NOTHING_AHEAD;
  readonly #deps: ShareBacklogDeps;
  /** Made when the group has to hand out a message again, or to read, for the first time. */
  reader: ShardReader | undefined;
  /** Hears what becomes of the messages that members have. */
  owner: AssignmentOwner | undefined;
  readonly places: FilterPlaces = new GroupPlaces(this);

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
    return this.returned.length > 0 || this.waiting.length > 0 || this.isBehind;
  }

  /**
   * From now on the log keeps messages that the group cannot hand out. `ahead`: messages above these positions that
   * members have had.
   */
  becomeDurable(positions: readonly number[], ahead = NOTHING_AHEAD): void {
    const { log, awayPlaces } = this.#deps;
    assert(this.#positions === undefined, 'a group that has its place goes on from there');
    this.#positions = new LogPositions(positions, { ...log, places: awayPlaces.of(() => [this.places]) });
    this.#since = positions;
    this.cursorState = 'kept';
    this.#ahead = ahead;
  }

  /** Whether a member has had this message before the group had its place here. */
  hadBefore(at: StoredAt): boolean {
    return this.#ahead.has(at);
  }

  /** Messages above the group's place that members have had; undefined when there are none. */
  handedAhead(): HandedAheadOffsets | undefined {
    if (this.#positions === undefined) return undefined;
    const ahead = this.#ahead.offsetsWith(this.#positions.lowest(), this.#assigned.values());
    const cursors = this.cursors();
    return ahead.to.some((offset, shard) => offset > (cursors[shard] ?? offset)) ? ahead : undefined;
  }

  /**
   * Whether the message was published before the group had a member. Reading the log late may bring up such messages.
   */
  beginsBehind({ shard, offset }: StoredAt): boolean {
    return offset < (this.#since[shard] ?? 0);
  }

  becomeTransient(): void {
    assert(this.#positions !== undefined, 'a group gives up the place that it has');
    this.#positions = undefined;
  }

  /** The offset from which on places are noted for the group. */
  awaySince(shard: number): number | undefined {
    return this.#positions?.awaySince(shard);
  }

  /** Reads for itself from the first member on that is here. Returns whether it does. */
  arrive(): boolean {
    if (this.#positions?.isAway !== true) return true;
    if (!this.group.members.some(({ session }) => session.isConnected)) return false;
    this.#positions.arrive();
    return true;
  }

  /** Whether a message of this place is to be handed out now; otherwise it will be read. */
  isLive(shard: number): boolean {
    return this.#positions === undefined || this.#positions.isLive(shard);
  }

  putOff(at: StoredAt): void {
    assert(this.#positions !== undefined, 'what is put off lies in the log');
    this.#positions.putOff(at);
  }

  /** Whether messages wait in the log. */
  get isBehind(): boolean {
    if (this.#positions === undefined) return false;
    if (this.#positions.isBehind) return true;
    const { endOf } = this.#deps.log;
    return this.#positions.isAway && this.#positions.lowest().some((offset, shard) => offset < endOf(shard));
  }

  /** The next range of the log to read. */
  next(): UnreadRange | undefined {
    return this.#positions?.next();
  }

  endOfRange(from: StoredAt): number | undefined {
    return this.#positions?.endOfRange(from);
  }

  moveTo(at: StoredAt): void {
    this.#positions?.moveTo(at);
  }

  /** Whether members have stored messages that they have not acknowledged. */
  get hasAssigned(): boolean {
    return !this.#assigned.isEmpty;
  }

  assign(at: StoredAt | undefined): void {
    if (at !== undefined) this.#assigned.add(at);
  }

  settle(at: StoredAt | undefined): void {
    if (at !== undefined) this.#assigned.delete(at);
  }

  /**
   * By message shard, the lowest place of what is assigned, returned or unread: a crash hands it out again, and loses
   * nothing.
   */
  cursors(): number[] {
    // this broker may have yet to read what lies below the beginning
    const lowest = this.#positions?.lowest().map((offset, shard) => Math.max(offset, this.#since[shard] ?? 0)) ?? [];
    for (const { shard, offset } of this.#assigned.values()) lowest[shard] = Math.min(lowest[shard] ?? offset, offset);
    return lowest;
  }

  /**
   * The lowest offsets that the group needs in the log. None once it has given up its place: its messages are in
   * memory.
   */
  needed(): number[] {
    return this.#positions === undefined ? [] : this.cursors();
  }

  committed(): void {
    // Above the cursor only assigned messages are remembered, so there is nothing to forget.
  }
}

export function consumerOfGroup(
  tenant: string,
  { group, filter }: { readonly group: string; readonly filter: string },
): string {
  return `mqtt/${tenant}/shares/${group}/${filter}`;
}
