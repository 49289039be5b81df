import type { RepairPlan } from '@robustmq/meta-raft';
import { clusterIdAt } from '@robustmq/meta-raft/client';
import type { Config } from '@robustmq/node-runtime';
import { loadRpcTls } from '@robustmq/node-runtime/tls';
import { systemClock } from '@robustmq/stdx/clock';

/**
 * Returns the nodes that have already recovered without this one, detected by their new cluster id. Nodes that do not
 * report an id are excluded.
 */
export async function alreadyRecoveredNodes(
  { grpc }: Config,
  { clusterId, lost }: RepairPlan,
  addresses: ReadonlyMap<number, string>,
): Promise<readonly number[]> {
  const tls = await loadRpcTls(grpc.tls);
  const members = [...addresses].filter(([node]) => lost.includes(node)); // other nodes may have no metadata
  const request = members.map(async ([node, address]) => {
    const there = { address, secret: grpc.secret, credentials: tls?.client };
    const id = await clusterIdAt(there, { clock: systemClock });
    return id === undefined || id === clusterId ? [] : [node];
  });
  return (await Promise.all(request)).flat();
}
