// Keeps a worker in its queue. Each time that it loses its session, it aborts its handlers and joins with a new one.

import type { Clock } from '@robustmq/stdx/clock';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { onAbort } from '@robustmq/stdx/on-abort';
import { waitAtMost } from '@robustmq/stdx/pause';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { retry, retryUntilAborted } from '@robustmq/stdx/retry';
import { MqttError } from '../protocol/errors.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { QueueDeclaration } from '../routing/share-group-policy.js';
import { JobRunner } from './job-runner.js';
import type { WorkerHost } from './worker-host.js';
import type { Job, WorkerPort } from './worker-port.js';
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

interface WorkerSpec {
  readonly queue: QueueDeclaration;
  readonly handler: WorkHandler;
  readonly concurrency: number;
}

export class Worker {
  readonly #spec: WorkerSpec;
  readonly #deps: WorkerDeps;
  readonly #log: RateLimitedLog;
  readonly #closing = new AbortController();
  #session: { readonly port: WorkerPort; readonly runner: JobRunner; readonly ended: Promise<void> } | undefined;

  constructor(spec: WorkerSpec, deps: WorkerDeps) {
    this.#spec = spec;
    this.#deps = deps;
    this.#log = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn' });
  }

  async start(): Promise<void> {
    const { clock, withHost } = this.#deps;
    const { queue, concurrency } = this.#spec;
    await retry(() => withHost((host) => host.declare(queue, concurrency)).then(() => this.#join()), {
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
    if (this.#session === undefined) return;
    const { port, runner, ended } = this.#session;
    port.leave();
    if (timeoutMs > 0) await waitAtMost(this.#deps.clock, timeoutMs, Promise.race([runner.idle(), ended]));
    port.disconnect(ReasonCode.success, 'orderly', 'it was closed');
    await ended;
  }

  /** Does not declare the queue again, which would undo later changes. */
  async #stayJoined(): Promise<void> {
    const { signal } = this.#closing;
    const onRetry = (error: unknown) =>
      this.#log.log({ queue: this.#spec.queue.group }, `${errorMessage(error)}; the worker joins again when it can`);
    for (await this.#session?.ended; !signal.aborted; await this.#session?.ended) {
      onRetry(this.#session?.port.closed.reason);
      await retryUntilAborted(() => this.#join(), { clock: this.#deps.clock, signal, delays: RETRY_MS, onRetry });
    }
  }

  async #join(): Promise<void> {
    const { clock, withHost } = this.#deps;
    const { queue, handler, concurrency } = this.#spec;
    const onFailure = ({ message, attempt }: Job, err: unknown) =>
      this.#log.log(
        { queue: queue.group, topic: message.topicName, attempt, err },
        message.qos === 0 ? 'a handler failed, and its QoS 0 message is not retried' : 'a handler failed',
      );
    const runner = new JobRunner(concurrency, { clock, handler, onFailure });
    const onPort = (port: WorkerPort): void => {
      const closed = new Promise<void>((resolve) => onAbort(port.closed, resolve));
      this.#session = { port, runner, ended: closed.then(() => runner.abort(port.closed.reason)) };
    };
    try {
      await withHost(async (host) => {
        this.#closing.signal.throwIfAborted();
        await host.join(queue, runner, onPort);
      });
    } catch (error) {
      this.#session?.port.disconnect(ReasonCode.unspecifiedError, 'broker', errorMessage(error));
      throw error;
    }
  }
}
