// Holds the new sockets of a listener until the broker can serve them: before the TLS handshake, or else before the
// first request. A client that gives up while it waits has cost almost nothing.
//
//   - A socket enters the queue when its first bytes arrive, so idle sockets delay nobody.
//   - Sockets start in order of arrival. One that has waited for `yieldAfterMs` yields to all newer ones, because in
//     strict order a long storm would serve only clients that are about to give up.
//   - A socket that has waited in the kernel's queue may arrive closed. Its end is read one poll after its bytes, so
//     while the listener is behind, no socket starts before that poll.
//   - A socket whose CONNECT is followed by a PUBLISH does not yield, and ends its batch. The same client's next
//     connection would otherwise publish first, or take over before that message is processed.
//   - A waiting socket stays open. If it were closed, its client would return sooner and cost another accept.
//   - A client that gives up after it has yielded shows a lasting overload, and so do many that give up earlier. So does
//     a PUBLISH that waits for `yieldAfterMs`, because its socket stays even if the client gives up. The listener is then
//     throttled while a socket waits that has not yielded (accept-throttle.ts).
//   - Waiting for password checks is no overload of the listener. Throttling would not speed them up, and would keep out
//     health checks and the clients that need no hash.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { LoginBackpressure } from '../../limits/login-backpressure.js';
import type { LoginAllowance } from '../../limits/login-pacer.js';
import { connectTimedOut } from '../../limits/refused-connection-log.js';
import type { AcceptThrottle } from './accept-throttle.js';

/** Sockets that start per event-loop iteration, so that connected clients are served in between. */
const BATCH_SOCKETS = 8;
/** Under backpressure, a batch still starts at this interval: the queued logins may be those of another listener. */
const BACKPRESSURE_INTERVAL_MS = 250;
/** How long a socket may still wait after it has yielded. Then it is closed. */
const YIELDING_MS_MAX = 60_000;

export interface WaitingSocket {
  start(): void;
  /** Closes the socket, and logs the reason if there is one. */
  close(why?: string): void;
}

/** A socket's place in the queue. */
export interface Place {
  /** Called when bytes have arrived. */
  onBytes(read: { readonly hasPublish: boolean }): void;
  /** Called when the client has given up. */
  leave(): void;
}

interface AdmissionQueueDeps {
  readonly clock: Clock;
  /** How long a socket may take to send its first bytes. */
  readonly timeoutMs: number;
  /** What those bytes are, as text for the log. */
  readonly awaited: string;
  /** The wait after which a socket lets newer ones go first. */
  readonly yieldAfterMs: number;
  /**
   * How long a batch waits while further sockets are being accepted. Node accepts one per event-loop iteration, so with
   * a costly start in each, a storm would queue in the kernel, where no socket yields or is dropped. Default: 0.
   */
  readonly acceptingMsMax?: number;
  /** The credits of which each started socket spends one (limits/login-pacer.ts). Default: unlimited. */
  readonly allowance?: LoginAllowance | undefined;
  readonly backpressure?: LoginBackpressure | undefined;
  readonly throttle?: AcceptThrottle | undefined;
}

interface Entry {
  readonly socket: WaitingSocket;
  timer: Timer;
  /** When its first bytes arrived. Only then is it in the list that `older` and `newer` link. */
  sinceMs: number | undefined;
  /** The queue's `#turn` at that time. */
  turn: number;
  older: Entry | undefined;
  newer: Entry | undefined;
}

const arrivalMs = (entry: Entry | undefined): number => entry?.sinceMs ?? Number.POSITIVE_INFINITY;

/** Its length is bounded by the listener's limit of open sockets. */
export class AdmissionQueue {
  readonly #deps: AdmissionQueueDeps;
  readonly #entries = new Set<Entry>();
  /** The entries whose clients have sent a PUBLISH without waiting for CONNACK, in that order. */
  readonly #publishers = new Set<Entry>();
  #newest: Entry | undefined;
  /** The oldest entry that is not known to have waited for `yieldAfterMs`. */
  #next: Entry | undefined;
  #isScheduled = false;
  /** Whether a socket was added since #startAfterAccepting() last looked. */
  #hasNewSocket = false;
  /** Advances with each event-loop iteration in which the queue runs. */
  #turn = 0;

  constructor(deps: AdmissionQueueDeps) {
    this.#deps = deps;
  }

