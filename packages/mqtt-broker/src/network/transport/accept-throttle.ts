// Under lasting overload, a listener shortens its backlog. The kernel ignores the SYN packets that do not fit, as a
// firewall with a rate limit would, and the clients' TCP sends them again. A burst that the broker can serve in time is
// never throttled, because a retransmission takes a second or more.
//
// A single process accepts only between its other work, which paces it. A listener process has time to accept and close
// 10,000 sockets a second, so on a shared port accept() also pauses while a socket waits.
//
// Node cannot read the length of the kernel's queue. But it accepts one socket per event-loop iteration, so a long run
// of iterations that each accept one shows that sockets are waiting there. Runs are not counted on a port that several
// processes share: their credits run out, which shows the overload.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { ListeningSocket } from './listening-socket.js';

/** The number of pending connections that the kernel queues until the listener accepts them. */
export const BACKLOG = 4096;
/** The kernel's queue is first in, first out. A long one would hold only clients that are about to give up. */
export const THROTTLED_BACKLOG = 32;
/** The overload has ended when no new socket has had to wait for this long. */
export const RECOVERY_MS = 1000;
/** This many clients that give up within RECOVERY_MS show an overload. They may have waited in the kernel's queue. */
export const ABANDONED_MAX = 32;
/**
 * On a shared port, clients must keep giving up for this long. Listener processes can hold the second attempts of a
 * burst, whereas throttled clients would still be backing off when the broker has become idle.
 */
export const SHARED_GRACE_MS = 10_000;
/** There, they are counted over this period, which spans two attempts of a client with a long timeout. */
export const SHARED_PERIOD_MS = 60_000;

/** `unsupported`: there is an overload, but this process cannot throttle. It is reported once. */
export type ThrottleEvent = 'began' | 'ended' | 'unsupported';
export type OnThrottle = (event: ThrottleEvent) => void;

interface AcceptThrottleOptions {
  /** Whether other processes listen on the same port. Default: false. */
  readonly isPortShared?: boolean;
  readonly onThrottle?: OnThrottle | undefined;
}

/** `off`: not throttled. In the other two states the backlog is short, and `recovery` ends the throttling. */
type State =
  | { readonly name: 'off' }
  | { readonly name: 'paused'; readonly socket: ListeningSocket }
  | { readonly name: 'accepting'; readonly socket: ListeningSocket; readonly recovery: Timer };

export class AcceptThrottle {
  readonly #clock: Clock;
  /** Undefined once throttling has proved unsupported. */
  #listeningSocket: (() => ListeningSocket | undefined) | undefined;
  readonly #onThrottle: OnThrottle | undefined;
  readonly #isPortShared: boolean;
  #state: State = { name: 'off' };
  /** The clients that have given up since the start of the current period. */
  #abandoned = { sinceMs: Number.NEGATIVE_INFINITY, count: 0 };
  /** The sockets that were accepted since the kernel's queue was last found empty. */
  #acceptedInRun = 0;
  /** `extended`: the run continues into the next event-loop iteration. `unwatched`: no check is scheduled. */
  #run: 'unwatched' | 'watched' | 'extended' = 'unwatched';

  constructor(clock: Clock, listeningSocket: () => ListeningSocket | undefined, options: AcceptThrottleOptions) {
    this.#isPortShared = options.isPortShared ?? false;
    this.#onThrottle = options.onThrottle;
    this.#clock = clock;
    this.#listeningSocket = listeningSocket;
  }

  /** Whether new sockets have probably waited in the kernel's queue. */
  get isBehind(): boolean {
    return this.#acceptedInRun >= THROTTLED_BACKLOG;
  }

  /** Counts a new socket. Being behind prolongs the throttling but does not start it: the clients may be patient. */
  onAccepted(): void {
    if (this.#isPortShared) return;
    this.#acceptedInRun++;
    if (this.#run === 'unwatched') this.#clock.setImmediate(this.#checkRun);
    this.#run = 'extended';
    if (this.isBehind && this.#state.name === 'accepting') this.onOverload();
  }

  /** Counts a client that has sent bytes, and has then given up before its admission. */
  onAbandoned({ hasYielded }: { readonly hasYielded: boolean }): void {
    const nowMs = this.#clock.now();
    const periodMs = this.#isPortShared ? SHARED_PERIOD_MS : RECOVERY_MS;
    if (nowMs - this.#abandoned.sinceMs >= periodMs) this.#abandoned = { sinceMs: nowMs, count: 0 };
    if (++this.#abandoned.count < ABANDONED_MAX && !hasYielded) return;
    if (!this.#isPortShared || nowMs - this.#abandoned.sinceMs >= SHARED_GRACE_MS) this.onOverload();
  }

  /** Starts or prolongs the throttling, where that is supported. */
  onOverload(): void {
    if (this.#state.name === 'accepting') {
      this.#state.recovery.cancel();
      this.#accept(this.#state.socket);
      return;
    }
    if (this.#state.name === 'paused' || this.#listeningSocket === undefined) return;
    const socket = this.#listeningSocket();
    if (socket === undefined) {
      this.#listeningSocket = undefined;
      this.#onThrottle?.('unsupported');
      return;
    }
    socket.setBacklog(THROTTLED_BACKLOG);
    this.#accept(socket);
    this.#onThrottle?.('began');
  }

  /** Called while a recent socket waits for the broker. Prolongs the throttling, and pauses a shared port. */
  onWaiting(): void {
    if (this.#state.name !== 'accepting') return;
    if (!this.#isPortShared) {
      this.onOverload();
      return;
    }
    const { socket, recovery } = this.#state;
    recovery.cancel();
    socket.pause();
    this.#state = { name: 'paused', socket };
  }

  resume(): void {
    if (this.#state.name !== 'paused') return;
    this.#state.socket.resume();
    this.#accept(this.#state.socket);
  }

  /** Stops throttling. */
  stop(): void {
    this.resume();
    if (this.#state.name !== 'accepting') return;
    this.#state.recovery.cancel();
    this.#state.socket.setBacklog(BACKLOG);
    this.#state = { name: 'off' };
    this.#onThrottle?.('ended');
  }

  #accept(socket: ListeningSocket): void {
    // A slow process may need longer than this to fall behind, so the throttling does not end during a run.
    const recovery = this.#clock.setTimer(RECOVERY_MS, () => {
      if (this.#run === 'unwatched') this.stop();
      else this.onOverload();
    });
    this.#state = { name: 'accepting', socket, recovery };
  }

  readonly #checkRun = (): void => {
    if (this.#run === 'extended') {
      this.#run = 'watched';
      this.#clock.setImmediate(this.#checkRun);
      return;
    }
    this.#run = 'unwatched';
    this.#acceptedInRun = 0;
  };
}
