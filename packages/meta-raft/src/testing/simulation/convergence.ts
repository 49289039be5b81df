// Checks whether a simulated cluster has converged on one leader, membership and state.

import { allMembers } from '../../core/membership.js';
import type { NodeId } from '../../core/types.js';
import type { GroupName } from '../../driver/group-id.js';
import type { SimNode } from './sim-node.js';

export interface Agreeing {
  readonly nodes: readonly SimNode[];
  /** `metadata` first. */
  readonly groups: readonly GroupName[];
  /** The node that lost its disk, which may be absent. */
  readonly lost: NodeId | undefined;
}

/** Returns the leader with the highest term. */
export function leaderOf(nodes: readonly SimNode[], name: GroupName): SimNode | undefined {
  const raftOf = (node: SimNode) => node.running?.groups.get(name)?.raft;
  const leaders = nodes.filter((node) => raftOf(node)?.role.kind === 'leader');
  return leaders.sort((a, b) => (raftOf(b)?.term ?? 0) - (raftOf(a)?.term ?? 0))[0];
}

/** Returns whether all groups have the same leader and members, and each group's members have the same state. */
export function agree(cluster: Agreeing): boolean {
  const { nodes, groups } = cluster;
  const leaders = groups.map((name) => leaderOf(nodes, name));
  return groups.every((name) => agreeIn(name, cluster)) && leaders.every((one) => one === leaders[0]);
}

function agreeIn(name: GroupName, { nodes, lost }: Agreeing): boolean {
  const leader = leaderOf(nodes, name)?.running?.groups.get(name);
  const first = leaderOf(nodes, 'metadata')?.running?.groups.get('metadata');
  if (!leader || !first) return false;
  const { membership, commitIndex } = leader.raft.status;
  const { voters, learners } = first.raft.status.membership;
  if (`${membership.voters} ${membership.learners}` !== `${voters} ${learners}`) return false;
  const { sum, records } = leader.machine.state.digest;
  return allMembers(membership).every((id) => {
    if (id === lost && !nodes[id - 1]?.running) return true;
    const { machine, raft } = nodes[id - 1]?.running?.groups.get(name) ?? {};
    if (!machine || !raft || machine.applied.index !== commitIndex || raft.leader !== leader.raft.status.id)
      return false;
    const { digest } = machine.state;
    return digest.sum === sum && digest.records === records;
  });
}
