// Separate from queues-and-streams.ts, which `meta-only` loads too, because this file loads the broker.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { QueueOptions } from '@robustmq/mqtt-broker';
import { readQueues, resolveEngineOptions } from '@robustmq/mqtt-broker/internal';
import type { Config } from '@robustmq/node-runtime';
import { configuredQueues } from './queues-and-streams.js';

/** Like configuredQueues(), but the named queues keep their stored consumers, if they exist. Errors: MetaError. */
export async function queuesKeepingConsumers(
  config: Config,
  names: readonly string[],
  meta: MetaClient,
): Promise<Record<string, QueueOptions>> {
  const queues = configuredQueues(config);
  const stored = names.length === 0 ? [] : await readQueues(meta, resolveEngineOptions({}).tenant);
  for (const { group } of stored) if (names.includes(group)) queues[group] = { ...queues[group], consumers: undefined };
  return queues;
}
