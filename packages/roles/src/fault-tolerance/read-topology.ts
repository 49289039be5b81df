// Reads the voters, replicas and brokers of a cluster from the metadata.

import { readReplicaLayout } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { listNodes } from '@robustmq/node-runtime';
import { readExpectedRoles, readZones } from '../node-table/node-table.js';
import type { ClusterTopology, Members } from './outages.js';

/** A registered node counts as healthy; see withObservation(). Errors: MetaError; JournalError UNAVAILABLE. */
export async function readTopology(meta: MetaClient, members: Members | undefined): Promise<ClusterTopology> {
  const layout = await readReplicaLayout(meta);
  const [registered, expected, zones] = await Promise.all([listNodes(meta), readExpectedRoles(meta), readZones(meta)]);
  const memberIds = members && [...members.voters, ...members.learners];
  // A removed member does not return.
  const returning = [...expected].filter(([id, had]) => !had.includes('meta') || (memberIds?.includes(id) ?? true));
  const roles = new Map([...returning, ...registered.map((node) => [node.nodeId, node.roles] as const)]);
  const online = registered.map(({ nodeId }) => nodeId);
  // A standalone journal has no liveness record, and no replicated shards. Other nodes may have joined since its start.
  const isStandalone = (node: number) =>
    !layout.disks.some(({ replica, standing }) => replica.node === node && standing === 'live') &&
    !layout.sets.some((set) => set.isMovable && set.replicas.some((replica) => replica.node === node));
  const disks = layout.disks.map((disk) => {
    const { node } = disk.replica;
    const runsJournal = online.includes(node) && roles.get(node)?.includes('journal');
    const isLive = runsJournal && (disk.standing === 'live' || isStandalone(node));
    return { ...disk, standing: isLive ? ('live' as const) : ('gone' as const) };
  });
  const storing = disks.filter(({ mode }) => mode === 'serves').map(({ replica }) => replica.node);
  const ids = [...new Set([...roles.keys(), ...storing, ...(memberIds ?? [])])];
  ids.sort((one, other) => one - other);
  // The roles of a stopped node are unknown, but most journal nodes are brokers too.
  const brokers = ids.filter((id) => roles.get(id)?.includes('broker') ?? storing.includes(id));
  const zoneOf = (id: number) =>
    (registered.find(({ nodeId }) => nodeId === id) ?? disks.find(({ replica }) => replica.node === id))?.zone ??
    zones.get(id);
  return {
    nodes: ids.map((id) => ({ id, isOnline: online.includes(id), zone: zoneOf(id) })),
    metadata: members && { ...members, healthy: online },
    journal: { ...layout, disks },
    brokers: { all: brokers, healthy: brokers.filter((id) => online.includes(id)) },
  };
}
