// Deletes the delivered messages that a trim cannot reach, because an older message is still queued. The group
// coordinator runs each round: it collects the live set, reads the shard, and tells storage what it may delete.
//
// A complete live set stays valid through later migrations and crashes, because acknowledgements are final and a new
// subscription gets no earlier message. Only streams can be rewound, and they are not compacted. A queue that changes
// its filter rereads the log, which ends the round.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { AssertionFailure } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { nextTurn, pause } from '@robustmq/stdx/pause';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { ShardId, ShardStorage } from '@robustmq/storage-adapter';
import type { PeerConnection } from '../../cluster/peer-connection.js';
import type { EngineStats } from '../../engine/contract/engine-contract.js';
import type { QueueStore } from '../../share-groups/queues/queue-store.js';
import type { MessageShards } from '../../storage/log/message-shards.js';
import { BACKUP_LOCK } from '../../storage/metadata/backup-keys.js';
import { CompactionSchedule, type DueRound, type ShardSample } from './compaction-schedule.js';
import { findUnneeded } from './find-unneeded.js';
import { LivePages } from './live-pages.js';
import { LiveSet } from './live-set.js';
import type { LiveSetCollector } from './live-set-collector.js';
import type { RoundParticipant } from './round-participant.js';

interface LogCompactionDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly storage: ShardStorage;
  readonly meta: Pick<MetaClient, 'get'>;
  readonly intervalMs: number;
  readonly shards: Pick<MessageShards, 'ids' | 'trimmed' | 'current'>;
  readonly endOf: (shard: number) => number;
  readonly queueStore: Pick<QueueStore, 'records'>;
  readonly participant: RoundParticipant;
  readonly collector: LiveSetCollector;
}

interface DueShard extends DueRound {
  readonly shard: number;
  readonly id: ShardId;
  readonly live: LiveSet;
}

const RETRY_MS = 5_000;
const PAGE_PAUSE_MS_MAX = 100;
/** A failover or a restart blocks rounds for less than this. */
const REPORT_AFTER_MS = 60_000;

export class LogCompaction {
  readonly #deps: LogCompactionDeps;
  readonly #schedules = new Map<number, CompactionSchedule>();
  readonly #livePages = new Map<number, LivePages>();
  readonly #closed = new AbortController();
  readonly #failures: RateLimitedLog;
  #isRunning = false;
  #lastRoundMs: number | undefined;
  /** Why the last round did not complete. */
  #failure: string | undefined;
  #blockedSinceMs: number | undefined;
  #isReported = false;
  #notBeforeMs = Number.NEGATIVE_INFINITY;

  constructor(deps: LogCompactionDeps) {
    this.#deps = deps;
    this.#failures = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn' });
  }

