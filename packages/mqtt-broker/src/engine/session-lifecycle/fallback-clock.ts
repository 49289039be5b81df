// Substitutes a plausible time while the system clock is not set. A machine without a real-time clock boots in 1970
// until NTP sets the clock. Tokens and certificates would be judged by that time, and messages would carry it. Until
// then, the broker counts on from the last time that it knows.
//
// Only a clock before 2026 is unset. A later one is believed even if it is far behind the stored data, because the
// earlier clock may have been the wrong one. The difference is a step, and ages nothing (stdx/src/clock-restart.ts).

import type { MetaClient } from '@robustmq/meta-raft/client';
import { type Clock, rebased } from '@robustmq/stdx/clock';
import { CLOCK_SET_FROM_MS, originOf, STARTUP_GRACE } from '@robustmq/stdx/clock-steps';
import type { Logger } from '@robustmq/stdx/logger';
import type { Offset, ShardStorage } from '@robustmq/storage-adapter';
import { SessionStore } from '../../sessions/state/session-store.js';

export interface PlausibleClockDeps {
  readonly storage: ShardStorage;
  /** The metadata service that stores the sessions. */
  readonly meta: MetaClient;
  readonly tenant: string;
  readonly logger: Logger;
}

/** Returns a clock that substitutes a plausible time while the system clock is unset. Errors: StorageError, MetaError. */
export async function plausibleClock(clock: Clock, deps: PlausibleClockDeps): Promise<Clock> {
  if (clock.wallTime() >= CLOCK_SET_FROM_MS) return clock;
  const fromMs = Math.max(CLOCK_SET_FROM_MS, lastKnownTime(clock, await newestTimestamps(clock, deps)));
  deps.logger.warn(
    { clock: new Date(clock.wallTime()).toISOString(), goesOnFrom: new Date(fromMs).toISOString() },
    'the system clock is not set: time continues from the last known time until it is. Set the clock with NTP',
  );
  const substitute = fallbackClock(clock, fromMs);
  clock.steps?.follow(substitute);
  return substitute;
}

/** The last stored reading counts, and a timestamp of the minutes after it. A later one may be from a wrong clock. */
function lastKnownTime(clock: Clock, timestamps: readonly number[]): number {
  const lost = clock.steps?.own.findLast(
    (step) => step.atMs < CLOCK_SET_FROM_MS && originOf(step) >= CLOCK_SET_FROM_MS,
  );
  if (lost === undefined) return Math.max(...timestamps);
  const lastMs = originOf(lost) + Math.max(0, clock.wallTime() - lost.atMs);
  const isLater = (ms: number) => ms <= lastMs + STARTUP_GRACE.gapMs && rebased(clock, ms) >= lost.atMs;
  return Math.max(lastMs, ...timestamps.filter(isLater));
}

/** Returns the newest timestamps of the shards and of the sessions, or 0. Errors: StorageError, MetaError. */
export function newestTimestamps(
  clock: Clock,
  { storage, meta, tenant, logger }: PlausibleClockDeps,
): Promise<number[]> {
  return Promise.all([
    timeOfNewest(storage, `mqtt/${tenant}/`),
    new SessionStore(meta, tenant, { clock, logger }).lastTime(),
  ]);
}

/** Returns a clock that reports the system time if that is set, and otherwise `fromMs` plus the elapsed time. */
function fallbackClock(clock: Clock, fromMs: number): Clock {
  const sinceMs = clock.now();
  return {
    now: () => clock.now(),
    wallTime: () => {
      const ms = clock.wallTime();
      return ms >= CLOCK_SET_FROM_MS ? ms : Math.floor(fromMs + clock.now() - sinceMs);
    },
    steps: clock.steps,
    keepAlive: clock.keepAlive,
    setTimer: (delayMs, fire, timing) => clock.setTimer(delayMs, fire, timing),
    setImmediate: (fire) => clock.setImmediate(fire),
  };
}

async function timeOfNewest(storage: ShardStorage, prefix: string): Promise<number> {
  const times = (await storage.listShards(prefix)).map(async (shard) => {
    const { logStart, end } = await storage.describeShard(shard);
    if (end === logStart) return 0;
    const newest = (end - 1) as Offset; // above logStart
    const { records } = await storage.read(shard, { from: newest, maxRecords: 1, maxBytes: 1 });
    return records[0]?.timestampMs ?? 0;
  });
  const found = await Promise.allSettled(times); // the users of an unreadable shard report the error
  return Math.max(0, ...found.map((time) => (time.status === 'fulfilled' ? time.value : 0)));
}
