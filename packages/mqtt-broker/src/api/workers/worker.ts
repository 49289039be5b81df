// Keeps a worker in its queue. Each time that it loses its membership, it aborts its handlers and joins again.

import type { Clock } from '@robustmq/stdx/clock';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import { lastFailureOf } from '@robustmq/stdx/internal/unknown-outcome';
import type { Logger } from '@robustmq/stdx/logger';
import { waitAtMost } from '@robustmq/stdx/pause';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { type RetryOptions, retry, retryUntilAborted } from '@robustmq/stdx/retry';
import { MqttError } from '../../protocol/errors.js';
import { idempotencyKeyOf } from '../../protocol/idempotency-key.js';
import { type Job, JobRunner } from './job-runner.js';
import type { WorkerQueue } from './worker-host.js';
import type { WorkContext, WorkHandler } from './worker-types.js';

const RETRY_MS = 500;
/** Outlasts an election or the start of a peer. */
const START_TIMEOUT_MS = 30_000;

export interface QueueName {
  readonly group: string;
  readonly filter: string;
}

/** One period in which a worker takes jobs. */
export interface Membership {
  /** Resolves with the reason once the handlers are aborted and their jobs returned. */
  readonly ended: Promise<MqttError>;
  /** Takes no more jobs. */
  leave(): void;
  evict(cause: 'orderly' | 'broker', text: string): void;
}

/** Where the queues are: in a broker of this process, or on a server. */
export interface QueueHost {
  declare(queue: WorkerQueue): Promise<void>;
  /** Calls `onCreated` before it returns, unless it rejects at once. Each worker has its own `queue` object. */
  join(queue: QueueName, runner: JobRunner, onCreated: (membership: Membership) => void): Promise<void>;
}

export interface WorkerDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Runs `act` on the broker instance that serves. */
  readonly withHost: (act: (host: QueueHost) => Promise<void>) => Promise<void>;
  /** Creates the delays between the attempts to join. Default: a constant. */
  readonly delays?: () => RetryOptions['delays'];
  /** How long aborted handlers delay the next membership, which could get their jobs again. Default: not at all. */
  readonly abortedMsMax?: number;
}

interface WorkerSpec extends WorkerQueue {
  readonly handler: WorkHandler<Required<WorkContext>>;
}

export class Worker {
  readonly #spec: WorkerSpec;
  readonly #queue: QueueName;
  readonly #deps: WorkerDeps;
  readonly #log: RateLimitedLog;
  readonly #closing = new AbortController();
  #membership: { readonly consumer: Membership; readonly runner: JobRunner } | undefined;

  constructor(spec: WorkerSpec, deps: WorkerDeps) {
    this.#spec = spec;
    this.#queue = { group: spec.queue.group, filter: spec.queue.filter };
    this.#deps = deps;
    this.#log = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn' });
  }

  async start(): Promise<void> {
    const { clock, withHost } = this.#deps;
    await retry(() => withHost((host) => host.declare(this.#spec)).then(() => this.#join()), {
      clock,
      signal: this.#closing.signal,
      delays: this.#deps.delays?.() ?? RETRY_MS,
      deadlineMs: clock.now() + START_TIMEOUT_MS,
      isRetryable: (error) =>
        error instanceof CodedError && lastFailureOf(error).next !== 'never' && error.code !== 'QUOTA_EXCEEDED',
    });
    void this.#stayJoined();
  }

  async close(timeoutMs: number): Promise<void> {
    this.#closing.abort(new MqttError('ENGINE_CLOSED', 'close() was called before the worker had started'));
    if (this.#membership === undefined) return;
    const { consumer, runner } = this.#membership;
    consumer.leave();
    if (timeoutMs > 0) await waitAtMost(this.#deps.clock, timeoutMs, runner.idle());
    consumer.evict('orderly', 'it was closed');
    await consumer.ended;
  }

  /** Does not declare the queue again, which would undo later changes. */
  async #stayJoined(): Promise<void> {
    const { signal } = this.#closing;
    const onRetry = (error: unknown) =>
      this.#log.log({ queue: this.#spec.queue.group }, `${errorMessage(error)}; the worker joins again when it can`);
    for (;;) {
      const reason = await this.#membership?.consumer.ended;
      if (signal.aborted) return;
      onRetry(reason);
      const delays = this.#deps.delays?.() ?? RETRY_MS;
      await retryUntilAborted(() => this.#join(), { clock: this.#deps.clock, signal, delays, onRetry });
    }
  }

  async #join(): Promise<void> {
    const { clock, withHost, abortedMsMax } = this.#deps;
    const { queue, handler, concurrency } = this.#spec;
    const onFailure = ({ message, id: jobId, attempt }: Job, err: unknown) => {
      const idempotencyKey = idempotencyKeyOf(message.properties);
      this.#log.log(
        {
          queue: queue.group,
          topic: message.topicName,
          jobId,
          ...(idempotencyKey && { idempotencyKey }),
          attempt,
          err,
        },
        message.qos === 0 ? 'a handler failed, and its QoS 0 message is not retried' : 'a handler failed',
      );
    };
    if (abortedMsMax !== undefined) await this.#membership?.runner.awaitAborted(abortedMsMax, this.#closing.signal);
    const runner = new JobRunner(concurrency, { clock, handler, onFailure });
    const onCreated = (consumer: Membership): void => {
      this.#membership = { consumer, runner };
    };
    try {
      await withHost(async (host) => {
        this.#closing.signal.throwIfAborted();
        await host.join(this.#queue, runner, onCreated);
      });
    } catch (error) {
      this.#membership?.consumer.evict('broker', errorMessage(error));
      this.#closing.signal.throwIfAborted();
      throw error;
    }
  }
}
