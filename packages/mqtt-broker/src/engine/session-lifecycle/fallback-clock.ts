// Substitutes a plausible time while the system clock is not set. A machine without a real-time clock boots in 1970, or
// at its firmware date, until NTP sets the clock. Data with such a time would seem older than stored data, and would
// expire if the clock is set during a restart. Until then, the broker counts time from the latest stored timestamp.
//
//   - A clock before 2026 counts as unset.
//   - A clock also counts as unset if it is between one day and ten years behind the latest stored timestamp. This is a
//     guess: the clock may be correct, and an earlier clock may have been ahead. A wrong guess in either direction
//     expires sessions early once. An unset clock is more likely, because a machine without a battery can lose its time
//     on every power failure. A clock that runs days ahead is rare. In that rare case, stored timestamps stay ahead
//     across restarts but still measure age correctly.
//   - Tokens and bans are dated by other machines, so they use the system clock unless it is before 2026.
//   - In a cluster only the first rule applies, because stored timestamps may come from a machine whose clock is ahead.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { type Clock, rebased } from '@robustmq/stdx/clock';
import { CLOCK_SET_FROM_MS } from '@robustmq/stdx/clock-steps';
import type { Logger } from '@robustmq/stdx/logger';
import type { Offset, ShardStorage } from '@robustmq/storage-adapter';
import { SessionStore } from '../../sessions/state/session-store.js';

const DAY_MS = 86_400_000;
/** A clock that was set for the wrong time zone is behind by less than this. */
const BEHIND_MS_MIN = DAY_MS;
/** No firmware is older than this. A larger gap means that a faulty clock was ahead, for example in 2036 or 2099. */
const BEHIND_MS_MAX = 3653 * DAY_MS;

export interface PlausibleClockDeps {
  readonly storage: ShardStorage;
  /** The metadata service that stores the sessions. */
  readonly meta: MetaClient;
  readonly tenant: string;
  readonly logger: Logger;
  readonly timestampSource: 'this machine' | 'several machines';
}

export interface PlausibleClocks {
  /** The clock for stored data. */
  readonly stored: Clock;
  /** The clock for tokens, bans and replays by time. */
  readonly access: Clock;
}

/** Returns clocks that substitute a plausible time while the system clock is unset. Errors: StorageError, MetaError. */
export async function plausibleClocks(clock: Clock, deps: PlausibleClockDeps): Promise<PlausibleClocks> {
  const { logger, timestampSource } = deps;
  const startMs = clock.wallTime();
  if (timestampSource === 'several machines' && startMs >= CLOCK_SET_FROM_MS) return { stored: clock, access: clock };
  const fromMs = Math.max(CLOCK_SET_FROM_MS, ...(await newestTimestamps(clock, deps)).map((ms) => rebased(clock, ms)));
  const isSet = (ms: number, fallbackMs: number) =>
    ms >= CLOCK_SET_FROM_MS && (timestampSource === 'several machines' || !isFirmwareDefault(fallbackMs - ms));
  if (isSet(startMs, fromMs)) return { stored: clock, access: clock };
  logger.warn(
    { clock: new Date(startMs).toISOString(), goesOnFrom: new Date(fromMs).toISOString() },
    'the system clock is not set, or the latest data was written with a clock that was ahead: time continues from the latest stored timestamp until the clock catches up. Session and message expiry depend on it: set the clock with NTP before startup',
  );
  const going = { clock, fromMs, sinceMs: clock.now() };
  const substitute = fallbackClock(going, isSet);
  clock.steps?.follow(substitute);
  return { stored: substitute, access: fallbackClock(going, (ms) => ms >= CLOCK_SET_FROM_MS) };
}

/** Returns the newest timestamps of the shards and of the sessions, or 0. Errors: StorageError, MetaError. */
export function newestTimestamps(
  clock: Clock,
  { storage, meta, tenant, logger }: Omit<PlausibleClockDeps, 'timestampSource'>,
): Promise<number[]> {
  return Promise.all([
    timeOfNewest(storage, `mqtt/${tenant}/`),
    new SessionStore(meta, tenant, { clock, logger }).lastTime(),
  ]);
}

function isFirmwareDefault(behindMs: number): boolean {
  return behindMs > BEHIND_MS_MIN && behindMs < BEHIND_MS_MAX;
}

/** Returns a clock that reports the system time if that is set, and otherwise `fromMs` plus the elapsed time. */
function fallbackClock(
  { clock, fromMs, sinceMs }: { readonly clock: Clock; readonly fromMs: number; readonly sinceMs: number },
  isSet: (ms: number, fallbackMs: number) => boolean,
): Clock {
  return {
    now: () => clock.now(),
    wallTime: () => {
      const ms = clock.wallTime();
      const fallbackMs = Math.floor(fromMs + clock.now() - sinceMs);
      return isSet(ms, fallbackMs) ? ms : fallbackMs;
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
