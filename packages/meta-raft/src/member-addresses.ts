import { allMembers } from './core/membership.js';
import type { Membership, NodeId } from './core/types.js';

/**
 * Looks up member addresses in the replicated membership. For a founder whose address never changed, the address comes
 * from the configuration.
 */
export class MemberAddresses {
  readonly #configured: ReadonlyMap<NodeId, string>;
  readonly #membership: () => Membership;

  constructor(configured: ReadonlyMap<NodeId, string>, membership: () => Membership) {
    this.#configured = configured;
    this.#membership = membership;
  }

  addressOf(node: NodeId): string | undefined {
    const moved = this.#membership().addresses?.find((member) => member.node === node);
    return moved?.address ?? this.#configured.get(node);
  }

  /** Returns this node's peers. Until the first membership is known, they come from the configuration. */
  peersOf(self: NodeId): Map<NodeId, string> {
    const membership = this.#membership();
    const nodes = membership.voters.length > 0 ? allMembers(membership) : [...this.#configured.keys()];
    const peers = new Map<NodeId, string>();
    for (const node of nodes) {
      const address = this.addressOf(node);
      if (node !== self && address !== undefined) peers.set(node, address);
    }
    return peers;
  }
}
