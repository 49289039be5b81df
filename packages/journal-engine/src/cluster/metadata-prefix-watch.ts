// Watches a metadata prefix and reconnects after errors. Listeners also poll, so a missed event only causes a delay.

import type { MetaClient, WatchEvent } from '@robustmq/meta-raft/client';
import { Backoff } from '@robustmq/stdx/backoff';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { Prng } from '@robustmq/stdx/prng';

/** Backoff for restarting a broken watch. */
const RETRY = { firstMs: 100, longestMs: 5_000 };

export interface MetadataPrefixWatchDeps {
  readonly meta: MetaClient;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly changed: (events: readonly WatchEvent[]) => void;
}

export class MetadataPrefixWatch {
  readonly #prefix: string;
  readonly #deps: MetadataPrefixWatchDeps;
  readonly #backoff: Backoff;
  readonly #stopping = new AbortController();
  #pause: Timer | undefined;

  constructor(prefix: string, deps: MetadataPrefixWatchDeps) {
    this.#prefix = prefix;
    this.#deps = deps;
    this.#backoff = new Backoff(RETRY, deps.prng);
  }

  start(): void {
    void this.#follow().then(() => {
      if (this.#stopping.signal.aborted) return;
      this.#pause = this.#deps.clock.setTimer(this.#backoff.nextDelayMs(), () => this.start());
    });
  }

  stop(): void {
    this.#stopping.abort();
    this.#pause?.cancel();
  }

  /** Reads events until the watch ends or fails. */
  async #follow(): Promise<void> {
    const { meta, changed } = this.#deps;
    const { signal } = this.#stopping;
    try {
      for await (const { events } of meta.watch({ prefix: this.#prefix }, { signal })) {
        if (signal.aborted) return;
        this.#backoff.reset();
        changed(events);
      }
    } catch {
      // The metadata service is unavailable, or the watch fell too far behind.
    }
  }
}
