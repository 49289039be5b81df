// Reads the inputs of the replica plan from the metadata, outside a journal node.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { JournalMetadataStore } from '../registry/journal-metadata-store.js';
import { NodeListCache } from '../registry/node-list-cache.js';
import type { ClusterState } from './replica-plan.js';

/** Throws JournalError UNAVAILABLE. */
export async function readClusterState(meta: MetaClient): Promise<ClusterState> {
  const directory = new NodeListCache(meta);
  const nodes = await directory.load();
  const { shards, segments } = await new JournalMetadataStore(meta, 0).load();
  return { shards, segments, nodes, policy: directory.policy };
}
