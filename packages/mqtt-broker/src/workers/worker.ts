// Keeps a worker in its queue. Each time that it loses its membership, it aborts its handlers and joins again.

import type { Clock } from '@robustmq/stdx/clock';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { waitAtMost } from '@robustmq/stdx/pause';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { retry, retryUntilAborted } from '@robustmq/stdx/retry';
import { MqttError } from '../protocol/errors.js';
import { type Job, JobRunner } from './job-runner.js';
import type { WorkerConsumer } from './worker-consumer.js';
import type { WorkerHost, WorkerQueue } from './worker-host.js';
import type { WorkHandler } from './worker-types.js';

const RETRY_MS = 500;
/** Outlasts an election or the start of a peer. */
const START_TIMEOUT_MS = 30_000;

export interface WorkerDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Runs `act` on the broker instance that serves. */
  readonly withHost: (act: (host: WorkerHost) => Promise<void>) => Promise<void>;
}

interface WorkerSpec extends WorkerQueue {
  readonly handler: WorkHandler;
}

export class Worker {
  readonly #spec: WorkerSpec;
  readonly #deps: WorkerDeps;
  readonly #log: RateLimitedLog;
  readonly #closing = new AbortController();
  #membership: { readonly consumer: WorkerConsumer; readonly runner: JobRunner } | undefined;

  constructor(spec: WorkerSpec, deps: WorkerDeps) {
    this.#spec = spec;
    this.#deps = deps;
    this.#log = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn' });
  }

  async start(): Promise<void> {
    const { clock, withHost } = this.#deps;
    await retry(() => withHost((host) => host.declare(this.#spec)).then(() => this.#join()), {
      clock,
      signal: this.#closing.signal,
      delays: RETRY_MS,
      deadlineMs: clock.now() + START_TIMEOUT_MS,
      isRetryable: (error) => error instanceof CodedError && error.next !== 'never' && error.code !== 'QUOTA_EXCEEDED',
    });
    void this.#stayJoined();
  }

  async close(timeoutMs: number): Promise<void> {
    this.#closing.abort(new MqttError('ENGINE_CLOSED', 'the broker was closed before the worker had started'));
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
      await retryUntilAborted(() => this.#join(), { clock: this.#deps.clock, signal, delays: RETRY_MS, onRetry });
    }
  }

  async #join(): Promise<void> {
    const { clock, withHost } = this.#deps;
    const { queue, handler, concurrency } = this.#spec;
    const onFailure = ({ message, id: jobId, attempt }: Job, err: unknown) =>
      this.#log.log(
        { queue: queue.group, topic: message.topicName, jobId, attempt, err },
        message.qos === 0 ? 'a handler failed, and its QoS 0 message is not retried' : 'a handler failed',
      );
    const runner = new JobRunner(concurrency, { clock, handler, onFailure });
    const onCreated = (consumer: WorkerConsumer): void => {
      this.#membership = { consumer, runner };
    };
    try {
      await withHost(async (host) => {
        this.#closing.signal.throwIfAborted();
        await host.join({ group: queue.group, filter: queue.filter }, runner, onCreated);
      });
    } catch (error) {
      this.#membership?.consumer.evict('broker', errorMessage(error));
      throw error;
    }
  }
}
