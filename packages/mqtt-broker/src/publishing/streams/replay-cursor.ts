// The state of one replay subscription: its position in the stream and its unacknowledged messages.
//
// Invariants:
//   - The reader traverses the stream's shard in offset order, with no gap and no duplicate between history and live
//     messages.
//   - The committed cursor is the minimum of the position and all unacknowledged offsets. After a crash the replay
//     resumes there, so it repeats messages acknowledged since the last commit but skips none. A QoS 2 message counts
//     as acknowledged once it is in the session log (durable-inflight.ts), and is not repeated (replayed-offsets.ts).

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import { clientKind } from '../../access/client-kinds.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import { topicMatches } from '../../protocol/topic-filter.js';
import type {
  AssignmentOwner,
  ReplayAssignment,
  SubscriptionGrant,
} from '../../sessions/delivery/delivery-interfaces.js';
import type { ReplayInflight } from '../../sessions/delivery/durable-inflight.js';
import type { ReplayProgress } from '../../sessions/delivery/saved-inflight.js';
import type { Session } from '../../sessions/state/session.js';
import type { SubscriptionRecord } from '../../sessions/state/subscription-record.js';
import type { CursorOwner } from '../../storage/log/cursor-owner-interface.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { OffsetRanges } from '../../storage/log/offset-ranges.js';
import type { ShardReader } from '../../storage/log/shard-reader.js';
import type { StreamShards } from '../../storage/log/stream-shards.js';
import type { UnreadRange } from '../../storage/log/unread-offset-tracker.js';

export interface ReplayFields {
  readonly session: Session;
  readonly record: SubscriptionRecord;
  /** The filter after `$replay/<start>/`. */
  readonly filter: string;
  readonly shard: number;
  /** All message shards. The list grows when a stream is added. */
  readonly shards: readonly unknown[];
  readonly consumer: string;
  readonly onProgress: (replay: ReplayCursor) => void;
  readonly onCommitted: (replay: ReplayCursor) => void;
  /** By shard, the messages that the session itself resends or has resent, for this replay or for an unnamed source. */
  readonly resentOffsets: readonly (ReadonlySet<number> | undefined)[];
  /** Whether QoS 0 messages are upgraded to QoS 1, so that they are acknowledged. */
  readonly isAcknowledged: boolean;
  /** The exclusive end offset of a bounded replay (a range); undefined if the replay is unbounded. */
  readonly until: number | undefined;
}

/** Matches the records of a shard for many replays: new ones (shard-replays.ts), or its history (replay-scan.ts). */
export interface Followed {
  /** The offset after the last record that it has matched. */
  readonly end: number;
  onUnfollowed(replay: ReplayCursor): void;
}

/** Bounds a follower's list of unread offsets to a kilobyte. */
const UNREAD_RANGES_MAX = 64;

export class ReplayCursor implements AssignmentOwner, CursorOwner {
  readonly consumer: string;
  readonly session: Session;
  shard: number;
  readonly filter: string;
  readonly isAcknowledged: boolean;
  cursorState: CursorOwner['cursorState'] = 'kept';
  committedAt: CursorOwner['committedAt'];
  record: SubscriptionRecord;
  #position: number | undefined;
  #followed: Followed | undefined;
  /** The messages below the end of `#followed` that the replay has yet to deliver. */
  #unread: OffsetRanges | undefined;
  until: number | undefined;
  /** Settles when the first position lookup has finished. */
  positioned: Promise<void> | undefined;
  /** Retries the position lookup; set after the lookup has failed. Errors: StorageError. */
  findPosition: (() => Promise<void>) | undefined;
  state: 'open' | 'ended' = 'open';
  isSuperseded = false;
  /** Whether its backlog is recorded as discarded, because its session is about to end. */
  isDropped = false;
  /** The replay that this one replaces, until SUBACK is sent. It is restored if the new replay cannot be stored. */
  replaced: ReplayCursor | undefined;
  /** The offset at which the replay pauses to move to another stream. */
  switchesStreamAt: number | undefined;
  /** By shard, where the replay resumes when it moves there. A missing entry means offset 0. */
  resumesAt: number[] = [];
  /** Created on the first read. */
  reader: ShardReader | undefined;
  readonly #shards: ReplayFields['shards'];
  readonly #onProgress: (replay: ReplayCursor) => void;
  readonly #onCommitted: (replay: ReplayCursor) => void;
  readonly #unacknowledged = new Set<number>();
  /** The position before a graceful shutdown or a migration, until the stored cursor is read. */
  #savedPosition: number | undefined;
  readonly #resentOffsets: ReplayFields['resentOffsets'];

