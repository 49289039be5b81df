// Decides which request is sent to the HTTP authorizer next, so that each answer has a caller that waits for it.
//
//   - Only the wait for a turn has a deadline. A request that has been sent gets its whole timeout.
//   - The filters of a SUBSCRIBE share one turn, because the answers to only some of them would be wasted.
//   - A few SUBSCRIBE packets are served together, so that a large one does not block the others.
//   - Rechecks that share a turn are served one caller at a time, because a CONNECT waits for them and has a timeout.
//   - Messages with a long deadline wait apart. In one line, their backlog would make all other messages late.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { MqttError } from '../protocol/errors.js';

export type RequestKind = 'publish' | 'subscribe' | 'recheck';
/**
 * `served` holds the callers that have had their turn, and have further requests. `patient` holds the messages that may
 * wait for longer than `silenceMsMax`.
 */
type Lane = RequestKind | 'served' | 'patient';

export interface Caller {
  /** Requests with the same key share a turn. */
  readonly key: object;
  readonly sinceMs: number;
  /** How long the caller waits for its turn, from `sinceMs`. 0 once it has given up. */
  waitMsMax(): number;
}

/** The request was not sent, although the service answers. */
export class AuthorizerBusyError extends MqttError {
  constructor(why: string) {
    super('QUOTA_EXCEEDED', `acl.http: ${why}`);
  }
}

interface AuthorizerQueueDeps {
  readonly clock: Clock;
  readonly concurrencyMax: number;
  /** No caller joins beyond this many requests of its kind. One that has joined may add up to twice as many. */
  readonly queuedMax: number;
  /** A service that has answered nothing for this long is down, so waiting for it is futile. */
  readonly silenceMsMax: number;
  /** Called repeatedly while requests wait for long. */
  readonly onOverload: () => void;
}

interface Entry {
  readonly caller: Caller;
  readonly kind: RequestKind;
  readonly requests: { resolve(): void; reject(error: Error): void }[];
  /** The number of `requests` that have been sent. */
  sent: number;
}

/** Messages have the shortest deadline, so they get at least half of the service. */
const SCHEDULE: readonly Lane[] = (['subscribe', 'served', 'recheck'] as const).flatMap((lane): Lane[] => [
  'publish',
  'patient',
  lane,
]);
const SERVED_MAX = 16;
const RECHECKS_MAX = 512;
export const SWEEP_MS = 250;
const LONG_WAIT_MS = 1000;

