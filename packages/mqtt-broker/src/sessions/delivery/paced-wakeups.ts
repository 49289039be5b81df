// Wakes the readers that wait for one client, such as its share groups or its replays, when it has capacity again.
//
// A client may have thousands, and every acknowledgement frees capacity. So all acknowledgements share one pass over the
// readers, which wakes a few per event-loop iteration. The pace is a count, not a time, because a reader does its work
// only after it is woken.

import type { Clock } from '@robustmq/stdx/clock';

export const WAKEUPS_PER_ITERATION = 32;

export class PacedWakeups<Client> {
  readonly #clock: Pick<Clock, 'setImmediate'>;
  readonly #passOf: (client: Client) => Iterator<void>;
  /**
   * The clients whose pass is unfinished. `isRepeated` means that another pass follows, because wake() was called
   * again after some readers had been visited.
   */
  readonly #passes = new Map<Client, { readonly isRepeated: boolean }>();

  /** A pass yields after each reader, and ends early if the client has no capacity left. */
  constructor(clock: Pick<Clock, 'setImmediate'>, passOf: (client: Client) => Iterator<void>) {
    this.#clock = clock;
    this.#passOf = passOf;
  }

  wake(client: Client): void {
    if (this.#passes.has(client)) this.#passes.set(client, { isRepeated: true });
    else this.#continue(client, this.#passOf(client));
  }

  #continue(client: Client, pass: Iterator<void>): void {
    for (let woken = 0; woken <= WAKEUPS_PER_ITERATION; woken++) {
      if (pass.next().done !== true) continue;
      const isRepeated = this.#passes.get(client)?.isRepeated;
      this.#passes.delete(client);
      if (isRepeated) this.wake(client);
      return;
    }
    if (!this.#passes.has(client)) this.#passes.set(client, { isRepeated: false });
    this.#clock.setImmediate(() => this.#continue(client, pass));
  }
}
