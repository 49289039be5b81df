// Remembers the clocks of peers that differ from the local one, because a timestamp does not say whose it is.
//
// A timestamp that such a clock has shown gets its age on that clock, if that is lower. So a node that is ahead expires
// nothing early, and nobody expires the data of a node that is behind early. A node that has started ahead of most peers
// also subtracts that skew from the age of everything before its start, whichever clock has dated it.

import { CLOCK_SET_FROM_MS, CLOCK_SKEW_MS_MAX } from './clock-ages.js';

/** Bounds the periods. The oldest is dropped. */
const PERIODS_MAX = 64;

/** A period in which a peer's clock ran continuously, and differed. */
interface SkewedPeriod {
  /** Its reading, less the local monotonic clock, which no local step changes. */
  readonly offsetMs: number;
  readonly fromMs: number;
  /** Its last reading, once it has ended. A peer that is not heard may still write. */
  untilMs: number | undefined;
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
  readonly #peers = new Map<string, { readonly seenAtMs: number; readonly period: SkewedPeriod | undefined }>();

  constructor(deps: PeerClocksDeps) {
    this.#deps = deps;
    this.#startedAtMs = deps.now();
  }

  /** Records a reading of a peer's clock that is at most a few seconds old. */
  observe(peer: string, readingMs: number): void {
    const nowMs = this.#deps.now();
    const offsetMs = readingMs - nowMs;
    const aheadMs = readingMs - this.#deps.wallTime();
    const isSkewed = Math.abs(aheadMs) > CLOCK_SKEW_MS_MAX && readingMs >= CLOCK_SET_FROM_MS;
    const { seenAtMs, period: last } = this.#peers.get(peer) ?? {};
    if (last && isSkewed && Math.abs(last.offsetMs - offsetMs) <= CLOCK_SKEW_MS_MAX / 2)
      return void this.#peers.set(peer, { seenAtMs: nowMs, period: last });
    if (last) last.untilMs = last.offsetMs + nowMs;
    // A clock that is seen for the first time may have been behind for any time.
    const firstMs = aheadMs < 0 ? Number.NEGATIVE_INFINITY : readingMs;
    const fromMs = (seenAtMs === undefined ? firstMs : offsetMs + seenAtMs) - CLOCK_SKEW_MS_MAX;
    const period = isSkewed ? { offsetMs, fromMs, untilMs: undefined } : undefined;
    this.#peers.set(peer, { seenAtMs: nowMs, period });
    if (period === undefined) return;
    if (this.#periods.push(period) > PERIODS_MAX) this.#periods.shift();
    this.#deps.onSkew();
  }

  /** Returns the lowest age that is not negative, given the age on the local clock. */
  ageOf(stampMs: number, localAgeMs: number): number {
    if (this.#periods.length === 0) return localAgeMs;
    const nowMs = this.#deps.now();
    let ageMs = localAgeMs < -CLOCK_SKEW_MS_MAX ? Number.POSITIVE_INFINITY : this.#lessSkew(localAgeMs, nowMs);
    for (const { offsetMs, fromMs, untilMs = offsetMs + nowMs } of this.#periods)
      if (stampMs >= fromMs && stampMs <= untilMs + CLOCK_SKEW_MS_MAX)
        ageMs = Math.min(ageMs, Math.max(0, Math.floor(offsetMs + nowMs - stampMs)));
    return Number.isFinite(ageMs) ? ageMs : localAgeMs;
  }

  #lessSkew(ageMs: number, nowMs: number): number {
    const uptimeMs = Math.floor(nowMs - this.#startedAtMs);
    if (ageMs <= uptimeMs) return ageMs;
    let behind = 0;
    let offsetMs = Number.POSITIVE_INFINITY;
    for (const { period } of this.#peers.values()) {
      if (period?.fromMs !== Number.NEGATIVE_INFINITY) continue; // it was not behind when this node first saw it
      behind++;
      offsetMs = Math.min(offsetMs, period.offsetMs);
    }
    if (2 * behind <= this.#peers.size) return ageMs;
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
