// Limits the requests and bytes in flight to what the target and its link can complete in time. Pure.
//
//   - The window starts at one message, doubles with each round of quick successes, and starts over after a timeout.
//   - The oldest request leaves the window once it is overdue, so that a message on which the target hangs does not
//     stall the others.

/** A request in flight. */
export interface Flight {
  readonly startedMs: number;
  readonly messages: number;
  readonly bytes: number;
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
 * message does. That can overload a slow target with one worker, so congestion suspends this rule.
 */
const BASELINE = { tolerance: 1.25, msMax: 30_000, suspendedMs: 600_000 } as const;
const OVERDUE_MS_MIN = 1000;

export class CongestionWindow {
  /** Oldest first. */
  readonly #flights: Flight[] = [];
  #requests = 1;
  #bytes = 1;
  #baselineMs = 0;
  #congestedAtMs = Number.NEGATIVE_INFINITY;
  #overdueAfterMs = OVERDUE_MS_MIN;

  /** When the oldest request leaves the window. */
  get overdueAtMs(): number {
    return (this.#flights[0]?.startedMs ?? Number.POSITIVE_INFINITY) + this.#overdueAfterMs;
  }

  /** The bytes that another request may have, or 0 if none may start. Its first message may exceed them. */
  room(nowMs: number): number {
    const { requests, bytes } = this.#load(nowMs);
    return requests < this.#requests ? Math.max(0, this.#bytes - bytes) : 0;
  }

  start(messages: number, bytes: number, nowMs: number): Flight {
    const others = this.#load(nowMs);
    const load = { requests: others.requests + 1, bytes: others.bytes + bytes };
    const hasCompeted = this.#flights.length > 0;
    for (const other of this.#flights) other.hasCompeted = true;
    const flight = { startedMs: nowMs, messages, bytes, load, hasCompeted, isOvertaken: false, isStale: false };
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
    this.#overdueAfterMs = Math.max(OVERDUE_MS_MIN, 2 * tookMs);
    if (flight.messages === 1 && flight.load.requests === 1 && tookMs < BASELINE.msMax) this.#baselineMs = tookMs;
    const baselineMs = nowMs - this.#congestedAtMs < BASELINE.suspendedMs ? 0 : this.#baselineMs;
    if (tookMs <= Math.max(QUICK_MS, BASELINE.tolerance * baselineMs)) this.#grow(flight);
  }

  /** Grows to at most twice the load that the request has tested, so that light traffic does not open the window. */
  #grow({ bytes, load, isStale }: Flight): void {
    if (isStale) return;
    if (this.#requests < 2 * load.requests) this.#requests++;
    this.#bytes = Math.max(this.#bytes, Math.min(Math.max(this.#bytes, bytes) + bytes, 2 * load.bytes));
  }

  onTimeout({ hasCompeted, isOvertaken }: Flight, nowMs: number): void {
    this.#requests = 1;
    this.shrinkTo(1);
    if (!hasCompeted || isOvertaken) return;
    this.#congestedAtMs = nowMs;
    // The target may still be running the abandoned requests, so it gets no additional one until it responds.
    this.#overdueAfterMs = Number.POSITIVE_INFINITY;
  }

  shrinkTo(bytes: number): void {
    this.#bytes = Math.max(1, Math.min(this.#bytes, bytes));
    for (const flight of this.#flights) flight.isStale = true;
  }

  #load(nowMs: number): Load {
    const counted = nowMs < this.overdueAtMs ? this.#flights : this.#flights.slice(1);
    return { requests: counted.length, bytes: counted.reduce((sum, { bytes }) => sum + bytes, 0) };
  }
}
