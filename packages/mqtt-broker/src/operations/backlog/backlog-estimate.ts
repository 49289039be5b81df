// Measures a queue with a constant number of reads per shard. The queue's offset ranges also contain the messages of
// other subscribers, so the first pages are counted, and the rest is extrapolated from evenly spaced pages.

import { nextTurn } from '@robustmq/stdx/pause';
import { expiryNow } from '../../protocol/outgoing-message.js';
import { inspectRecords } from '../../storage/log/message-inspection.js';
import { containsOffset, countOffsets, type OffsetRange } from '../../storage/log/offset-ranges.js';
import type { BacklogPortion } from './backlog.js';
import type { BacklogCounterDeps, MessageCount } from './backlog-counter.js';

export interface BacklogEstimate extends MessageCount {
  /** When the oldest message that was read was published. Infinity if there was none. */
  readonly oldestAtMs: number;
}

const COUNTED_PAGES = 4;
const SAMPLED_PAGES = 4;

/** An upper bound of the messages, without a read. Unlike offsetsIn(), it starts a search for unknown gaps. */
export const recordsIn = (portions: readonly BacklogPortion[], { counter }: BacklogCounterDeps): number =>
  portions.reduce((sum, one) => one.ranges.reduce((n, { from, to }) => n + counter.count(one.shard, from, to), sum), 0);

/** Errors: StorageError. */
export async function estimateBacklog(part: BacklogPortion, deps: BacklogCounterDeps): Promise<BacklogEstimate> {
  let rest = part;
  let messages = 0;
  let oldestAtMs = Number.POSITIVE_INFINITY;
  for (let pages = 0; pages < COUNTED_PAGES && rest.ranges.length > 0; pages++) {
    const { times, next } = await readFirstPage(rest, deps);
    messages += times.length;
    oldestAtMs = Math.min(oldestAtMs, ...times);
    rest = startingAt(rest, next);
  }
  if (rest.ranges.length === 0) return { messages, oldestAtMs, isExact: true };
  const sample = { messages: 0, records: 0 };
  for (let page = 0; page < SAMPLED_PAGES; page++) {
    const offset = offsetAt(rest.ranges, (page + 0.5) / SAMPLED_PAGES);
    const { times, records } = await readFirstPage(startingAt(rest, offset), deps);
    sample.messages += times.length;
    sample.records += records;
    oldestAtMs = Math.min(oldestAtMs, ...times);
  }
  messages += Math.round(recordsIn([rest], deps) * (sample.records === 0 ? 1 : sample.messages / sample.records));
  return { messages, oldestAtMs, isExact: false };
}

/**
 * Returns the publish times of the page's queued messages, and the part of recordsIn() that it covers. That is more than
 * its records where compaction has deleted some.
 */
async function readFirstPage({ shard, ranges, includes }: BacklogPortion, deps: BacklogCounterDeps) {
  const first = ranges[0]?.from ?? 0;
  const end = ranges.at(-1)?.to ?? 0;
  const isInside = (offset: number): boolean => containsOffset(ranges, offset);
  const { records, next } = await inspectRecords(deps, { shard, offset: first }, end - first, isInside);
  await nextTurn(deps.clock); // a count must not delay clients
  const times = records.flatMap(({ offset, message }) =>
    message && !message.isExpiredAt(expiryNow(deps.clock, message)) && includes?.(message, { shard, offset }) !== false
      ? message.publishedAtMs
      : [],
  );
  return { times, records: countOffsets(ranges, { from: first, to: next }, deps.counter.gapsOf(shard)), next };
}

const startingAt = (part: BacklogPortion, offset: number): BacklogPortion => ({
  ...part,
  ranges: part.ranges.flatMap(({ from, to }) => (to > offset ? { from: Math.max(from, offset), to } : [])),
});

/** Returns the offset that has this fraction of the ranges before it. */
function offsetAt(ranges: readonly OffsetRange[], fraction: number): number {
  let skip = Math.floor(fraction * ranges.reduce((sum, { from, to }) => sum + to - from, 0));
  for (const { from, to } of ranges) {
    if (skip < to - from) return from + skip;
    skip -= to - from;
  }
  return 0;
}
