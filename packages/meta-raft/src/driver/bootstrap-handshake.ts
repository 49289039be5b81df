import type { Incarnation, NodeId } from '../core/types.js';
import type { IdentityFile } from './node-identity.js';
import type { Incarnations } from './node-identity-codec.js';

/** A node's description of itself, exchanged during bootstrap. */
export interface Introduction {
  readonly cluster: string;
  readonly node: NodeId;
  readonly incarnation: Incarnation;
  /** The sorted ids of the founders, including this node. */
  readonly founders: readonly NodeId[];
  /** `agreed`: the node has seen all founders and accepts no other incarnation for any of them. */
  readonly standing: 'meeting' | 'agreed' | 'member';
  /** The founders that the node has seen, including itself. For a member, the known founders of its cluster. */
  readonly met: Incarnations;
  /** Undefined unless the node is a member. */
  readonly clusterId: string | undefined;
}

/** Returns this node's introduction, which contains only durable state. */
export function introductionOf({ identity }: IdentityFile, founders: readonly NodeId[]): Introduction {
  const { cluster, node, incarnation, clusterId, agreed, founders: seenFounders } = identity;
  const standing = clusterId !== undefined ? 'member' : agreed ? 'agreed' : 'meeting';
  return { cluster, node, incarnation, founders, standing, met: seenFounders, clusterId };
}

export type IntroductionHandler = (other: Introduction) => Promise<Introduction>;

/** Introductions without gRPC, for simulations. */
export interface Introductions {
  readonly meet: Introduce;
  /** Sets the handler for incoming introductions. */
  setHandler(answer: IntroductionHandler): void;
}

/**
 * Introduces this node to a peer, and resolves with the peer's introduction. Rejects if the peer is unreachable or
 * rejects this node.
 */
export type Introduce = (peer: NodeId, introduction: Introduction) => Promise<Introduction>;
