// Answers "what stops working without these nodes?". Pure. Every report of fault tolerance, every safe stop and every
// removal is derived from outagesWithout().

import { type Departure, type ReplicaLayout, unavailableShards } from '@robustmq/journal-engine/client';

export interface ClusterTopology {
  /** The nodes of any role that are running or expected to return. */
  readonly nodes: readonly { readonly id: number; readonly isOnline: boolean; readonly zone?: string | undefined }[];
  /** Absent with an external etcd. */
  readonly metadata?: (Members & { readonly healthy: readonly number[] }) | undefined;
  readonly journal: ReplicaLayout;
  /** A standby is healthy, because it takes over. */
  readonly brokers: { readonly all: readonly number[]; readonly healthy: readonly number[] };
}

export interface Members {
  readonly voters: readonly number[];
  readonly learners: readonly number[];
}

export type Outage =
  | { readonly component: 'metadata'; readonly voters: number; readonly healthy: number }
  | { readonly component: 'messages'; readonly unreadable: readonly string[]; readonly unwritable: readonly string[] }
  | { readonly component: 'brokers' };

export type Component = Outage['component'];

export const quorumOf = (voters: number): number => Math.floor(voters / 2) + 1;

/**
 * Returns what does not work after the departure, including what does not work now. If the result is empty, publishing
 * continues, and every acknowledged message is readable.
 */
export function outagesWithout(
  { metadata, journal, brokers }: Partial<ClusterTopology>,
  departure: Departure,
): Outage[] {
  const { kind } = departure;
  const stays = (node: number) => !departure.nodes.includes(node);
  const outages: Outage[] = [];
  if (metadata) {
    // One of an even number of voters becomes a learner when it stops, which lowers the quorum.
    const isDemoted = kind === 'stop' && departure.nodes.length === 1 && metadata.voters.length % 2 === 0;
    const voters = kind === 'removal' || isDemoted ? metadata.voters.filter(stays) : metadata.voters;
    const healthy = voters.filter((node) => stays(node) && metadata.healthy.includes(node)).length;
    if (healthy < quorumOf(voters.length)) outages.push({ component: 'metadata', voters: voters.length, healthy });
  }
  if (journal) {
    // A relaxed stream is meant to depend on one disk, so it only matters if that disk leaves for good.
    const sets = journal.sets.filter(({ isRelaxed }) => !isRelaxed || kind === 'removal');
    const shards = unavailableShards({ ...journal, sets }, departure);
    if (shards.unreadable.length + shards.unwritable.length > 0) outages.push({ component: 'messages', ...shards });
  }
  if (brokers && brokers.all.length > 0 && !brokers.healthy.some(stays)) outages.push({ component: 'brokers' });
  return outages;
}

export const countOf = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;

export function describeOutage(outage: Outage): string {
  if (outage.component === 'brokers') return 'no broker accepts clients';
  if (outage.component === 'metadata')
    return outage.voters === 0
      ? 'the metadata has no voter'
      : `the metadata has no quorum (${outage.healthy} of ${countOf(outage.voters, 'voter')})`;
  return outage.unreadable.length > 0
    ? `the messages of ${countOf(outage.unreadable.length, 'shard')} are unavailable for lack of replicas`
    : `${countOf(outage.unwritable.length, 'shard')} cannot store messages for lack of a quorum of replicas`;
}
