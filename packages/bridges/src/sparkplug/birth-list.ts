// The births of one edge node or device from one source, in the order in which the broker accepted them.
//
// The evidence for a message's birth, strongest first:
//
//   1. Origins. They give the order at the plant, also for the messages that its link repeats.
//   2. The message's place in the flow, or else the broker's clock. A certificate is stamped right after its birth, so only
//      its own millisecond is in doubt. But it never precedes the topic's last certificate, and may have to follow it, so
//      it can be ahead in a burst.
//   3. The edge node's clock, in the payloads. It settles what the broker's clock leaves in doubt.
//
// If 3 contradicts 2, either may be wrong, so all births between the two answers are candidates.

import { at } from '@robustmq/stdx/at';
import { firstWhere } from '@robustmq/stdx/binary-search';
import { type Birth, compareOrigins, type Moment } from './birth.js';

/** Publishers choose times and origins, so no search passes more births than this. */
const SEARCH_MAX = 64;

/**
 * The births of which one was valid for a message, oldest first. The first is undefined if the message may precede the
 * list. There are none if the search was too long.
 */
export type Candidates = readonly (Birth | undefined)[];

export class BirthList {
  /** `atMs` never decreases. */
  readonly #births: Birth[] = [];
  hasForgotten = false;

  get last(): Birth | undefined {
    return this.#births.at(-1);
  }

  /** Returns false for a repeat: a link sends in order, so a birth that does not follow the last has arrived before. */
  add(birth: Birth): boolean {
    const births = this.#births;
    const { last } = this;
    if (last !== undefined && compareOrigins(birth, last) <= 0) return false;
    const isCertificate = birth.flowPlace === undefined;
    if (isCertificate && last !== undefined && birth.atMs <= last.atMs + 1)
      birth.earliestMs = Math.min(birth.atMs, last.earliestMs);
    // Earlier births with later times show that the clock was set back. Only their order is still known.
    const first = firstWhere(0, births.length, (index) => at(births, index).atMs > birth.atMs);
    for (const earlier of births.slice(first)) {
      earlier.atMs = birth.atMs;
      if (earlier.earliestMs > birth.atMs) earlier.earliestMs = births[first - 1]?.atMs ?? Number.NEGATIVE_INFINITY;
    }
    births.push(birth);
    return true;
  }

  forgetOldest(): Birth {
    const oldest = at(this.#births, 0);
    this.#births.shift();
    this.hasForgotten = true;
    return oldest;
  }

  /** For a message that was accepted after all the births. */
  afterLast(message: Moment): Candidates {
    const last = this.#births.length - 1;
    return this.#byOrigin(message, last) ?? this.#between(this.#lastSentBy(message, last), last);
  }

  /** A birth that may be from the message's millisecond counts as later if it is after `doubtUntilMs`. */
  byTime(message: Moment, doubtUntilMs = message.atMs): Candidates {
    const births = this.#births;
    let low = firstWhere(0, births.length, (index) => at(births, index).atMs >= message.atMs) - 1;
    let high = low;
    while ((births[high + 1]?.earliestMs ?? Number.NaN) <= doubtUntilMs) if (++high - low > SEARCH_MAX) return [];
    const byOrigin = this.#byOrigin(message, high);
    if (byOrigin !== undefined) return byOrigin;
    while (high > low && this.#sentAt(high) > message.sentAtMs) high--;
    while (low < high && this.#isSentBefore(low + 1, message)) low++;
    while (high - low < SEARCH_MAX && this.#isSentBefore(high + 1, message)) high++;
    return this.#between(this.#lastSentBy(message, low), high);
  }

  #between(low: number, high: number): Candidates {
    return low < 0 ? [undefined, ...this.#births.slice(0, high + 1)] : this.#births.slice(low, high + 1);
  }

  /** Searches from the index `from`. Returns undefined if the origins do not tell. */
  #byOrigin(message: Moment, from: number): Candidates | undefined {
    if (message.origin === undefined) return undefined;
    const orderAt = (index: number): number => {
      const birth = this.#births[index];
      return birth === undefined ? Number.NaN : compareOrigins(birth, message);
    };
    let index = from;
    while (orderAt(index) > 0) if (from - --index > SEARCH_MAX) return [];
    while (orderAt(index + 1) < 0) if (++index - from > SEARCH_MAX) return [];
    return index !== from || orderAt(index) < 0 ? [this.#births[index]] : undefined;
  }

  #sentAt(index: number): number {
    return this.#births[index]?.sentAtMs ?? Number.NaN;
  }

  /** The edge node's clock counts only if it has advanced since the previous birth, unlike after a reboot or a repeat. */
  #isSentBefore(index: number, message: Moment): boolean {
    return this.#sentAt(index) < message.sentAtMs && !(this.#sentAt(index) <= this.#sentAt(index - 1));
  }

  /** Searches back from `from`. A timestamp that precedes all births, such as 0, tells nothing. */
  #lastSentBy(message: Moment, from: number): number {
    let index = from;
    while (from - index < SEARCH_MAX && this.#sentAt(index) > message.sentAtMs) index--;
    return this.#sentAt(index) <= message.sentAtMs ? index : from;
  }
}
