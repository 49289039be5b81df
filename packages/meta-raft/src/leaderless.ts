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
        : `${majority} of ${nodes(voters)} must run and hear each other`;
    return `this node hears ${whom}, and ${wanted}. Start ${nodes(unheard)}, or look at the network between them`;
  }
  if (lastLeader !== undefined && unheard.includes(lastLeader))
    return `this node hears ${nodes(heardVoters)}, and not node ${lastLeader}, which led the metadata last. If node ${lastLeader} runs, look at the network between nodes ${self} and ${lastLeader}`;
  return 'no node leads the metadata just now: an election takes some seconds';
}

function nodes(ids: readonly NodeId[]): string {
  if (ids.length === 1) return `node ${ids[0]}`;
  return `nodes ${ids.slice(0, -1).join(', ')} and ${ids.at(-1)}`;
}
