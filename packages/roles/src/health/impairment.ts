// Whether others serve clients better than this node: its disk is full or has failed, or it has messages to store and
// nobody takes them. The other brokers are told, so that each knows whether a client would gain by going elsewhere.

import type { Health } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';

/** The checks of health that may fail on all nodes. Who only reads, or publishes at QoS 0, is served all the same. */
export const IMPAIRING_CHECKS = ['storage', 'shards'] as const;

const FRESH_MS = 1_000;

/** Returns a function for frequent calls: its answer is up to a second old, or as old as the call before. */
export function impairmentOf({
  health,
  clock,
}: {
  readonly health: Pick<Health, 'fails'>;
  readonly clock: Clock;
}): () => boolean {
  let isImpaired = false;
  let lookedMs = Number.NEGATIVE_INFINITY;
  const look = async (): Promise<void> => {
    isImpaired = await health.fails(IMPAIRING_CHECKS);
  };
  return () => {
    if (clock.now() - lookedMs >= FRESH_MS) {
      lookedMs = clock.now();
      void look(); // never rejects: a check that throws has failed
    }
    return isImpaired;
  };
}
