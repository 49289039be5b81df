// Limits the requests and bytes in flight to what the target and its link can complete in time. Pure.
//
//   - The window starts at one message, doubles with each round of quick successes, and starts over after a timeout.
//     It is only halved if a later request has succeeded, because the target then still has capacity.
//   - The oldest request leaves the window once it is overdue, so that a message on which the target hangs does not
//     stall the others.
//   - A request with a large message may hang for many minutes before its timeout, so it takes no room from small ones.
//     That requires that the last small request was quick, because a target with one worker queues them behind it.

/** Whether a request has a message that extends its timeout. */
export type Size = 'small' | 'large';

/** A request in flight. */
export interface Flight {
  readonly startedMs: number;
  readonly messages: number;
  readonly bytes: number;
  readonly size: Size;
  /** What occupied the window when the request started, including the request. */
  readonly load: Load;
  hasCompeted: boolean;
  /** Whether a request that started later has succeeded. */
  isOvertaken: boolean;
  /** Whether the window has shrunk since the request started. */
  isStale: boolean;
}

interface Load {
  readonly requests: number;
  readonly bytes: number;
}

/** Twice the load of a request that took this long still needs only two thirds of the shortest timeout. */
const QUICK_MS = 10_000;
/**
 * A target may be slow regardless of its load. So a request is also quick if it takes little longer than a single
 * message does. That can overload a slow target with one worker, so repeated congestion suspends this rule. A
 * single one may have been an outage.
 */
const BASELINE = { tolerance: 1.25, msMax: 30_000, suspendedMs: 600_000 } as const;
const OVERDUE_MS_MIN = 1000;

export class CongestionWindow {
  /** Oldest first. */
  readonly #flights: Flight[] = [];
  #requests = 1;
  #bytes = 1;
  #baselineMs = 0;
  #wasSmallQuick = true;
  #congestedAtMs = Number.NEGATIVE_INFINITY;
  #suspendedUntilMs = Number.NEGATIVE_INFINITY;
  #overdueAfterMs = OVERDUE_MS_MIN;

  /** When the oldest request leaves the window. */
  get overdueAtMs(): number {
    return (this.#flights[0]?.startedMs ?? Number.POSITIVE_INFINITY) + this.#overdueAfterMs;
  }

  /** The bytes that another request may have, or 0 if none may start. Its first message may exceed them. */
  room(size: Size, nowMs: number): number {
    const { requests, bytes } = this.#load(size, nowMs);
    return requests < this.#requests ? Math.max(0, this.#bytes - bytes) : 0;
  }

  start(messages: number, bytes: number, size: Size, nowMs: number): Flight {
    const others = this.#load(size, nowMs);
    const load = { requests: others.requests + 1, bytes: others.bytes + bytes };
    const hasCompeted = this.#flights.length > 0;
    for (const other of this.#flights) other.hasCompeted = true;
    const flight = { startedMs: nowMs, messages, bytes, size, load, hasCompeted, isOvertaken: false, isStale: false };
    this.#flights.push(flight);
    return flight;
  }

  /** Must follow the call that reports the outcome, if there is one. */
  end(flight: Flight): void {
    this.#flights.splice(this.#flights.indexOf(flight), 1);
  }

  onSuccess(flight: Flight, nowMs: number): void {
    for (const earlier of this.#flights) {
      if (earlier === flight) break;
      earlier.isOvertaken = true;
    }
    const tookMs = nowMs - flight.startedMs;
    if (flight.size === 'small') this.#wasSmallQuick = tookMs <= QUICK_MS;
    this.#overdueAfterMs = Math.max(OVERDUE_MS_MIN, 2 * tookMs);
    if (flight.messages === 1 && flight.load.requests === 1 && tookMs < BASELINE.msMax) this.#baselineMs = tookMs;
    const baselineMs = nowMs < this.#suspendedUntilMs ? 0 : this.#baselineMs;
    if (tookMs <= Math.max(QUICK_MS, BASELINE.tolerance * baselineMs)) this.#grow(flight);
  }

  /** Grows to at most twice the load that the request has tested, so that light traffic does not open the window. */
  #grow({ bytes, load, isStale }: Flight): void {
    if (isStale) return;
    if (this.#requests < 2 * load.requests) this.#requests++;
    this.#bytes = Math.max(this.#bytes, Math.min(Math.max(this.#bytes, bytes) + bytes, 2 * load.bytes));
  }

  onTimeout({ hasCompeted, isOvertaken, isStale, size }: Flight, nowMs: number): void {
    if (size === 'small') this.#wasSmallQuick = false;
    this.#requests = isOvertaken ? Math.ceil(this.#requests / 2) : 1;
    this.shrinkTo(isOvertaken ? this.#bytes / 2 : 1);
    if (!hasCompeted || isOvertaken) return;
    if (!isStale && nowMs - this.#congestedAtMs < BASELINE.suspendedMs)
      this.#suspendedUntilMs = nowMs + BASELINE.suspendedMs;
    this.#congestedAtMs = nowMs;
    // The target may still be running the abandoned requests, so it gets no additional one until it responds.
    this.#overdueAfterMs = Number.POSITIVE_INFINITY;
  }

  shrinkTo(bytes: number): void {
    this.#bytes = Math.max(1, Math.min(this.#bytes, bytes));
    for (const flight of this.#flights) flight.isStale = true;
  }

  #load(size: Size, nowMs: number): Load {
    const first = nowMs < this.overdueAtMs ? 0 : 1;
    const countsLarge = size === 'large' || !this.#wasSmallQuick;
    const counted = this.#flights.filter((one, index) => index >= first && (countsLarge || one.size === 'small'));
    return { requests: counted.length, bytes: counted.reduce((sum, { bytes }) => sum + bytes, 0) };
  }
}
