// The client lock: serializes the steps for each client id, so that a client id has one live connection.

import { ChurnMap } from '@robustmq/stdx/churn-map';

export class ClientLock {
  readonly #last = new ChurnMap<string, Promise<unknown>>();

  /** Runs the step immediately if the client id is idle, and otherwise after the previous step has settled. */
  take<T>(clientId: string, step: () => Promise<T>): Promise<T> {
    const before = this.#last.get(clientId);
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
