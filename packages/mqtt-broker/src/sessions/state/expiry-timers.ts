// Expires the sessions of offline clients.
//
// A timer per session would hold 400 bytes for as long as a week. A session therefore gets a timer only in its last
// hour, and all sessions are scanned hourly.

import { ageOf, type Clock, type Timer } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { forEachTimeSliced, TimeSlicedLoop } from '@robustmq/stdx/time-sliced-loop';
import { BoundedTasks } from '../../limits/bounded-tasks.js';
import { isLate, READING_MS } from '../../limits/process-pause-detection.js';
import type { Session } from './session.js';
import { remainingMs, type SessionExpiryDeps } from './session-expiry.js';

const LAST_MS = 3_600_000;

/** How far NTP may step back a clock that has drifted. */
const CLOCK_BACK_MS_MAX = 10_000;

export interface ExpiringSession {
  /** The expiry time on the monotonic clock. Set only while the session has no timer. */
  expiresAtMs: number | undefined;
  expiryTimer: Timer | undefined;
}

interface ExpiryTimerParts<Expiring> {
  readonly sessions: () => Iterable<Expiring>;
  /** May be called for a session whose client has reconnected. It must not reject. */
  readonly onDue: (session: Expiring) => Promise<void>;
  /** Computes the time to a session's expiry from its timestamp. Returns undefined unless it waits for that. */
  readonly remainingMs: (session: Expiring) => number | undefined;
}

export class ExpiryTimers<Expiring extends ExpiringSession> {
  readonly #clock: Clock;
  readonly #onDue: (session: Expiring) => Promise<void>;
  readonly #review: TimeSlicedLoop<Expiring>;
  readonly #stopFollowingClock: (() => void) | undefined;
  /** A fleet that went offline together expires together. */
  readonly #expiries: BoundedTasks<Expiring>;
  #nextReview: Timer | undefined;
  #state: 'open' | 'closed' = 'open';

  constructor(clock: Clock, parts: ExpiryTimerParts<Expiring>) {
    this.#clock = clock;
    this.#onDue = parts.onDue;
    this.#expiries = new BoundedTasks(clock);
    this.#review = new TimeSlicedLoop(clock, { items: parts.sessions, visit: (session) => this.#arm(session) });
    // An expiry that was computed with a wrong clock is too early.
    const recompute = (session: Expiring) => {
      const isSet = session.expiresAtMs !== undefined || session.expiryTimer !== undefined;
      const leftMs = isSet && this.#state === 'open' ? parts.remainingMs(session) : undefined;
      if (leftMs !== undefined && leftMs > 0) this.set(session, leftMs);
    };
    const correction = new TimeSlicedLoop(clock, { items: parts.sessions, visit: recompute });
    this.#stopFollowingClock = clock.steps?.onChange(() => correction.begin());
  }

  /** Sets or replaces a session's expiry. `leftMs` is Infinity for a session that never expires. */
  set(session: Expiring, leftMs: number): void {
    this.cancel(session);
    if (leftMs === Number.POSITIVE_INFINITY || this.#state === 'closed') return;
    // Round up, because V8 stores a small integer without a heap allocation. In milliseconds, that covers 24 days.
    session.expiresAtMs = Math.ceil(this.#clock.now() + leftMs);
    this.#arm(session);
    this.#nextReview ??= this.#clock.setTimer(LAST_MS, () => this.#scanAll());
  }

  cancel(session: Expiring): void {
    session.expiryTimer?.cancel();
    session.expiryTimer = undefined;
    this.#expiries.withdraw(session);
    session.expiresAtMs = undefined;
  }

  /** Stops setting timers. The caller must cancel the existing session timers. */
  close(): void {
    this.#state = 'closed';
    this.#nextReview?.cancel();
    this.#stopFollowingClock?.();
  }

  #scanAll(): void {
    this.#nextReview = this.#clock.setTimer(LAST_MS, () => this.#scanAll());
    this.#review.begin();
  }

  #arm(session: Expiring): void {
    if (session.expiresAtMs === undefined) return;
    const dueMs = session.expiresAtMs;
    const leftMs = dueMs - this.#clock.now();
    if (leftMs > LAST_MS) return;
    session.expiresAtMs = undefined;
    session.expiryTimer = this.#clock.setTimer(leftMs, () => {
      if (isLate(this.#clock, dueMs))
        session.expiryTimer = this.#clock.setTimer(READING_MS, () => this.#expire(session));
      else this.#expire(session);
    });
  }

  #expire(session: Expiring): void {
    this.#expiries.run(session, () => this.#onDue(session));
  }
}

type OfflineExpiryDeps = SessionExpiryDeps & { readonly clock: Clock };

/**
 * Called at startup. Sets the expiry of each session that was already offline and has no will, which is the common
 * case. Returns all other sessions.
 */
export async function setOfflineExpiries(
  timers: ExpiryTimers<Session>,
  sessions: Iterable<Session>,
  deps: OfflineExpiryDeps,
): Promise<Session[]> {
  const remaining: Session[] = [];
  await forEachTimeSliced(deps.clock, sessions, (session) => {
    const leftMs = remainingForOffline(session, deps);
    if (leftMs > 0) timers.set(session, leftMs);
    else remaining.push(session);
  });
  return remaining;
}

function remainingForOffline(session: Session, deps: OfflineExpiryDeps): number {
  const { lifetime, offlineSinceMs, will, lateWills } = session;
  const isOffline = offlineSinceMs !== undefined && will === undefined && lateWills === undefined;
  if (lifetime === 'transient' || !isOffline) return 0;
  return remainingMs(session, Math.max(0, ageOf(deps.clock, offlineSinceMs)), deps); // the clock may have moved back
}

/** Warns at startup if a stored disconnect time is in the future, which means that the clock is behind. */
export function warnIfClockIsBehind(
  sessions: Iterable<Session>,
  { nowMs, logger }: { readonly nowMs: number; readonly logger: Logger },
): void {
  let newestMs = 0;
  for (const { offlineSinceMs } of sessions) newestMs = Math.max(newestMs, offlineSinceMs ?? 0);
  if (newestMs <= nowMs + CLOCK_BACK_MS_MAX) return;
  logger.warn(
    { clock: new Date(nowMs).toISOString(), newest: new Date(newestMs).toISOString() },
    'the system clock is behind the newest session timestamp: sessions and messages may expire late. Set it with NTP',
  );
}
