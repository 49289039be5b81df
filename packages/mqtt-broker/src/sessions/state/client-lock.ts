// The client lock: serializes the steps for each client id, so that a client id has one live connection.

import { ChurnMap } from '@robustmq/stdx/churn-map';
import type { DeferredCalls } from '../../limits/deferred-calls.js';

export class ClientLock {
  readonly #last = new ChurnMap<string, Promise<unknown>>();
  readonly #deferredCalls: DeferredCalls | undefined;

  constructor(deferredCalls?: DeferredCalls) {
    this.#deferredCalls = deferredCalls;
  }

  /**
   * Runs the step immediately if the client id is idle, and otherwise after the previous step has settled. No id is idle
   * during a delivery hook, because the dispatch that calls it needs its sessions unchanged.
   */
  take<T>(clientId: string, step: () => Promise<T>): Promise<T> {
    const before = this.#last.get(clientId) ?? (this.#deferredCalls?.isInHook ? Promise.resolve() : undefined);
    const mine = before === undefined ? step() : before.then(step, step);
    this.#last.set(clientId, mine);
    const leave = () => {
      if (this.#last.get(clientId) === mine) this.#last.delete(clientId);
    };
    mine.then(leave, leave);
    return mine;
  }

  /** Resolves when all currently pending steps have settled. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#last.values());
  }
}
