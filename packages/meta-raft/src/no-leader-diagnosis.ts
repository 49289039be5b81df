// Diagnoses for an operator why a node has no leader.

import type { NodeId } from './core/types.js';

export interface Leaderless {
  readonly self: NodeId;
  readonly voters: readonly NodeId[];
  /** The members to which this node is connected. */
  readonly heard: readonly NodeId[];
  /** The last known leader. */
  readonly lastLeader: NodeId | undefined;
}

export function whyLeaderless({ self, voters, heard, lastLeader }: Leaderless): string {
  const unheard = voters.filter((node) => node !== self && !heard.includes(node));
  const there = voters.length - unheard.length;
  const majority = Math.floor(voters.length / 2) + 1;
  const heardVoters = voters.filter((node) => heard.includes(node));
  if (there < majority) {
    const whom = heardVoters.length === 0 ? 'no other metadata node' : `only ${nodes(heardVoters)}`;
    const wanted =
      voters.length === 1
        ? `${nodes(voters)} has the only vote`
        : `${majority} of ${nodes(voters)} must be running and reach each other`;
    return `this node reaches ${whom}, and ${wanted}. Start ${nodes(unheard)}, or check the network between them`;
  }
  if (lastLeader !== undefined && unheard.includes(lastLeader))
    return `this node reaches ${nodes(heardVoters)}, but not node ${lastLeader}, the last metadata leader. If node ${lastLeader} is running, check the network between nodes ${self} and ${lastLeader}`;
  return 'there is currently no metadata leader; an election takes a few seconds';
}

function nodes(ids: readonly NodeId[]): string {
  if (ids.length === 1) return `node ${ids[0]}`;
  return `nodes ${ids.slice(0, -1).join(', ')} and ${ids.at(-1)}`;
}
