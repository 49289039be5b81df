// Commits a consumer's position in the background. One commit is in flight at a time, so that commits keep their
// order, and a fast consumer does not wait for a disk sync after each record.

import type { ConsumerRetries } from './consumer-retries.js';
import type { Offset } from './record.js';

export class OffsetCommitter {
  readonly #commit: (offset: Offset) => Promise<void>;
  readonly #retries: ConsumerRetries | undefined;
  readonly #failure = new AbortController();
  #pending: Offset | undefined;
  #running: Promise<void> | undefined;

  constructor(commit: (offset: Offset) => Promise<void>, retries: ConsumerRetries | undefined) {
    this.#commit = commit;
    this.#retries = retries;
  }

  /** Aborts when a commit has failed with an error that is not retried. */
  get failed(): AbortSignal {
    return this.#failure.signal;
  }

  advance(offset: Offset): void {
    if (this.failed.aborted) return;
    this.#pending = offset;
    this.#running ??= this.#run();
  }

  /** Resolves when no commit is left to attempt. Never rejects. */
  async settled(): Promise<void> {
    await this.#running;
  }

  async #run(): Promise<void> {
    const retries = this.#retries;
    for (let isRetry = false; this.#pending !== undefined && !this.failed.aborted; ) {
      const offset = this.#pending;
      const isLastAttempt = retries?.isStopped;
      this.#pending = undefined;
      try {
        if (isRetry) await retries?.assertSameShard();
        await this.#commit(offset);
        isRetry = false;
      } catch (error) {
        isRetry = true;
        if (!(await retries?.waitAfter(error))) this.#failure.abort(error);
        else if (!isLastAttempt) this.#pending ??= offset;
      }
    }
    this.#running = undefined;
  }
}
