import { editDistance } from '@robustmq/stdx/spelling-suggestion';

/** The maximum edit distance of a suggestion, as a fraction of the length. */
const DIFFERENCE_MAX = 0.25;
/** Longer names are not compared, because the cost is quadratic in the length. */
const LENGTH_MAX = 200;

export interface Match {
  readonly text: string;
  /** The edit distance as a fraction of the length. */
  readonly difference: number;
}

/** Returns the closest known text. Returns undefined if none is close, or if there is an exact match. */
export function closestMatch(meant: string, known: Iterable<string>): Match | undefined {
  let nearest: Match | undefined;
  if (meant.length > LENGTH_MAX) return undefined;
  for (const text of known) {
    if (text === meant) return undefined;
    const most = (nearest?.difference ?? DIFFERENCE_MAX) * meant.length;
    if (Math.abs(text.length - meant.length) > most) continue;
    const difference = editDistance(meant, text) / meant.length;
    if (difference <= DIFFERENCE_MAX && difference < (nearest?.difference ?? 1)) nearest = { text, difference };
  }
  return nearest;
}
