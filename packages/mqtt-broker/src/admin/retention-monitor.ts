// Finds the queued messages and dead letters that retention has deleted. Storage deletes them without notice, so the
// monitor polls the log start of each shard that holds a queued message. Deleted records cannot be read, so each count
// is the size of a queue's offset ranges, which is an upper bound.
//
// Invariants:
//   - What any queue of this broker has lost below `recordedTo` is recorded. Above it, a reader that skips deleted
//     records reports them itself, because they then leave its ranges.
//     The exception are the messages that a group holds in memory (heldBy()), because it still delivers them.
//   - This broker's checkpoint (losses/retention-checkpoints.ts) is updated before the log is trimmed, and that of a
//     stopped broker is evaluated. Otherwise a trim would pass for retention.

import { MetaError } from '@robustmq/meta-raft/client';
import { at } from '@robustmq/stdx/at';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { waitAtMost } from '@robustmq/stdx/pause';
import { shortText } from '@robustmq/stdx/rate-limited-log';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import type { ClusterFacade } from '../cluster/cluster-facade.js';
import type { OfflineIndex } from '../delivery/offline-index.js';
import { TopK } from '../diagnostics/top-k.js';
import type { LimitViolationReporter } from '../limits/limit-violation-reporter.js';
import type { CachedPageReader } from '../log/cached-page-reader.js';
import type { StoredAt } from '../log/message-position.js';
import type { MessageShards } from '../log/message-shards.js';
import { countOffsets, type OffsetRange, unionOf } from '../log/offset-ranges.js';
import type { UnreadRange } from '../log/unread-offset-tracker.js';
import type { DiscardRecorder, DiscardReport } from '../losses/discard-recorder.js';
import type { QueuedSpan, RetentionCheckpoints } from '../losses/retention-checkpoints.js';
import type { Session } from '../session/session.js';
import type { ShareBacklog } from '../shared-subscriptions/share-backlog.js';
import type { BacklogCounterDeps, StoredBacklog } from './backlog-counter.js';
import { type BacklogSnapshotDeps, groupBacklog, sessionBacklog, unreadGroupBacklog } from './backlog-snapshots.js';
import type { DeadLetterIndex } from './dead-letter-index.js';
import { replaySections } from './queue-queries.js';

interface RetentionMonitorDeps {
  readonly log: BacklogSnapshotDeps & BacklogCounterDeps;
  readonly reader: Pick<CachedPageReader, 'forgetBelow'>;
  readonly limitReporter: Pick<LimitViolationReporter, 'report'>;
  readonly logger: Logger;
  readonly shards: Pick<MessageShards, 'starts' | 'ends' | 'trimmed'>;
  readonly cluster: Pick<
    ClusterFacade,
    'epoch' | 'firstListed' | 'listed' | 'isListed' | 'isSettled' | 'allSupport' | 'admitsPeers'
  >;
  readonly sessions: { get(clientId: string): Session | undefined; values(): Iterable<Session> };
  /** The groups that have a cursor. */
  readonly groups: () => Iterable<ShareBacklog>;
  readonly offlineIndex: Pick<OfflineIndex, 'isScanning'>;
  readonly deadLetters: DeadLetterIndex;
  readonly checkpoints: RetentionCheckpoints;
  readonly discards: DiscardRecorder;
}

type Parts = readonly { readonly shard: number; readonly ranges: readonly OffsetRange[] }[];

interface WatchedQueue extends Pick<QueuedSpan, 'queue' | 'cause'> {
  /** By shard, an offset below which the queue has no message. It is cheaper than parts(). */
  readonly lowest: readonly number[];
  parts(): Parts;
  held?(): readonly StoredAt[];
}

/** A session or a share group. */
interface MessageQueue extends WatchedQueue {
  /** Whether parts() includes messages in flight, which may still be delivered from memory. */
  hasInflight(): boolean;
  parts(): readonly StoredBacklog[];
}

