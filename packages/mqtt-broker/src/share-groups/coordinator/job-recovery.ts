// Carries the state of jobs from one coordinator to the next, and deletes the records that are no longer needed.

import { ageOf, type Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { ClusterFacade } from '../../cluster/cluster-facade.js';
import { shareName } from '../../sessions/delivery/subscriber-queue.js';
import type { ShareGroupPolicies } from '../../sessions/routing/share-group-policy.js';
import type { ShareStrategyName } from '../../sessions/routing/share-strategy.js';
import type { ShareBacklog } from '../dispatch/share-backlog.js';
import type { ShareDispatcher } from '../dispatch/share-dispatcher.js';
import type { CrashGuard } from '../jobs/crash-guard.js';
import { judgeFailure } from '../jobs/delivery-failures.js';
import type { InheritedJob } from '../jobs/inherited-job.js';
import type { JobIds } from '../jobs/job-id.js';
import { type JobRecord, type JobStatus, waitingAfter } from '../jobs/job-record.js';
import type { JobStore } from '../jobs/job-store.js';

interface JobRecoveryDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly cluster: Pick<ClusterFacade, 'peerOf'>;
  readonly sharePolicies: ShareGroupPolicies;
  readonly options: { readonly shareStrategy: ShareStrategyName };
  readonly shareDispatcher: ShareDispatcher;
  readonly jobIds: JobIds;
  readonly jobStore: JobStore;
  readonly crashGuard: CrashGuard;
  /** The retried dead letters, which go before the later jobs of their keys. load() never rejects. */
  readonly letters: () => { load(): Promise<void>; resume(backlog: ShareBacklog): void };
}

const SWEEP_INTERVAL_MS = 10_000;
/** By then, the handover record has a settled job above the cursor. */
const SETTLED_MS = 60_000;
/** A job outside the log leaves a record behind only if it is deleted while it waits, as by a dismissal. */
const UNLOGGED_MS = 30 * 86_400_000;
const LOGGED_JOBS_MAX = 4;

export class JobRecovery {
  readonly #deps: JobRecoveryDeps;
  /** The running jobs whose group has not resumed yet, by its shareName(). */
  readonly #inherited = new Map<string, InheritedJob[]>();
  #loadedMs = 0;
  #sweptMs = 0;

  constructor(deps: JobRecoveryDeps) {
    this.#deps = deps;
  }

  get hasQueues(): boolean {
    const { sharePolicies } = this.#deps;
    return sharePolicies.all.some(({ group }) => sharePolicies.queueFilterOf(group) !== undefined);
  }

  /** Whether peers may report running jobs: those of a declared queue, or of a group with a hash strategy. */
  get expectsReports(): boolean {
    const { sharePolicies, options } = this.#deps;
    const strategies = [options.shareStrategy, ...sharePolicies.all.map(({ strategy }) => strategy)];
    return this.hasQueues || strategies.some((one) => one === 'hash_client' || one === 'hash_topic');
  }