  /**
   * Returns whether a new socket may start at once. If not, the caller must add it. In a storm every socket waits for
   * its first bytes: silent ones would otherwise collect credits, and could then all log in at the same moment.
   */
  admitsAtOnce(): boolean {
    const { throttle, allowance } = this.#deps;
    if (this.#entries.size > 0 || throttle?.isBehind || allowance?.take() === false) return false;
    throttle?.onAccepted();
    return true;
  }

  add(socket: WaitingSocket): Place {
    const { clock, timeoutMs, awaited } = this.#deps;
    const timer = clock.setTimer(timeoutMs, () => this.#close(entry, connectTimedOut(awaited)));
    const entry: Entry = { socket, timer, sinceMs: undefined, turn: 0, older: undefined, newer: undefined };
    this.#entries.add(entry);
    this.#hasNewSocket = true;
    this.#deps.throttle?.onAccepted();
    const onBytes: Place['onBytes'] = ({ hasPublish }) => {
      if (!this.#entries.has(entry)) return;
      if (hasPublish) this.#publishers.add(entry);
      if (entry.sinceMs === undefined) this.#enqueue(entry);
    };
    return { onBytes, leave: () => this.#leave(entry) };
  }

  /** Closes all waiting sockets. */
  close(): void {
    for (const entry of this.#entries) this.#close(entry);
    this.#deps.throttle?.stop();
  }

  /** The oldest entry that has not yielded. */
  get #first(): Entry | undefined {
    if (this.#publishers.size === 0) return this.#next;
    const [publisher] = this.#publishers;
    return arrivalMs(publisher) < arrivalMs(this.#next) ? publisher : this.#next;
  }

  get #waitsOnlyForPasswords(): boolean {
    const { backpressure, throttle } = this.#deps;
    return backpressure?.isOn === true && !throttle?.isBehind;
  }

  #enqueue(entry: Entry): void {
    const { clock, yieldAfterMs, awaited } = this.#deps;
    entry.timer.cancel();
    entry.timer = clock.setTimer(yieldAfterMs + YIELDING_MS_MAX, () =>
      this.#close(
        entry,
        `a client was turned away before ${awaited}: too many logins are queued. It can connect again`,
      ),
    );
    entry.sinceMs = clock.now();
    entry.turn = this.#turn;
    entry.older = this.#newest;
    if (this.#newest !== undefined) this.#newest.newer = entry;
    this.#newest = entry;
    this.#next ??= entry;
    this.#schedule();
    this.#updateThrottle();
  }

  #leave(entry: Entry): void {
    if (!this.#entries.has(entry)) return;
    const { clock, yieldAfterMs, throttle } = this.#deps;
    if (entry.sinceMs !== undefined && !this.#waitsOnlyForPasswords)
      throttle?.onAbandoned({ hasYielded: clock.now() - entry.sinceMs >= yieldAfterMs });
    this.#remove(entry);
    this.#updateThrottle();
  }

  /** A socket that can start in its first batch does not count as waiting, because every TLS socket passes the queue. */
  #updateThrottle({ hasMissedBatch = false } = {}): void {
    const { throttle, allowance } = this.#deps;
    if (this.#first === undefined || this.#waitsOnlyForPasswords) throttle?.resume();
    else if (hasMissedBatch || allowance?.isSpent) throttle?.onWaiting();
  }

  #close(entry: Entry, why?: string): void {
    this.#remove(entry);
    this.#updateThrottle();
    entry.socket.close(why);
  }

  #remove(entry: Entry): void {
    if (!this.#entries.delete(entry)) return;
    this.#publishers.delete(entry);
    const { older, newer, timer } = entry;
    timer.cancel();
    if (older !== undefined) older.newer = newer;
    if (newer !== undefined) newer.older = older;
    if (this.#newest === entry) this.#newest = older;
    if (this.#next === entry) this.#next = newer;
    entry.older = undefined;
    entry.newer = undefined;
  }

  #schedule(): void {
    if (this.#isScheduled || this.#newest === undefined) return;
    this.#isScheduled = true;
    const { clock, backpressure, allowance } = this.#deps;
    if (backpressure?.isOn) {
      const resume = (): void => {
        timer.cancel();
        unwatch();
        clock.setImmediate(this.#startBatch);
      };
      const timer = clock.setTimer(BACKPRESSURE_INTERVAL_MS, resume);
      const unwatch = backpressure.watch(resume);
    } else if (allowance?.isSpent) allowance.onceGranted(this.#startBatch);
    else this.#startAfterAccepting(clock.now() + (this.#deps.acceptingMsMax ?? 0));
  }

  /** Starts a batch after an event-loop iteration without a new socket, or else at `untilMs`. */
  #startAfterAccepting(untilMs: number): void {
    const { clock } = this.#deps;
    clock.setImmediate(() => {
      // Sockets with a PUBLISH start singly, even if their clients have left, so accepting ahead would delay them.
      const isAccepting = this.#hasNewSocket && clock.now() < untilMs && this.#publishers.size === 0;
      this.#hasNewSocket = false;
      if (isAccepting) {
        this.#turn++;
        this.#startAfterAccepting(untilMs);
      } else this.#startBatch();
    });
  }

  #awaitsPoll(entry: Entry | undefined): boolean {
    return entry?.turn === this.#turn && this.#deps.throttle?.isBehind === true;
  }

  readonly #startBatch = (): void => {
    const { clock, yieldAfterMs, allowance, throttle } = this.#deps;
    const yieldedUntilMs = clock.now() - yieldAfterMs;
    while (this.#next?.sinceMs !== undefined && this.#next.sinceMs <= yieldedUntilMs) this.#next = this.#next.newer;
    if (arrivalMs(this.#first) <= yieldedUntilMs) throttle?.onOverload();
    for (let started = 0; started < BATCH_SOCKETS; started++) {
      const entry = this.#first ?? this.#newest;
      if (entry === undefined || this.#awaitsPoll(entry) || allowance?.take() === false) break;
      const hasPublish = this.#publishers.has(entry);
      this.#remove(entry);
      entry.socket.start();
      if (hasPublish) break;
    }
    const hasMissedBatch = !this.#awaitsPoll(this.#first);
    this.#turn++;
    this.#isScheduled = false;
    this.#schedule();
    this.#updateThrottle({ hasMissedBatch });
  };
}
