// Paces new connections to the rate at which the broker completes logins.
//
// Each process that accepts sockets has a LoginAllowance, and spends one credit on each socket that it passes on. It
// requests the spent credits back from the broker's LoginPacer, which grants them only while it keeps up. So the rate
// needs no setting, and a broker that keeps up delays nobody.
//
// A spent credit is returned without waiting for its client to log in. So idle sockets, slow clients and wrong
// passwords cannot use up the credits.

import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { type EndWork, RecentWork } from './recent-work.js';
import type { TimeSlicedQueue } from './time-sliced-queue.js';

/** The credits of one grant. There is one grant per event-loop iteration, so connected clients are served in between. */
export const GRANT_CREDITS = 16;
/** Two grants, so that a process has credits while its request is in flight. */
export const CREDITS_MAX = 2 * GRANT_CREDITS;
/** The limit on logins that are claiming their sessions. It fills two metadata transactions; more would only wait. */
export const CLAIMS_MAX = 256;
/** A congested broker still grants at this interval, so that no backlog locks all clients out. */
const CONGESTED_INTERVAL_MS = 250;

/** Calls `grant` once, when the broker can take GRANT_CREDITS more connections. */
export type RequestCredits = (grant: () => void) => void;

/** The number of connections that one process may pass to the broker now. */
export class LoginAllowance {
  readonly #request: RequestCredits;
  /** The callbacks that wait for the next grant. */
  readonly #waiting: (() => void)[] = [];
  #credits = CREDITS_MAX;
  /** All credits spent so far. */
  #spent = 0;

  constructor(request: RequestCredits) {
    this.#request = request;
  }

  get isSpent(): boolean {
    return this.#credits === 0;
  }

  /** Returns false if no credit is left. */
  take(): boolean {
    if (this.isSpent) return false;
    this.#credits--;
    this.#spent++;
    if (this.#spent % GRANT_CREDITS === 0) this.#request(this.#onGrant);
    return true;
  }

  onceGranted(resume: () => void): void {
    this.#waiting.push(resume);
  }

  readonly #onGrant = (): void => {
    this.#credits += GRANT_CREDITS;
    for (const resume of this.#waiting.splice(0)) resume();
  };
}

interface LoginPacerDeps {
  readonly clock: Clock;
  /** The closed connections that the broker has yet to process. They count toward its connection limit. */
  readonly closeQueue: Pick<TimeSlicedQueue, 'length' | 'onEmptied'>;
  /** While the metadata is behind, logins are slow or are refused at once, so their count does not show the overload. */
  readonly engine: { readonly isMetadataBehind: boolean };
}

export class LoginPacer {
  readonly #deps: LoginPacerDeps;
  /** Each process has at most two requests here. */
  readonly #requests = new BoundedQueue<() => void>(Number.MAX_SAFE_INTEGER);
  /** The logins that are claiming their sessions. */
  readonly #claims: RecentWork;
  #isScheduled = false;
  /** Set while requests wait for the congestion to end. */
  #congestionTimer: Timer | undefined;

  constructor(deps: LoginPacerDeps) {
    this.#deps = deps;
    this.#claims = new RecentWork(deps.clock, () => this.#schedule());
    deps.closeQueue.onEmptied = () => this.#schedule();
  }

  readonly request: RequestCredits = (grant) => {
    this.#requests.push(grant);
    this.#schedule();
  };

  /** Counts an authenticated client that claims its session. */
  beginClaim(): EndWork {
    return this.#claims.begin();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#requests.length === 0) return;
    this.#isScheduled = true;
    this.#deps.clock.setImmediate(this.#check);
  }

  readonly #check = (): void => {
    const { clock, closeQueue, engine } = this.#deps;
    this.#isScheduled = false;
    if (closeQueue.length === 0 && this.#claims.count < CLAIMS_MAX && !engine.isMetadataBehind) this.#grant();
    else this.#congestionTimer ??= clock.setTimer(CONGESTED_INTERVAL_MS, () => this.#grant());
  };

  #grant(): void {
    this.#congestionTimer?.cancel();
    this.#congestionTimer = undefined;
    this.#requests.shift()?.();
    this.#schedule();
  }
}
