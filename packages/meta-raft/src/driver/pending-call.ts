import { MetaError } from '../errors.js';
import type { ReplicationCallOptions } from './raft-group-interface.js';

/**
 * A pending call, settled exactly once by its outcome, deadline or abort signal. Deadlines are checked once per tick,
 * because a timer per call would cost more than the call itself.
 */
export class PendingCall<Value> {
  readonly promise: Promise<Value>;
  readonly deadlineMs: number;
  readonly #signal: AbortSignal | undefined;
  #settle: { readonly resolve: (value: Value) => void; readonly reject: (reason: unknown) => void } | undefined;
  readonly #onAbort = () => this.reject(this.#signal?.reason);

  constructor(options: ReplicationCallOptions, times: { readonly nowMs: number; readonly timeoutMs: number }) {
    this.promise = new Promise((resolve, reject) => {
      this.#settle = { resolve, reject };
    });
    this.deadlineMs = times.nowMs + (options.timeoutMs ?? times.timeoutMs);
    this.#signal = options.signal;
    if (this.#signal?.aborted) this.#onAbort();
    else this.#signal?.addEventListener('abort', this.#onAbort, { once: true });
  }

  get isSettled(): boolean {
    return this.#settle === undefined;
  }

  resolve(value: Value): void {
    this.#take()?.resolve(value);
  }

  reject(reason: unknown): void {
    this.#take()?.reject(reason);
  }

  /** Rejects the call if its deadline has passed. Returns whether the call is settled. */
  expire(nowMs: number, what: string): boolean {
    if (this.#settle && nowMs >= this.deadlineMs) {
      this.reject(
        new MetaError('DEADLINE', `The request timed out before ${what}. Is a majority of the nodes running?`),
      );
    }
    return this.isSettled;
  }

  #take() {
    const settle = this.#settle;
    this.#settle = undefined;
    this.#signal?.removeEventListener('abort', this.#onAbort);
    return settle;
  }
}
