// Limits how many messages are acknowledged to the local broker per event-loop iteration. The broker sends one new
// message per acknowledgement, so this also limits the bridge's rate. Iterations take longer when other clients are
// busy, so a backlog uses only the CPU time that those clients leave unused.

import type { Clock } from '@robustmq/stdx/clock';
import type { ClientConnection } from './client-connection.js';

const ACKS_PER_ITERATION = 64;

export class AckPacer {
  readonly #local: ClientConnection;
  readonly #clock: Clock;
  /** Packet ids to acknowledge, bounded by the in-flight window. */
  #waiting: number[] = [];
  /** The index of the first unacknowledged entry in `#waiting`. */
  #next = 0;
  #budget = ACKS_PER_ITERATION;

  constructor(local: ClientConnection, clock: Clock) {
    this.#local = local;
    this.#clock = clock;
  }

  add(packetId: number): void {
    if (this.#budget === ACKS_PER_ITERATION) this.#clock.setImmediate(() => this.#onIteration());
    if (this.#budget > 0) {
      this.#budget--;
      this.#local.acknowledge(packetId);
    } else this.#waiting.push(packetId);
  }

  /** Sends all pending acknowledgements. Called before the connection closes. */
  finish(): void {
    for (const packetId of this.#waiting.slice(this.#next)) this.#local.acknowledge(packetId);
    this.#waiting = [];
    this.#next = 0;
  }

  #onIteration(): void {
    this.#budget = ACKS_PER_ITERATION;
    const to = Math.min(this.#next + ACKS_PER_ITERATION, this.#waiting.length);
    const some = this.#waiting.slice(this.#next, to);
    this.#next = to;
    if (to === this.#waiting.length) {
      this.#waiting = [];
      this.#next = 0;
    }
    for (const packetId of some) this.add(packetId);
  }
}
