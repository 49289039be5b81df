// Excludes nodes from the journal once they have been removed from the metadata and have stopped. This matters if the
// remaining nodes are too few for a quorum, because the journal would keep waiting for the disks of the removed nodes.

import { excludeJournalNode } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';

interface RemovedNodesDeps {
  readonly meta: MetaClient;
  readonly clock: Clock;
  /** The nodes known to have been removed from the metadata membership. */
  readonly removed: () => readonly number[];
}

/** The poll interval. The metadata is queried only while a removed node may still be running. */
const POLL_INTERVAL_MS = 1_000;

/** Runs until the signal aborts. Every node may run this, because the changes are idempotent. */
export async function followRemovedNodes(
  { meta, clock, removed }: RemovedNodesDeps,
  signal: AbortSignal,
): Promise<void> {
  const excluded = new Set<number>();
  while (!signal.aborted) {
    for (const node of removed().filter((one) => !excluded.has(one))) {
      // the metadata has its own health check
      const outcome = await excludeJournalNode(meta, node).catch(() => 'not asked');
      if (outcome === 'left out') excluded.add(node);
    }
    await pause(clock, POLL_INTERVAL_MS, signal, 'aligned');
  }
}
