// Remembers the clocks of peers that differ from the local one, because a timestamp does not say whose it is.
//
// A timestamp that such a clock has shown gets its age on that clock, if that is lower. So a node that is ahead expires
// nothing early, and nobody expires the data of a node that is behind early. A node that has started ahead of most peers
// also subtracts that skew from the age of everything before its start, whichever clock has dated it.
//
// A stale command must not run, so a single slow clock does not lower the ages for Message Expiry. That node dates its
// expiring messages by the clocks of the majority instead.

import { CLOCK_SET_FROM_MS, CLOCK_SKEW_MS_MAX } from './clock-ages.js';

/** Bounds the periods. The oldest is dropped. */
const PERIODS_MAX = 64;
/** A peer counts toward a majority for this long after its last reading. */
const HEARD_MS = 15_000;

/** A period in which a peer's clock ran continuously, and differed. */
interface SkewedPeriod {
  /** Its reading, less the local monotonic clock, which no local step changes. */
  readonly offsetMs: number;
  readonly fromMs: number;
  /** Its last reading, once it has ended. A peer that is not heard may still write. */
  untilMs: number | undefined;
  readonly isBehind: boolean;
  /** Whether most peers differ in the same direction, or did when it ended. */
  isOfMajority: boolean;
}

interface Reading {
  readonly peer: string;
  readonly seenAtMs: number;
  readonly period: SkewedPeriod | undefined;
}

export interface TimestampRange {
  readonly fromMs: number;
  readonly toMs: number;
}

interface PeerClocksDeps {
  now(): number;
  wallTime(): number;
  /** Called when a clock begins to differ, which may lower ages. */
  onSkew(): void;
}

export class PeerClocks {
  readonly #deps: PeerClocksDeps;
  readonly #startedAtMs: number;
  readonly #periods: SkewedPeriod[] = [];
  readonly #peers = new Map<string, Reading>();
  /** The slowest of the clocks of several peers, if they are the majority and ahead. */
  #leading: SkewedPeriod | undefined;

  constructor(deps: PeerClocksDeps) {
    this.#deps = deps;
    this.#startedAtMs = deps.now();
  }

  /** Records a reading of a peer's clock that is at most a few seconds old. A peer may report through several channels. */
  observe(peer: string, readingMs: number, channel = ''): void {
    const nowMs = this.#deps.now();
    const offsetMs = readingMs - nowMs;
    const aheadMs = readingMs - this.#deps.wallTime();
    const isSkewed = Math.abs(aheadMs) > CLOCK_SKEW_MS_MAX && readingMs >= CLOCK_SET_FROM_MS;
    const key = `${peer} ${channel}`;
    const { seenAtMs, period: last } = this.#peers.get(key) ?? {};
    const continues = last?.isBehind === aheadMs < 0 && Math.abs(last.offsetMs - offsetMs) <= CLOCK_SKEW_MS_MAX / 2;
    // A clock that is seen for the first time may have been behind for any time.
    const firstMs = aheadMs < 0 ? Number.NEGATIVE_INFINITY : readingMs;
    const fromMs = (seenAtMs === undefined ? firstMs : offsetMs + seenAtMs) - CLOCK_SKEW_MS_MAX;
    const current = continues
      ? last
      : { offsetMs, fromMs, untilMs: undefined, isBehind: aheadMs < 0, isOfMajority: false };
    const period = isSkewed ? current : undefined;
    this.#peers.set(key, { peer, seenAtMs: nowMs, period });
    if (last && last !== period) last.untilMs = last.offsetMs + nowMs;
    if (period && period !== last && this.#periods.push(period) > PERIODS_MAX) this.#periods.shift();
    if (this.#periods.length > 0) this.#countMajority(nowMs);
    if (period && period !== last) this.#deps.onSkew();
  }

  #countMajority(nowMs: number): void {
    const heard = [...this.#peers.values()].filter(({ seenAtMs }) => nowMs - seenAtMs <= HEARD_MS);
    const countOf = (readings: readonly Reading[]) => new Set(readings.map(({ peer }) => peer)).size;
    this.#leading = undefined;
    for (const isBehind of [true, false]) {
      const readings = heard.filter(({ period }) => period?.isBehind === isBehind);
      const periods = readings.flatMap(({ period }) => period ?? []);
      const isOfMajority = 2 * countOf(readings) > countOf(heard);
      for (const period of periods) period.isOfMajority = isOfMajority;
      if (!isBehind && isOfMajority && countOf(readings) > 1)
        this.#leading = periods.toSorted((a, b) => a.offsetMs - b.offsetMs)[0];
    }
  }

  /** Returns the local time, or that of several peers if they are the majority and ahead. */
  majorityTime(localMs: number): number {
    const offsetMs = this.#leading?.offsetMs;
    return offsetMs === undefined ? localMs : Math.max(localMs, Math.floor(offsetMs + this.#deps.now()));
  }

  /** Returns the lowest age that is not negative, given the age on the local clock. */
  ageOf(stampMs: number, localAgeMs: number, among: 'all' | 'majority' = 'all'): number {
    if (this.#periods.length === 0) return localAgeMs;
    const nowMs = this.#deps.now();
    if (among === 'majority' && this.#leading && stampMs >= this.#leading.fromMs)
      return Math.floor(this.#leading.offsetMs + nowMs - stampMs);
    const isAhead = localAgeMs < -CLOCK_SKEW_MS_MAX; // which only a clock that is ahead explains
    let ageMs = isAhead ? Number.POSITIVE_INFINITY : this.#lessSkew(localAgeMs, nowMs);
    for (const { offsetMs, fromMs, untilMs = offsetMs + nowMs, isBehind, isOfMajority } of this.#periods) {
      if (isBehind && (isAhead || (among === 'majority' && !isOfMajority))) continue;
      if (stampMs >= fromMs && stampMs <= untilMs + CLOCK_SKEW_MS_MAX)
        ageMs = Math.min(ageMs, Math.max(0, Math.floor(offsetMs + nowMs - stampMs)));
    }
    return Number.isFinite(ageMs) ? ageMs : localAgeMs;
  }

  /** Subtracts the skew to a majority that was behind when this node first saw it. */
  #lessSkew(ageMs: number, nowMs: number): number {
    const uptimeMs = Math.floor(nowMs - this.#startedAtMs);
    if (ageMs <= uptimeMs) return ageMs;
    let offsetMs = Number.POSITIVE_INFINITY;
    for (const period of this.#periods)
      if (period.isOfMajority && period.untilMs === undefined && period.fromMs === Number.NEGATIVE_INFINITY)
        offsetMs = Math.min(offsetMs, period.offsetMs);
    const skewMs = Math.max(0, Math.ceil(this.#deps.wallTime() - offsetMs - nowMs));
    return Math.max(uptimeMs, ageMs - skewMs);
  }

  /** Returns the timestamps that these clocks have shown in the last `ageMs`. */
  shownWithin(ageMs: number): TimestampRange[] {
    const nowMs = this.#deps.now();
    return this.#periods.flatMap(({ offsetMs, fromMs, untilMs = offsetMs + nowMs }) => {
      const range = {
        fromMs: Math.floor(Math.max(fromMs, offsetMs + nowMs - ageMs)),
        toMs: untilMs + CLOCK_SKEW_MS_MAX,
      };
      return range.fromMs <= range.toMs ? range : [];
    });
  }
}
