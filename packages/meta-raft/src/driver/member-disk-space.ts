// Tracks which members are low on disk space.
//
// A node that is low on space reports it in every heartbeat response. If no quorum has space, the leader rejects writes
// that need space. If only the leader is low on space, it transfers leadership to a voter that has space.

import { quorumReached } from '../core/quorum/joint.js';
import type { HeartbeatResponse, Membership, NodeId } from '../core/types.js';

export type Space = 'enough' | 'short';

export class MemberDiskSpace {
  readonly #node: NodeId;
  readonly #own: () => Space;
  readonly #lowPeers = new Set<NodeId>();

  constructor(node: NodeId, own: () => Space) {
    this.#node = node;
    this.#own = own;
  }

  get own(): Space {
    return this.#own();
  }

  /** Returns the node's last reported disk state. */
  of(node: NodeId): Space {
    if (node === this.#node) return this.#own();
    return this.#lowPeers.has(node) ? 'short' : 'enough';
  }

  /** Returns whether a quorum has enough space. */
  ofQuorum(membership: Membership): Space {
    // fast path: called for every turn and proposal
    if (this.#lowPeers.size === 0 && this.own === 'enough') return 'enough';
    return quorumReached(membership, (voter) => (this.of(voter) === 'enough' ? 1 : 0)) > 0 ? 'enough' : 'short';
  }

  record({ from, space }: HeartbeatResponse): void {
    if (space === 'short') this.#lowPeers.add(from);
    else this.#lowPeers.delete(from);
  }

  /** Adds this node's disk state to the response. */
  annotate(response: HeartbeatResponse): HeartbeatResponse {
    return this.#own() === 'short' ? { ...response, space: 'short' } : response;
  }
}
