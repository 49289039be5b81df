import type { MetaClient } from '@robustmq/meta-raft/client';
import type { RetentionGrace } from '@robustmq/stdx/clock-steps';
import { DeletionStore } from './deletion-store.js';

/**
 * @internal Returns the function that records that a full disk has ended the grace of retention. Storage deletes those
 * messages later and counts none, so the record has no count. The function rejects with MetaError.
 */
export const endedGraceRecorder =
  (meta: MetaClient, node: number, tenant?: string) =>
  ({ gapMs }: RetentionGrace, atMs: number): Promise<void> => {
    const cause = `a disk of node ${node} was nearly full, so ${Math.round(gapMs / 3_600_000)} hours of downtime, or of a clock that is ahead, counted toward retention at once`;
    const deletion = { atMs, cause, code: 'retention', messages: 0, isExact: false, queues: [] } as const;
    return new DeletionStore(meta, tenant).add(deletion, `clock-${node}`);
  };
