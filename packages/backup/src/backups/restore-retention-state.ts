// Lets the brokers count what retention deletes from a restored backlog, even before the first of them starts. The keys
// are specified in mqtt-broker/src/losses/retention-checkpoints.ts.

import type { JournalRestoreResult } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';

interface Span {
  readonly shard: string;
  readonly from: number;
  readonly isHeld?: boolean;
}

/** Errors: MetaError. */
export async function restoreRetentionState(
  meta: MetaClient,
  extents: JournalRestoreResult['extents'] = [],
): Promise<void> {
  const starts = new Map(extents.map(({ shard, logStart }) => [shard, logStart]));
  // The log may have been trimmed after a checkpoint was copied, so delivered messages would count as lost. No backup
  // contains the messages that a broker held in memory.
  const restore = (span: Span): Span[] => {
    const start = starts.get(span.shard);
    if (span.isHeld) return [span];
    return start === undefined ? [] : [{ ...span, from: Math.max(span.from, start) }];
  };
  for (const { key, value } of (await meta.range({ prefix: 'mqtt/default/retention/' })).kvs)
    await meta.put(key, JSON.stringify(JSON.parse(value.toString()).flatMap(restore)));
  const gaps = Object.fromEntries(extents.map(({ shard, gap }) => [shard, gap]));
  await meta.put('mqtt/default/restore-gaps', JSON.stringify(gaps));
}
