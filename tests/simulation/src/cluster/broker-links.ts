// Checks which link each pair of brokers uses.

import type { Cluster } from './cluster.js';
import type { ClusterNode } from './cluster-node.js';

const WAIT_MS_MAX = 30_000;

/** Returns the link to each peer, by node id. */
async function linksOf(node: ClusterNode): Promise<Map<number | undefined, 'gRPC' | 'direct'>> {
  const lines = (await node.getText('/metrics'))?.matchAll(/mqtt_cluster_grpc_link\{.*?peer="(\d+)".*\} (\d)/g) ?? [];
  return new Map(Array.from(lines, ([, peer, value]) => [Number(peer), value === '1' ? 'gRPC' : 'direct']));
}

/** A pair uses the direct link if both of its brokers select it, and otherwise gRPC. */
export async function expectConfiguredLinks(cluster: Cluster): Promise<void> {
  const { run } = cluster;
  for (const node of cluster.with('broker'))
    for (const peer of cluster.with('broker').filter((one) => one !== node)) {
      const link = cluster.selectsDirectLink(node) && cluster.selectsDirectLink(peer) ? 'direct' : 'gRPC';
      const isUsed = async () => (await linksOf(node)).get(peer.id) === link;
      await run.expect(`${node.name} has a ${link} link to ${peer.name}`, isUsed, WAIT_MS_MAX);
      run.count(`${link} links`);
    }
}
