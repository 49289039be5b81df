// Pins each peer id to one incarnation.
//
// A node that lost its directory has forgotten its votes and acknowledgements. Under its old id, it could vote twice in
// a term. It could also help elect a leader that lacks a committed entry. An id is therefore permanently bound to one
// directory. A peer's incarnation is persisted before the first Raft message is exchanged, and every stream rejects a
// different incarnation.

import { incarnationOf } from '../core/membership.js';
import type { Incarnation, Membership, NodeId } from '../core/types.js';
import { MetaError } from '../errors.js';
import type { IdentityFile } from './node-identity.js';

/** The maximum number of peers recorded in addition to the founders and the membership. No real cluster reaches it. */
const PEERS_MAX = 1_000;

export class PeerIncarnations {
  readonly #file: IdentityFile;
  readonly #membership: () => Membership | undefined;

  constructor(file: IdentityFile, membership: () => Membership | undefined) {
    this.#file = file;
    this.#membership = membership;
  }

  get own(): Incarnation {
    return this.#file.identity.incarnation;
  }

  /** Returns the peer's pinned incarnation, or undefined for an unknown peer. */
  expected(peer: NodeId): Incarnation | undefined {
    const { founders, peers } = this.#file.identity;
    const membership = this.#membership();
    // The replicated membership takes precedence over local observations.
    return (membership && incarnationOf(membership, peer)) ?? founders.get(peer) ?? peers.get(peer);
  }

  /** Returns whether the peer's incarnation is already pinned. Throws WRONG_INCARNATION on a mismatch. */
  isKnown(peer: NodeId, incarnation: Incarnation): boolean {
    const expected = this.expected(peer);
    if (expected !== undefined && expected !== incarnation) throw wrongIncarnation(peer, { expected, incarnation });
    return expected !== undefined;
  }

  /** Pins the peer's incarnation durably. Rejects with WRONG_INCARNATION or OVERLOADED. */
  async learn(peer: NodeId, incarnation: Incarnation): Promise<void> {
    if (this.isKnown(peer, incarnation)) return;
    await this.#file.change(({ peers }) => {
      if (peers.has(peer)) return undefined;
      if (peers.size >= PEERS_MAX)
        throw new MetaError(
          'OVERLOADED',
          `Node ${peer} is unknown, and the limit of ${PEERS_MAX} known peers is reached.`,
        );
      return { peers: new Map([...peers, [peer, incarnation]]) };
    });
    this.isKnown(peer, incarnation);
  }
}

export function wrongIncarnation(
  peer: NodeId,
  { expected, incarnation }: { readonly expected: Incarnation; readonly incarnation: Incarnation },
): MetaError {
  const message = `Node ${peer} has a different data directory (incarnation ${incarnation}) than this cluster expects (${expected}). If data_path of node ${peer} was changed or its disk is not mounted, correct that. If node ${peer} runs elsewhere, give this node its own node_id. If the directory is lost, so are its votes and acknowledgements: remove member ${peer}, and add the node under a new id with meta.join and an empty directory.`;
  return new MetaError('WRONG_INCARNATION', message);
}