  constructor({ session, record, filter, shard, shards, consumer, onProgress, resentOffsets, ...more }: ReplayFields) {
    this.isAcknowledged = more.isAcknowledged;
    this.until = more.until;
    this.session = session;
    this.record = record;
    this.filter = filter;
    this.shard = shard;
    this.consumer = consumer;
    this.#shards = shards;
    this.#onProgress = onProgress;
    this.#onCommitted = more.onCommitted;
    this.#resentOffsets = resentOffsets;
  }

  /** The next offset to deliver; undefined until the start position is resolved. */
  get position(): number | undefined {
    if (this.#followed === undefined) return this.#position;
    return this.#unread?.first?.from ?? Math.max(this.#position ?? 0, this.#followed.end);
  }

  set position(position: number | undefined) {
    this.unfollow();
    this.#position = position;
  }

  /** Takes back the QoS 1 messages that the session has kept in flight. They hold back the cursor again. */
  restore({ offsets, position }: ReplayInflight): void {
    for (const offset of offsets) this.#unacknowledged.add(offset);
    this.#savedPosition = position;
  }

  /** Starts at this position, or after the messages that were sent before restore(). */
  startAt(position: number): void {
    const saved = this.#savedPosition;
    this.#savedPosition = undefined;
    this.position = Math.max(position, saved ?? 0);
    if (saved !== undefined) this.#onProgress(this);
  }

  get progress(): ReplayProgress | undefined {
    const position = this.#savedPosition ?? this.position;
    return this.state === 'open' && position !== undefined ? { subscription: this.record.number, position } : undefined;
  }

  get followed(): Followed | undefined {
    return this.#followed;
  }

  /** The end of the range from `position` on that holds a follower's next messages. Undefined if it has none. */
  get unreadUntil(): number | undefined {
    return this.#unread?.first?.to;
  }

  /** Whether it neither reads by itself nor has a reason to pause. */
  get mayFollow(): boolean {
    const mayPause = (this.until ?? this.switchesStreamAt ?? this.replaced ?? this.record.shard) !== undefined;
    return !mayPause && this.#followed === undefined && this.findPosition === undefined && !this.reader?.isInFlight;
  }

  /** Whether the session's resends may have to wait for it. */
  get hasResends(): boolean {
    return (this.#resentOffsets[this.shard]?.size ?? 0) > 0;
  }

  follow(followed: Followed): void {
    assert(this.mayFollow && (this.#position ?? -1) >= followed.end, 'a follower must not skip records');
    this.#followed = followed;
  }

  /** From now on, the replay reads every record from its position on. */
  unfollow(): void {
    const followed = this.#followed;
    if (followed === undefined) return;
    this.#position = this.position;
    this.#followed = undefined;
    this.#unread = undefined;
    followed.onUnfollowed(this);
  }

  /** Returns false if the replay is already beyond the offset. */
  markUnread(offset: number): boolean {
    if (offset < (this.#position ?? 0)) return false;
    this.#unread ??= new OffsetRanges();
    this.#unread.add(offset);
    if (this.#unread.size > UNREAD_RANGES_MAX) this.#unread.coalesce(UNREAD_RANGES_MAX / 2);
    return true;
  }

  /** A follower passes the messages of other topics without reporting its progress. */
  reportIfCaughtUp(): void {
    if (this.#followed !== undefined && this.#unread === undefined) this.#onProgress(this);
  }

  /** Like `position`, but also known after a move to another stream, which only a connected client completes. */
  get unreadFrom(): number | undefined {
    return this.position ?? this.resumesAt[this.shard];
  }

  /** Whether this is a bounded replay with unsent messages. */
  get isBoundedAndUnfinished(): boolean {
    return this.until !== undefined && (this.position ?? -1) < this.until;
  }

  /** Resolves when the position is known. Errors: StorageError. */
  async located(): Promise<void> {
    await this.positioned?.catch(() => this.findPosition?.());
  }

  /**
   * Returns a range, which may be empty, for each former stream of the filter and for the active one. A bridge's replay
   * stays in its shard.
   */
  unreadRanges(streams: StreamShards, endOf: (shard: number) => number): UnreadRange[] {
    const cursors = this.cursors().with(this.shard, this.unreadFrom ?? Number.POSITIVE_INFINITY);
    const isFixed = clientKind(this.session.clientId).pinsReplays;
    const last = (isFixed ? undefined : streams.covering(this.filter)) ?? this;
    const periods = [...(isFixed ? [] : streams.formerOf(this.filter)), { shard: last.shard, end: this.until }];
    return periods.map(({ shard, end = endOf(shard) }) => {
      const offset = at(cursors, shard);
      cursors[shard] = Math.max(offset, end);
      return { shard, offset, to: end };
    });
  }

  /** Gives up the unread messages below these offsets, by shard. */
  dropBelow(offsets: readonly number[]): void {
    if (this.unreadFrom === undefined) return;
    for (const [shard, offset] of offsets.entries()) this.resumeAtLeast({ shard, offset });
    if (this.position !== undefined) this.moveTo(Math.max(this.position, offsets[this.shard] ?? 0));
  }

  resumeAtLeast({ shard, offset }: StoredAt): void {
    if (!clientKind(this.session.clientId).pinsReplays)
      this.resumesAt[shard] = Math.max(this.resumesAt[shard] ?? 0, offset);
  }

  /** Returns whether it has yet to read the messages before one that the session resends for it. */
  mustReadBefore({ shard, offset }: StoredAt): boolean {
    if (shard !== this.shard || !this.#resentOffsets[shard]?.has(offset)) return false;
    return (this.position ?? offset) < Math.min(offset, this.switchesStreamAt ?? offset);
  }

  wants(message: OutgoingMessage, offset: number): boolean {
    if (this.until !== undefined && offset >= this.until) return false;
    const { shard, session } = this;
    if (session.replayed?.wasSent(this.record.number, { shard, offset })) return false;
    const mayBeSent =
      this.#resentOffsets[shard]?.has(offset) || session.replayed?.wasSent(undefined, { shard, offset });
    if (mayBeSent && this.#isTheOnlyOne(message)) return false;
    if (this.record.noLocal && message.publisherId === this.session.clientId) return false; // [MQTT-3.8.3-3]
    return topicMatches(this.filter, message.topicName);
  }

  /**
   * Returns whether no share group and no other replay of the session matches the message. If so, an entry of the
   * session log that names no source belongs to this replay, which may have ended while its backlog is counted.
   */
  #isTheOnlyOne(message: OutgoingMessage): boolean {
    return !this.session.isMemberFor(message) && this.session.replaysOf(message) <= 1;
  }

  get terms(): SubscriptionGrant {
    const { qos, retainAsPublished, identifier } = this.record;
    return { qos, retainAsPublished, subscriptionIdentifiers: identifier === undefined ? undefined : [identifier] };
  }

  /**
   * Assigns a message to the client. The assignment survives a reconnect, and the message is resent with the same
   * packet id. [MQTT-4.4.0-1]
   */
  assignment(message: OutgoingMessage, offset: number): ReplayAssignment {
    assert(!this.#unacknowledged.has(offset), 'a message must be dispatched only once');
    assert(offset >= (this.position ?? 0), 'an offset must not precede the position');
    this.#unacknowledged.add(offset);
    return { kind: 'replay', owner: this, message, terms: this.terms, at: { shard: this.shard, offset } };
  }

  /** Cancels an assignment that the client could not accept. */
  takeBack({ at }: ReplayAssignment): void {
    this.#unacknowledged.delete(at.offset);
  }

  moveTo(position: number): void {
    assert(position >= (this.position ?? 0), 'the position must not decrease');
    this.#position = position;
    if (position >= (this.#unread?.end ?? 0)) this.#unread = undefined;
    else this.#unread?.dropBelow(position);
    this.#onProgress(this);
  }

  settled(at: StoredAt | undefined): void {
    if (at === undefined || !this.#unacknowledged.delete(at.offset)) return;
    if (this.#savedPosition === undefined) this.#onProgress(this); // otherwise the cursor is not known yet
  }

  mayRepeat(at: StoredAt | undefined): boolean {
    const [oldest = Number.POSITIVE_INFINITY] = this.#unacknowledged;
    return at !== undefined && oldest < at.offset;
  }

  returned(): void {
    // Nothing to do: the replay has ended.
  }

  needed(): number[] {
    return this.cursors();
  }

  /** Returns one cursor per shard. */
  cursors(): number[] {
    const cursors = this.#shards.map((_, shard) => this.resumesAt[shard] ?? 0);
    let lowest = this.position ?? cursors[this.shard] ?? 0;
    for (const offset of this.#unacknowledged) if (offset < lowest) lowest = offset;
    cursors[this.shard] = lowest;
    return cursors;
  }

  committed(): void {
    this.#onCommitted(this);
  }
}