  get status(): NonNullable<EngineStats['compaction']> {
    return { lastRoundMs: this.#lastRoundMs, blockedBy: this.#isReported ? this.#obstacle : undefined };
  }

  get #obstacle(): string | undefined {
    const { collector, intervalMs } = this.#deps;
    return intervalMs > 0 && collector.isLeader ? (collector.obstacle ?? this.#failure) : undefined;
  }

  /** Starts a round in the background if one is due. */
  runIfDue(): void {
    const { clock, participant, collector } = this.#deps;
    participant.dropExpired();
    collector.abortIfUnready();
    this.#reportObstacle();
    if (this.#isRunning || clock.now() < this.#notBeforeMs || !collector.isReady) return;
    this.#isRunning = true;
    void this.#run()
      .catch((error: unknown) => this.#onFailed(error))
      .finally(() => {
        this.#isRunning = false;
      });
  }

  /** Errors: TypeError, SyntaxError. */
  onFrame(content: Buffer, from: PeerConnection): void {
    this.#deps.collector.onFrame(content, from);
  }

  /** Does not wait for a deletion in progress, which storage completes or abandons by itself. */
  close(): void {
    this.#closed.abort();
    this.#deps.participant.close();
    this.#deps.collector.abortIfUnready();
  }

  #reportObstacle(): void {
    const { clock, logger, collector } = this.#deps;
    if (!collector.isReady) this.#failure = undefined; // its cause may have left with a broker
    const reason = this.#obstacle;
    this.#blockedSinceMs = reason === undefined ? undefined : (this.#blockedSinceMs ?? clock.now());
    const isLasting = clock.now() - (this.#blockedSinceMs ?? clock.now()) >= REPORT_AFTER_MS;
    if (isLasting && !this.#isReported)
      logger.warn({ reason }, 'compaction is blocked, so delivered messages stay on disk');
    this.#isReported = isLasting;
  }

  async #run(): Promise<void> {
    const { shards, collector, queueStore } = this.#deps;
    const found = await Promise.all(shards.ids.map((id, shard) => this.#findDue(shard, id)));
    const due = await this.#allowedByBackup(found.flatMap((one) => one ?? []));
    if (due.length === 0) return;
    const filters = new Map(Array.from(queueStore.records, ([group, { queue }]) => [group, queue.filter]));
    const isValid = () =>
      !this.#closed.signal.aborted &&
      [...queueStore.records].every(
        ([group, { state, queue }]) =>
          state !== 'changingFilter' && queue.filter === (filters.get(group) ?? queue.filter),
      );
    const sets = new Map(due.map(({ shard, live }) => [shard, live]));
    if (!isValid()) return;
    const { isComplete } = await collector.collect(sets);
    this.#failure = isComplete ? undefined : collector.refusal;
    if (!isComplete) return;
    // A backup that starts after this check needs nothing that the live sets omit.
    for (const one of await this.#allowedByBackup(due))
      await this.#compact(one, isValid).catch((error: unknown) => this.#onFailed(error));
  }

  async #findDue(shard: number, id: ShardId): Promise<DueShard | undefined> {
    const { clock, shards, storage, endOf, intervalMs } = this.#deps;
    if (!shards.trimmed.has(shard)) return undefined;
    const schedule = this.#schedules.get(shard) ?? new CompactionSchedule(intervalMs);
    this.#schedules.set(shard, schedule);
    const sample = schedule.needsSample(endOf(shard), clock.now()) ? await this.#sample(shard, id) : undefined;
    const round = sample && schedule.observe(sample);
    if (round === undefined) return undefined;
    if (round.priority === 'routine' && (await storage.describeShard(id)).logStart >= round.horizon) return undefined;
    return { ...round, shard, id, live: new LiveSet(round.horizon) };
  }

  /** Returns undefined if the storage is unavailable. A shard that it cannot compact counts as empty. */
  async #sample(shard: number, id: ShardId): Promise<ShardSample | undefined> {
    const { clock, logger, storage, shards, endOf } = this.#deps;
    const end = endOf(shard);
    try {
      const space = await storage.describeSpace(id);
      if (space === undefined) return { nowMs: clock.now(), end, bytes: 0, headroomBytes: Number.POSITIVE_INFINITY };
      const { bytes, limitBytes = Number.POSITIVE_INFINITY, freeBytes = Number.POSITIVE_INFINITY } = space;
      const headroomBytes = Math.min(limitBytes - bytes, freeBytes / shards.current.length);
      return { nowMs: clock.now(), end, bytes, headroomBytes, isDiskFull: freeBytes === 0 };
    } catch (error) {
      logger.debug({ shard: id, error: errorMessage(error) }, 'the size of a shard is unknown; retrying');
      return undefined;
    }
  }

  /**
   * A backup should contain what was queued when it began, even if that has been delivered since. Only the imminent loss
   * or rejection of undelivered messages takes precedence.
   */
  async #allowedByBackup(due: readonly DueShard[]): Promise<readonly DueShard[]> {
    const critical = due.filter(({ priority }) => priority === 'critical');
    return critical.length === due.length || (await this.#deps.meta.get(BACKUP_LOCK)) ? critical : due;
  }

  async #compact(due: DueShard, isValid: () => boolean): Promise<void> {
    const { clock, logger, storage } = this.#deps;
    const { shard, id, live, priority } = due;
    const { signal } = this.#closed;
    const urgency = priority === 'routine' ? 'routine' : 'urgent';
    let resumedMs = clock.now();
    // A routine round reads for half of the time.
    const afterPage = async (): Promise<void> => {
      const pauseMs = urgency === 'urgent' ? 0 : Math.min(PAGE_PAUSE_MS_MAX, Math.floor(clock.now() - resumedMs));
      await (pauseMs > 0 ? pause(clock, pauseMs, signal) : nextTurn(clock));
      signal.throwIfAborted();
      resumedMs = clock.now();
    };
    logger.debug({ shard: id, priority }, 'compacting a message shard');
    let unneededBytes = 0;
    const livePages = this.#livePages.get(shard) ?? new LivePages();
    this.#livePages.set(shard, livePages);
    for await (const { bounds, examinedTo, bytes } of findUnneeded(id, live, { storage, livePages, afterPage })) {
      if (!isValid()) return;
      await storage.reclaimRecords(id, { bounds, examinedTo, urgency });
      unneededBytes += bytes;
    }
    const after = await this.#sample(shard, id);
    if (after) this.#schedules.get(shard)?.completed(due, after, unneededBytes);
    this.#lastRoundMs = clock.wallTime();
    logger.debug({ shard: id, priority, unneededBytes, bytes: after?.bytes }, 'compacted a message shard');
  }

  #onFailed(error: unknown): void {
    if (error instanceof AssertionFailure) throw error;
    this.#failure = `the last round failed: ${errorMessage(error)}`;
    this.#notBeforeMs = this.#deps.clock.now() + RETRY_MS;
    if (!this.#closed.signal.aborted)
      this.#failures.log({ error: errorMessage(error) }, 'delivered messages could not be compacted; retrying');
  }
}
