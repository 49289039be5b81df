// Orders the births of one edge node or device, and finds those that may have been valid for a message.
//
// A birth is known from its certificate, from the flow of messages, or from both. The evidence, strongest first:
//
//   1. Origins. They give the order at the plant, also for the messages that its link repeats.
//   2. The flow, which is in the order of the stream.
//   3. The broker's clock. A certificate is stamped right after its birth, so only its own millisecond is in doubt. But it
//      never precedes the topic's last certificate, and may have to follow it, so it can be ahead in a burst.
//   4. The edge node's clock, in the payloads. It settles what the broker's clock leaves in doubt.
//
// If the edge node's clock contradicts 2 or 3, either may be wrong, so all births between the two answers are returned.

import { at } from '@robustmq/stdx/at';
import { firstWhere } from '@robustmq/stdx/binary-search';
import type { BirthTable } from './birth-table.js';

/** How far a certificate's time may be from its birth's. */
export const CERTIFICATE_LAG_MS = 1000;
/** Publishers choose times and origins, so no search passes more births than this. */
const SEARCH_MAX = 64;

/** Where and when another site first accepted a message. */
export interface OriginPosition {
  /** Names the cluster and the shard. Only offsets of one log can be compared. */
  readonly log: string;
  readonly offset: number;
  readonly atMs: number;
}

export interface Moment {
  /** When the local broker accepted the message. */
  readonly atMs: number;
  /** The payload's timestamp. NaN if it has none, which makes every comparison false. */
  readonly sentAtMs: number;
  readonly origin: OriginPosition | undefined;
}

export interface Birth extends Moment {
  /** The birth was accepted between `earliestMs` and `atMs`. */
  atMs: number;
  earliestMs: number;
  readonly digest: string | undefined;
  table: BirthTable | 'unreadable' | 'excess';
  /** Its place among all the births in the flow, or undefined if the flow has not shown it. */
  flowPlace: number | undefined;
}

/** Negative if `a` came first. NaN if the origins do not tell, as when a restored disk has used its offsets again. */
function compareOrigins({ origin: a }: Moment, { origin: b }: Moment): number {
  if (a === undefined || b === undefined || a.log !== b.log) return Number.NaN;
  const order = a.offset - b.offset;
  if (order === 0) return a.atMs === b.atMs ? 0 : Number.NaN;
  return order * (a.atMs - b.atMs) < 0 ? Number.NaN : order;
}

/** Whether a device's birth came before its node's, which ends it. In a tie, the protocol's order applies. */
export function isBefore(device: Birth, node: Birth): boolean {
  const order = compareOrigins(device, node);
  if (!Number.isNaN(order)) return order < 0;
  if (device.flowPlace !== undefined && node.flowPlace !== undefined) return device.flowPlace < node.flowPlace;
  return device.atMs < node.earliestMs;
}

export class BirthTimeline {
  /** In the order of acceptance. `atMs` never decreases. */
  readonly #births: Birth[] = [];
  /** The indexes of the last certificate and of the flow's last birth, or -1. */
  #certified = -1;
  #flow = -1;
  /** The flow's last birth if it precedes `#births`, with forgotten ones in between. It has the index -1. */
  #detached: Birth | undefined;
  #hasForgotten = false;

