// Limits permanent node losses to one per run. A loss is allowed only if the other nodes are certain to keep a quorum.
// That must remain true after all pending log entries are applied.

import { allMembers } from '../../core/membership.js';
import type { Raft } from '../../core/raft.js';
import type { NodeId } from '../../core/types.js';
import type { GroupName } from '../../driver/group-id.js';
import type { SimNode } from './sim-node.js';

export class NodeLossBudget {
  readonly #nodes: readonly SimNode[];
  #lost: NodeId | undefined;
  #changes = 0;

  constructor(nodes: readonly SimNode[]) {
    this.#nodes = nodes;
  }

  get lost(): NodeId | undefined {
    return this.#lost;
  }

  spend(node: SimNode): void {
    this.#lost = node.id;
  }

  /** Blocks losses during a membership change, which could remove a node that would then be needed. */
  holdDuring(change: Promise<unknown>): void {
    this.#changes++;
    const settled = () => {
      this.#changes--;
    };
    change.then(settled, settled); // the outcome is observed later
  }

  allows(node: SimNode): boolean {
    const groups = [...(node.running?.groups.keys() ?? [])];
    if (this.#changes > 0 || this.#lost !== undefined || groups.length === 0) return false;
    return groups.every((name) => this.#canSpare(node.id, name));
  }

  #canSpare(node: NodeId, name: GroupName): boolean {
    const raftOf = ({ running }: SimNode) => running?.groups.get(name)?.raft;
    const leader = this.#nodes.map(raftOf).find((raft) => raft?.role.kind === 'leader');
    if (!leader) return false;
    const { membership } = leader.status;
    const expendable = membership.voters.length >= 3 && membership.voters.includes(node);
    if (!expendable || membership.votersOutgoing.length > 0) return false;
    return this.#nodes.every((other) => {
      const raft = raftOf(other);
      if (!raft || hasPendingChange(raft)) return false;
      const isMember = allMembers(membership).includes(other.id);
      return !isMember || JSON.stringify(raft.status.membership) === JSON.stringify(membership);
    });
  }
}

function hasPendingChange({ log }: Raft): boolean {
  for (let index = log.appliedIndex + 1; index <= log.lastIndex; index++)
    if (log.entryAt(index)?.kind === 'membership') return true;
  return false;
}
