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
  readonly goneOn: readonly number[];
  /** The end of the local Raft log; undefined if no metadata member is lost. */
  readonly last: { readonly index: number; readonly term: number } | undefined;
}

/** Returns advice for the case that no node is lost. This node itself may be the one that is down. */
export function nothingToRecover({ self, runs, answering }: Survey): string {
  const others = answering.length === 0 ? 'there is no other node' : `node ${answering.join(', ')} answers`;
  return runs
    ? `node ${self} runs, and ${others}: there is nothing to recover. \`status\` says how node ${self} is`
    : `node ${self} does not run, and ${others}: nothing has to be given up. Start node ${self}; if it ends again, the end of its log says why`;
}

/**
 * Returns the unreachable nodes as the lost nodes. Throws RuntimeError USAGE if a quorum is reachable, a peer has
 * already recovered, or `wanted` names different nodes.
 */
export function findLostNodes(
  { self, runs, voters, answering, silent, addresses, goneOn }: Survey,
  wanted: readonly number[] | undefined,
): readonly number[] {
  const [first] = goneOn;
  if (first !== undefined)
    throw new RuntimeError(
      'USAGE',
      `node ${first} at ${addresses.get(first)} went on without this one already, and a second cluster would serve beside it. Nothing was changed: start this node without the role meta, as the guide says, and it adds its messages there`,
    );
  const there = voters.filter((node) => node === self || answering.includes(node));
  if (voters.length > 1 && there.length > voters.length / 2)
    throw new RuntimeError(
      'USAGE',
      runs || !voters.includes(self)
        ? `node ${there.join(', ')} of ${voters.join(', ')} can be reached, and that is a majority: start all of them and look at their logs. Nothing has to be given up`
        : `node ${self} does not run. Start it: with node ${answering.join(', ')}, which answers, that is a majority of ${voters.join(', ')}. Nothing has to be given up`,
    );
  const alive = wanted?.find((node) => answering.includes(node));
  if (alive !== undefined)
    throw new RuntimeError(
      'USAGE',
      `node ${alive} answers at ${addresses.get(alive)}: it is not lost. Nothing was changed`,
    );
  if (wanted !== undefined && wanted.join() !== silent.join())
    throw new RuntimeError(
      'USAGE',
      `the nodes that do not answer are ${silent.join(',') || 'none'}, not ${wanted.join(',')}. Nothing was changed`,
    );
  return silent;
}
