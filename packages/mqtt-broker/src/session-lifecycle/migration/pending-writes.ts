import type { Clock } from '@robustmq/stdx/clock';
import { LimitedLog } from '@robustmq/stdx/limited-log';
import type { Logger } from '@robustmq/stdx/logger';
import { waitAtMost } from '@robustmq/stdx/pause';

/**
 * Longer than a shard takes to get another writer. A client is not kept away by storage that only this broker lacks.
 */
export const LEFT_BEHIND_MS_MAX = 5_000;

/**
 * Messages on their way to storage whose clients have left, wills included. What these clients publish at another
 * broker is to lie behind them.
 */
export class LeftBehind {
  readonly #clock: Clock;
  readonly #failures: LimitedLog;
  /** By client id. `all` resolves when everything of the client is stored, or never will be. */
  readonly #underWay = new Map<string, { readonly all: Promise<void>; readonly sinceMs: number }>();

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#failures = new LimitedLog(clock, logger, { level: 'warn' });
  }

  add(clientId: string, stored: Promise<unknown>): void {
    const before = this.#underWay.get(clientId);
    const all = Promise.allSettled([before?.all, stored]).then(() => {
      if (this.#underWay.get(clientId)?.all === all) this.#underWay.delete(clientId);
    });
    this.#underWay.set(clientId, { all, sinceMs: before?.sinceMs ?? this.#clock.now() });
  }

  /**
   * Resolves when nothing of the client is under way, or after a time limit: one for all visits of the client while
   * storage is away.
   */
  async settled(clientId: string): Promise<void> {
    const left = this.#underWay.get(clientId);
    if (left === undefined) return;
    const restMs = left.sinceMs + LEFT_BEHIND_MS_MAX - this.#clock.now();
    if (restMs > 0 && (await waitAtMost(this.#clock, restMs, left.all)) === 'done') return;
    this.#failures.say(
      { clientId, waitedMs: LEFT_BEHIND_MS_MAX },
      'a client goes to another node before its last messages are stored: they may come behind its next ones',
    );
  }
}
