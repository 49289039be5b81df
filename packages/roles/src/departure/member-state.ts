// Classifies the Raft members of the metadata service by how well they follow the leader. Pure.

import type { MemberStatus, MembershipStatus } from '@robustmq/meta-raft/client';
import type { ClusterTopology } from '../fault-tolerance/outages.js';

/** A member that lags by at most this many entries catches up in a few round trips. */
const CAUGHT_UP_ENTRIES = 1_000;

export type MemberState = 'healthy' | 'lagging' | 'disconnected' | 'unreachable';

/** A `disconnected` member runs, but does not follow the leader. */
export function memberStateOf({ progress }: MemberStatus, { leader }: MembershipStatus): MemberState {
  if (progress === undefined) return 'unreachable';
  if (leader === undefined || progress.leader !== leader) return 'disconnected';
  return progress.isStalled || progress.lag > CAUGHT_UP_ENTRIES ? 'lagging' : 'healthy';
}

export function metadataOf(status: MembershipStatus): NonNullable<ClusterTopology['metadata']> {
  const ids = (matches: (member: MemberStatus) => boolean) => status.members.filter(matches).map(({ id }) => id);
  return {
    leader: status.leader,
    voters: ids(({ role }) => role === 'voter'),
    learners: ids(({ role }) => role === 'learner'),
    healthy: ids((member) => memberStateOf(member, status) === 'healthy'),
  };
}
