// Manages replay subscriptions, which read a stream's history and then continue with new messages.
//
//   $replay/<start>/<topic filter>      replay-position-parser.ts defines <start>
//
// Objects:
//   - A `replay` is the ReplayCursor of one subscription. Its *position* is the next offset to send. Its *cursor* is
//     the lowest offset that is unsent or unacknowledged.
//   - A replay gets its messages in one of three ways: live from its shard's ShardReplays, from its own ShardReader, or
//     from a ReplayScan, which reads the history once for many replays of a session. It *follows* the first or the
//     last. A *parked* replay lags, and is not visited for each new message (shard-replays.ts).
//   - The *active* stream of a filter stores its new messages. A *former* stream did so before the streams changed.
//   - A bridge's replay is *pinned* to one shard, in which its offsets are valid. A *bounded* replay has an end offset.
//
// Invariants:
//   - A replay reads its stream's shard (replay-cursor.ts). A replay that is caught up receives a message in the
//     event-loop iteration in which it is stored. If the replay lags or its client has no capacity, the message is read
//     from the log later.
//   - Delivery is limited by the client's Receive Maximum and by its socket. Even QoS 0 messages wait in the log
//     instead of being dropped.
//   - The cursors of persistent sessions are stored like those of share groups, and are first written before SUBACK.
//   - After a configuration change, a bridge receives its backlog in a fixed order. Bounded replays (ranges) come
//     first, from oldest to newest. The messages queued for its plain subscriptions follow, and its other replays come
//     last.
//   - A client's replay finishes the former streams of its filter, oldest first, before it reads the active one.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { type ShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import { clientKind } from '../../access/client-kinds.js';
import { expiryNow, OutgoingMessage } from '../../protocol/outgoing-message.js';
import {
  type ReplayStart,
  rangeOf,
  resolveReplayStart,
  whyImplausible,
} from '../../protocol/replay-position-parser.js';
import type { DeliveryStats } from '../../sessions/delivery/delivery-stats.js';
import { lowerQoS } from '../../sessions/delivery/effective-qos.js';
import { isExpiredOnArrival, recordExpiry } from '../../sessions/delivery/message-expiry.js';
import { earliest, oldestPublishTime } from '../../sessions/delivery/oldest-queued-message.js';
import { PacedWakeups, WAKEUPS_PER_ITERATION } from '../../sessions/delivery/paced-wakeups.js';
import { sendQoS0 } from '../../sessions/delivery/send-publish.js';
import { withStreamOffset } from '../../sessions/delivery/stream-offset-property.js';
import type { CursorCommitter } from '../../sessions/state/cursor-committer.js';
import type { Session } from '../../sessions/state/session.js';
import type { SubscriptionRecord } from '../../sessions/state/subscription-record.js';
import type { CachedPageReader } from '../../storage/log/cached-page-reader.js';
import { findReplayStart, findStreamStarts } from '../../storage/log/find-replay-start.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { ShardReader } from '../../storage/log/shard-reader.js';
import type { StreamShards } from '../../storage/log/stream-shards.js';
import type { UnreadRange } from '../../storage/log/unread-offset-tracker.js';
import type { ClientRequestQueue } from '../../storage/metadata/client-request-queue.js';
import { ReplayCursor, type ReplayFields } from './replay-cursor.js';
import { ReplayScan, type ReplayScanDeps } from './replay-scan.js';
import { ShardReplays } from './shard-replays.js';

export interface ReplaySubscriptionsDeps {
  readonly storage: ShardStorage;
  readonly reader: CachedPageReader;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly stats: DeliveryStats;
  readonly tenant: string;
  readonly streams: StreamShards;
  /** All message shards, including stream shards. */
  readonly ids: readonly ShardId[];
  /** Returns the offset up to which a shard has been dispatched. */
  readonly endOf: (shard: number) => number;
  /** Returns the highest log end offset of the shard that this broker has seen. */
  readonly knownEndOf: (shard: number) => number;
  readonly cursors: CursorCommitter;
  readonly clientRequests: ClientRequestQueue;
}

export interface ReplayRequest {
  readonly record: SubscriptionRecord;
  readonly filter: string;
  readonly start: ReplayStart;
  /** Resolves when this broker knows the log ends that its peers had reached at the SUBSCRIBE. */
  readonly endsKnown?: Promise<void> | undefined;
}

interface Scans {
  readonly all: Set<ReplayScan>;
  /** By shard. */
  readonly newest: Map<number, ReplayScan>;
}

/** A session with more replays is woken in passes, and its replays share their reads of a history. */
const FEW_REPLAYS = WAKEUPS_PER_ITERATION;
/** A replay that lags less needs only one read. */
const SCANNED_OFFSETS_MIN = 256;

