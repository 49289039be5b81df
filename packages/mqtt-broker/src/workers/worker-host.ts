import { randomUUID } from 'node:crypto';
import { onAbort } from '@robustmq/stdx/on-abort';
import { withoutUndefined } from '@robustmq/stdx/without-undefined';
import { workerClientId } from '../access/bridge-client-id.js';
import type { ShareGroupAdmin } from '../admin/share-group-admin.js';
import { MqttError } from '../protocol/errors.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import {
  NEW_QUEUE_DEFAULTS,
  QUEUE_INFLIGHT_MAX,
  type QueueDeclaration,
  withOptions,
} from '../routing/share-group-policy.js';
import { type PortOwner, WorkerPort, type WorkerPortDeps } from './worker-port.js';

/** Declares the queues of workers, and holds their sessions on one broker instance. */
export class WorkerHost {
  readonly #groups: ShareGroupAdmin;
  readonly #deps: WorkerPortDeps;
  readonly #ports = new Map<WorkerPort, QueueDeclaration>();
  #isClosed = false;

  constructor(groups: ShareGroupAdmin, deps: WorkerPortDeps) {
    this.#groups = groups;
    this.#deps = deps;
    groups.onPolicyChange(() => this.#leaveMissingQueues());
  }

  /** Errors: those of ShareGroupAdmin.declare(). */
  async declare(queue: QueueDeclaration, concurrency: number): Promise<void> {
    const entry = this.#groups.configured(queue.group);
    const stored = this.#groups.declaration(queue.group);
    if (entry?.retryDelayMs === null)
      throw new MqttError(
        'QUEUE_CONFLICT',
        `the configuration declares the queue ${queue.group} without the retries that work() needs: set retryDelayMs and deliveriesMax in its entry, or remove the entry`,
      );
    const window = concurrency > (stored?.inflightMax ?? QUEUE_INFLIGHT_MAX) && { inflightMax: concurrency };
    const defaults = stored?.retryDelayMs === undefined && NEW_QUEUE_DEFAULTS; // a queue may retry without a limit
    const base = { ...queue, ...defaults, ...withoutUndefined(stored ?? {}), ...window };
    await this.#groups.declare({ ...withOptions(base, entry ?? {}), ...queue });
  }

  /**
   * Calls `onPort` before the first job can arrive. Errors: ENGINE_CLOSED, QUEUE_UNAVAILABLE, and those of
   * WorkerPort.join().
   */
  async join(queue: QueueDeclaration, owner: PortOwner, onPort: (port: WorkerPort) => void): Promise<void> {
    if (this.#isClosed) throw new MqttError('ENGINE_CLOSED', 'the broker is closed');
    if (!this.#exists(queue)) throw new MqttError('QUEUE_UNAVAILABLE', describeMissing(queue));
    const port = new WorkerPort(workerClientId(randomUUID()), owner, this.#deps);
    this.#ports.set(port, queue);
    onAbort(port.closed, () => this.#ports.delete(port));
    onPort(port);
    await port.join(`$share/${queue.group}/${queue.filter}`);
  }

  /** Returns the messages of the workers that outlive this instance. */
  close(): void {
    this.#isClosed = true;
    for (const port of this.#ports.keys())
      port.disconnect(ReasonCode.serverShuttingDown, 'broker', 'its broker has stopped');
  }

  /** A worker must not stay in an ordinary group. Its running jobs are deleted, or have moved to the new filter. */
  #leaveMissingQueues(): void {
    for (const [port, queue] of this.#ports)
      if (!this.#exists(queue)) port.disconnect(ReasonCode.success, 'orderly', describeMissing(queue));
  }

  #exists({ group, filter }: QueueDeclaration): boolean {
    return this.#groups.declaration(group)?.filter === filter;
  }
}

const describeMissing = ({ group, filter }: QueueDeclaration): string =>
  `there is no queue ${group} with the filter ${filter} (declare it, or close the worker)`;
