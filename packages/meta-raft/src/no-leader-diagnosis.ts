// Diagnoses for an operator why a node has no leader.

import { nodeList } from '@robustmq/stdx/internal/wording';
import type { NodeId } from './core/types.js';

export interface Leaderless {
  readonly self: NodeId;
  readonly voters: readonly NodeId[];
  /** The members to which this node is connected. */
  readonly connected: readonly NodeId[];
  /** The last known leader. */
  readonly lastLeader: NodeId | undefined;
}

export function noLeaderReason({ self, voters, connected, lastLeader }: Leaderless): string {
  const unreachable = voters.filter((node) => node !== self && !connected.includes(node));
  const reachable = voters.length - unreachable.length;
  const majority = Math.floor(voters.length / 2) + 1;
  const connectedVoters = voters.filter((node) => connected.includes(node));
  if (reachable < majority) {
    const whom = connectedVoters.length === 0 ? 'no other metadata node' : `only ${nodeList(connectedVoters)}`;
    const wanted =
      voters.length === 1
        ? `${nodeList(voters)} has the only vote`
        : `${majority} of ${nodeList(voters)} must be running and reach each other`;
    return `this node reaches ${whom}, and ${wanted}. Start ${nodeList(unreachable)}, or check the network between them`;
  }
  if (lastLeader !== undefined && unreachable.includes(lastLeader))
    return `this node reaches ${nodeList(connectedVoters)}, but not node ${lastLeader}, the last metadata leader. If node ${lastLeader} is running, check the network between nodes ${self} and ${lastLeader}`;
  return 'there is currently no metadata leader; an election takes a few seconds';
}
