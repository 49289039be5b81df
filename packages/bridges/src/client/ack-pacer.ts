// Limits how many messages are acknowledged to the local broker per event-loop iteration. The broker sends one new
// message per acknowledgement, and iterations take longer when other clients are busy. A backlog therefore drains with
// the CPU time that other clients leave unused.

import type { Clock } from '@robustmq/stdx/clock';
import type { ClientConnection } from './client-connection.js';

const IN_TURN = 64;

export class PacedAcks {
  readonly #link: ClientConnection;
  readonly #clock: Clock;
  /** Packet ids to acknowledge, bounded by the in-flight window. */
  #waiting: number[] = [];
  /** The index of the first unacknowledged entry in `#waiting`. */
  #next = 0;
  #leftInTurn = IN_TURN;

  constructor(link: ClientConnection, clock: Clock) {
    this.#link = link;
    this.#clock = clock;
  }

  add(packetId: number): void {
    if (this.#leftInTurn === IN_TURN) this.#clock.setImmediate(() => this.#beginTurn());
    if (this.#leftInTurn > 0) {
      this.#leftInTurn--;
      this.#link.acknowledge(packetId);
    } else this.#waiting.push(packetId);
  }

  /** Sends all pending acknowledgements. Called before the connection closes. */
  finish(): void {
    for (const packetId of this.#waiting.slice(this.#next)) this.#link.acknowledge(packetId);
    this.#waiting = [];
    this.#next = 0;
  }

  #beginTurn(): void {
    this.#leftInTurn = IN_TURN;
    const to = Math.min(this.#next + IN_TURN, this.#waiting.length);
    const some = this.#waiting.slice(this.#next, to);
    this.#next = to;
    if (to === this.#waiting.length) {
      this.#waiting = [];
      this.#next = 0;
    }
    for (const packetId of some) this.add(packetId);
  }
}
