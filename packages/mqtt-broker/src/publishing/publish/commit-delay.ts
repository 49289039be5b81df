// Decides whether a message may wait for others to share its commit, like PostgreSQL's commit_delay.
//
// A fleet's messages arrive one at a time, so each would pay for its own sync and replication. A publisher that sends
// often never waits, because its rate may depend on the round trip.

/** A publisher waits only if it has paused for this many delays, so it loses at most 2% of its rate. */
const PAUSE_IN_DELAYS = 50;

/** Records a message of the publisher, and returns how long it may wait. */
export function commitDelayOf(publisher: { lastAppendMs: number }, nowMs: number, delayMs: number): number {
  const isSporadic = nowMs - publisher.lastAppendMs >= PAUSE_IN_DELAYS * delayMs;
  publisher.lastAppendMs = nowMs;
  return isSporadic ? delayMs : 0;
}
