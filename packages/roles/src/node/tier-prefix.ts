// Gives a restored cluster its own prefix in tiered storage. The original cluster may still be running with the same
// settings, and the two must not share a prefix. A cluster deletes every object under its prefix that its own metadata
// does not refer to.
//
//   restore/id   random hexadecimal digits, renewed by every restore. Absent if the cluster was never restored

import { randomBytes } from 'node:crypto';
import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Config } from '@robustmq/node-runtime';

const RESTORE_ID_KEY = 'restore/id';

/** Generates a new prefix. The metadata must not refer to any tiered segment. Errors: MetaError. */
export async function renewTierPrefix(meta: MetaClient): Promise<void> {
  await meta.put(RESTORE_ID_KEY, Buffer.from(randomBytes(8).toString('hex')));
}

/** Returns the prefix of this cluster's objects in the bucket. Errors: MetaError. */
export async function readTierPrefix(meta: MetaClient, { journal, cluster_name: cluster }: Config): Promise<string> {
  const id = (await meta.get(RESTORE_ID_KEY))?.value.toString();
  return `${journal.tier.prefix}${cluster}/journal${id === undefined ? '' : `-${id}`}/`;
}
