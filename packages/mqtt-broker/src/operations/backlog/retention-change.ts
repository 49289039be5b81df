// Finds the messages that a lower retention of a stream deletes.

import { at } from '@robustmq/stdx/at';
import { StreamQueries, type StreamQueriesDeps } from '../../publishing/streams/stream-queries.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import type { ResolvedStreamPolicy } from '../../storage/log/stream-config-parser.js';
import { holderOf } from '../../storage/log/stream-shards.js';
import type { MessageCount } from './backlog-counter.js';

/** The messages of a stream below `offset`. */
export interface ExpiringMessages extends MessageCount, StoredAt {
  readonly stream: string;
}

/** 0 stands for no limit. */
const isLower = (next: number, current: number): boolean => next > 0 && (current === 0 || next < current);

/** Returns an entry for each stream whose retention is lower in `policies`. Errors: StorageError. */
export async function findExpiring(
  policies: readonly ResolvedStreamPolicy[],
  deps: StreamQueriesDeps,
): Promise<ExpiringMessages[]> {
  const { storage, ids, clock, counter, streamReader, shards } = deps;
  const found: ExpiringMessages[] = [];
  for (const { name, shard, retentionMs, retentionBytes } of streamReader.streams()) {
    // In another storage, the same name is a new stream.
    const next = policies.find((one) => one.name === name && holderOf(one).storage === at(shards.storages, shard));
    if (next === undefined) continue;
    const isShorter = isLower(next.retentionMs, retentionMs);
    const isSmaller = isLower(next.retentionBytes, retentionBytes);
    if (!isShorter && !isSmaller) continue;
    const id = at(ids, shard);
    const { logStart, end } = await storage.describeShard(id);
    await counter.locateGaps(shard, { from: logStart, to: end });
    const byAge = isShorter ? await storage.offsetAtTime(id, clock.wallTime() - next.retentionMs) : logStart;
    const size = isSmaller ? (await new StreamQueries(deps).list()).find((one) => one.name === name) : undefined;
    const { messages = 0, bytes = Number.POSITIVE_INFINITY } = size ?? { bytes: 0 };
    const bySize = bytes > next.retentionBytes ? end - Math.floor((messages * next.retentionBytes) / bytes) : logStart;
    const offset = Math.max(byAge, bySize);
    // A restore within seconds of the previous one leaves a gap that is too short to be located.
    const predatesRestore = counter.gapsOf(shard).some(({ from }) => from > logStart);
    found.push({
      stream: name,
      shard,
      offset,
      messages: counter.count(shard, logStart, offset),
      isExact: bySize <= byAge && !predatesRestore,
    });
  }
  return found;
}
