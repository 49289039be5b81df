// Computes which nodes can reach each other over gRPC. Peers call each other in both directions, so a link that fails
// in one direction counts as cut. Pure.

import type { BrokenLink } from '../node-state/broken-links.js';

export class Connectivity {
  readonly #brokenLinks: readonly BrokenLink[];
  /** For each node, the peers to or from which its link is broken. */
  readonly #cutPeers = new Map<number, Set<number>>();

  constructor(links: readonly BrokenLink[]) {
    this.#brokenLinks = links.filter(({ port }) => port === 'grpc');
    for (const { fromNodeId: from, toNodeId: to } of this.#brokenLinks) {
      this.#cutPeers.set(from, (this.#cutPeers.get(from) ?? new Set<number>()).add(to));
      this.#cutPeers.set(to, (this.#cutPeers.get(to) ?? new Set<number>()).add(from));
    }
  }

  /** Whether `client` can call `server`. Only that direction matters here. */
  connects(client: number, server: number): boolean {
    return !this.#brokenLinks.some(({ fromNodeId, toNodeId }) => fromNodeId === client && toNodeId === server);
  }

  /** Returns the nodes to or from which the link of `node` is broken. */
  cutFrom(node: number): number[] {
    return [...(this.#cutPeers.get(node) ?? [])];
  }

  /** Returns those of `nodes` that `node` reaches, which includes itself. */
  reachedBy(node: number, nodes: readonly number[]): readonly number[] {
    const cut = this.#cutPeers.get(node);
    return cut ? nodes.filter((other) => !cut.has(other)) : nodes;
  }

  /** Returns the size of the largest subset in which all nodes reach each other. Exponential, so only for voters. */
  largestClique([first, ...rest]: readonly number[]): number {
    if (first === undefined) return 0;
    const reached = this.reachedBy(first, rest);
    return Math.max(1 + this.largestClique(reached), reached.length < rest.length ? this.largestClique(rest) : 0);
  }
}
