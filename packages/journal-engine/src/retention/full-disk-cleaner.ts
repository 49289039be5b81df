// Frees the space of trimmed and replaced records while appends are rejected. Retention and compaction would wait for
// segments to fill up or to grow old, and a full disk fills none.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { RETRY_LOG_LIMITS } from '../model/warning-rate-limit.js';
import type { OpenShardHandles, ShardHandle } from '../shard/open-shard-handles.js';
import type { ShardLog } from '../shard/shard-log.js';
import type { RetentionScheduler } from './retention-scheduler.js';
import type { SpaceReclaimer } from './space-reclaimer.js';

interface FullDiskCleanerDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly shards: OpenShardHandles;
  readonly rounds: RetentionScheduler['rounds'];
  readonly reclaimer: SpaceReclaimer;
}

/** The pause after a round, as a multiple of its duration. */
const PAUSE = { factor: 2, msMax: 30_000 } as const;

export class FullDiskCleaner {
  readonly #deps: FullDiskCleanerDeps;
  readonly #failures: RateLimitedLog;
  /** Each shard's log start and end when it was last cleaned. */
  readonly #cleanedAt = new WeakMap<ShardLog, string>();
  #notBeforeMs = Number.NEGATIVE_INFINITY;

  constructor(deps: FullDiskCleanerDeps) {
    this.#deps = deps;
    this.#failures = new RateLimitedLog(deps.clock, deps.logger, RETRY_LOG_LIMITS);
  }

  /** Starts a round in the background, unless one is running or has just ended. */
  request(): void {
    const { clock, rounds, shards } = this.#deps;
    if (rounds.isStopped || clock.now() < this.#notBeforeMs) return;
    this.#notBeforeMs = Number.POSITIVE_INFINITY;
    void rounds.runOnce(async () => {
      const beganMs = clock.now();
      for (const handle of [...shards.all()])
        if (!rounds.isStopped && shards.handleOf(handle.log) === handle) await this.#clean(handle);
      this.#notBeforeMs = clock.now() + Math.min(PAUSE.msMax, PAUSE.factor * (clock.now() - beganMs));
    });
  }

  async #clean(handle: ShardHandle): Promise<void> {
    const { log } = handle;
    const position = `${log.logStart}-${log.committedEnd}`;
    if (this.#cleanedAt.get(log) === position) return;
    try {
      if ((await this.#deps.reclaimer.freeDeleted(handle)) === 'done') this.#cleanedAt.set(log, position);
    } catch (error) {
      this.#failures.log({ shard: log.id }, `deleted records could not be freed yet: ${errorMessage(error)}`);
    }
  }
}
