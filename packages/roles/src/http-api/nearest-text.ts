import { editDistance } from '@robustmq/stdx/nearest-key';

/** A guess may differ in this part of its letters; beyond that it is not what was meant. */
const DIFFERENCE_MAX = 0.25;
/** Longer names are not compared: that takes a time which grows with the square of their length. */
const LENGTH_MAX = 200;

export interface NearText {
  readonly text: string;
  /** The part of the letters that differ. */
  readonly difference: number;
}

/** The text that was most likely meant; undefined when none is near, and for one that is there. */
export function nearestText(meant: string, known: Iterable<string>): NearText | undefined {
  let nearest: NearText | undefined;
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
