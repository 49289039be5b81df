// Keeps the metadata record of a node that was started with `join` up to date, and stops the node if the metadata now
// belongs to another cluster.

import { hostname } from 'node:os';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { type JoinRecord, readJoinRecord } from '@robustmq/node-runtime';
import { foreignCluster, joinedNodeOf } from '../../join/find-assignment.js';
import { readClusterId, recordJoinedNode } from '../../join/joined-nodes.js';
import type { Node } from '../../node/node.js';
import { assertNotDecommissioned } from '../../node-table/decommission-record.js';
import { retryUntilReady } from '../../rpc-clients/retry-until-ready.js';

/** Returns the function that repeats the check. Errors: DATA_PATH_MISMATCH, the signal's reason. */
export async function confirmJoinedNode(
  node: Node,
  meta: MetaClient,
  signal: AbortSignal,
): Promise<() => Promise<void>> {
  const { config } = node;
  const record = config.join && readJoinRecord(config.data_path);
  const confirm = () => (record ? confirmMembership(node, meta, record) : Promise.resolve());
  await retryUntilReady(node, 'the metadata', { signal, open: confirm });
  return confirm;
}

/** Also restores the record of a broker that was forgotten while it was cut off. */
async function confirmMembership({ config, directory }: Node, meta: MetaClient, record: JoinRecord): Promise<void> {
  if ((await readClusterId(meta)) !== record.cluster_id) throw foreignCluster(record.list);
  await assertNotDecommissioned(meta, config.node_id);
  if (record.assignment)
    await recordJoinedNode(meta, config.node_id, joinedNodeOf(directory.id, record.assignment, hostname()));
}
