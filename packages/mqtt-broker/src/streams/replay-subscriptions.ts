// Replays: subscriptions that first read a stream's history, and then go on with what is published.
//
//   $replay/<start>/<topic filter>      replay-start.ts has the starts
//
// Invariants:
//   - A replay reads its stream's shard (replay.ts). While it has read everything, a message is handed to it
//     in the turn in which it is stored; while it has not, or its client has no room, it is read later.
//   - A client is sent as much as its Receive Maximum and its socket take: QoS 0 as well waits in the log instead of
//     being dropped.
//   - The places of durable sessions are kept like those of share groups: from before SUBACK on.
//   - After a change of its configuration a bridge gets its backlog first: ranges, the oldest first, then what its plain
//     subscriptions have queued, then its other replays.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { type ShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import { isBridge } from '../access/bridge-names.js';
import type { DeliveryStats } from '../delivery/delivery-stats.js';
import { isInTime } from '../delivery/is-in-time.js';
import { lowerQoS } from '../delivery/lower-qos.js';
import { numberedMessage } from '../delivery/numbered-message.js';
import { earliest, oldestAt } from '../delivery/oldest-waiting.js';
import { sendQoS0 } from '../delivery/send-publish.js';
import { findReplayStart } from '../log/find-replay-start.js';
import type { UnreadRange } from '../log/log-positions.js';
import type { MessageReader } from '../log/message-reader.js';
import { ShardReader } from '../log/shard-reader.js';
import type { StoredAt } from '../log/stored-at.js';
import type { StreamShards } from '../log/stream-shards.js';
import { OutgoingMessage } from '../protocol/outgoing-message.js';
import { type ReplayStart, rangeOf } from '../protocol/replay-start.js';
import type { CursorCommitter } from '../session/cursor-committer.js';
import type { Session } from '../session/session.js';
import type { SubscriptionRecord } from '../session/subscription-record.js';
import { Replay, type ReplayFields } from './replay.js';

export interface ReplaySubscriptionsDeps {
  readonly storage: ShardStorage;
  readonly reader: MessageReader;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly stats: DeliveryStats;
  readonly tenant: string;
  readonly streams: StreamShards;
  /** All message shards, those of streams included. */
  readonly ids: readonly ShardId[];
  /** The end of what was handed out of a shard. */
  readonly endOf: (shard: number) => number;
  /** The end of the shard as far as this broker has heard. */
  readonly knownEndOf: (shard: number) => number;
  readonly cursors: CursorCommitter;
}

export interface ReplayRequest {
  readonly record: SubscriptionRecord;
  readonly filter: string;
  readonly start: ReplayStart;
}

const NONE: ReadonlySet<number> = new Set();

export class ReplaySubscriptions {
  readonly #deps: ReplaySubscriptionsDeps;
  readonly #bySession = new Map<Session, Map<string, Replay>>();
  readonly #byShard = new Map<number, Set<Replay>>();
  #size = 0;
  #lastNumbered: { readonly of: OutgoingMessage; readonly numbered: OutgoingMessage } | undefined;

  constructor(deps: ReplaySubscriptionsDeps) {
    this.#deps = deps;
  }

  /** Replay subscriptions there are. */
  get size(): number {
    return this.#size;
  }

  /** The shard that a replay reads, or has read under `record`; undefined where no stream has all of its filter. */
  shardOf(
    { clientId }: Session,
    { filter, start }: Pick<ReplayRequest, 'filter' | 'start'>,
    record?: SubscriptionRecord,
  ): number | undefined {
    const shard = rangeOf(start)?.shard ?? record?.shard;
    if (shard === undefined) return this.#deps.streams.covering(filter)?.shard;
    return isBridge(clientId) && shard < this.#deps.ids.length ? shard : undefined;
  }

