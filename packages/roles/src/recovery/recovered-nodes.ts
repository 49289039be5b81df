import type { RepairPlan } from '@robustmq/meta-raft';
import { clusterIdAt } from '@robustmq/meta-raft/client';
import type { Config } from '@robustmq/node-runtime';
import { loadRpcTls } from '@robustmq/node-runtime/tls';
import { systemClock } from '@robustmq/stdx/clock';

/**
 * The nodes at these addresses that left this cluster to go on: a recovery gives the cluster another id. One that does
 * not say its id is not among them.
 */
export async function goneOnWithout(
  { grpc }: Config,
  { clusterId, lost }: RepairPlan,
  addresses: ReadonlyMap<number, string>,
): Promise<readonly number[]> {
  const tls = await loadRpcTls(grpc.tls);
  const members = [...addresses].filter(([node]) => lost.includes(node)); // others may have no metadata
  const asked = members.map(async ([node, address]) => {
    const there = { address, secret: grpc.secret, credentials: tls?.client };
    const id = await clusterIdAt(there, { clock: systemClock });
    return id === undefined || id === clusterId ? [] : [node];
  });
  return (await Promise.all(asked)).flat();
}
