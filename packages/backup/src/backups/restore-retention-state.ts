// Lets the brokers count what retention deletes from a restored backlog, even before the first of them starts. The keys
// are specified in mqtt-broker/src/storage/losses/retention-checkpoints.ts.

import type { JournalRestoreResult } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';

interface Span {
  readonly shard: string;
  readonly from: number;
  readonly isHeld?: boolean;
}

interface Gap {
  readonly from: number;
  readonly to: number;
  readonly earlier?: readonly Gap[];
}

const GAPS_KEY = 'mqtt/default/restore-gaps';
const EARLIER_GAPS_MAX = 8;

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
  // A broker cannot find the gap of a restore that followed another within seconds, because it is too short.
  const before: Record<string, Gap> = JSON.parse((await meta.get(GAPS_KEY))?.value.toString() ?? '{}');
  const gaps = extents.map(({ shard, logStart, gap }) => {
    const last = before[shard];
    const all = last === undefined ? [] : [...(last.earlier ?? []), { from: last.from, to: last.to }];
    const earlier = all.filter(({ to }) => to > logStart && to <= gap.from).slice(-EARLIER_GAPS_MAX);
    return [shard, earlier.length > 0 ? { ...gap, earlier } : gap];
  });
  await meta.put(GAPS_KEY, JSON.stringify(Object.fromEntries(gaps)));
}
