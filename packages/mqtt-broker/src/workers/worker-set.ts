import { keepProcessAlive } from '@robustmq/stdx/clock';
import { UnknownOptions } from '@robustmq/stdx/unknown-options';
import { check, MqttError } from '../protocol/errors.js';
import { Worker, type WorkerDeps } from './worker.js';
import type { QueueWorker, WorkHandler, WorkOptions } from './worker-types.js';

const QUEUE_OPTIONS = ['strategy', 'deliveriesMax', 'retryDelayMs', 'ackTimeoutMs', 'inflightMax'] as const;
/** A broker's shutdown has further steps, and Fastify allows a closing hook ten seconds. */
const CLOSE_TIMEOUT_MS = { worker: 10_000, broker: 3000 };

/** @internal The workers that an application has started. */
export class WorkerSet {
  readonly #deps: WorkerDeps;
  readonly #workers = new Set<QueueWorker>();
  #isClosed = false;

  constructor(deps: WorkerDeps) {
    this.#deps = deps;
  }

  /** See Broker.work(). */
  async start(
    name: string,
    topicFilter: string,
    handler: WorkHandler,
    options: WorkOptions = {},
  ): Promise<QueueWorker> {
    const queue = { group: check.string('queue', name), filter: check.string('topicFilter', topicFilter) };
    check.function('handler', handler);
    check.object('options', options);
    const concurrency = check.integer('concurrency', options.concurrency ?? 1, { low: 1, high: 65_535 });
    const unknownOptions = new UnknownOptions(this.#deps.logger);
    unknownOptions.check('work()', options, ['concurrency', ...QUEUE_OPTIONS]);
    for (const option of QUEUE_OPTIONS) if (options[option] != null) Reflect.set(queue, option, options[option]);
    if (this.#isClosed) throw new MqttError('ENGINE_CLOSED', 'work() after close(): this broker is closed');

    const worker = new Worker({ queue, handler, concurrency }, this.#deps);
    const release = keepProcessAlive(this.#deps.clock);
    const handle: QueueWorker = {
      close: async (given) => {
        unknownOptions.check('close()', given, ['timeoutMs']);
        await worker.close(check.integer('timeoutMs', given?.timeoutMs ?? CLOSE_TIMEOUT_MS.worker));
        this.#workers.delete(handle);
        release();
      },
      [Symbol.asyncDispose]: () => handle.close(),
    };
    this.#workers.add(handle);
    await worker.start().catch(async (error: unknown) => {
      await handle.close({ timeoutMs: 0 });
      throw error;
    });
    return handle;
  }

  /** Returns undefined if there is no worker to wait for. Never rejects. */
  close(): Promise<unknown> | undefined {
    this.#isClosed = true;
    if (this.#workers.size === 0) return undefined;
    return Promise.all([...this.#workers].map((worker) => worker.close({ timeoutMs: CLOSE_TIMEOUT_MS.broker })));
  }
}
