// Records the progress of a decommission, and keeps a decommissioned node out of the cluster.
//
//   decommissioned-nodes/<node>    {}                  begun: the node may restart, because its replicas are moving
//                                  {"removed":true}    the node is down or about to stop, and must not start again

import type { MetaClient } from '@robustmq/meta-raft/client';
import { RuntimeError } from '@robustmq/node-runtime';
import { keyOf, NODE_KEYS } from './node-keys.js';

export const DECOMMISSIONED_NODES: string = NODE_KEYS.decommission.prefix;

type Progress = 'begun' | 'removed';

/** Errors: MetaError. */
export async function readDecommission(meta: MetaClient, node: number): Promise<Progress | undefined> {
  const found = await meta.get(keyOf('decommission', node));
  return found && NODE_KEYS.decommission.decode(found.value);
}

/** Errors: MetaError. */
export async function recordDecommission(meta: MetaClient, node: number, progress: Progress): Promise<void> {
  await meta.put(
    keyOf('decommission', node),
    Buffer.from(JSON.stringify(progress === 'removed' ? { removed: true } : {})),
  );
}

/** Lets the node id start again. Returns false if there was no record. Errors: MetaError. */
export async function clearDecommission(meta: MetaClient, node: number): Promise<boolean> {
  return (await meta.delete({ key: keyOf('decommission', node) })).deleted > 0;
}

/** Errors: NODE_DECOMMISSIONED; MetaError. */
export async function assertNotDecommissioned(meta: MetaClient, node: number): Promise<void> {
  if ((await readDecommission(meta, node)) !== 'removed') return;
  throw new RuntimeError(
    'NODE_DECOMMISSIONED',
    `node ${node} was decommissioned, and cannot rejoin the cluster. Remove its service or container. To add this machine again, move its data directory aside, and start it with an empty one (and a new node_id, unless it has --join), or release the id with \`nodes forget ${node}\` on another node`,
  );
}
