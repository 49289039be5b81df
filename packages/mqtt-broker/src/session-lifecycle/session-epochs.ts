import type { Clock } from '@robustmq/stdx/clock';
import type { OtherBrokers } from '../cluster/other-brokers.js';

/**
 * The first epochs of new sessions. Epochs of a client id rise from one of its sessions to the next, although nothing
 * is kept of an ended one: a will, a QoS 2 handshake and the record of the new session are then never taken for those
 * of the old.
 */
export class SessionBirths {
  readonly #clock: Clock;
  /** Shared with the other brokers: the next session of a client may begin elsewhere. */
  readonly #tickets: OtherBrokers['tickets'];

  constructor(clock: Clock, tickets: OtherBrokers['tickets']) {
    this.#clock = clock;
    this.#tickets = tickets;
  }

  next(): number {
    this.#tickets.highest = Math.max(this.#tickets.highest + 1, Math.floor(this.#clock.wallTime()));
    return this.#tickets.highest;
  }

  /** A session has ended with this epoch, which may be ahead of the clock. */
  noteEpoch(epoch: number): void {
    this.#tickets.highest = Math.max(this.#tickets.highest, epoch);
  }
}