  /** Returns false if the birth is known already. */
  addCertificate(birth: Birth): boolean {
    const last = this.#births[this.#certified];
    if (last !== undefined && last.atMs === birth.atMs && isSameBirth(last, birth)) return false;
    const known = this.#indexOf(birth, this.#certified + 1);
    if (known !== undefined) {
      this.#certified = known;
      return false;
    }
    const index = this.#placeOf(birth, this.#certified + 1);
    if (this.#isRepeat(birth, index)) return false;
    if (last !== undefined && birth.atMs <= last.atMs + 1) birth.earliestMs = Math.min(birth.atMs, last.earliestMs);
    this.#insert(birth, index);
    this.#certified = index;
    return true;
  }

  /** Returns false if the birth is known already. `release` gets a birth that is no longer kept. */
  addFromFlow(birth: Birth, release: (birth: Birth) => void): boolean {
    const known = this.#indexOf(birth, this.#flow + 1);
    const index = known ?? this.#placeOf(birth, this.#flow + 1);
    if (known === undefined && this.#isRepeat(birth, index)) return false;
    if (this.#detached !== undefined) release(this.#detached);
    this.#detached = undefined;
    if (known !== undefined) {
      at(this.#births, known).flowPlace = birth.flowPlace;
      this.#flow = known;
    } else if (index === 0 && this.#hasForgotten) this.#detached = birth;
    else {
      this.#insert(birth, index);
      this.#flow = index;
    }
    return known === undefined;
  }

  /** Drops the oldest birth, unless it is the only one. The flow's last birth stays until the next one. */
  forgetOldest(release: (birth: Birth) => void): boolean {
    if (this.#births.length < 2) return false;
    const oldest = this.#births.shift() as Birth;
    if (this.#flow === 0) this.#detached = oldest;
    else release(oldest);
    this.#flow = Math.max(-1, this.#flow - 1);
    this.#certified = Math.max(-1, this.#certified - 1);
    this.#hasForgotten = true;
    return true;
  }

  /**
   * Returns the births of which one was valid for the message, oldest first. Undefined stands for one that is not known.
   * The flow has shown every birth since `flowSinceMs`, which is undefined for a message outside the flow.
   */
  candidatesFor(message: Moment, flowSinceMs: number | undefined): (Birth | undefined)[] {
    const births = this.#births;
    const isInFlow = flowSinceMs !== undefined && (this.#flow >= 0 || this.#detached !== undefined);
    const followsFlow = isInFlow && !hasPassed(births[this.#flow + 1], message);
    let low = followsFlow ? this.#flow : firstWhere(0, births.length, (i) => at(births, i).atMs >= message.atMs) - 1;
    let high = low;
    if (!followsFlow) {
      // The flow would have shown a birth that is later than its start.
      const doubtUntilMs = Math.min(message.atMs, (flowSinceMs ?? Number.POSITIVE_INFINITY) + CERTIFICATE_LAG_MS);
      while ((births[high + 1]?.earliestMs ?? Number.NaN) <= doubtUntilMs) if (++high - low > SEARCH_MAX) return [];
    }
    const byOrigin = message.origin && this.#byOrigin(message, high);
    if (byOrigin !== undefined) [low, high] = [byOrigin, byOrigin];
    else {
      while (high > low && this.#sentAt(high) > message.sentAtMs) high--;
      while (low < high && this.#isSentBefore(low + 1, message)) low++;
      if (!followsFlow) while (high - low < SEARCH_MAX && this.#isSentBefore(high + 1, message)) high++;
      low = this.#lastSentBy(message, low);
    }
    const candidates: (Birth | undefined)[] = [];
    for (let i = low; i <= high; i++) candidates.push(i === -1 && followsFlow ? this.#detached : births[i]);
    return candidates;
  }

  /** Searches from the index `from`. Returns undefined if the origins do not tell, and -2 if the birth is not known. */
  #byOrigin(message: Moment, from: number): number | undefined {
    const orderAt = (index: number): number => {
      const birth = index === -1 ? this.#detached : this.#births[index];
      return birth === undefined ? Number.NaN : compareOrigins(birth, message);
    };
    let index = from;
    while (orderAt(index) > 0) if (from - --index > SEARCH_MAX) return -2;
    while (orderAt(index + 1) < 0) if (++index - from > SEARCH_MAX) return -2;
    return index !== from || orderAt(index) < 0 ? index : undefined;
  }

  #sentAt(index: number): number {
    return this.#births[index]?.sentAtMs ?? Number.NaN;
  }

  /** The edge node's clock counts only if it has not been set back since the previous birth, as by a reboot. */
  #isSentBefore(index: number, message: Moment): boolean {
    return this.#sentAt(index) < message.sentAtMs && !(this.#sentAt(index) < this.#sentAt(index - 1));
  }

  /** Searches back from `from`. A timestamp that precedes all births, such as 0, tells nothing. */
  #lastSentBy(message: Moment, from: number): number {
    let index = from;
    while (from - index < SEARCH_MAX && this.#sentAt(index) > message.sentAtMs) index--;
    return this.#sentAt(index) <= message.sentAtMs ? index : from;
  }

  /** Finds the certificate of a birth, or the birth of a certificate. */
  #indexOf(birth: Birth, from: number): number | undefined {
    const births = this.#births;
    const start = firstWhere(from, births.length, (i) => at(births, i).atMs >= birth.atMs - CERTIFICATE_LAG_MS);
    const found = births
      .slice(start, start + SEARCH_MAX)
      .findIndex((other) => other.earliestMs <= birth.atMs + CERTIFICATE_LAG_MS && isSameBirth(other, birth));
    return found < 0 ? undefined : start + found;
  }

  #placeOf(birth: Birth, from: number): number {
    return firstWhere(from, this.#births.length, (i) => at(this.#births, i).atMs > birth.atMs);
  }

  /** A link repeats its messages in order, so a birth that does not follow its predecessor has arrived before. */
  #isRepeat(birth: Birth, index: number): boolean {
    const previous = this.#births[index - 1];
    return previous !== undefined && compareOrigins(birth, previous) <= 0;
  }

  #insert(birth: Birth, index: number): void {
    const births = this.#births;
    births.splice(index, 0, birth);
    if (this.#flow >= index) this.#flow++;
    if (this.#certified >= index) this.#certified++;
    // Earlier births with later times show that the clock was set back. Only their order is still known.
    const first = firstWhere(0, index, (i) => at(births, i).atMs > birth.atMs);
    for (const earlier of births.slice(first, index)) {
      earlier.atMs = birth.atMs;
      if (earlier.earliestMs > birth.atMs) earlier.earliestMs = births[first - 1]?.atMs ?? Number.NEGATIVE_INFINITY;
    }
  }
}

const isSameBirth = (a: Birth, b: Birth): boolean =>
  a.digest === b.digest && Object.is(a.sentAtMs, b.sentAtMs) && a.origin?.offset === b.origin?.offset;

/** Whether a birth that the flow has not shown came before the message: retention may have deleted it on the way. */
const hasPassed = (birth: Birth | undefined, message: Moment): boolean =>
  birth !== undefined && birth.atMs < message.atMs && !(birth.sentAtMs > message.sentAtMs);
