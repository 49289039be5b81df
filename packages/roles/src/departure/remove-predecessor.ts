// Begins the removal of a dead node for its successor, under the checks of an unforced `nodes delete`. The replicas
// can move only once the successor runs, so start/departed-node-cleanup.ts finishes the removal.

import { type ReplicaLayout, segmentsToMove, setJournalNodeMode } from '@robustmq/journal-engine/client';
import { type MemberEndpoint, removeMember } from '@robustmq/meta-raft/client';
import { checkNodeRemoval } from '../fault-tolerance/departure-check.js';
import { recordDecommission } from '../node-table/decommission-record.js';
import { type ClusterAccess, probeCluster } from './cluster-probe.js';
import { withDepartureLock } from './departure-lock.js';

/** Returns why the node cannot be removed yet. Errors: those of probeCluster(). */
export async function removePredecessor(
  id: number,
  access: ClusterAccess,
  credentials: Omit<MemberEndpoint, 'address'>,
): Promise<string | undefined> {
  const { meta, clock } = access;
  const { topology, registered, membership } = await probeCluster(id, access);
  const member = membership?.members.find((one) => one.id === id);
  const { disks } = topology.journal;
  if (member?.progress || registered.some(({ nodeId }) => nodeId === id))
    return 'it is still registered. If it is down, that ends within about 10 seconds. If it runs elsewhere, give this node its own address';
  const refilled = nodeBeingReplaced(topology.journal, id);
  if (refilled !== undefined) return `the replicas of node ${refilled} are still being re-created`;
  const leader = membership?.members.find((one) => one.id === membership.leader)?.progress?.endpoint;
  if (leader === undefined) return 'the metadata has no leader';
  return await withDepartureLock(id, checkNodeRemoval, access, async (obstacle) => {
    if (obstacle?.needs === 'time') return obstacle.reason;
    if (obstacle)
      return `${obstacle.reason} If its data directory still exists, start this node with it. To accept the loss, run \`nodes delete ${id} --force\` on another node`;
    await recordDecommission(meta, id, 'begun');
    if (disks.some(({ replica }) => replica.node === id)) await setJournalNodeMode(meta, id, 'drains');
    if (member) await removeMember(id, { ...credentials, address: leader }, { clock });
    await recordDecommission(meta, id, 'removed');
    return undefined;
  });
}

/** Returns another dead node whose replicas are moving. Until they have, the disk of node `id` may still be needed. */
export function nodeBeingReplaced(layout: ReplicaLayout, id: number): number | undefined {
  const dead = layout.disks.filter(({ mode, standing }) => mode === 'drains' && standing !== 'live');
  return dead.map(({ replica }) => replica.node).find((node) => node !== id && segmentsToMove(layout, node) > 0);
}