export class AuthorizerQueue {
  readonly #deps: AuthorizerQueueDeps;
  readonly #lanes: Readonly<Record<Lane, Map<object, Entry>>> = {
    publish: new Map(),
    subscribe: new Map(),
    recheck: new Map(),
    served: new Map(),
    patient: new Map(),
  };
  readonly #queued = { publish: 0, subscribe: 0, recheck: 0 };
  #position = 0;
  #inFlight = 0;
  #answeredMs = Number.NEGATIVE_INFINITY;
  /** The sweeps since the last answer. Unlike the clock, they omit a stall of this process, which reads no answers. */
  #silentSweeps = 0;
  #sweep: Timer | undefined;

  constructor(deps: AuthorizerQueueDeps) {
    this.#deps = deps;
  }

  /**
   * Resolves when the request may be sent. The caller must then call release(). Errors: AuthorizerBusyError, or
   * NOT_AUTHORIZED if the service is down.
   */
  acquire(kind: RequestKind, caller: Caller, { isRetry = false } = {}): Promise<void> {
    if (this.#inFlight < this.#deps.concurrencyMax) {
      this.#inFlight++;
      return Promise.resolve();
    }
    if (caller.waitMsMax() === 0) return Promise.reject(new AuthorizerBusyError('the client has left'));
    const hasHadTurn = kind === 'subscribe' && (isRetry || this.#lanes.served.has(caller.key));
    const lane = this.#lanes[hasHadTurn ? 'served' : kind];
    const queuedMax = kind === 'recheck' ? RECHECKS_MAX : this.#deps.queuedMax;
    if (this.#queued[kind] >= queuedMax * (hasHadTurn || lane.has(caller.key) ? 2 : 1))
      return Promise.reject(new AuthorizerBusyError(`${this.#queued[kind]} requests are queued`));
    const entry = lane.get(caller.key) ?? { caller, kind, requests: [], sent: 0 };
    lane.set(caller.key, entry);
    this.#queued[kind]++;
    this.#scheduleSweep();
    return new Promise((resolve, reject) => entry.requests.push({ resolve, reject }));
  }

  /** Hands the slot of a finished request to the next one. */
  release(outcome: 'answered' | 'failed'): void {
    assert(this.#inFlight > 0, 'only an acquired slot can be released');
    const nowMs = this.#deps.clock.now();
    if (outcome === 'answered') {
      this.#answeredMs = nowMs;
      this.#silentSweeps = 0;
    }
    // `served` may turn out to hold only callers that have left, so the other lanes get a second look.
    for (let left = 2 * SCHEDULE.length; left > 0; left--) {
      const lane = at(SCHEDULE, this.#position);
      this.#position = (this.#position + 1) % SCHEDULE.length;
      if (this.#sendFrom(lane, nowMs)) return;
    }
    assert(this.#isEmpty, 'a slot must not be idle while requests wait');
    this.#inFlight--;
    this.#sweep?.cancel();
    this.#sweep = undefined;
  }

  get #isEmpty(): boolean {
    return this.#queued.publish + this.#queued.subscribe + this.#queued.recheck === 0;
  }

  #sendFrom(lane: Lane, nowMs: number): boolean {
    const { served, patient } = this.#lanes;
    if (lane === 'subscribe' && served.size >= SERVED_MAX) return false;
    for (const [key, entry] of this.#lanes[lane]) {
      if (this.#expire(lane, entry, nowMs) || (lane !== 'served' && served.has(key))) continue;
      const keepsPlace = lane === 'recheck' && entry.sent + 1 < entry.requests.length;
      if (!keepsPlace) this.#lanes[lane].delete(key);
      if (lane === 'publish' && entry.caller.waitMsMax() > this.#deps.silenceMsMax) {
        patient.set(key, entry);
        continue;
      }
      this.#queued[entry.kind]--;
      at(entry.requests, entry.sent++).resolve();
      if (!keepsPlace && entry.sent < entry.requests.length) served.set(key, entry);
      return true;
    }
    return false;
  }

  #scheduleSweep(): void {
    const { clock, onOverload } = this.#deps;
    this.#sweep ??= clock.setTimer(SWEEP_MS, () => {
      const nowMs = clock.now();
      let oldestMs = nowMs;
      this.#silentSweeps++;
      for (const lane of new Set(SCHEDULE))
        for (const entry of this.#lanes[lane].values()) {
          oldestMs = Math.min(oldestMs, entry.caller.sinceMs);
          this.#expire(lane, entry, nowMs);
        }
      if (nowMs - oldestMs >= LONG_WAIT_MS) onOverload();
      this.#sweep = undefined;
      if (!this.#isEmpty) this.#scheduleSweep();
    });
  }

  /** Rejects the requests of a caller that must not wait any longer, and returns whether it has done so. */
  #expire(lane: Lane, { caller, kind, requests, sent }: Entry, nowMs: number): boolean {
    const { silenceMsMax } = this.#deps;
    const waitMsMax = caller.waitMsMax();
    const isSilent = nowMs - Math.max(caller.sinceMs, this.#answeredMs) >= silenceMsMax;
    const isLate = lane === 'served' || sent > 0 ? waitMsMax === 0 : nowMs - caller.sinceMs >= waitMsMax;
    const isDown = isSilent && (isLate || this.#silentSweeps * SWEEP_MS >= silenceMsMax);
    if (!isDown && !isLate) return false;
    const error = isDown
      ? new MqttError('NOT_AUTHORIZED', `the service has answered no request for ${silenceMsMax} ms`)
      : new AuthorizerBusyError(`the request was not sent within ${Math.round(nowMs - caller.sinceMs)} ms`);
    this.#lanes[lane].delete(caller.key);
    this.#queued[kind] -= requests.length - sent;
    for (const { reject } of requests.slice(sent)) reject(error);
    return true;
  }
}
