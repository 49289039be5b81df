// Up to 0.13.0, a node does not replicate its relaxed shards. Every persistent session then depends on that node,
// because adopting a session needs the end of every shard. Only an upgrade helps, so such a shard causes a warning, but
// neither blocks a stop nor fails a health check. Pure.

import type { ClusterTopology } from './outages.js';

/** Returns the nodes that have an unreplicated relaxed shard, and have reported that they will not replicate it. */
export function nodesKeepingRelaxedShards({ nodes, journal }: ClusterTopology): number[] {
  const holders = journal.sets.flatMap(({ isRelaxed, replicas }) =>
    isRelaxed ? replicas.map(({ node }) => node) : [],
  );
  return nodes.flatMap(({ id, state }) => (holders.includes(id) && state && !state.replicatesRelaxedShards ? id : []));
}

export function relaxedShardWarnings(topology: ClusterTopology): string[] {
  return nodesKeepingRelaxedShards(topology).map(
    (node) =>
      `Persistent sessions depend on node ${node}, which has the only replica of a current or removed stream with store = "relaxed". Upgrade node ${node}, because its release does not replicate such streams.`,
  );
}

/** Omits the relaxed shards whose node is not known to replicate them. That includes a node that is down for its upgrade. */
export function withoutKeptShards(topology: ClusterTopology): ClusterTopology {
  const { nodes, journal } = topology;
  const upgraded = nodes.flatMap(({ id, state }) => (state?.replicatesRelaxedShards ? id : []));
  const sets = journal.sets.filter(
    ({ isRelaxed, replicas }) => !isRelaxed || replicas.some(({ node }) => upgraded.includes(node)),
  );
  return { ...topology, journal: { ...journal, sets } };
}
