// The cluster id, which lets bridges detect messages that have already passed through this cluster. It is generated
// once and stored in the metadata.

import { randomUUID } from 'node:crypto';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { unchanged } from '@robustmq/meta-raft/internal';

const KEY = 'mqtt/bridges-id';

/** Returns a function that reads the id from the metadata and caches it. Errors: MetaError. */
export function clusterIdIn(meta: MetaClient): () => Promise<string> {
  let known: string | undefined;
  return async () => {
    known ??= await read(meta);
    return known;
  };
}

async function read(meta: MetaClient): Promise<string> {
  const found = await meta.get(KEY);
  if (found !== undefined) return found.value.toString();
  const put = { put: { key: KEY, value: Buffer.from(randomUUID().slice(0, 8)) } };
  await meta.transact({ when: [unchanged(KEY, undefined)], then: [put] });
  return await read(meta); // another node may have written it first
}
