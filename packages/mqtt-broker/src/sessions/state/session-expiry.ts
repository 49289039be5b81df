// When an offline session expires. The interval that its client asked for is calendar time, and the server's maximum
// is uptime. After a long gap between runs, the clock may be ahead, so a session that was due in or after the gap
// waits for the grace.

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
  const upMs = Math.min(offlineMs, uptime.since(offlineSinceMs));
  const leftMs = Math.min(requestedExpirySeconds * 1000 - offlineMs, expirySeconds * 1000 - upMs);
  const { graceLeftMs } = uptime;
  if (graceLeftMs === 0) return leftMs;
  const spansGap = offlineMs - upMs > STARTUP_GRACE.gapMs;
  const wasDueBeforeGap = expirySeconds * 1000 - upMs <= graceLeftMs - STARTUP_GRACE.durationMs;
  return spansGap && !wasDueBeforeGap ? Math.max(leftMs, graceLeftMs) : leftMs;
}
