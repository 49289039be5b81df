import { hash32 } from './hash32.js';

/**
 * Picks a candidate for a name by rendezvous hashing. Callers with the same candidates pick the same one. Adding or
 * removing a candidate moves only that candidate's share of the names. Returns undefined if there are no candidates.
 */
export function chosenFor(
  name: string,
  candidates: readonly number[],
  hash: (text: string) => number = hash32,
): number | undefined {
  let chosen: { readonly candidate: number; readonly weight: number } | undefined;
  for (const candidate of candidates) {
    const weight = hash(`${candidate}/${name}`);
    if (chosen === undefined || weight > chosen.weight) chosen = { candidate, weight };
  }
  return chosen?.candidate;
}
