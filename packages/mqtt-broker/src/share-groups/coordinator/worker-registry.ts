// Connects the workers of this process to their queues, as session-routing.ts does for sessions.

import type { Clock } from '@robustmq/stdx/clock';
import type { Consumer } from '../../sessions/delivery/share-group-member.js';
import type { SessionIndex } from '../../sessions/state/subscription-index-types.js';
import type { ShareDispatcher } from '../dispatch/share-dispatcher.js';
import type { JobIds } from '../jobs/job-id.js';
import type { JobMemory } from '../jobs/job-memory.js';
import type { GroupName } from '../jobs/share-groups.js';
import type { MemberInboxes } from '../members/member-inboxes.js';
import type { GroupCoordinator } from './group-coordinator.js';
import type { JobRecovery } from './job-recovery.js';

/** What a worker needs to know of its broker instance. */
interface WorkerEnvironment {
  readonly epoch: number;
  readonly jobIds: JobIds;
  readonly jobMemory: JobMemory;
}

export interface RegisteredWorker {
  readonly consumer: Consumer;
  readonly queue: GroupName;
  /** When it joined, in Unix milliseconds. */
  readonly sinceMs: number;
}

interface WorkerRegistryDeps {
  readonly clock: Clock;
  readonly index: SessionIndex;
  readonly groupCoordinator: GroupCoordinator;
  readonly shareDispatcher: ShareDispatcher;
  readonly inboxes: MemberInboxes;
  readonly jobs: JobRecovery;
}

const TERMS = { qos: 1, retainAsPublished: false, subscriptionIdentifier: undefined } as const;

export class WorkerRegistry {
  readonly environment: WorkerEnvironment;
  readonly #deps: WorkerRegistryDeps;
  readonly #workers = new Map<string, RegisteredWorker>();

  constructor(environment: WorkerEnvironment, deps: WorkerRegistryDeps) {
    this.environment = environment;
    this.#deps = deps;
    environment.jobMemory.onAvailable = () => {
      for (const { consumer } of this.#workers.values()) deps.inboxes.onCapacity(consumer);
      deps.shareDispatcher.onAnyCapacity();
    };
  }

  /** By client id. */
  get all(): ReadonlyMap<string, RegisteredWorker> {
    return this.#workers;
  }

  get(clientId: string): Consumer | undefined {
    return this.#workers.get(clientId)?.consumer;
  }

  prepare(): Promise<void> {
    return this.#deps.jobs.prepareForWorker();
  }

  /** Resolves when the coordinator knows the worker. The queue has announced its filter. Errors: StorageError. */
  async add(queue: GroupName, worker: Consumer): Promise<void> {
    const { clock, index, groupCoordinator } = this.#deps;
    const subscription = { session: worker, ...TERMS };
    this.#workers.set(worker.clientId, { consumer: worker, queue, sinceMs: Math.round(clock.wallTime()) });
    index.addShared(queue, subscription);
    await groupCoordinator.register(queue, subscription, 'new');
    groupCoordinator.joined(queue);
  }

  onCapacity(worker: Consumer): void {
    this.#deps.inboxes.onCapacity(worker);
    this.#deps.shareDispatcher.onCapacity(worker);
  }

  /** Returns the jobs that the worker has not received yet. */
  onLeaving(worker: Consumer): void {
    this.#deps.groupCoordinator.onConsumerChanged(worker);
    this.#deps.inboxes.onDisconnected(worker);
  }

  remove(queue: GroupName, worker: Consumer): void {
    const { index, groupCoordinator } = this.#deps;
    if (!this.#workers.delete(worker.clientId)) return;
    groupCoordinator.explainRemoval({ ...queue, clientId: worker.clientId }, 'sessionEnded');
    index.removeShared(queue, worker);
    groupCoordinator.left(queue, worker);
  }

  /** Reports QoS 0 messages that a worker has received, but will not handle. */
  onDropped(queue: GroupName, topicName: string): void {
    this.#deps.shareDispatcher.dropQoS0(queue, topicName);
  }
}