const POLL_MS = 5_000;
/** A pass over the queues is followed by a pause this many times as long. */
const PAUSE = { factor: 50, msMax: 60_000 } as const;
/** The longest delay of a trim, and of the shutdown. */
const WAIT_MS_MAX = { trim: 10_000, close: 1_000 } as const;
/** With this much free space, a trim can wait for the metadata. */
const AMPLE_FREE_BYTES = 2 ** 30;
/** The queues that a checkpoint names, in all shards together. */
const NAMED_MAX = 256;
/** Bounds the size of a checkpoint. The longest gaps are kept. */
const SPAN_GAPS_MAX = 8;
const SHARE_FILTER = /^\$share\/[^/]+\/(.+)$/s;
const WHILE_DOWN = 'the retention limit was reached while a broker was down';
const NOT_KEPT = 'the stream or storage did not survive a restart';

export class RetentionMonitor {
  readonly #deps: RetentionMonitorDeps;
  readonly #tasks = new SerialQueue();
  readonly #closed = new AbortController();
  /** Replaced, never changed. */
  #recordedTo: readonly number[] = [];
  /** By shard, the lowest offset that a queue needed at the last pass, or else the log end. */
  #needed: readonly number[] = [];
  /** The queues that have moved to a peer, which may already have passed their deleted messages. */
  readonly #departed: { readonly queue: string; readonly parts: Parts; readonly recordedTo: readonly number[] }[] = [];
  /** The broker list when the checkpoints of stopped brokers were last evaluated. */
  #evaluatedFor: string | undefined;
  /** By shard. */
  readonly #endsAtStartup: readonly number[];
  #hasRestoreGaps = false;
  #hasCheckpoint = false;
  /** Whether the checkpoint names deleted messages, which the next broker would record. */
  #isOutdated = false;
  #pending = 0;
  #nextPollMs = 0;

  constructor(deps: RetentionMonitorDeps) {
    this.#deps = deps;
    this.#endsAtStartup = [...deps.shards.ends];
    void this.#run(() => this.#locateGaps());
  }

