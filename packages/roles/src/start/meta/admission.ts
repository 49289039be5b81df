// Decides whether a node may take part in its cluster. It runs once the metadata responds, and before the journal or
// the broker starts. Until it has decided, it only reads.
//
// A voter starts its metadata service first, because the quorum may need it. That service is protected by Raft's
// handshake, which compares the cluster id and the identity of the directory.

import { randomUUID } from 'node:crypto';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { awaitFreeNodeId, JOIN_FILE, listNodes, type NodeRecord, readJoinRecord } from '@robustmq/node-runtime';
import { NodeCalls } from '@robustmq/node-runtime/rpc-nodes';
import { writeJsonFile } from '../../data-directory/atomic-json-write.js';
import { readKnownMembers } from '../../data-directory/member-address-cache.js';
import { assertNotAssigned, ensureClusterId, listJoinedNodes } from '../../join/joined-nodes.js';
import { readRaftIdentity } from '../../join/standing.js';
import { type Node, runsRole } from '../../node/node.js';
import { assertNotDecommissioned } from '../../node-table/decommission-record.js';
import { assertNoOutdatedNode } from '../../node-table/outdated-nodes.js';
import { recordRaftId } from '../../recovery/restore-record.js';
import { retryUntilReady } from '../../rpc-clients/retry-until-ready.js';
import { assertSameCluster, type RaftIds } from './cluster-guard.js';
import { assertNotCopiedDirectory, checkAgainstRegisteredNodes, hasExited } from './identity-conflicts.js';
import type { MetaRole } from './meta-role.js';

/** Errors: NODE_ID_TAKEN, NODE_DECOMMISSIONED, RELEASE_TOO_OLD, DATA_PATH_MISMATCH, CONFIG_INVALID, the signal's reason. */
export async function admitNode(node: Node, role: MetaRole, signal: AbortSignal): Promise<void> {
  const { config, directory, clock, log, steps } = node;
  const { client: meta, guard } = role;
  const id = config.node_id;
  const tryAdmit = async () => {
    if (!runsRole(node, 'meta')) await checkAgainstRegisteredNodes(node, await listNodes(meta, { signal }));
    const raftIds = await raftIdsOf(node, role);
    const restore = await assertSameCluster(node, meta, raftIds);
    await assertNotDecommissioned(meta, id);
    const calls = new NodeCalls({ secret: config.grpc.secret, credentials: node.tls?.client });
    await assertNoOutdatedNode({ self: id, signal }, { meta, calls, clock, note: steps.note });
    if (config.join === undefined) await assertNotAssigned(meta, id, directory.id);
    // If this directory is a copy, the original may be starting too. It is not registered until its journal has
    // recovered, so probe its last known address.
    else if (!runsRole(node, 'meta')) await assertNotCopiedDirectory(node, await formerAddress(node, meta));
    const isReplaceable = (holder: NodeRecord | undefined) =>
      holder?.dataDirectoryId === directory.id && hasExited(node, holder, role.status);
    await awaitFreeNodeId(id, { isReplaceable, signal }, { meta, clock, log, note: steps.note });

    await recordRaftId(meta, restore, raftIds.current);
    await storeClusterId(node, meta);
    guard?.admit(restore);
  };
  await retryUntilReady(node, 'the metadata', { signal, open: tryAdmit });
}

async function raftIdsOf({ config }: Node, { guard }: MetaRole): Promise<RaftIds> {
  const own = (await readRaftIdentity(config.data_path))?.clusterId;
  if (guard === undefined) return { known: own, current: own };
  return { known: (await readKnownMembers(config.data_path))?.clusterId ?? own, current: guard.clusterId };
}

/** Returns the address at which the cluster knows this joined node, if it now has another. */
async function formerAddress({ config }: Node, meta: MetaClient): Promise<string | undefined> {
  const { address } = (await listJoinedNodes(meta)).find(({ id }) => id === config.node_id) ?? {};
  return address === readJoinRecord(config.data_path)?.assignment?.address ? undefined : address;
}

/**
 * Stores the cluster's id in join.json. A founder, or a node that had an explicit node_id before, learns it only now.
 */
async function storeClusterId({ config, disk }: Node, meta: MetaClient): Promise<void> {
  const record = config.join && readJoinRecord(config.data_path);
  if (record === undefined || record.cluster_id !== undefined) return;
  const { assignment, ...settings } = record;
  const learned = { ...settings, cluster_id: await ensureClusterId(meta, randomUUID()), assignment };
  await writeJsonFile(disk, config.data_path, JOIN_FILE, learned);
}
