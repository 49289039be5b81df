import { type Clock, keepProcessAlive, type Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { EndListeners } from '../contract/log-end-listeners.js';
import type { ShardId } from '../contract/record.js';
import type { EndListener } from '../contract/shard-storage.js';
import type { ExternalEngine } from './backend-interface.js';

interface EndPollerDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly pollIntervalMs: number;
  /** Called with each polled log end, before the listeners are notified. */
  readonly onPolled: (shard: ShardId, end: number) => void;
}

/** Polls the backend for the log ends of shards with listeners, because other processes may append to them. */
export class LogEndPoller {
  readonly #engine: ExternalEngine;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #pollIntervalMs: number;
  readonly #onPolled: EndPollerDeps['onPolled'];
  readonly #listeners = new EndListeners();
  /** The shards that were deleted since the last poll began. Its response may have their old log ends. */
  readonly #deleted = new Set<ShardId>();
  #timer: Timer | undefined;
  /** Set while there are listeners, because the backend may have no open connection between two polls. */
  #releaseProcess: (() => void) | undefined;
  #polling: Promise<void> = Promise.resolve();
  #isStopped = false;

  constructor(engine: ExternalEngine, deps: EndPollerDeps) {
    this.#engine = engine;
    this.#clock = deps.clock;
    this.#logger = deps.logger;
    this.#pollIntervalMs = deps.pollIntervalMs;
    this.#onPolled = deps.onPolled;
  }

  listen(shard: ShardId, listener: EndListener): () => void {
    const stop = this.#listeners.listen(shard, listener);
    this.#schedule();
    if (!this.#isStopped) this.#releaseProcess ??= keepProcessAlive(this.#clock);
    return () => {
      stop();
      if (this.#listeners.shards.length > 0) return;
      this.#releaseProcess?.();
      this.#releaseProcess = undefined;
    };
  }

  /** Reports a log end that is known from a local append. */
  advance(shard: ShardId, end: number): void {
    this.#listeners.advance(shard, end);
  }

  /** Forgets the log end of a deleted shard. */
  reset(shard: ShardId): void {
    this.#listeners.reset(shard);
    if (this.#timer) this.#deleted.add(shard);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#releaseProcess?.();
    await this.#polling;
  }

  #schedule(): void {
    if (this.#timer || this.#isStopped) return;
    this.#timer = this.#clock.setTimer(this.#pollIntervalMs, () => {
      this.#polling = this.#poll().finally(() => {
        this.#timer = undefined;
        if (this.#listeners.shards.length > 0) this.#schedule();
      });
    });
  }

  async #poll(): Promise<void> {
    const { shards } = this.#listeners;
    this.#deleted.clear();
    try {
      const ends = await this.#engine.endsOf(shards);
      if (this.#isStopped) return;
      for (const [i, shard] of shards.entries()) {
        const now = ends[i];
        if (this.#deleted.has(shard)) continue;
        if (now === undefined) {
          this.reset(shard);
          continue;
        }
        this.#onPolled(shard, now);
        // The first poll may report a log end that the listener already knows. That is better than missing earlier
        // records.
        this.#listeners.advance(shard, now);
      }
    } catch (error) {
      this.#logger.debug({ engine: this.#engine.name }, `polling log ends failed: ${errorMessage(error)}`);
    }
  }
}
