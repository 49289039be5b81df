import { type Clock, keepProcessAlive } from './clock.js';

/** Keeps the process alive while a component has pending calls, but not after the component is closed. */
export class PendingCalls {
  readonly #clock: Clock;
  #count = 0;
  #release: (() => void) | undefined;
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Settles like `call`. */
  track<T>(call: Promise<T>): Promise<T> {
    if (this.#isClosed || this.#clock.keepAlive === undefined) return call;
    this.#count++;
    this.#release ??= keepProcessAlive(this.#clock);
    return call.finally(this.#onSettled);
  }

  /** Like track(), for a call whose failure goes to `onError` instead of causing an unhandled rejection. */
  watch(call: Promise<unknown>, onError: (error: unknown) => void): void {
    if (this.#isClosed || this.#clock.keepAlive === undefined) {
      call.catch(onError);
      return;
    }
    this.#count++;
    this.#release ??= keepProcessAlive(this.#clock);
    call.then(this.#onSettled, (error: unknown) => {
      this.#onSettled();
      onError(error);
    });
  }

  /** Tracks the call that closes the component. Calls that outlast it may never settle. */
  closeAfter(closing: Promise<void>): Promise<void> {
    const close = (): void => this.close();
    closing.then(close, close);
    return this.track(closing);
  }

  close(): void {
    this.#isClosed = true;
    this.#release?.();
  }

  readonly #onSettled = (): void => {
    if (--this.#count > 0) return;
    this.#release?.();
    this.#release = undefined;
  };
}
