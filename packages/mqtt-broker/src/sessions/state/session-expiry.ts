// When an offline session expires. The interval that its client asked for is calendar time, and the server's maximum
// is uptime.

import { STARTUP_GRACE } from '@robustmq/stdx/clock-steps';
import { SESSION_NEVER_EXPIRES } from '../../protocol/packets.js';
import type { Uptime } from '../../storage/uptime/uptime.js';
import type { SessionRecord } from './session-record.js';

export interface SessionExpiryDeps {
  readonly uptime: Pick<Uptime, 'since' | 'graceLeftMs'>;
  readonly sessionExpirySecondsMax: number;
}

/** Returns the milliseconds until a session expires whose client has been offline for `offlineMs` of calendar time. */
export function remainingMs(
  session: Pick<SessionRecord, 'expirySeconds' | 'requestedExpirySeconds' | 'offlineSinceMs'>,
  offlineMs: number,
  { uptime, sessionExpirySecondsMax }: SessionExpiryDeps,
): number {
  const { expirySeconds, offlineSinceMs } = session;
  if (expirySeconds === SESSION_NEVER_EXPIRES) return Number.POSITIVE_INFINITY;
  if (expirySeconds === 0 || offlineMs <= 0 || offlineSinceMs === undefined) return expirySeconds * 1000 - offlineMs;
  // If the request is unknown, a session at the maximum is assumed to have asked for more.
  const { requestedExpirySeconds = expirySeconds < sessionExpirySecondsMax ? expirySeconds : SESSION_NEVER_EXPIRES } =
    session;
  const grantedLeftMs = expirySeconds * 1000 - Math.min(offlineMs, uptime.since(offlineSinceMs));
  const { graceLeftMs } = uptime;
  const wasDueBeforeGrace = grantedLeftMs <= graceLeftMs - STARTUP_GRACE.durationMs;
  return Math.min(
    requestedExpirySeconds * 1000 - offlineMs,
    wasDueBeforeGrace ? 0 : Math.max(grantedLeftMs, graceLeftMs),
  );
}
