/**
 * Binary search. Returns the first index in [low, high) for which `holds` is true, or `high` if there is none. `holds`
 * must also be true for all later indexes.
 */
export function firstWhere(low: number, high: number, holds: (index: number) => boolean): number {
  let from = low;
  let to = high;
  while (from < to) {
    const middle = (from + to) >>> 1;
    if (holds(middle)) to = middle;
    else from = middle + 1;
  }
  return from;
}
