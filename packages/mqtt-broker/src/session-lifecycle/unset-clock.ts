// A machine that keeps no time while it is off begins in 1970, or on the date of its firmware, until NTP has set its
// clock. What is kept by such a time would be months or years old a moment later: sessions, messages and delays would
// be over. So time goes on from what was stored last, until the clock is set.
//
//   - A clock before 2026 is not set.
//   - Nor is one that is between a day and ten years behind what was stored last. It may as well be right, after one
//     that was ahead. Either mistake ends sessions early, once. But a machine without a battery makes the first one
//     possible with every power failure, and a clock that is days ahead and is set back is an accident. What comes of
//     it: the time of what is stored stays ahead, also after the next start, and is as good for saying how old it is.
//   - Tokens and bans are dated elsewhere: they go by the clock of the machine, unless that is before 2026.
//   - In a cluster only the first rule counts: what is stored may have the time of a machine whose clock is ahead.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { Offset, ShardStorage } from '@robustmq/storage-adapter';
import { SessionStore } from '../session/session-store.js';

/** No clock that is set says less: there was no version before. */
const SET_FROM_MS = Date.UTC(2026, 0, 1);
const DAY_MS = 86_400_000;
/** A clock that had the hour of another time zone is behind by less than this. */
const BEHIND_MS_MIN = DAY_MS;
/** No firmware is older. A clock that fails may be ahead by more: it began in 2036, or in 2099. */
const BEHIND_MS_MAX = 3653 * DAY_MS;

export interface PlausibleClockDeps {
  readonly storage: ShardStorage;
  /** The metadata that have the sessions. */
  readonly meta: MetaClient;
  readonly tenant: string;
  readonly logger: Logger;
  readonly datedBy: 'this machine' | 'several machines';
}

export interface PlausibleClocks {
  /** The clock for stored data. */
  readonly stored: Clock;
  /** The clock for tokens and bans. */
  readonly access: Clock;
}

/** Errors: StorageError, MetaError. */
export async function plausibleClocks(clock: Clock, deps: PlausibleClockDeps): Promise<PlausibleClocks> {
  const { storage, meta, tenant, logger, datedBy } = deps;
  const startMs = clock.wallTime();
  if (datedBy === 'several machines' && startMs >= SET_FROM_MS) return { stored: clock, access: clock };
  const sessions = new SessionStore(meta, tenant, { clock, logger });
  const stored = [timeOfNewest(storage, `mqtt/${tenant}/`), sessions.lastTime()];
  const fromMs = Math.max(SET_FROM_MS, ...(await Promise.all(stored)));
  const isSet = (ms: number, goesOnMs: number) =>
    ms >= SET_FROM_MS && (datedBy === 'several machines' || !isOfFirmware(goesOnMs - ms));
  if (isSet(startMs, fromMs)) return { stored: clock, access: clock };
  logger.warn(
    { clock: new Date(startMs).toISOString(), goesOnFrom: new Date(fromMs).toISOString() },
    'the clock of this machine is not set, or one that was ahead has dated what was stored last: time goes on from there until the clock says so, too. Sessions and messages expire by it: have NTP set it before the start',
  );
  const going = { clock, fromMs, sinceMs: clock.now() };
  return { stored: goingOn(going, isSet), access: goingOn(going, (ms) => ms >= SET_FROM_MS) };
}

function isOfFirmware(behindMs: number): boolean {
  return behindMs > BEHIND_MS_MIN && behindMs < BEHIND_MS_MAX;
}

/** The clock while it is set, and the time that has passed since `fromMs` while it is not. */
function goingOn(
  { clock, fromMs, sinceMs }: { readonly clock: Clock; readonly fromMs: number; readonly sinceMs: number },
  isSet: (ms: number, goesOnMs: number) => boolean,
): Clock {
  return {
    now: () => clock.now(),
    wallTime: () => {
      const ms = clock.wallTime();
      const goesOnMs = Math.floor(fromMs + clock.now() - sinceMs);
      return isSet(ms, goesOnMs) ? ms : goesOnMs;
    },
    setTimer: (delayMs, fire) => clock.setTimer(delayMs, fire),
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
  const found = await Promise.allSettled(times); // who needs a shard that cannot be read says so
  return Math.max(0, ...found.map((time) => (time.status === 'fulfilled' ? time.value : 0)));
}
