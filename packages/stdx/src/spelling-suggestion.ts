/** The fraction of characters in which a suggestion may differ. */
const DIFFERENCE_MAX = 0.4;

/**
 * Returns the known key most similar to an unknown one, for a "did you mean" hint. Returns undefined if none is close
 * enough.
 */
export function nearestKey(unknown: string, known: readonly string[]): string | undefined {
  const words = spellingOf(unknown);
  const respelled = known.find((candidate) => spellingOf(candidate) === words);
  if (respelled !== undefined) return respelled;
  let nearest: string | undefined;
  let least = DIFFERENCE_MAX;
  for (const candidate of known) {
    const difference = differenceOf(unknown, candidate);
    if (difference >= least) continue;
    least = difference;
    nearest = candidate;
  }
  return nearest;
}

/** Splits a name in any case style into lower-case words. */
export const wordsOf = (name: string): string[] =>
  name
    .replace(/(?<=[a-z])(?=[A-Z])/g, ' ')
    .toLowerCase()
    .match(/[a-z\d]+/g) ?? [];

/** Ignores the case style, the order of words and a final `ms`: `max_deliveries` in a file is `deliveriesMax` in code. */
const spellingOf = (name: string): string =>
  wordsOf(name)
    .filter((word, at) => at === 0 || word !== 'ms')
    .sort()
    .join(' ');

/** Returns what a name looks like in an environment variable, which has neither case nor punctuation. */
export const foldName = (name: string): string => name.toLowerCase().replace(/[^a-z\d\P{ASCII}]/gu, '_');

/**
 * Returns the relative edit distance of two keys. The tables that they share do not count, or any two short names in
 * a long table would be near. It also compares only their last components, with a penalty, and uses the smaller result.
 */
function differenceOf(unknown: string, candidate: string): number {
  let shared = unknown.lastIndexOf('.') + 1;
  while (shared > 0 && !candidate.startsWith(unknown.slice(0, shared)))
    shared = unknown.slice(0, shared - 1).lastIndexOf('.') + 1;
  const whole = editDistance(unknown, candidate) / (unknown.length - shared);
  const ofUnknown = unknown.slice(unknown.lastIndexOf('.') + 1);
  const ofCandidate = candidate.slice(candidate.lastIndexOf('.') + 1);
  return Math.min(whole, editDistance(ofUnknown, ofCandidate) / ofUnknown.length + 0.1);
}

/** Counts insertions, deletions, substitutions and adjacent transpositions (optimal string alignment distance). */
export function editDistance(a: string, b: string): number {
  let beforePrevious: number[] = [];
  let previous = Array.from({ length: b.length + 1 }, (_, column) => column);
  for (let row = 1; row <= a.length; row++) {
    const current = [row];
    for (let column = 1; column <= b.length; column++) {
      const replace = at(previous, column - 1) + (a[row - 1] === b[column - 1] ? 0 : 1);
      let best = Math.min(at(previous, column) + 1, at(current, column - 1) + 1, replace);
      const swapped = row > 1 && column > 1 && a[row - 1] === b[column - 2] && a[row - 2] === b[column - 1];
      if (swapped) best = Math.min(best, at(beforePrevious, column - 2) + 1);
      current.push(best);
    }
    beforePrevious = previous;
    previous = current;
  }
  return at(previous, b.length);
}

function at(row: readonly number[], column: number): number {
  return row[column] ?? Number.POSITIVE_INFINITY;
}
