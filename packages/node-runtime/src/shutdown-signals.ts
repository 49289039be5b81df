// Turns SIGTERM and SIGINT into a shutdown request.
//
// The first signal starts a graceful shutdown. A second signal of either kind exits the process immediately.

import type { Clock } from '@robustmq/stdx/clock';
import { EXIT_CODES } from './exit-codes.js';

export type StopSignal = 'SIGINT' | 'SIGTERM';

/** The source of process signals. Tests substitute a fake. */
export interface SignalSource {
  on(signal: StopSignal | OtherSignal, listener: () => void): unknown;
  off(signal: StopSignal | OtherSignal, listener: () => void): unknown;
}

/** Signals that do not stop the process. */
export type OtherSignal = 'SIGHUP' | 'SIGUSR1' | 'SIGUSR2';

const STOP_SIGNALS = ['SIGINT', 'SIGTERM'] as const;

export const exitCodeOfSignal: Readonly<Record<StopSignal, number>> = {
  SIGINT: EXIT_CODES.interrupted,
  SIGTERM: EXIT_CODES.terminated,
};

/**
 * A second signal within this time is treated as a duplicate. One Ctrl-C can arrive twice, because the terminal signals
 * the whole process group and a launcher such as npm also forwards the signal.
 */
const DUPLICATE_SIGNAL_MS = 400;

/** The cause of a shutdown: a signal or a fatal component failure. */
export type StopReason =
  | { readonly kind: 'signal'; readonly signal: StopSignal }
  | { readonly kind: 'failure'; readonly error: unknown };

export class ShutdownRequest {
  readonly #abort = new AbortController();
  readonly #source: SignalSource;
  readonly #listeners = new Map<StopSignal, () => void>();
  readonly #clock: Clock;
  #reason: StopReason | undefined;
  #firstSignalMs: number | undefined;

  constructor(source: SignalSource, clock: Clock) {
    this.#source = source;
    this.#clock = clock;
  }

  /** Aborts with the StopReason when shutdown is requested. */
  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  get reason(): StopReason | undefined {
    return this.#reason;
  }

  listen(onSecondSignal: (signal: StopSignal) => void): void {
    for (const signal of STOP_SIGNALS) {
      const listener = () => {
        this.#firstSignalMs ??= this.#clock.now();
        if (!this.#reason) this.request({ kind: 'signal', signal });
        else if (this.#clock.now() - this.#firstSignalMs > DUPLICATE_SIGNAL_MS) onSecondSignal(signal);
      };
      this.#listeners.set(signal, listener);
      this.#source.on(signal, listener);
    }
  }

  /** Requests shutdown. Only the first reason is recorded. */
  request(reason: StopReason): void {
    if (this.#reason) return;
    this.#reason = reason;
    this.#abort.abort(reason);
  }

  requested(): Promise<StopReason> {
    if (this.#reason) return Promise.resolve(this.#reason);
    return new Promise((resolve) => {
      // request() aborts the signal with the StopReason.
      this.signal.addEventListener('abort', () => resolve(this.signal.reason as StopReason), { once: true });
    });
  }

  unlisten(): void {
    for (const [signal, listener] of this.#listeners) this.#source.off(signal, listener);
    this.#listeners.clear();
  }
}