  /** Call before a worker of this process joins. Only the coordinator may write. */
  async prepareForWorker(): Promise<void> {
    if (this.#deps.shareDispatcher.isCoordinator) await this.#deps.crashGuard.prepare();
  }

  inherit(job: InheritedJob): void {
    const name = shareName(job.assignment.queue);
    const jobs = this.#inherited.get(name) ?? [];
    this.#inherited.set(name, jobs);
    jobs.push(job);
  }

  /** The running jobs whose group has not resumed yet. */
  copies(): InheritedJob['assignment'][] {
    return [...this.#inherited.values()].flat().map(({ assignment }) => assignment);
  }

  /** Call once the queues are loaded, and the peers that have crashed are no longer listed. Errors: StorageError. */
  async load(): Promise<void> {
    const { clock, jobStore, crashGuard } = this.#deps;
    if (!this.hasQueues) return;
    const letters = this.#deps.letters().load();
    await jobStore.load();
    await letters;
    this.#loadedMs = clock.now();
    this.#sweptMs = this.#loadedMs;
    if (jobStore.hasMarker) crashGuard.onCrash();
    this.#judgeInterrupted();
  }

  /** Call when a group has got its stored cursor, before it dispatches. */
  resume(backlog: ShareBacklog): void {
    const jobs = this.#inherited.get(backlog.shareName) ?? [];
    this.#inherited.delete(backlog.shareName);
    backlog.queue.resume(jobs);
    if (this.#deps.sharePolicies.isQueue(backlog.name)) this.#deps.letters().resume(backlog);
  }

  review(groupCoordinator: { readonly hasAllCursors: boolean }): void {
    const { clock, jobStore } = this.#deps;
    jobStore.retry();
    if (clock.now() - this.#sweptMs < SWEEP_INTERVAL_MS || !groupCoordinator.hasAllCursors) return;
    this.#sweptMs = clock.now();
    this.#deps.shareDispatcher.onAnyCapacity(); // a queue may have paused for the waiting retries of others
    this.#inherited.clear(); // their queues were deleted
    for (const [queue, records] of jobStore.queues) {
      const isObsolete = this.#obsoleteIn(queue);
      for (const [jobId, record] of records) if (isObsolete(jobId, record)) jobStore.delete(queue, jobId);
    }
  }

  /** Call after dispatching has stopped. Never rejects. */
  async close(): Promise<void> {
    this.#deps.crashGuard.close();
    await this.#deps.jobStore.close();
  }

  /** Turns each recorded start into a failure, unless the worker's broker still runs. */
  #judgeInterrupted(): void {
    const { clock, logger, cluster, sharePolicies, jobStore } = this.#deps;
    const interrupted: { queue: string; jobId: string; record: JobRecord }[] = [];
    for (const [queue, records] of jobStore.queues)
      for (const [jobId, record] of records) {
        if (record.status.state !== 'started') continue;
        if (cluster.peerOf(record.status.epoch) === undefined) interrupted.push({ queue, jobId, record });
        else jobStore.set(queue, jobId, { ...record, status: { state: 'waiting', delayMs: 0 } });
      }
    for (const [index, { queue, jobId, record }] of interrupted.entries()) {
      const failure = { cause: 'crashed', suspects: interrupted.length, isOldest: index === 0 } as const;
      const verdict = judgeFailure(record.history, failure, { ...sharePolicies.get(queue), isDeclared: true });
      const status: JobStatus =
        verdict.next === 'retry' ? waitingAfter(failure, verdict.delayMs) : { state: 'dead', failure };
      jobStore.set(queue, jobId, { ...record, status, history: verdict.history, writtenAtMs: clock.wallTime() });
    }
    if (interrupted.length === 0) return;
    const first = interrupted.slice(0, LOGGED_JOBS_MAX).map(({ queue, jobId }) => ({ queue, jobId }));
    logger.warn(
      { jobs: interrupted.length, first },
      'a process has ended again while its workers ran jobs; these run in smaller batches next, to find one that causes it',
    );
  }

  #obsoleteIn(group: string): (jobId: string, record: JobRecord) => boolean {
    const { clock, sharePolicies, shareDispatcher, jobIds } = this.#deps;
    const filter = sharePolicies.queueFilterOf(group);
    if (filter === undefined) return () => true;
    const backlog = shareDispatcher.find({ group, filter });
    const committed = backlog?.committedAt;
    if (backlog === undefined || committed === undefined) return () => false;
    const isOpen = backlog.unsettledPositions();
    const uptimeMs = clock.now() - this.#loadedMs;
    return (jobId, { status, writtenAtMs, isUnlogged }) => {
      const ageMs = ageOf(clock, writtenAtMs);
      if (isUnlogged) return ageMs > UNLOGGED_MS;
      if (status.state === 'waiting' && ageMs < status.delayMs) return false;
      const at = jobIds.positionOf(jobId);
      if (at === undefined || at.offset < (committed[at.shard] ?? 0)) return true;
      return !isOpen(at) && Math.min(ageMs, uptimeMs) > SETTLED_MS;
    };
  }
}