export class ReplaySubscriptions {
  readonly #deps: ReplaySubscriptionsDeps;
  readonly #bySession = new Map<Session, Map<string, ReplayCursor>>();
  readonly #scans = new WeakMap<Session, Scans>();
  /** The replays of each session that may have messages to read by themselves. */
  readonly #lagging = new WeakMap<Session, Set<ReplayCursor>>();
  readonly #byShard = new Map<number, ShardReplays>();
  readonly #wakeups: PacedWakeups<Session>;
  #size = 0;
  #lastWithOffset: { readonly of: OutgoingMessage; readonly withOffset: OutgoingMessage } | undefined;

  constructor(deps: ReplaySubscriptionsDeps) {
    this.#deps = deps;
    this.#wakeups = new PacedWakeups(deps.clock, (session) => this.#wakeLagging(session));
  }

  /** The number of replay subscriptions. */
  get size(): number {
    return this.#size;
  }

  /**
   * Returns the shard that a replay reads. If `record` is pinned to a shard, returns that shard. Returns undefined if
   * no stream covers the whole filter, unless a former stream has messages for an existing subscription.
   */
  shardOf(
    { clientId }: Session,
    { filter, start }: Pick<ReplayRequest, 'filter' | 'start'>,
    record?: SubscriptionRecord,
  ): number | undefined {
    const shard = rangeOf(start)?.shard ?? record?.shard;
    const { streams, ids } = this.#deps;
    if (shard !== undefined) return clientKind(clientId).pinsReplays && shard < ids.length ? shard : undefined;
    // An existing subscription may come from a peer that has already seen a change complete.
    return (streams.covering(filter) ?? (record && (streams.coveringNext(filter) ?? streams.formerOf(filter).at(-1))))
      ?.shard;
  }

  /** Returns why a new replay cannot start there. An offset may belong to a former stream. */
  whyInvalid({ clientId }: Session, { filter, start }: Pick<ReplayRequest, 'filter' | 'start'>): string | undefined {
    const { streams, knownEndOf } = this.#deps;
    const active = streams.covering(filter);
    if (start.kind !== 'offset' || active === undefined || clientKind(clientId).pinsReplays)
      return whyImplausible(start);
    const isForeign = ({ shard, end }: StreamShards['former'][number]) => shard !== active.shard && start.offset <= end;
    if (start.offset <= knownEndOf(active.shard) || !streams.formerOf(filter).some(isForeign)) return undefined;
    return `the stream was renamed, and ${active.name} has no such offset: resume by time`;
  }

