// The memory for the jobs that workers of work() run at once. Each worker may always hold as much as a client's queue,
// so that the large jobs of one queue cannot stop the others.

import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { TightCopier } from '../../sessions/delivery/tight-copier.js';

interface JobMemoryDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly copier: TightCopier;
  readonly options: { readonly queuedBytesMax: number; readonly queuedNodeBytesMax: number };
}

export const SHORT_OF_JOB_MEMORY =
  'the running jobs fill their quarter of queuedNodeBytesMax (mqtt.limits.max_node_queued_size): raise it, or publish smaller jobs';

export class JobMemory {
  /** Called when workers that were refused may be admitted. */
  onAvailable = (): void => {};
  readonly #deps: JobMemoryDeps;
  readonly #log: RateLimitedLog;
  #bytes = 0;

  constructor(deps: JobMemoryDeps) {
    this.#deps = deps;
    this.#log = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn', linesMax: 1, windowMs: 60_000 });
  }

  get copier(): TightCopier {
    return this.#deps.copier;
  }

  /** A handler gets a copy of its job, so the jobs then take half of the node's limit. */
  get isFull(): boolean {
    return this.#bytes >= this.#deps.options.queuedNodeBytesMax / 4;
  }

  /** Returns whether a worker with a free slot may take another job, and logs a refusal. */
  admits(workerBytes: number): boolean {
    if (workerBytes <= this.#deps.options.queuedBytesMax || !this.isFull) return true;
    this.#log.log(
      { bytes: this.#bytes },
      `a worker runs fewer jobs than its concurrency, because ${SHORT_OF_JOB_MEMORY}`,
    );
    return false;
  }

  hold(bytes: number): void {
    this.#bytes += bytes;
  }

  release(bytes: number): void {
    const wasFull = this.isFull;
    this.#bytes -= bytes;
    if (wasFull && !this.isFull) this.#deps.clock.setImmediate(this.onAvailable);
  }
}
