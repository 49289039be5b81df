// Detects that peers would serve clients better than this node. That is the case if this node's disk is full or has
// failed, or if its writes are not accepted. Brokers exchange this state to decide whether a client would gain by
// moving.

import type { Health } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';

/** Health checks that may fail on all nodes at once. Subscribers and QoS 0 publishers are still served. */
export const IMPAIRING_CHECKS = ['storage', 'shards'] as const;

const CACHE_MS = 1_000;

/**
 * Returns a function that tells whether one of IMPAIRING_CHECKS fails. It is cheap to call often: it returns a cached
 * result, and refreshes the cache in the background at most once a second.
 */
export function impairmentOf({
  health,
  clock,
}: {
  readonly health: Pick<Health, 'fails'>;
  readonly clock: Clock;
}): () => boolean {
  let isImpaired = false;
  let checkedMs = Number.NEGATIVE_INFINITY;
  const poll = async (): Promise<void> => {
    isImpaired = await health.fails(IMPAIRING_CHECKS);
  };
  return () => {
    if (clock.now() - checkedMs >= CACHE_MS) {
      checkedMs = clock.now();
      void poll(); // never rejects; a check that throws counts as failed
    }
    return isImpaired;
  };
}
