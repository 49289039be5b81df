// Which nodes may be given up. Pure.

import { RuntimeError } from '@robustmq/node-runtime';

export interface Survey {
  readonly self: number;
  /** Whether this node runs. */
  readonly runs: boolean;
  /** The nodes whose votes count in the metadata, this one included. */
  readonly voters: readonly number[];
  /**
   * The other nodes that answer; `silent` are those that do not, and `addresses` has the address at which each was
   * asked.
   */
  readonly answering: readonly number[];
  readonly silent: readonly number[];
  readonly addresses: ReadonlyMap<number, string>;
  /** Nodes that answer and went on already, each as a cluster of its own. */
  readonly goneOn: readonly number[];
  /** The end of the metadata's log here; undefined when none of its members is lost. */
  readonly last: { readonly index: number; readonly term: number } | undefined;
}

/** Advice where no node has to be given up: this node itself may be the one that is down. */
export function nothingToRecover({ self, runs, answering }: Survey): string {
  const others = answering.length === 0 ? 'there is no other node' : `node ${answering.join(', ')} answers`;
  return runs
    ? `node ${self} runs, and ${others}: there is nothing to recover. \`status\` says how node ${self} is`
    : `node ${self} does not run, and ${others}: nothing has to be given up. Start node ${self}; if it ends again, the end of its log says why`;
}

/**
 * The silent nodes, as those that are lost. RuntimeError USAGE when there is a majority, another node went on already,
 * or other nodes were named.
 */
export function whoIsLost(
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
