import { withoutUndefined } from '@robustmq/stdx/without-undefined';
import type { ShareGroupManager } from '../../operations/admin/share-group-admin.js';
import { MqttError } from '../../protocol/errors.js';
import {
  NEW_QUEUE_DEFAULTS,
  QUEUE_INFLIGHT_MAX,
  type QueueDeclaration,
  withOptions,
} from '../../sessions/routing/share-group-policy.js';
import type { WorkerRegistry } from '../../share-groups/coordinator/worker-registry.js';
import type { GroupName } from '../../share-groups/jobs/share-groups.js';
import type { JobRunner } from './job-runner.js';
import { WorkerConsumer } from './worker-consumer.js';

export interface WorkerQueue {
  /** With the options to which work() gives a value. */
  readonly queue: QueueDeclaration;
  /** The options that return to their defaults. */
  readonly resets: readonly (keyof QueueDeclaration)[];
  readonly concurrency: number;
}

/** Declares the queues of workers, and holds their memberships on one broker instance. */
export class WorkerHost {
  readonly #groupAdmin: ShareGroupManager;
  readonly #registry: WorkerRegistry;
  readonly #consumers = new Set<WorkerConsumer>();
  #isClosed = false;

  constructor(groupAdmin: ShareGroupManager, registry: WorkerRegistry) {
    this.#groupAdmin = groupAdmin;
    this.#registry = registry;
    groupAdmin.onPolicyChange(() => this.#leaveMissingQueues());
  }

  /** Errors: those of ShareGroupManager.declare(). */
  async declare({ queue, resets, concurrency }: WorkerQueue): Promise<void> {
    const entry = this.#groupAdmin.configured(queue.group);
    if (entry?.retryDelayMs === null)
      throw new MqttError(
        'QUEUE_CONFLICT',
        `the configuration declares the queue ${queue.group} without the retries that work() needs: set retryDelayMs and deliveriesMax in its entry, or remove the entry`,
      );
    const stored = this.#groupAdmin.declaration(queue.group);
    const defaults = stored?.retryDelayMs === undefined && NEW_QUEUE_DEFAULTS; // a queue may retry without a limit
    const reset = Object.fromEntries(resets.map((option) => [option, Reflect.get(NEW_QUEUE_DEFAULTS, option) ?? null]));
    const kept = withOptions({ ...queue, ...defaults, ...withoutUndefined(stored ?? {}) }, reset);
    const base = concurrency > (kept.inflightMax ?? QUEUE_INFLIGHT_MAX) ? { ...kept, inflightMax: concurrency } : kept;
    await this.#groupAdmin.declareForWorker({ ...withOptions(base, entry ?? {}), ...queue });
    await this.#registry.prepare();
  }

  /**
   * Calls `onCreated` before the first job can arrive. Errors: ENGINE_CLOSED, QUEUE_UNAVAILABLE, CONNECTION_CLOSED,
   * StorageError.
   */
  async join(queue: GroupName, runner: JobRunner, onCreated: (consumer: WorkerConsumer) => void): Promise<void> {
    if (this.#isClosed) throw new MqttError('ENGINE_CLOSED', 'the broker is closed');
    if (!this.#exists(queue)) throw new MqttError('QUEUE_UNAVAILABLE', describeMissing(queue));
    const consumer = new WorkerConsumer(queue, runner, this.#registry);
    this.#consumers.add(consumer);
    void consumer.ended.then(() => this.#consumers.delete(consumer));
    onCreated(consumer);
    const reason = await Promise.race([consumer.ended, this.#registry.add(queue, consumer)]);
    if (reason !== undefined) throw reason;
  }

  /** Returns the messages of the workers that outlive this instance. */
  close(): void {
    this.#isClosed = true;
    for (const consumer of this.#consumers) consumer.evict('broker', 'its broker has stopped');
  }

  /** A worker must not stay in an ordinary group. Its running jobs are deleted, or have moved to the new filter. */
  #leaveMissingQueues(): void {
    for (const consumer of this.#consumers)
      if (!this.#exists(consumer.queue)) consumer.evict('orderly', describeMissing(consumer.queue));
  }

  #exists({ group, filter }: GroupName): boolean {
    return this.#groupAdmin.declaration(group)?.filter === filter;
  }
}

const describeMissing = ({ group, filter }: GroupName): string =>
  `there is no queue ${group} with the filter ${filter} (declare it, or close the worker)`;
