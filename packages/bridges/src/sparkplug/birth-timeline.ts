// Combines the two sources of births for one edge node or device.
//
// The flow has the exact order, but only since the bridge connected. Certificates reach further back, but have their own
// times. The two stay separate lists, because equal births cannot be matched to their certificates reliably.

import { type Birth, compareOrigins, isBefore, type Moment } from './birth.js';
import { BirthList, type Candidates } from './birth-list.js';

/** How far a certificate's time may be after its birth's. */
export const CERTIFICATE_LAG_MS = 1000;

export class BirthTimeline {
  readonly flow = new BirthList();
  readonly certificates = new BirthList();

  /** The flow has shown every birth since `flowSinceMs`, which is undefined for a message outside the flow. */
  candidatesFor(message: Moment, flowSinceMs: number | undefined): Candidates {
    const isInFlow = flowSinceMs !== undefined;
    const seen = isInFlow ? this.flow.afterLast(message) : this.flow.byTime(message);
    const [first] = seen;
    if (seen.length === 0 || (first === undefined && this.flow.hasForgotten)) return [];
    // The flow would have shown a birth that is later than its start.
    const doubtUntilMs = isInFlow ? Math.min(message.atMs, flowSinceMs + CERTIFICATE_LAG_MS) : message.atMs;
    const certified = this.certificates.byTime(message, doubtUntilMs);
    if (first === undefined) return certified.length === 0 ? [] : [...certified, ...seen.slice(1)];
    if (hasReplaced(certified[0], seen.at(-1) ?? first, message)) return certified;
    // A link without origins may have repeated a message from before the flow's first birth.
    const isRepeat = first.sentAtMs > message.sentAtMs && !(compareOrigins(first, message) < 0);
    if (isRepeat && certified.some((birth) => birth !== undefined && birth.sentAtMs <= message.sentAtMs))
      return [...certified, ...seen];
    if (isInFlow) return seen;
    // The flow may not have reached the message's time yet.
    return [...seen, ...certified.filter((birth) => birth !== undefined && !isBefore(birth, first))];
  }
}

/** Whether a certificate lies between the flow's birth and the message, as when retention has deleted its own birth. */
function hasReplaced(certified: Birth | undefined, seen: Birth, message: Moment): boolean {
  if (certified === undefined) return false;
  const order = compareOrigins(certified, seen);
  if (!Number.isNaN(order)) return order > 0 && compareOrigins(certified, message) < 0;
  const isBetween = seen.atMs < certified.earliestMs && certified.atMs < message.atMs;
  return isBetween && seen.sentAtMs < certified.sentAtMs && certified.sentAtMs <= message.sentAtMs;
}
