// Active-active brokers store state under their epochs. It must be removed once a broker has stopped and its sessions
// are adopted.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { BROKER_KEYS, decodeBroker } from '@robustmq/mqtt-broker/cluster';
import type { ShardId } from '@robustmq/storage-adapter';

/** Returns the keys and shards of unregistered brokers, and the session records that refer to such a broker. */
export async function leftoversOf(meta: MetaClient, shards: readonly ShardId[]): Promise<readonly string[]> {
  const { kvs } = await meta.range({ prefix: 'mqtt/' });
  const listed = kvs.flatMap(({ key, value }) =>
    key.startsWith(BROKER_KEYS.brokers) ? (decodeBroker(0, value)?.epoch ?? []) : [],
  );
  const isLeft = (epoch: unknown) => Number(epoch) >= EPOCH_MIN && !listed.includes(Number(epoch));
  const names = [...kvs.map(({ key }) => key), ...shards].filter((name) => isLeft(name.split('/').at(-1)));
  const sessions = kvs.filter(({ key, value }) => SESSION.test(key) && isLeft(JSON.parse(value.toString()).at));
  return [...names, ...sessions.map(({ key }) => key)];
}

/** Epochs are based on the wall clock, whereas node, client and subscription numbers are small. */
const EPOCH_MIN = 1e12;
const SESSION = /^mqtt\/[^/]+\/sessions\//;