  /** By shard. */
  get recordedTo(): readonly number[] {
    const { starts } = this.#deps.shards;
    if (this.#recordedTo.length < starts.length)
      this.#recordedTo = starts.map((start, shard) => this.#recordedTo[shard] ?? start);
    return this.#recordedTo;
  }

  /**
   * Records a deletion that this broker has made below `starts`, which are by shard. `record` gets each queue that has
   * lost messages, and the result of countBelow() for it.
   */
  recordTrim(starts: readonly number[], record: (queue: MessageQueue, offsets: number) => void): Promise<void> {
    return this.#run(async () => {
      this.#forgetBelow(starts);
      await forEachTimeSliced(this.#deps.log.clock, this.queues(), (queue) => {
        const offsets = this.countBelow(queue.parts(), starts);
        if (offsets > 0) record(queue, offsets);
      });
      this.#markRecorded(starts);
      this.#isOutdated = true;
    });
  }

  /** Returns an upper bound of the messages below `starts` that are not recorded yet. */
  countBelow(parts: Parts, starts: readonly number[], recordedTo = this.recordedTo): number {
    const { counter } = this.#deps.log;
    return parts.reduce((sum, { shard, ranges }) => {
      const window = { from: recordedTo[shard] ?? 0, to: starts[shard] ?? 0 };
      return sum + countOffsets(ranges, window, counter.gapsOf(shard));
    }, 0);
  }

  /** Returns the messages that a group delivers from memory, even if the log loses them. */
  heldBy(backlog: ShareBacklog): readonly StoredAt[] {
    return backlog.keepsAssigned ? backlog.contents().assigned : [];
  }

  #forgetBelow(starts: readonly number[]): void {
    for (const [shard, offset] of starts.entries()) this.#deps.reader.forgetBelow({ shard, offset });
  }

  #markRecorded(starts: readonly number[]): void {
    this.#recordedTo = this.recordedTo.map((offset, shard) => Math.max(offset, starts[shard] ?? 0));
  }

  /** Records a loss that no reader has noticed. */
  #record(loss: DiscardReport): void {
    const { queue: consumer, cause, messages: records } = loss;
    if (records === 0) return;
    this.#deps.discards.record({ ...loss, isExact: false });
    if (cause === 'retention') this.#deps.limitReporter.report('retention', { consumer, records });
  }

  /** Only the gaps of the last restore are stored. Others must be found while their neighbors exist. Errors: MetaError. */
  async #locateGaps(): Promise<void> {
    const { counter, endOf, ids } = this.#deps.log;
    const restored = this.#hasRestoreGaps ? {} : await this.#deps.checkpoints.restoreGaps();
    this.#hasRestoreGaps = true;
    for (const [shard, id] of ids.entries()) if (restored[id]) counter.addGap(shard, restored[id]);
    await Promise.all(this.recordedTo.map((from, shard) => counter.locateGaps(shard, { from, to: endOf(shard) })));
  }

  /** Without a queue, this broker lagged so far that it never matched the messages. */
  onSkipped(queue: string | undefined, { shard, offset: from, to }: UnreadRange): void {
    const { discards, log, shards } = this.#deps;
    if (queue === undefined && !shards.trimmed.has(shard)) return; // most messages of a stream are in no queue
    if (queue !== undefined && !this.#mayHold(queue, shard)) return;
    const messages = countOffsets([{ from, to }], { from: at(this.recordedTo, shard), to }, log.counter.gapsOf(shard));
    discards.record({ queue: queue ?? at(log.ids, shard), cause: 'retention', messages, isExact: false });
  }

  /** The unscanned ranges of a restored or adopted queue also cover the streams to which it does not subscribe. */
  #mayHold(queue: string, shard: number): boolean {
    const { sessions, shards, log } = this.#deps;
    if (shards.trimmed.has(shard)) return true;
    const session = sessions.get(queue);
    // A message in flight outlives its subscription.
    for (const sent of session?.durable?.inflightPositions() ?? []) if (sent.shard === shard) return true;
    const subscriptions = session?.subscriptions.values();
    const filters = subscriptions
      ? Array.from(subscriptions, ({ target }) => target.filter)
      : SHARE_FILTER.exec(queue)?.slice(1);
    return filters === undefined || log.shards.streams.mayHold(shard, filters);
  }

  #own(queue: string, parts: readonly StoredBacklog[]): StoredBacklog[] {
    return parts.filter(({ shard }) => this.#mayHold(queue, shard));
  }

  beforeHandover(session: Session): void {
    const parts = this.#own(session.clientId, sessionBacklog(session, this.#deps.log).stored);
    if (parts.length > 0 && this.#departed.push({ queue: session.clientId, parts, recordedTo: this.recordedTo }) === 1)
      void this.#run(() => this.#checkDeparted());
  }

  pollIfDue(): void {
    const nowMs = this.#deps.log.clock.now();
    if (this.#pending > 0 || nowMs < this.#nextPollMs || this.#closed.signal.aborted) return;
    this.#nextPollMs = nowMs + POLL_MS;
    void this.#run(() => this.#check('poll'));
  }

  /** Errors: MetaError if the checkpoint is not written, unless a disk may be full and need the trim. */
  async beforeTrim(): Promise<void> {
    let isChecked = false;
    const check = async (): Promise<void> => {
      await this.#check('checkpoint');
      isChecked = true;
    };
    if (this.#pending < 2) await waitAtMost(this.#deps.log.clock, WAIT_MS_MAX.trim, this.#run(check));
    if (!isChecked && this.#isOutdated && (await this.#hasAmpleSpace()))
      throw new MetaError('UNAVAILABLE', 'the retention checkpoint could not be written');
  }

  async #hasAmpleSpace(): Promise<boolean> {
    const { log, shards } = this.#deps;
    const spaces = await Promise.all(
      Array.from(shards.trimmed, (shard) => log.storage.describeSpace(at(log.ids, shard)).catch(() => undefined)),
    );
    return spaces.every((space) => (space?.freeBytes ?? 0) >= AMPLE_FREE_BYTES);
  }

  async close(): Promise<void> {
    this.#closed.abort();
    await waitAtMost(
      this.#deps.log.clock,
      WAIT_MS_MAX.close,
      this.#run(() => this.#check('checkpoint')),
    );
  }

  async #run(task: () => Promise<void>): Promise<void> {
    this.#pending++;
    await this.#tasks.run(task).catch((error: unknown) => {
      this.#deps.logger.debug({ error: errorMessage(error) }, 'the retention of queues could not be checked; retrying');
    });
    this.#pending--;
  }

  async #checkDeparted(): Promise<void> {
    const { log } = this.#deps;
    const departed = this.#departed.splice(0);
    const starts = await this.#logStarts((shard) =>
      departed.some(({ parts }) => parts.some((one) => one.shard === shard)),
    );
    await forEachTimeSliced(log.clock, departed, ({ queue, parts, recordedTo }) =>
      this.#record({ queue, cause: 'retention', messages: this.countBelow(parts, starts, recordedTo) }),
    );
  }

  async #check(purpose: 'poll' | 'checkpoint'): Promise<void> {
    const { log, cluster, offlineIndex, deadLetters, checkpoints } = this.#deps;
    await this.#locateGaps();
    if (offlineIndex.isScanning) return; // until then, every restored queue seems to hold the whole log
    const isFirst = cluster.firstListed === cluster.epoch;
    if (isFirst && cluster.isSettled) await this.#evaluateStopped();
    // A session that arrives or is rewound may need less than `#needed`, which the next checkpoint corrects.
    const needed = purpose === 'poll' ? this.#needed : [];
    const lowest = (shard: number) => Math.max(needed[shard] ?? 0, at(this.recordedTo, shard));
    const isWatched = (shard: number) => lowest(shard) < log.endOf(shard);
    if (!this.#isOutdated && !log.ids.some((_, shard) => isWatched(shard))) return;
    if (isFirst) await deadLetters.update(this.#closed.signal);
    const starts = (await this.#logStarts(isWatched)).map((start, shard) => Math.min(start, log.endOf(shard)));
    const isCurrent = this.#hasCheckpoint && !this.#isOutdated;
    if (purpose === 'poll' && isCurrent && starts.every((start, shard) => start <= lowest(shard))) return;
    const letters = (await deadLetters.pending(this.recordedTo)).map(({ queue, ...part }): WatchedQueue => {
      const lowest = Object.assign([], { [part.shard]: at(part.ranges, 0).from });
      return { queue, cause: 'deadLetterDeleted', lowest, parts: () => [part] };
    });
    const { spans, held } = await this.#pass(this.#watched(letters), starts);
    this.#isOutdated = true; // until it is written
    // A broker of release 0.4 would trim the log without evaluating the checkpoint.
    await checkpoints.write(cluster.allSupport('retentionCheckpoints') ? [...held, ...spans] : []);
    this.#isOutdated = held.length > 0;
    this.#hasCheckpoint = true;
  }

  /** Records what the queues have lost below `starts`, and returns the parts of the next checkpoint. */
  async #pass(
    queues: Iterable<WatchedQueue>,
    starts: readonly number[],
  ): Promise<Record<'spans' | 'held', QueuedSpan[]>> {
    const { log, shards } = this.#deps;
    const beganMs = log.clock.now();
    const ends = starts.map((_, shard) => log.endOf(shard));
    const namedMax = Math.ceil(NAMED_MAX / starts.length);
    const oldest = starts.map(() => new TopK<QueuedSpan>(namedMax + 1, (one, other) => one.from - other.from));
    let hasQueues = false;
    const held: QueuedSpan[] = [];
    this.#forgetBelow(starts);
    await forEachTimeSliced(log.clock, queues, (watched) => {
      const { queue, cause, lowest, parts } = watched;
      hasQueues = true;
      const { recordedTo } = this;
      if (starts.some((start, shard) => Math.max(lowest[shard] ?? start, at(recordedTo, shard)) < start))
        this.#record({ queue, cause, messages: this.countBelow(parts(), starts) });
      if (held.length < NAMED_MAX) held.push(...this.#heldSpans(watched, starts));
      for (const [shard, to] of ends.entries()) {
        const from = Math.max(lowest[shard] ?? to, at(starts, shard));
        if (from < to && (cause !== 'retention' || this.#mayHold(queue, shard)))
          at(oldest, shard).offer({ shard: at(log.ids, shard), queue: shortText(queue), cause, from, to });
      }
    });
    this.#markRecorded(starts);
    this.#needed = ends.map((end, shard) => at(oldest, shard).items[0]?.from ?? end);
    this.#nextPollMs = Math.max(
      this.#nextPollMs,
      beganMs + Math.min(PAUSE.msMax, PAUSE.factor * (log.clock.now() - beganMs)),
    );
    const spans = oldest.flatMap(({ items }, shard): QueuedSpan[] => {
      const [id, from] = [at(log.ids, shard), items[namedMax]?.from ?? at(ends, shard)];
      // Most messages of a stream are in no queue.
      const hasOthers = items.length > namedMax || (hasQueues && shards.trimmed.has(shard));
      const named = items.slice(0, namedMax);
      return [
        ...named.map((span) => (hasOthers || span.cause !== 'retention' ? span : { ...span, isGrowing: true })),
        ...(hasOthers ? [{ shard: id, queue: id, cause: 'retention', from } as const] : []),
      ].map((span) => withGaps(span, log.counter.gapsOf(shard)));
    });
    return { spans, held };
  }

  /** A restart loses the deleted messages that a group holds. A span of their number, below the log start, says so. */
  #heldSpans({ queue, cause, lowest, held }: WatchedQueue, starts: readonly number[]): QueuedSpan[] {
    if (held === undefined || starts.every((start, shard) => (lowest[shard] ?? start) >= start)) return [];
    const positions = held();
    return starts.flatMap((to, shard) => {
      const from = to - positions.filter((one) => one.shard === shard && one.offset < to).length;
      return from < to
        ? { shard: at(this.#deps.log.ids, shard), queue: shortText(queue), cause, from, to, isHeld: true }
        : [];
    });
  }

  *#watched(letters: readonly WatchedQueue[]): Generator<WatchedQueue> {
    yield* letters;
    yield* this.queues();
  }

  /** Yields the queues of this broker, with the messages that they can lose to retention. */
  *queues(): Generator<MessageQueue> {
    const { sessions, groups, log, cluster } = this.#deps;
    const cause = 'retention';
    for (const backlog of cluster.firstListed === cluster.epoch ? groups() : [])
      yield {
        queue: backlog.shareName,
        cause,
        lowest: backlog.cursors(),
        parts: () =>
          this.#own(
            backlog.shareName,
            backlog.keepsAssigned ? unreadGroupBacklog(backlog) : groupBacklog(backlog).stored,
          ),
        held: () => this.heldBy(backlog),
        hasInflight: () => backlog.mayHaveAssigned && !backlog.keepsAssigned,
      };
    for (const session of sessions.values()) {
      const replays = log.replays.allOf(session);
      if (session.durable === undefined && replays.length === 0) continue;
      const lowest = session.durable?.lowestFrom(this.recordedTo) ?? [];
      for (const replay of replays) {
        if (replay.unreadFrom === undefined) continue;
        const cursors = replay.cursors();
        // After a stream change, it also has unread messages in the later streams.
        const unread = replaySections(replay, 0, log).filter(({ ranges }) => !ranges.isEmpty);
        for (const { shard } of [replay, ...unread])
          lowest[shard] = Math.min(lowest[shard] ?? Number.POSITIVE_INFINITY, at(cursors, shard));
      }
      yield {
        queue: session.clientId,
        cause,
        lowest,
        parts: () => this.#own(session.clientId, sessionBacklog(session, log).stored),
        hasInflight: () => session.delivery.inflight > 0,
      };
    }
  }

  /** Records what the queues in the last checkpoints of the stopped brokers have lost since. */
  async #evaluateStopped(): Promise<void> {
    const { log, cluster, checkpoints, discards } = this.#deps;
    const listed = String(cluster.listed.map(({ epoch }) => epoch));
    if (listed === this.#evaluatedFor) return;
    // A standalone broker keeps its epoch across restarts.
    const isStopped = (epoch: number) => (epoch === cluster.epoch ? !this.#hasCheckpoint : !cluster.isListed(epoch));
    await checkpoints.takeOver(isStopped, async (spans) => {
      const described = await Promise.all(
        log.ids.map(async (id) =>
          spans.some(({ shard }) => shard === id) ? log.storage.describeShard(id) : undefined,
        ),
      );
      const starts = this.recordedTo.map((known, shard) => Math.max(known, described[shard]?.logStart ?? 0));
      this.#forgetBelow(starts.map((start, shard) => Math.min(start, log.endOf(shard))));
      let lost = 0;
      for (const { shard: id, queue, cause, from, to, gaps, isGrowing } of spans) {
        const shard = log.ids.map(String).indexOf(id);
        // A memory stream that is removed leaves no shard, and one that moves to disk starts again at offset 0.
        // New messages may have passed its old end by now. Only a peer can have written after this broker's startup.
        const end = cluster.admitsPeers ? described[shard]?.end : this.#endsAtStartup[shard];
        const isGone = to !== undefined && to > (end ?? 0);
        const lostTo = isGone ? to : Math.min(to ?? Number.POSITIVE_INFINITY, starts[shard] ?? 0);
        const skipped = unionOf([...(gaps ?? []), ...log.counter.gapsOf(shard)]);
        const count = (range: OffsetRange) => countOffsets([range], range, skipped);
        const details = isGone || described[shard]?.config.durability?.kind === 'memory' ? NOT_KEPT : WHILE_DOWN;
        const later =
          isGrowing && details === WHILE_DOWN ? count({ from: Math.max(from, lostTo), to: starts[shard] ?? 0 }) : 0;
        const messages = count({ from, to: lostTo }) + later;
        lost += messages;
        this.#record({ queue, cause, messages, ...(cause === 'retention' && { details }) });
      }
      await discards.flush();
      if (lost > 0 && cluster.listed.length === 1 && !this.#hasCheckpoint) this.#markRecorded(starts);
      return lost;
    });
    this.#evaluatedFor = listed;
  }

  /** Returns the log start of each wanted shard, and at least `recordedTo`. Errors: StorageError. */
  #logStarts(isWanted: (shard: number) => boolean): Promise<number[]> {
    const { storage, ids } = this.#deps.log;
    return Promise.all(
      this.recordedTo.map(async (known, shard) =>
        isWanted(shard) ? Math.max(known, (await storage.describeShard(at(ids, shard))).logStart) : known,
      ),
    );
  }
}

function withGaps(span: QueuedSpan, known: readonly OffsetRange[]): QueuedSpan {
  const gaps = known.filter(({ to }) => to > span.from).sort((a, b) => b.to - b.from - (a.to - a.from));
  return gaps.length === 0 ? span : { ...span, gaps: gaps.slice(0, SPAN_GAPS_MAX) };
}
