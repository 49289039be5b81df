import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { waitAtMost } from '@robustmq/stdx/pause';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';

/**
 * Longer than the failover of a shard's writer. The wait is limited because storage may be unreachable from this broker
 * only, and that must not lock a client out.
 */
export const PENDING_WRITES_MS_MAX = 5_000;

/**
 * Tracks the pending writes of disconnected clients, including wills. Messages that such a client publishes on another
 * broker must be stored after these writes.
 */
export class PendingWrites {
  readonly #clock: Clock;
  readonly #failures: RateLimitedLog;
  /** By client id. `all` resolves when all writes of the client have succeeded or failed permanently. */
  readonly #pending = new Map<string, { readonly all: Promise<void>; readonly sinceMs: number }>();

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#failures = new RateLimitedLog(clock, logger, { level: 'warn' });
  }

  add(clientId: string, stored: Promise<unknown>): void {
    const before = this.#pending.get(clientId);
    const all = Promise.allSettled([before?.all, stored]).then(() => {
      if (this.#pending.get(clientId)?.all === all) this.#pending.delete(clientId);
    });
    this.#pending.set(clientId, { all, sinceMs: before?.sinceMs ?? this.#clock.now() });
  }

  /**
   * Resolves when the client has no pending writes, or on timeout. All reconnects during a storage outage share one
   * deadline.
   */
  async settled(clientId: string): Promise<void> {
    const left = this.#pending.get(clientId);
    if (left === undefined) return;
    const restMs = left.sinceMs + PENDING_WRITES_MS_MAX - this.#clock.now();
    if (restMs > 0 && (await waitAtMost(this.#clock, restMs, left.all)) === 'done') return;
    this.#failures.log(
      { clientId, waitedMs: PENDING_WRITES_MS_MAX },
      'a client moves to another node before its last messages are stored: they may be ordered after its next ones',
    );
  }
}
