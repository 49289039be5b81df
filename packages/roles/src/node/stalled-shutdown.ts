// When all nodes stop at once, the last has no quorum for its final writes. They only save work at the next startup, so
// the node gives them up instead of missing its shutdown deadline.

import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';

/** How long to wait without a quorum. Longer than an election. */
const UNAVAILABLE_MS_MAX = 4000;
/** The fraction of the shutdown deadline that may be spent waiting for other nodes. The rest is for closing files. */
const DEADLINE_FRACTION = 0.85;
const POLL_INTERVAL_MS = 500;

interface ShutdownDeps {
  readonly clock: Clock;
  readonly deadlineMs: number;
  /** Whether the metadata or the journal lacks a quorum. */
  readonly isUnavailable: () => Promise<boolean>;
  /** Aborts when the shutdown is complete. */
  readonly signal: AbortSignal;
}

/** Resolves when a shutdown that starts now is complete, has no quorum (`stalled`), or is near its deadline (`late`). */
export async function watchShutdown(deps: ShutdownDeps): Promise<'complete' | 'stalled' | 'late'> {
  const { clock, deadlineMs, isUnavailable, signal } = deps;
  const endMs = clock.now() + deadlineMs * DEADLINE_FRACTION;
  let lastAvailableMs = clock.now();
  let hasQuorum = true;
  for (;;) {
    await pause(clock, Math.max(0, Math.min(POLL_INTERVAL_MS, endMs - clock.now())), signal);
    if (signal.aborted) return 'complete';
    if (clock.now() >= endMs) return hasQuorum ? 'late' : 'stalled';
    hasQuorum = !(await isUnavailable());
    if (hasQuorum) lastAvailableMs = clock.now();
    else if (!signal.aborted && clock.now() - lastAvailableMs >= UNAVAILABLE_MS_MAX) return 'stalled';
  }
}
