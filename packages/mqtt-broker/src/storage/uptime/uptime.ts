// Counts and stores the uptime, by which the server's own limits on sessions and queues are measured.
//
// Each broker continues the history that it finds at startup, and overwrites it with its own copy. Every copy counts
// only time in which some broker ran, so the writes need no coordination. A crash loses the uptime since the last write.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { RUN_SAVE_INTERVAL_MS, STARTUP_GRACE, STEP_MS_MIN } from '@robustmq/stdx/clock-steps';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { waitAtMost } from '@robustmq/stdx/pause';
import { addRun, decodeHistory, lastWallTime, type UptimeHistory, uptimeSince } from './uptime-history.js';

const SAVE_WAIT_MS = 1_000;

interface UptimeDeps {
  readonly meta: MetaClient;
  readonly tenant: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

const keyOf = (tenant: string): string => `mqtt/${tenant}/uptime`;

export class Uptime {
  readonly #deps: UptimeDeps;
  readonly #history: UptimeHistory;
  /** The uptime at which the monotonic clock reads 0. */
  readonly #originMs: number;
  readonly #startedBehind: boolean;
  #timer: Timer | undefined;
  #stopFollowingClock: (() => void) | undefined;

  private constructor(deps: UptimeDeps, history: UptimeHistory) {
    this.#deps = deps;
    this.#history = history;
    this.#originMs = history.uptimeMs - Math.floor(deps.clock.now());
    const downSinceMs = lastWallTime(history);
    this.#startedBehind = deps.clock.wallTime() < downSinceMs - STARTUP_GRACE.gapMs;
    if (deps.clock.wallTime() - downSinceMs > STARTUP_GRACE.gapMs) {
      history.gap = [history.uptimeMs, downSinceMs];
      deps.logger.info(
        { since: new Date(downSinceMs).toISOString() },
        'no broker has run for over an hour, or the clock is ahead: that time does not count toward the limits on sessions and queues',
      );
    }
    addRun(history, Math.floor(deps.clock.wallTime()));
  }

  /** `estimate` returns a history for data that has none. Errors: MetaError, and those of `estimate`. */
  static async load(deps: UptimeDeps, estimate: () => Promise<UptimeHistory | undefined>): Promise<Uptime> {
    const entry = await deps.meta.get(keyOf(deps.tenant));
    const found = entry ? decodeHistory(entry.value) : await estimate();
    if (entry && !found) deps.logger.warn('the stored uptime is unreadable: sessions and queues age from now');
    const uptime = new Uptime(deps, found ?? { uptimeMs: 0, runs: [[0, Math.floor(deps.clock.wallTime())]], ends: {} });
    // After a crash, a second estimate would take the downtime, or the error of a clock, for uptime.
    if (!entry) await uptime.#save();
    return uptime;
  }

  /** Returns the history, continued up to now. */
  current(): UptimeHistory {
    const { clock } = this.#deps;
    const history = this.#history;
    const wallMs = Math.floor(clock.wallTime());
    history.uptimeMs = this.#originMs + Math.floor(clock.now());
    if (Math.abs(wallMs - lastWallTime(history)) >= STEP_MS_MIN) addRun(history, wallMs);
    return history;
  }

  /** Returns the uptime since the wall clock read `stampMs`. */
  since(stampMs: number): number {
    return uptimeSince(this.current(), stampMs);
  }

  /** How much longer age limits delete only what was due before the last long downtime. */
  get graceLeftMs(): number {
    const { gap, uptimeMs } = this.current();
    return gap ? Math.max(0, gap[0] + STARTUP_GRACE.durationMs - uptimeMs) : 0;
  }

  /** Returns whether a deletion that is due at this wall-clock time must wait, because the clock may be wrong. */
  defers(dueMs: number): boolean {
    return this.graceLeftMs > 0 && dueMs > (this.#history.gap?.[1] ?? dueMs);
  }

  /** A clock that was set back is stored at once. Otherwise, its old reading would hide a gap after a crash. */
  start(): void {
    if (this.#startedBehind) void this.#save();
    this.#stopFollowingClock = this.#deps.clock.steps?.onStep(({ byMs }) => byMs < 0 && void this.#save());
    this.#saveAfter(RUN_SAVE_INTERVAL_MS.min);
  }

  #saveAfter(intervalMs: number): void {
    const fire = () => {
      this.#saveAfter(Math.min(2 * intervalMs, RUN_SAVE_INTERVAL_MS.max));
      void this.#save();
    };
    this.#timer = this.#deps.clock.setTimer(intervalMs, fire, 'deferrable');
  }

  /** Stores nothing unless it was started, because a broker that fails to start serves nobody. */
  async close(): Promise<void> {
    if (this.#timer === undefined) return;
    this.#timer.cancel();
    this.#stopFollowingClock?.();
    await this.#save();
  }

  async #save(): Promise<void> {
    const { meta, tenant, clock, logger } = this.#deps;
    try {
      await waitAtMost(clock, SAVE_WAIT_MS, meta.put(keyOf(tenant), Buffer.from(JSON.stringify(this.current()))));
    } catch (error) {
      logger.debug({ error: errorMessage(error) }, 'the uptime could not be stored');
    }
  }
}
