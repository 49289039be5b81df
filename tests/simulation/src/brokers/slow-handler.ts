// The application of a persistent client, which handles one message at a time and acknowledges it afterwards, on
// whichever connection it has by then. So an acknowledgement can come late, on the next connection, twice after a
// resend, or never.
//
// Invariant: no other message arrives under a packet id that the client has yet to acknowledge.

import type { Prng } from '@robustmq/stdx/prng';

interface SlowHandlerDeps {
  readonly prng: Prng;
  readonly pause: (ms: number) => Promise<unknown>;
  readonly violate: (what: string) => void;
}

interface Task {
  readonly payload: string;
  /** 0 at QoS 0. */
  readonly packetId: number;
  /** Records the message as delivered, and acknowledges it. */
  readonly finish: () => void;
}

const HANDLING_MS = [1, 1, 10, 10, 100, 500];

export class SlowHandler {
  readonly #deps: SlowHandlerDeps;
  #tasks: Task[] = [];
  #isConnected = false;
  #isRunning = false;

  constructor(deps: SlowHandlerDeps) {
    this.#deps = deps;
  }

  add(task: Task): void {
    const { payload, packetId } = task;
    const other = this.#tasks.find((one) => packetId > 0 && one.packetId === packetId && one.payload !== payload);
    if (other)
      this.#deps.violate(`got ${payload} as packet ${packetId}, which it has yet to acknowledge for ${other.payload}`);
    this.#tasks.push(task);
    void this.#run();
  }

  onConnected(): void {
    this.#isConnected = true;
    void this.#run();
  }

  /** Loses what it has buffered behind the first few messages. */
  onDisconnected(): void {
    if (this.#isConnected) this.#tasks.splice(this.#deps.prng.between(1, 3));
    this.#isConnected = false;
  }

  /** As in a restart of the application. */
  clear(): void {
    this.#tasks = [];
  }

  async #run(): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    while (this.#isConnected && this.#tasks.length > 0) {
      await this.#deps.pause(this.#deps.prng.pick(HANDLING_MS));
      if (this.#isConnected) this.#tasks.shift()?.finish();
    }
    this.#isRunning = false;
  }
}
