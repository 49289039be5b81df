// Checks which link each pair of brokers uses.

import type { Cluster } from './cluster.js';
import type { ClusterNode } from './cluster-node.js';

const WAIT_MS_MAX = 30_000;

/** Returns the link to each peer, by node id. A release without the gRPC link reports none. */
export async function linksOf(node: ClusterNode): Promise<Map<number | undefined, 'gRPC' | 'direct'>> {
  const lines = (await node.getText('/metrics'))?.matchAll(/mqtt_cluster_grpc_link\{.*?peer="(\d+)".*\} (\d)/g) ?? [];
  return new Map(Array.from(lines, ([, peer, value]) => [Number(peer), value === '1' ? 'gRPC' : 'direct']));
}

/** Without a fault, a pair uses gRPC unless one of its brokers selects the direct link. */
export async function expectConfiguredLinks(cluster: Cluster): Promise<void> {
  const { run } = cluster;
  const hasGrpc = (node: ClusterNode) => !cluster.selectsDirectLink(node);
  for (const node of cluster.with('broker'))
    for (const peer of cluster.with('broker').filter((one) => one !== node)) {
      const link = hasGrpc(node) && hasGrpc(peer) ? 'gRPC' : 'direct';
      const isUsed = async () => (await linksOf(node)).get(peer.id) === link;
      await run.expect(`${node.name} has a ${link} link to ${peer.name}`, isUsed, WAIT_MS_MAX);
      run.count(`${link} links`);
    }
}