  /**
   * Pins each bridge replay that an earlier version created to its shard, in case the upgrade also changed the streams.
   * The stored cursor identifies that shard. It lists every shard that existed then, but only the replay's own shard
   * can have an offset above 0. Errors: StorageError.
   */
  async pinToShards(clientId: string, records: readonly SubscriptionRecord[]): Promise<readonly SubscriptionRecord[]> {
    return clientKind(clientId).pinsReplays
      ? await Promise.all(records.map((record) => this.#pin(clientId, record)))
      : records;
  }

  async #pin(clientId: string, record: SubscriptionRecord): Promise<SubscriptionRecord> {
    const { storage, streams, ids } = this.#deps;
    const [, filter] = /^\$replay\/[^/]*\/(.*)$/s.exec(record.topicFilter) ?? [];
    if (filter === undefined || record.shard !== undefined) return record;
    const offsets = await storage.committedOffsets(this.#consumerOf(clientId, record));
    const listedShards = offsets.map(({ shard }) => ids.indexOf(shard)).filter((shard) => shard > 0);
    const advanced = offsets.find(({ offset }) => offset > 0);
    const activeShard = streams.covering(filter)?.shard;
    if (advanced === undefined && activeShard !== undefined && listedShards.includes(activeShard)) return record;
    const shard = advanced
      ? ids.indexOf(advanced.shard)
      : Math.max(...listedShards.filter((one) => !streams.excludes(one, filter)));
    return shard > 0 && shard !== activeShard ? { ...record, shard } : record;
  }

  #consumerOf(clientId: string, { topicFilter }: SubscriptionRecord): string {
    return `mqtt/${this.#deps.tenant}/replays/${clientId}/${topicFilter}`;
  }

  /**
   * Returns where the backlog of a plain subscription ends when it is downgraded. That is `ends`, unless a bridge has
   * replaced the subscription with a replay. The replay then delivers the messages from its cursor on.
   */
  backlogEndsOnDowngrade(
    session: Session,
    filter: string,
    ends: ReadonlyMap<number, number>,
  ): ReadonlyMap<number, number> {
    for (const replay of clientKind(session.clientId).movesOwnBacklog
      ? (this.#bySession.get(session)?.values() ?? [])
      : [])
      if (replay.filter === filter && replay.until === undefined && replay.position !== undefined)
        if (replay.shard === this.#deps.streams.covering(filter)?.shard)
          return new Map(ends).set(replay.shard, at(replay.cursors(), replay.shard));
    return ends;
  }

  allOf(session: Session): ReplayCursor[] {
    return [...(this.#bySession.get(session)?.values() ?? [])];
  }

  /** Returns whether a resend must wait for a replay of the session. A bridge orders its replays itself. */
  mustReadBefore(session: Session, at: StoredAt): boolean {
    if (clientKind(session.clientId).ordersOwnMessages || at.offset > this.#deps.endOf(at.shard)) return false;
    for (const replay of this.#lagging.get(session) ?? []) if (replay.mustReadBefore(at)) return true;
    return false;
  }

  /** Returns the readers of the session's lagging replays. Many replays are woken in passes instead of taking turns. */
  readersOf(session: Session): ShardReader[] {
    const lagging = this.#lagging.get(session);
    if (lagging === undefined || lagging.size > FEW_REPLAYS) return [];
    return [...lagging].flatMap(({ reader }) => reader ?? []);
  }

  #turnsOf(replay: ReplayCursor): ReplayScanDeps['turns'] {
    const { session } = replay;
    return {
      rivals: () => {
        if (replay.record.qos === 0) return []; // it does not use the send window
        const own = session.durable?.readerNow();
        return own === undefined ? this.readersOf(session) : [own, ...this.readersOf(session)];
      },
      isHalfFull: () => session.delivery.isHalfAssigned,
    };
  }

  of(session: Session, topicFilter: string): ReplayCursor | undefined {
    return this.#bySession.get(session)?.get(topicFilter);
  }

  /**
   * Starts or restarts a replay at `start`. With `resume`, continues from the existing subscription to this filter, or
   * from the cursor stored before a restart. Resolves when the cursor is stored. If a resume fails, the cursor lookup
   * is retried when the client is connected. Errors: StorageError, STREAM_NOT_KEPT.
   */
  async begin(session: Session, request: ReplayRequest, how: 'restart' | 'resume'): Promise<void> {
    const { record, filter, start } = request;
    const existing = this.#bySession.get(session)?.get(record.topicFilter);
    if (existing !== undefined && how === 'resume') {
      await this.#resumeExisting(existing, record);
      return;
    }
    const { streams, ids } = this.#deps;
    const shard = this.shardOf(session, request, record) ?? streams.coveringOrThrow(filter).shard;
    if (existing !== undefined) this.#unregister(existing);
    const forgotten = how === 'restart' ? forgetReplayed(session, record) : undefined;
    const resentOffsets = how === 'resume' ? ids.map((_, n) => session.durable?.resentOffsets(n, record.number)) : [];
    const replay = this.#create(session, {
      record,
      filter,
      shard,
      resentOffsets,
      isAcknowledged: start.isAcknowledged === true,
      until: rangeOf(start)?.until,
    });
    replay.replaced = existing;
    if (!clientKind(session.clientId).pinsReplays)
      for (const one of streams.formerOf(filter)) replay.resumesAt[one.shard] = one.end;
    const inflight = how === 'resume' ? session.durable?.resumeReplay(record.number, replay, replay.terms) : undefined;
    if (inflight !== undefined) {
      this.#moveToShard(replay, inflight.shard, replay.resumesAt); // it may still read a former stream
      replay.restore(inflight);
    }
    try {
      const find = () => this.#findPosition(replay, start, how);
      replay.positioned = request.endsKnown?.then(find) ?? find();
      await replay.positioned;
    } catch (error) {
      replay.findPosition = () => this.#findPosition(replay, start, how);
      throw error;
    } finally {
      if (how === 'resume') this.#wake(replay); // the client may have connected by now
    }
    if (forgotten && !(await forgotten))
      throw new StorageError('UNAVAILABLE', 'the start of the replay could not be stored');
    if (how === 'restart') await this.#storeCursor(replay, existing);
  }

  /** Continues the replay that belongs to this record. Errors: StorageError. */
  async #resumeExisting(existing: ReplayCursor, record: SubscriptionRecord): Promise<void> {
    let replaced = existing.replaced;
    while (replaced !== undefined && replaced.record !== record) replaced = replaced.replaced;
    if (replaced === undefined) {
      existing.record = record;
      this.#wake(existing);
      return;
    }
    // The restart failed, so restore the previous replay. Otherwise every attempt would resend the whole stream.
    this.#unregister(existing);
    this.#register(replaced);
    this.#adoptStreams(replaced); // they may have changed during the restart
    this.#wake(replaced);
    await this.#storeCursor(replaced, existing);
  }

  /**
   * Stores a replay's cursor before SUBACK, because the start position could not be recovered after a restart
   * otherwise. `last` is the replay that owned the cursor before. Errors: StorageError.
   */
  async #storeCursor(replay: ReplayCursor, last: ReplayCursor | undefined): Promise<void> {
    const { cursors, clientRequests } = this.#deps;
    if (last !== undefined) await cursors.commit(last); // finish its pending commit first
    if (replay.session.lifetime !== 'durable' || replay.state !== 'open') return;
    await clientRequests.run(replay.session.clientId, () => cursors.commitAllShards(replay));
    if (replay.state === 'open' && cursors.committedOf(replay) === undefined)
      throw new StorageError('UNAVAILABLE', 'the replay cursor could not be stored');
  }

  /** Returns the offsets from which a stored replay would read each shard. Errors: StorageError. */
  async storedCursors(clientId: string, record: SubscriptionRecord): Promise<number[]> {
    const { storage, ids, reader } = this.#deps;
    const offsets = await storage.committedOffsets(this.#consumerOf(clientId, record));
    return ids.map((id, shard) =>
      Math.max(offsets.find((one) => one.shard === id)?.offset ?? 0, at(reader.logStarts, shard)),
    );
  }

  /** Starts delivery. Called once SUBACK is in the write buffer. `onRestarted` must record what a restart skips. */
  startDelivery(session: Session, record: SubscriptionRecord, onRestarted: (replay: ReplayCursor) => void): void {
    const replay = this.#bySession.get(session)?.get(record.topicFilter);
    if (replay?.record !== record) return; // a newer replay awaits its own SUBACK
    if (replay.replaced !== undefined) onRestarted(replay);
    replay.replaced = undefined;
    this.#wake(replay);
  }

  /**
   * Returns the publish time of the oldest queued or in-flight message of the session's replays, or undefined if none
   * was found. Errors: StorageError.
   */
  async oldestWaiting(session: Session): Promise<number | undefined> {
    const { endOf, reader } = this.#deps;
    const replays = this.allOf(session);
    const found = replays.map((replay) => {
      const { shard, consumer, unreadFrom } = replay;
      const offset = at(replay.cursors(), shard);
      if (unreadFrom === undefined || offset >= endOf(shard)) return undefined;
      const grantFor = (message: OutgoingMessage, { offset }: StoredAt) =>
        replay.wants(message, offset) ? replay.terms : undefined;
      return oldestPublishTime([{ shard, offset }], { reader, grantFor }, consumer);
    });
    return earliest(await Promise.all(found));
  }

  /** Resumes delivery when the client reconnects or has capacity again. */
  resume(session: Session): void {
    if (this.#size === 0) return;
    const replays = this.#bySession.get(session);
    if (replays === undefined) return;
    if (replays.size > FEW_REPLAYS) this.#wakeups.wake(session);
    else for (const replay of replays.values()) this.#wake(replay);
  }

  *#wakeLagging(session: Session): Generator<void> {
    for (const readers of [this.#lagging.get(session), this.#scans.get(session)?.all])
      for (const one of readers ?? []) {
        const quota = session.durable?.assignmentQuota ?? session.delivery.assignmentCapacity;
        if (session.link === undefined || (quota === 0 && session.subscriptionsAtQoS0 === 0)) return;
        if (one instanceof ReplayScan) one.wake();
        else this.#wake(one);
        yield;
      }
  }

  #trackLag(replay: ReplayCursor): void {
    const { session, state, position = -1, shard, until, switchesStreamAt } = replay;
    const isCaughtUp = replay.followed
      ? replay.unreadUntil === undefined
      : (until ?? switchesStreamAt) === undefined && position >= this.#deps.endOf(shard);
    const lagging = this.#lagging.get(session);
    if (state === 'ended' || isCaughtUp) lagging?.delete(replay);
    else if (lagging === undefined) this.#lagging.set(session, new Set([replay]));
    else lagging.add(replay);
  }

  /** Commits the session's replay cursors. Called when the client disconnects. */
  async commit(session: Session): Promise<void> {
    if (this.#size === 0) return;
    const { cursors, clientRequests } = this.#deps;
    const commits = this.allOf(session).map((replay) => {
      replay.reportIfCaughtUp();
      return clientRequests.run(session.clientId, () => cursors.commit(replay));
    });
    await Promise.all(commits);
  }

  /** Releases the replays of a migrating session. The new broker reads their cursors from storage. */
  release(session: Session): void {
    for (const replay of this.allOf(session)) {
      this.#unregister(replay);
      this.#deps.cursors.release(replay);
    }
  }

  /** Removes a replay and deletes its cursor. */
  end(session: Session, topicFilter: string): void {
    const replay = this.#bySession.get(session)?.get(topicFilter);
    if (replay === undefined) return;
    this.#unregister(replay);
    replay.isSuperseded = clientKind(session.clientId).movesOwnBacklog; // a bridge has subscribed to the backlog as a range
    if (session.lifetime === 'transient') return;
    if (session.phase !== 'ended') void forgetReplayed(session, replay.record);
    this.#deps.cursors.forget(replay).catch((error: unknown) => {
      this.#deps.logger.warn({ topicFilter, error: errorMessage(error) }, 'the replay cursor could not be deleted');
    });
  }

  /** Returns the stream that stores a new message of the topic, and the replays that will read it. */
  destinationOf(topicName: string): { readonly stream?: string; readonly replays: readonly ReplayCursor[] } {
    const stream = this.#deps.streams.covering(topicName);
    if (stream === undefined) return { replays: [] };
    const matching = [...(this.#byShard.get(stream.shard)?.matching(topicName) ?? [])];
    return { stream: stream.name, replays: matching.filter(({ until }) => until === undefined) };
  }

  /** Whether a new message would wait in the log. */
  isBehind(replay: ReplayCursor): boolean {
    return !canTake(replay) || this.#lagging.get(replay.session)?.has(replay) === true;
  }

  hasReplaysIn(shard: number): boolean {
    return this.#byShard.has(shard);
  }

  /** Delivers a newly dispatched message to the replays that are caught up. */
  onStored(message: OutgoingMessage, { shard, offset }: StoredAt): void {
    const replays = this.#byShard.get(shard);
    if (replays === undefined) return;
    const isExpired = isExpiredOnArrival(message, expiryNow(this.#deps.clock, message));
    for (const replay of replays.advance(message.topicName, offset)) {
      // An earlier delivery may have changed it.
      if (replay.state === 'ended' || replay.shard !== shard || replay.followed instanceof ReplayScan) continue;
      if ((replay.until ?? replay.switchesStreamAt) !== undefined) this.#wake(replay);
      else if (this.#isLive(replay, offset)) this.#deliverLive(replay, message, { offset, isExpired });
      else if ((replay.position ?? offset) < offset) {
        // The replay lags and will read the message from the log. Wake its reader, which may be idle if no record
        // between its position and this message had a receiver.
        if (!replay.reader?.isInFlight) this.#wake(replay);
        if (replay.reader?.isInFlight || !canTake(replay)) replays.park(replay);
      }
      this.#trackLag(replay);
    }
    replays.reportProgress();
  }

  #isLive(replay: ReplayCursor, offset: number): boolean {
    const { position, reader, replaced } = replay;
    return position === offset && !reader?.isReading && replaced === undefined && !this.#isDeferred(replay);
  }

  #deliverLive(
    replay: ReplayCursor,
    message: OutgoingMessage,
    { offset, isExpired }: { readonly offset: number; readonly isExpired: boolean },
  ): void {
    const isWanted = replay.wants(message, offset);
    if (isExpired && qosIn(replay, message) > 0 && isWanted)
      this.#deps.stats.discards.record({
        queue: replay.session.clientId,
        cause: 'expired',
        isExact: !replay.mayRepeat({ shard: replay.shard, offset }),
      });
    if (isExpired || !isWanted || this.#offer(replay, message, offset) === 'taken') replay.moveTo(offset + 1);
  }

  onStreamsChanged(): void {
    for (const replay of [...this.#byShard.values()].flatMap(({ all }) => [...all])) this.#adoptStreams(replay);
  }

  #adoptStreams(replay: ReplayCursor): void {
    replay.unfollow();
    // What a stream had deleted before it became the replay's is no loss.
    const { shard } = this.#deps.streams.covering(replay.filter) ?? replay;
    if (shard !== replay.shard) replay.resumeAtLeast({ shard, offset: at(this.#deps.reader.logStarts, shard) });
    this.#selectStream(replay);
    this.#trackLag(replay);
    replay.session.durable?.onReplayMoved();
  }

  /** Moves a client's replay to the oldest stream with unread messages, once its client has acknowledged the rest. */
  #selectStream(replay: ReplayCursor): void {
    const { streams } = this.#deps;
    const { filter, position, switchesStreamAt, session, state } = replay;
    if (position === undefined || state === 'ended' || clientKind(session.clientId).pinsReplays) return;
    const cursors = replay.cursors();
    const former = streams.formerOf(filter).find(({ shard, end }) => at(cursors, shard) < end);
    const { shard } = former ?? streams.covering(filter) ?? replay;
    replay.switchesStreamAt = shard === replay.shard ? former?.end : position;
    if (replay.switchesStreamAt !== undefined) replay.unfollow();
    if (shard !== replay.shard && at(cursors, replay.shard) === position) {
      this.#moveToShard(replay, shard, cursors);
      const start = { kind: 'offset', offset: at(cursors, shard) } as const;
      replay.findPosition = () => this.#findPosition(replay, start, 'move');
    } else if (switchesStreamAt === undefined) return; // it was not paused, and may still await its SUBACK
    this.#wake(replay);
  }

  #moveToShard(replay: ReplayCursor, shard: number, resumesAt: number[]): void {
    this.#removeFromShard(replay);
    Object.assign(replay, { shard, resumesAt, position: undefined });
    this.#addToShard(replay);
  }

  close(): void {
    for (const { all } of this.#byShard.values())
      for (const { reader, followed } of all) {
        reader?.cancelRetry();
        if (followed instanceof ReplayScan) followed.close();
      }
  }

  #create(
    session: Session,
    asked: Pick<ReplayFields, 'record' | 'filter' | 'shard' | 'resentOffsets' | 'isAcknowledged' | 'until'>,
  ): ReplayCursor {
    const replay = new ReplayCursor({
      ...asked,
      session,
      shards: this.#deps.ids,
      consumer: this.#consumerOf(session.clientId, asked.record),
      onCommitted: this.#onCommitted,
      onProgress: (replay) => {
        if (session.lifetime === 'durable') this.#deps.cursors.moved(replay, replay.shard);
        // The session has skipped this replay's messages. A restart would read them again, and release 0.14 would send them.
        if (session.replaySpans !== undefined && session.durable)
          this.#deps.cursors.moved(session.durable, replay.shard);
        if (replay.until !== undefined && !replay.isBoundedAndUnfinished) this.#onBoundedReplaysChanged(session);
        if (replay.switchesStreamAt !== undefined) this.#selectStream(replay);
        session.durable?.onReplayMoved();
      },
    });
    this.#register(replay);
    return replay;
  }

  readonly #onCommitted = (replay: ReplayCursor): void => {
    const { session, shard } = replay;
    if (session.replayed === undefined) return;
    for (const [shard, offset] of replay.committedAt?.entries() ?? [])
      session.replayed.dropBelow(replay.record.number, { shard, offset });
    // An entry without a name may be that of any replay. Comparing many cursors at each commit would take quadratic time.
    const replays = (this.#bySession.get(session)?.size ?? 0) > FEW_REPLAYS ? [replay] : this.allOf(session);
    const cursors = replays.filter((one) => one.shard === shard).map(({ committedAt }) => committedAt?.[shard] ?? 0);
    session.replayed.dropBelow(undefined, { shard, offset: Math.min(...cursors) });
  };

  #register(replay: ReplayCursor): void {
    const { session, record } = replay;
    replay.state = 'open';
    replay.cursorState = 'kept';
    replay.committedAt = undefined; // the stored cursor may belong to another replay
    const ofSession = this.#bySession.get(session) ?? new Map<string, ReplayCursor>();
    assert(!ofSession.has(record.topicFilter), 'a subscription must have only one replay');
    this.#bySession.set(session, ofSession.set(record.topicFilter, replay));
    this.#addToShard(replay);
    this.#size++;
    if (replay.until !== undefined && session.durable !== undefined) session.durable.isDeferred = true;
  }

  #addToShard(replay: ReplayCursor): void {
    const replays = this.#byShard.get(replay.shard) ?? new ShardReplays();
    this.#byShard.set(replay.shard, replays);
    replays.add(replay);
    this.#trackLag(replay);
  }

  #removeFromShard(replay: ReplayCursor): void {
    const replays = this.#byShard.get(replay.shard);
    replays?.delete(replay);
    if (replays?.all.size === 0) this.#byShard.delete(replay.shard);
    this.#lagging.get(replay.session)?.delete(replay);
  }

  #unregister(replay: ReplayCursor): void {
    const { session, record } = replay;
    assert(replay.state === 'open', 'a replay must end only once');
    replay.state = 'ended';
    replay.reader?.cancelRetry();
    replay.cursorState = 'forgotten'; // a restarted replay reuses the stored cursor
    const ofSession = this.#bySession.get(session);
    if (ofSession?.delete(record.topicFilter) && ofSession.size === 0) this.#bySession.delete(session);
    this.#removeFromShard(replay);
    this.#size--;
    assert(this.#size >= 0, 'the replay count must not be negative');
    if (replay.until !== undefined) this.#onBoundedReplaysChanged(session);
    session.durable?.onReplayMoved();
  }

  /**
   * Resumes the deliveries that had to wait for a bounded replay (a range). Runs in a later event-loop iteration,
   * because that replay may still be sending a page.
   */
  #onBoundedReplaysChanged(session: Session): void {
    this.#deps.clock.setImmediate(() => {
      if (session.durable !== undefined)
        session.durable.isDeferred = this.#unfinishedBoundedReplays(session).length > 0;
      session.delivery.onWritable();
      this.resume(session);
    });
  }

  #unfinishedBoundedReplays(session: Session): ReplayCursor[] {
    return this.allOf(session).filter(({ isBoundedAndUnfinished }) => isBoundedAndUnfinished);
  }

