// Estimates the uptime history of data that has none, such as that of an import or of release 0.5.

import { ageOf, type Clock, timeAgo } from '@robustmq/stdx/clock';
import type { ShardStorage } from '@robustmq/storage-adapter';
import { spansGap } from '../log/offset-gaps.js';
import { addEnd, SAMPLES_MAX, type Sample, type UptimeHistory } from './uptime-history.js';

const STEPS = 16;

interface EstimateDeps {
  readonly storage: ShardStorage;
  readonly clock: Clock;
  readonly tenant: string;
  readonly messageRetentionMs: number;
}

/** Assumes that a broker ran until the newest stored timestamp, which is 0 without data. Errors: StorageError. */
export async function estimateHistory(newestMs: number, deps: EstimateDeps): Promise<UptimeHistory | undefined> {
  if (newestMs === 0) return undefined;
  const { storage, clock, tenant, messageRetentionMs } = deps;
  const downtimeMs = Math.max(0, ageOf(clock, newestMs));
  const uptimeMs = Math.floor(clock.wallTime() - downtimeMs);
  const ends: UptimeHistory['ends'] = {};
  const sampled = (await storage.listShards(`mqtt/${tenant}/`)).map(async (shard) => {
    const { config, logStart, end } = await storage.describeShard(shard);
    // Restored messages have spent an unknown time in a backup.
    if (config.cleanup !== 'delete' || logStart === end || spansGap(logStart, end)) return;
    const samples: Sample[] = [];
    // A trim of the compacted offsets before the first record would be recorded as a loss.
    const first = await storage.offsetAtTime(shard, 0);
    for (let step = STEPS; step >= 0; step--) {
      const ageMs = Math.floor((messageRetentionMs / STEPS) * step);
      const offset = await storage.offsetAtTime(shard, Math.max(0, Math.floor(timeAgo(clock, downtimeMs + ageMs))));
      if (offset > first) addEnd(samples, [uptimeMs - ageMs, offset], SAMPLES_MAX);
    }
    ends[shard] = samples;
  });
  await Promise.allSettled(sampled); // the messages of an unreadable shard age from now
  return { uptimeMs, runs: [[0, 0]], ends };
}
