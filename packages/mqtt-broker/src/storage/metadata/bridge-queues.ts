import type { MetaClient } from '@robustmq/meta-raft/client';
import { BRIDGE_QUEUES_PREFIX } from '../../protocol/bridge-session-interface.js';

type QueuedFilter = { readonly filter: string; readonly shard?: number };

/** Names the bridges that read a filter from another stream than `shardOf` returns. Errors: MetaError. */
export async function outdatedBridges(meta: MetaClient, shardOf: (filter: string) => number | undefined) {
  const isOutdated = ({ filter, shard }: QueuedFilter) => shard !== undefined && shard !== shardOf(filter);
  const { kvs } = await meta.range({ prefix: BRIDGE_QUEUES_PREFIX });
  return kvs.flatMap(({ key, value }) => {
    const { filters = [], pending = [] }: Record<string, QueuedFilter[]> = JSON.parse(String(value));
    return [...filters, ...pending].some(isOutdated) ? key.slice(BRIDGE_QUEUES_PREFIX.length) : [];
  });
}