  /** Returns whether the bridge must receive older messages before this replay continues. */
  #isDeferred({ session, record, shard, until }: ReplayCursor): boolean {
    if (record.shard === undefined) return false;
    if (until === undefined)
      return session.durable?.isDeferred === true || session.hasEarlierBacklog || hasOlderUnsent(session, record);
    // A newer stream has a higher shard number.
    return this.#unfinishedBoundedReplays(session).some(
      (other) => (other.shard - shard || (other.until ?? 0) - until) < 0,
    );
  }

  async #findPosition(replay: ReplayCursor, start: ReplayStart, how: 'restart' | 'resume' | 'move'): Promise<void> {
    const position = await this.#startOf(replay, start, how);
    if (replay.state === 'ended') return;
    assert(Number.isSafeInteger(position) && position >= 0, 'a position must be a valid offset', position);
    replay.findPosition = undefined;
    replay.startAt(position);
    if (replay.until === undefined) return this.#selectStream(replay);
    replay.until = Math.min(replay.until, this.#deps.knownEndOf(replay.shard)); // the log may be truncated
    this.#onBoundedReplaysChanged(replay.session);
  }

  async #startOf(replay: ReplayCursor, start: ReplayStart, how: 'restart' | 'resume' | 'move'): Promise<number> {
    const { storage, ids, knownEndOf, cursors, streams, clock } = this.#deps;
    const { shard, consumer } = replay;
    const id = at(ids, shard);
    const end = () => knownEndOf(shard);
    if (how === 'move') return Math.min(at(replay.resumesAt, shard), end()); // reading records what is deleted
    if (how === 'resume') {
      const offsets = await this.#deps.clientRequests.run(replay.session.clientId, () =>
        storage.committedOffsets(consumer),
      );
      if (offsets.length > 0) {
        replay.resumesAt = ids.map((one) => offsets.find((place) => place.shard === one)?.offset ?? 0);
        // The previous broker answers for what is deleted (operations/backlog/retention-monitor.ts).
        replay.dropBelow(this.#deps.reader.logStarts);
        const stored = at(replay.resumesAt, shard);
        const position = await findReplayStart({ kind: 'offset', offset: stored }, { storage, shard: id, end });
        replay.position = position;
        if (position < stored)
          await cursors.commitAllShards(replay); // the log was truncated: the cursor must not exceed its end
        else cursors.restored(replay, replay.cursors());
        return position;
      }
      // Storage has lost the cursor. A replay from `latest` then restarts where the log ended when the client
      // subscribed, not at the current end.
      const offset = replay.record.since.get(shard) ?? replay.session.beginnings[shard] ?? 0;
      if (start.kind === 'latest')
        return await findReplayStart({ kind: 'offset', offset }, { storage, shard: id, end });
    }
    const fixed = resolveReplayStart(start, clock.wallTime());
    const former = clientKind(replay.session.clientId).pinsReplays ? [] : streams.formerOf(replay.filter);
    if (former.length === 0 || fixed.kind === 'latest')
      return await findReplayStart(fixed, { storage, shard: id, end });
    const starts = await findStreamStarts(fixed, { active: shard, former }, this.#deps);
    if (replay.state === 'ended') return 0;
    this.#moveToShard(replay, former.find((one) => at(starts, one.shard) < one.end)?.shard ?? shard, starts);
    return at(starts, replay.shard);
  }

  /** Starts a read if the replay has unread messages or an unknown position, and its client has capacity. */
  #wake(replay: ReplayCursor): void {
    this.#trackLag(replay);
    const { followed } = replay;
    if (followed instanceof ReplayScan) followed.wake();
    const mustFindPosition = replay.findPosition !== undefined && replay.state === 'open' && canTake(replay);
    if (!mustFindPosition && this.#nextRange(replay) === undefined) return;
    if (this.#joinScan(replay)) return;
    replay.reader ??= this.#openReader(replay);
    replay.reader.start();
  }

  /** Returns whether a scan reads for the replay. */
  #joinScan(replay: ReplayCursor): boolean {
    const { session, shard, position } = replay;
    const { reader, endOf } = this.#deps;
    if ((this.#bySession.get(session)?.size ?? 0) <= FEW_REPLAYS || !replay.mayFollow || replay.hasResends)
      return false;
    if (position === undefined || endOf(shard) - position < SCANNED_OFFSETS_MIN) return false;
    const scans: Scans = this.#scans.get(session) ?? { all: new Set(), newest: new Map() };
    this.#scans.set(session, scans);
    if (!scans.newest.get(shard)?.add(replay)) {
      const offer = this.#offerRead.bind(this);
      const onLeft = this.#onLeftScan.bind(this);
      const scan = new ReplayScan(replay, { reader, endOf, canTake, offer, onLeft, turns: this.#turnsOf(replay) });
      scan.add(replay);
      scans.all.add(scan);
      scans.newest.set(shard, scan);
    }
    this.#byShard.get(shard)?.park(replay);
    this.#trackLag(replay);
    return true;
  }

  #onLeftScan(replay: ReplayCursor, scan: ReplayScan): void {
    const { session, shard } = replay;
    const scans = this.#scans.get(session);
    if (scan.isEmpty && scans?.all.delete(scan) && scans.newest.get(shard) === scan) scans.newest.delete(shard);
    this.#byShard.get(shard)?.unpark(replay);
    this.#trackLag(replay);
    if (this.#lagging.get(session)?.has(replay)) this.#deps.clock.setImmediate(() => this.resume(session));
  }

  #openReader(replay: ReplayCursor): ShardReader {
    return new ShardReader(this.#deps.reader, {
      consumer: replay.consumer,
      queue: replay.session.clientId,
      beforeReading: () => (replay.state === 'open' ? replay.findPosition?.() : undefined),
      next: () => this.#nextRange(replay),
      filtersFrom: () => [replay.filter],
      endOfRange: ({ shard, offset }) =>
        replay.shard === shard && replay.position === offset ? this.#nextRange(replay)?.to : undefined,
      offer: (message, at, nowMs) => this.#offerRead(replay, message, at, nowMs),
      moveTo: ({ offset }) => replay.moveTo(offset),
      ...this.#turnsOf(replay),
    });
  }

  #offerRead(replay: ReplayCursor, message: OutgoingMessage, at: StoredAt, nowMs: number): 'taken' | 'refused' {
    const { offset } = at;
    if (!replay.wants(message, offset)) return 'taken';
    if (message.isExpiredAt(nowMs)) {
      const queued = { topicName: message.topicName, qos: qosIn(replay, message), expiresAtMs: message.expiresAtMs };
      recordExpiry(queued, this.#deps.stats, { client: replay.session.clientId, isExact: !replay.mayRepeat(at) });
      return 'taken';
    }
    message.ageTo(nowMs);
    const outcome = this.#offer(replay, message, offset);
    if (outcome === 'taken') this.#recordIfDenied(replay, message, offset);
    return outcome;
  }

  #recordIfDenied({ session, shard, record }: ReplayCursor, { topicName, qos }: OutgoingMessage, offset: number): void {
    const port = session.link?.port;
    if (session.lifetime === 'durable' && lowerQoS(qos, record.qos) > 0 && port?.mayRead?.(topicName) === false)
      this.#deps.stats.onUnreadable(port, topicName, { shard, offset });
  }

  /** Returns the next range to read, or undefined if the replay is caught up or its client has no capacity. */
  #nextRange(replay: ReplayCursor): UnreadRange | undefined {
    const { position, shard, state } = replay;
    if (state === 'ended' || replay.followed instanceof ReplayScan) return undefined;
    const end = this.#deps.endOf(shard);
    this.#byShard.get(shard)?.unpark(replay); // its reader may stop now
    if (position === undefined || !canTake(replay)) return undefined;
    if (position < end && replay.unreadUntil === undefined) replay.unfollow(); // it was not told of these records
    const to = Math.min(end, replay.until ?? replay.switchesStreamAt ?? replay.unreadUntil ?? end);
    return position < to && !this.#isDeferred(replay) ? { shard, offset: position, to } : undefined;
  }

  #offer(replay: ReplayCursor, plain: OutgoingMessage, offset: number): 'taken' | 'refused' {
    const { session, terms, isDropped } = replay;
    if (isDropped) return 'refused';
    const withOffset = session.link?.port.version === 5 ? this.#withStreamOffset(plain, offset) : plain;
    const message = replay.isAcknowledged && withOffset.qos === 0 ? this.#upgradeToQoS1(withOffset) : withOffset;
    const { stats } = this.#deps;
    if (lowerQoS(message.qos, terms.qos) === 0) {
      if (session.openPort?.writeBuffer.admitsStored(message, { shard: replay.shard, offset }) === false)
        return 'refused';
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

  #upgradeToQoS1(message: OutgoingMessage): OutgoingMessage {
    message.own();
    return new OutgoingMessage({ ...message, qos: 1 }, expiryNow(this.#deps.clock, message), 'own');
  }

  /**
   * Returns the message with its stream offset attached. The result is cached for the other replays that receive the
   * same message.
   */
  #withStreamOffset(message: OutgoingMessage, offset: number): OutgoingMessage {
    if (this.#lastWithOffset?.of === message) return this.#lastWithOffset.withOffset;
    const withOffset = withStreamOffset(message, offset, expiryNow(this.#deps.clock, message));
    this.#lastWithOffset = { of: message, withOffset };
    return withOffset;
  }
}

/** Whether plain subscriptions that leave topics to replays have yet to send messages from before this replay began. */
const hasOlderUnsent = ({ replaySpans, durable }: Session, { since }: SubscriptionRecord): boolean =>
  replaySpans !== undefined && durable?.hasUnreadBelow(since) === true;

/** An acknowledged replay queues a QoS 0 message like one at QoS 1, so its expiry is a discard too. */
const qosIn = ({ isAcknowledged }: ReplayCursor, { qos }: OutgoingMessage): OutgoingMessage['qos'] =>
  qos === 0 && isAcknowledged ? 1 : qos;

/** A replay must not skip what an earlier one has sent. Resolves with whether a recovery will know that. */
function forgetReplayed({ replayed, durable }: Session, { number }: SubscriptionRecord): Promise<boolean> | undefined {
  replayed?.forget(number);
  return replayed && durable?.logReplaysChanged(number);
}

/**
 * Returns whether the client can accept a message, so that reading a page is worthwhile. A restarted replay sends
 * nothing until it is confirmed.
 */
function canTake({ session, terms, replaced, isDropped, shard, position: offset = 0 }: ReplayCursor): boolean {
  if (replaced !== undefined || isDropped) return false;
  if (terms.qos > 0)
    return (session.durable?.replayCapacity({ shard, offset }) ?? session.delivery.assignmentCapacity) > 0;
  const port = session.openPort;
  return port !== undefined && !port.congested && !port.writeBuffer.awaitsMemory;
}
