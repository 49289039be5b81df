// Which points of the metrics history lack a broker. Each node keeps its own samples, in memory. Pure.

import type { QueryResult } from '../peer-queries/peer-query-schemas.js';

interface Coverage {
  readonly answers: readonly (Pick<QueryResult<'history'>, 'sinceMs' | 'departures'> & { readonly node: number })[];
  /** The nodes that are registered, but did not respond. */
  readonly missing: readonly { readonly node: number }[];
  readonly mayBeBroker: (node: number) => boolean;
}

/** Returns the time up to which a point may lack the samples of a broker. */
export function incompleteUntilMs({ answers, missing, mayBeBroker }: Coverage, stepMs: number): number {
  const departures = answers
    .flatMap((answer) => answer.departures ?? [])
    .filter(({ node }) => answers.every((answer) => answer.node !== node));
  const hasDeparted = (id: number) => departures.some(({ node }) => node === id);
  if (missing.some(({ node }) => mayBeBroker(node) && !hasDeparted(node))) return Number.POSITIVE_INFINITY;
  const starts = answers.flatMap(({ node, sinceMs }) => (mayBeBroker(node) ? sinceMs - stepMs : []));
  return Math.max(...starts, ...departures.map(({ atMs }) => atMs));
}
