// The duties of a running node in a cluster with joined nodes: it keeps its own record, stops if the metadata is no
// longer that of its cluster, and cleans up after other nodes if it has the lowest id.

import { hostname } from 'node:os';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { type JoinRecord, RuntimeError, readJoinRecord } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { foreignCluster, joinedNodeOf } from '../join/find-assignment.js';
import { readClusterId, recordJoinedNode } from '../join/joined-nodes.js';
import type { Node } from '../node/node.js';
import { assertNotDecommissioned } from '../node-table/decommission-record.js';
import { retryUntilReady } from '../rpc-clients/retry-until-ready.js';
import { DepartedNodeCleanup } from './departed-node-cleanup.js';

/** Returns the function to call with the registered nodes at each poll. Errors: DATA_PATH_MISMATCH, the signal's reason. */
export async function followJoinedNodes(
  node: Node,
  meta: MetaClient,
  signal: AbortSignal,
): Promise<(online: ReadonlySet<number>) => void> {
  const { config, clock, log, context, facts } = node;
  const record = config.join && readJoinRecord(config.data_path);
  const confirm = () => (record ? confirmMembership(node, meta, record) : Promise.resolve());
  await retryUntilReady(node, 'the metadata', { signal, open: confirm });
  const forgetAfterMs = config.mqtt.cluster.forget_after_ms;
  const cleanup = new DepartedNodeCleanup({ meta, sessions: facts.sessionMeta ?? meta, clock, log, forgetAfterMs });
  /** The registered nodes when the cluster last had no joined node. Such a cluster is not read while it is idle. */
  let settled: string | undefined;
  let isRunning = false;
  const run = async (online: ReadonlySet<number>) => {
    await confirm();
    if (Math.min(...online) !== config.node_id || settled === `${[...online]}`) return;
    settled = (await cleanup.run(online)) === 0 ? `${[...online]}` : undefined;
  };
  return (online) => {
    if (isRunning || context.stopSignal.aborted) return;
    isRunning = true;
    void run(online)
      .catch((error: unknown) => {
        if (error instanceof RuntimeError) context.fail(error);
        else log.debug(`the joined nodes could not be checked: ${errorMessage(error)}`);
      })
      .finally(() => {
        isRunning = false;
      });
  };
}

/** Also restores the record of a broker that was forgotten while it was cut off. */
async function confirmMembership({ config, directory }: Node, meta: MetaClient, record: JoinRecord): Promise<void> {
  if ((await readClusterId(meta)) !== record.cluster_id) throw foreignCluster(record.list);
  await assertNotDecommissioned(meta, config.node_id);
  if (record.assignment)
    await recordJoinedNode(meta, config.node_id, joinedNodeOf(directory.id, record.assignment, hostname()));
}
