// Decides which nodes may be declared lost. Pure.

import { RuntimeError } from '@robustmq/node-runtime';

export interface Survey {
  readonly self: number;
  /** Whether this node runs. */
  readonly runs: boolean;
  /** The voting metadata members, including this node. */
  readonly voters: readonly number[];
  /**
   * The peers that responded. `silent` lists the other peers, and `addresses` has the address at which each was probed.
   */
  readonly answering: readonly number[];
  readonly silent: readonly number[];
  readonly addresses: ReadonlyMap<number, string>;
  /** Responding nodes that have already recovered into separate clusters. */
  readonly alreadyRecovered: readonly number[];
  /** The nodes at whose addresses a node with an empty data directory waits to replace them. */
  readonly wiped?: readonly number[];
  /** The end of the local Raft log; undefined if no metadata member is lost. */
  readonly last: { readonly index: number; readonly term: number } | undefined;
}

/** Returns advice for the case that no node is lost. This node itself may be the one that is down. */
export function nothingToRecover({ self, runs, answering }: Survey): string {
  const others = answering.length === 0 ? 'there is no other node' : `node ${answering.join(', ')} is reachable`;
  return runs
    ? `node ${self} is running, and ${others}: there is nothing to recover. Check node ${self} with \`status\``
    : `node ${self} is not running, and ${others}: no recovery is needed. Start node ${self}; if it exits again, see the end of its log`;
}

/**
 * Returns the unreachable nodes as the lost nodes. Throws RuntimeError USAGE if a quorum is reachable, a peer has
 * already recovered, or `wanted` names different nodes.
 */
export function findLostNodes(
  { self, runs, voters, answering, silent, addresses, alreadyRecovered, wiped = [] }: Survey,
  wanted: readonly number[] | undefined,
): readonly number[] {
  const [first] = alreadyRecovered;
  if (first !== undefined)
    throw new RuntimeError(
      'USAGE',
      `node ${first} at ${addresses.get(first)} has already recovered without this node, so this would create a second cluster. Nothing was changed: start this node without the meta role to add its messages to that cluster (see docs/recovery.md)`,
    );
  const reachableVoters = voters.filter((node) => node === self || answering.includes(node));
  if (wiped.length > 0 && reachableVoters.filter((node) => !wiped.includes(node)).length <= voters.length / 2)
    throw new RuntimeError(
      'USAGE',
      `the data directory is empty at ${wiped.map((node) => `${addresses.get(node)} (node ${node})`).join(' and ')}, so there is no quorum. If an old disk still exists, start its node with it. Otherwise, stop the empty nodes, run this again, and then start them`,
    );
  if (voters.length > 1 && reachableVoters.length > voters.length / 2)
    throw new RuntimeError(
      'USAGE',
      runs || !voters.includes(self)
        ? `node ${reachableVoters.join(', ')} of ${voters.join(', ')} can be reached, which is a quorum: start them and check their logs. No recovery is needed`
        : `node ${self} is not running. Start it: with node ${answering.join(', ')}, which is reachable, it forms a quorum of ${voters.join(', ')}. No recovery is needed`,
    );
  const alive = wanted?.find((node) => answering.includes(node));
  if (alive !== undefined)
    throw new RuntimeError(
      'USAGE',
      `node ${alive} is reachable at ${addresses.get(alive)}: it is not lost. Nothing was changed`,
    );
  if (wanted !== undefined && wanted.join() !== silent.join())
    throw new RuntimeError(
      'USAGE',
      `the unreachable nodes are ${silent.join(',') || 'none'}, not ${wanted.join(',')}. Nothing was changed`,
    );
  return silent;
}