  /**
   * Pins a bridge's replays of an earlier version to their shards, where the upgrade has changed their streams too.
   * Its cursor names all shards of its time, and is 0 in all but its own. Errors: StorageError.
   */
  async pinned(clientId: string, records: readonly SubscriptionRecord[]): Promise<readonly SubscriptionRecord[]> {
    return isBridge(clientId) ? await Promise.all(records.map((record) => this.#pin(clientId, record))) : records;
  }

  async #pin(clientId: string, record: SubscriptionRecord): Promise<SubscriptionRecord> {
    const { storage, streams, ids } = this.#deps;
    const [, filter] = /^\$replay\/[^/]*\/(.*)$/s.exec(record.topicFilter) ?? [];
    if (filter === undefined || record.shard !== undefined) return record;
    const offsets = await storage.committedOffsets(this.#consumerOf(clientId, record));
    const known = offsets.map(({ shard }) => ids.indexOf(shard)).filter((shard) => shard > 0);
    const moved = offsets.find(({ offset }) => offset > 0);
    const present = streams.covering(filter)?.shard;
    if (moved === undefined && present !== undefined && known.includes(present)) return record;
    const shard = moved ? ids.indexOf(moved.shard) : Math.max(...known.filter((one) => !streams.excludes(one, filter)));
    return shard > 0 && shard !== present ? { ...record, shard } : record;
  }

  #consumerOf(clientId: string, { topicFilter }: SubscriptionRecord): string {
    return `mqtt/${this.#deps.tenant}/replays/${clientId}/${topicFilter}`;
  }

  of(session: Session, topicFilter: string): Replay | undefined {
    return this.#bySession.get(session)?.get(topicFilter);
  }

  /**
   * Begins, or begins anew, at `start`; `resume` goes on where a subscription to this filter is, or where the session
   * was before a restart. Resolves when its place is kept. Errors: StorageError, STREAM_NOT_KEPT. One that was to go on
   * looks for its place again when its client is there.
   */
  async begin(session: Session, request: ReplayRequest, how: 'anew' | 'resume'): Promise<void> {
    const { record, filter, start } = request;
    const known = this.#bySession.get(session)?.get(record.topicFilter);
    if (known !== undefined && how === 'resume') {
      await this.#goOn(known, record);
      return;
    }
    const shard = this.shardOf(session, request, record) ?? this.#deps.streams.coveringOrThrow(filter).shard;
    if (known !== undefined) this.#drop(known);
    const sentAgain = how === 'resume' ? (session.durable?.sentAgain(shard) ?? NONE) : NONE;
    const replay = this.#add(session, {
      ...{ record, filter, shard, sentAgain },
      isAcknowledged: start.isAcknowledged === true,
      until: rangeOf(start)?.until,
    });
    replay.before = known;
    try {
      replay.positioned = this.#findPosition(replay, start, how);
      await replay.positioned;
    } catch (error) {
      replay.findPosition = () => this.#findPosition(replay, start, how);
      throw error;
    } finally {
      if (how === 'resume') this.#pump(replay); // its client may be here by now
    }
    if (how === 'anew') await this.#keepPlace(replay, known);
  }

  /** Goes on with the replay of this record. Errors: StorageError. */
  async #goOn(known: Replay, record: SubscriptionRecord): Promise<void> {
    let before = known.before;
    while (before !== undefined && before.record !== record) before = before.before;
    if (before === undefined) {
      known.record = record;
      this.#pump(known);
      return;
    }
    // The replay could not begin anew. Going on with it would send all of the stream again, with each attempt.
    this.#drop(known);
    this.#enter(before);
    this.#pump(before);
    await this.#keepPlace(before, known);
  }

  /**
   * Writes the place of a replay before SUBACK: a start would not know where a replay without a place has begun.
   * `last`: the replay whose place it was. Errors: StorageError.
   */
  async #keepPlace(replay: Replay, last: Replay | undefined): Promise<void> {
    const { cursors } = this.#deps;
    if (last !== undefined) await cursors.commit(last); // what is being written of it comes first
    if (replay.session.lifetime !== 'durable' || replay.state !== 'open') return;
    await cursors.commitWhole(replay);
    if (replay.state === 'open' && cursors.committedOf(replay) === undefined)
      throw new StorageError('UNAVAILABLE', 'the place of a replay could not be stored');
  }

  /** SUBACK is in the outbox. */
  granted(session: Session, record: SubscriptionRecord): void {
    const replay = this.#bySession.get(session)?.get(record.topicFilter);
    if (replay?.record !== record) return; // a newer one waits for its own
    replay.before = undefined;
    this.#pump(replay);
  }

  /**
   * When the oldest message was published that waits for a replay of the session, or is under way; undefined if none
   * was found. Errors: StorageError.
   */
  async oldestWaiting(session: Session): Promise<number | undefined> {
    const { endOf, reader } = this.#deps;
    const replays = [...(this.#bySession.get(session)?.values() ?? [])];
    const found = replays.map((replay) => {
      const { shard, consumer, position } = replay;
      const offset = at(replay.cursors(), shard);
      if (position === undefined || offset >= endOf(shard)) return undefined;
      const termsFor = (message: OutgoingMessage, { offset }: StoredAt) =>
        replay.wants(message, offset) ? replay.terms : undefined;
      return oldestAt([{ shard, offset }], { reader, termsFor }, consumer);
    });
    return earliest(await Promise.all(found));
  }

  /** The client has room, or is back. */
  resume(session: Session): void {
    if (this.#size === 0) return;
    for (const replay of this.#bySession.get(session)?.values() ?? []) this.#pump(replay);
  }

  /** The client is gone: its places are worth keeping now. */
  async commit(session: Session): Promise<void> {
    if (this.#size === 0) return;
    for (const replay of this.#bySession.get(session)?.values() ?? []) await this.#deps.cursors.commit(replay);
  }

  /** The session goes on elsewhere, and finds its places there. */
  release(session: Session): void {
    for (const replay of [...(this.#bySession.get(session)?.values() ?? [])]) {
      this.#drop(replay);
      this.#deps.cursors.release(replay);
    }
  }

  /** The subscription is over. */
  end(session: Session, topicFilter: string): void {
    const replay = this.#bySession.get(session)?.get(topicFilter);
    if (replay === undefined) return;
    this.#drop(replay);
    if (session.lifetime === 'transient') return;
    this.#deps.cursors.forget(replay).catch((error: unknown) => {
      this.#deps.logger.warn({ topicFilter, error: errorMessage(error) }, 'the place of a replay could not be deleted');
    });
  }

  /** A message is handed out: a replay that is at its place gets it. */
  onStored(message: OutgoingMessage, { shard, offset }: StoredAt): void {
    const replays = this.#byShard.get(shard);
    if (replays === undefined) return;
    // storage took too long
    const isOver = message.expiresAtMs !== undefined && message.isExpiredAt(this.#deps.clock.wallTime());
    for (const replay of replays) {
      const { position, reader } = replay;
      if (replay.until !== undefined) {
        this.#pump(replay);
        continue;
      }
      if (position !== offset || reader?.isReading || replay.before !== undefined || this.#isDeferred(replay)) {
        // The replay is behind, and will read the message. It does not know of new messages if only records without
        // receivers lie in between.
        if (position !== undefined && position < offset && !reader?.isUnderWay) this.#pump(replay);
        continue;
      }
      if (isOver || !replay.wants(message, offset) || this.#offer(replay, message, offset) === 'taken')
        replay.moveTo(offset + 1);
    }
  }

  close(): void {
    for (const replays of this.#byShard.values()) for (const { reader } of replays) reader?.cancelRetry();
  }

  #add(
    session: Session,
    asked: Pick<ReplayFields, 'record' | 'filter' | 'shard' | 'sentAgain' | 'isAcknowledged' | 'until'>,
  ): Replay {
    const { record, shard } = asked;
    const replay = new Replay({
      ...asked,
      session,
      shards: this.#deps.ids.length,
      consumer: this.#consumerOf(session.clientId, record),
      onProgress: (replay) => {
        if (session.lifetime === 'durable') this.#deps.cursors.moved(replay, shard);
        if (replay.until !== undefined && !replay.isUnreadRange) this.#onRangesChanged(session);
      },
    });
    this.#enter(replay);
    return replay;
  }

  #enter(replay: Replay): void {
    const { session, shard, record } = replay;
    replay.state = 'open';
    replay.cursorState = 'kept';
    replay.committedAt = undefined; // the place in storage may be that of another one
    const ofSession = this.#bySession.get(session) ?? new Map<string, Replay>();
    assert(!ofSession.has(record.topicFilter), 'a subscription has one replay: another would get each message again');
    this.#bySession.set(session, ofSession.set(record.topicFilter, replay));
    this.#byShard.set(shard, (this.#byShard.get(shard) ?? new Set()).add(replay));
    this.#size++;
    if (replay.until !== undefined && session.durable !== undefined) session.durable.isDeferred = true;
  }

  #drop(replay: Replay): void {
    const { session, shard, record } = replay;
    assert(replay.state === 'open', 'a replay ends once');
    replay.state = 'ended';
    replay.reader?.cancelRetry();
    replay.cursorState = 'forgotten'; // one that begins anew has the same place in storage
    const ofSession = this.#bySession.get(session);
    if (ofSession?.delete(record.topicFilter) && ofSession.size === 0) this.#bySession.delete(session);
    const ofShard = this.#byShard.get(shard);
    if (ofShard?.delete(replay) && ofShard.size === 0) this.#byShard.delete(shard);
    this.#size--;
    assert(this.#size >= 0, 'each replay is counted');
    if (replay.until !== undefined) this.#onRangesChanged(session);
  }

  /** Resumes what was deferred for a range. Not in this turn: the range may be in the middle of a page. */
  #onRangesChanged(session: Session): void {
    this.#deps.clock.setImmediate(() => {
      if (session.durable !== undefined) session.durable.isDeferred = this.#unreadRanges(session).length > 0;
      session.delivery.onWritable();
      this.resume(session);
    });
  }

  #unreadRanges(session: Session): Replay[] {
    return [...(this.#bySession.get(session)?.values() ?? [])].filter(({ isUnreadRange }) => isUnreadRange);
  }

  /** Whether a bridge has older messages to get than those of this replay. */
  #isDeferred({ session, record, shard, until }: Replay): boolean {
    if (record.shard === undefined) return false;
    if (until === undefined) return session.durable?.isDeferred === true || session.hasEarlierBacklog;
    // a newer stream has a higher shard
    return this.#unreadRanges(session).some((other) => (other.shard - shard || (other.until ?? 0) - until) < 0);
  }

  async #findPosition(replay: Replay, start: ReplayStart, how: 'anew' | 'resume'): Promise<void> {
    const position = await this.#startOf(replay, start, how);
    if (replay.state === 'ended') return;
    assert(Number.isSafeInteger(position) && position >= 0, 'a place is an offset', position);
    replay.position = position;
    replay.findPosition = undefined;
    if (replay.until === undefined) return;
    replay.until = Math.min(replay.until, this.#deps.knownEndOf(replay.shard)); // the shard may have lost its end
    this.#onRangesChanged(replay.session);
  }

  async #startOf(replay: Replay, start: ReplayStart, how: 'anew' | 'resume'): Promise<number> {
    const { storage, ids, knownEndOf, cursors } = this.#deps;
    const { shard, consumer } = replay;
    const id = at(ids, shard);
    const end = () => knownEndOf(shard);
    if (how === 'resume') {
      const kept = (await storage.committedOffsets(consumer)).find((place) => place.shard === id);
      if (kept !== undefined) {
        const position = await findReplayStart({ kind: 'offset', offset: kept.offset }, { storage, shard: id, end });
        replay.position = position;
        if (position < kept.offset)
          await cursors.commitWhole(replay); // the shard has lost its end: the place must not lie behind it
        else cursors.restored(replay, replay.cursors());
        return position;
      }
      // The storage has lost the cursor. "Latest" still means the end at the time of the subscription.
      const offset = replay.record.since.get(shard) ?? replay.session.beginnings[shard];
      if (start.kind === 'latest' && offset !== undefined)
        return await findReplayStart({ kind: 'offset', offset }, { storage, shard: id, end });
    }
    return await findReplayStart(start, { storage, shard: id, end });
  }

  #pump(replay: Replay): void {
    const isLost = replay.findPosition !== undefined && replay.state === 'open' && canTake(replay);
    if (!isLost && this.#next(replay) === undefined) return;
    replay.reader ??= this.#openReader(replay);
    replay.reader.start();
  }

  #openReader(replay: Replay): ShardReader {
    return new ShardReader(this.#deps.reader, {
      consumer: replay.consumer,
      beforeReading: () => (replay.state === 'open' ? replay.findPosition?.() : undefined),
      next: () => this.#next(replay),
      endOfRange: ({ offset }) => (replay.position === offset ? this.#next(replay)?.to : undefined),
      offer: (message, { offset }, nowMs) => {
        if (!replay.wants(message, offset) || !isInTime(message, nowMs, this.#deps.stats)) return 'taken';
        return this.#offer(replay, message, offset);
      },
      moveTo: ({ offset }) => replay.moveTo(offset),
    });
  }

  /** The next range to read; undefined while the replay has read everything, and while its client has no room. */
  #next(replay: Replay): UnreadRange | undefined {
    const { position, shard, state } = replay;
    if (state === 'ended' || position === undefined || !canTake(replay)) return undefined;
    const to = Math.min(this.#deps.endOf(shard), replay.until ?? Number.POSITIVE_INFINITY);
    return position < to && !this.#isDeferred(replay) ? { shard, offset: position, to } : undefined;
  }

  #offer(replay: Replay, plain: OutgoingMessage, offset: number): 'taken' | 'refused' {
    const { session, terms } = replay;
    const known = session.link?.port.version === 5 ? this.#numbered(plain, offset) : plain;
    const message = replay.isAcknowledged && known.qos === 0 ? this.#acknowledged(known) : known;
    const { stats } = this.#deps;
    if (lowerQoS(message.qos, terms.qos) === 0) {
      if (sendQoS0(session.openPort, { message, terms }, stats) === 'refused') return 'refused';
    } else {
      const assignment = replay.assignment(message, offset);
      if (session.delivery.deliverAssigned(assignment) === 'refused') {
        replay.takeBack(assignment);
        return 'refused';
      }
    }
    stats.replayed++;
    return 'taken';
  }

  #acknowledged(message: OutgoingMessage): OutgoingMessage {
    message.own();
    return new OutgoingMessage({ ...message, qos: 1 }, this.#deps.clock.wallTime(), 'own');
  }

  /** The message with its number in the stream; made once for all replays that get it together. */
  #numbered(message: OutgoingMessage, offset: number): OutgoingMessage {
    if (this.#lastNumbered?.of === message) return this.#lastNumbered.numbered;
    const numbered = numberedMessage(message, offset, this.#deps.clock.wallTime());
    this.#lastNumbered = { of: message, numbered };
    return numbered;
  }
}

/** A page is worth reading only for who takes something of it. One that may not begin after all sends nothing yet. */
function canTake({ session, terms, before }: Replay): boolean {
  if (before !== undefined) return false;
  if (terms.qos > 0) return session.delivery.roomForAssignments > 0;
  const port = session.openPort;
  return port !== undefined && !port.congested;
}
