import type { Clock } from '@robustmq/stdx/clock';
import type { ClusterFacade } from '../cluster/cluster-facade.js';

/**
 * Allocates the initial epochs of new sessions. Epochs increase across the sessions of a client id, although nothing is
 * stored for an ended session. The wills, QoS 2 handshakes and records of the old and the new session can therefore be
 * told apart.
 */
export class SessionEpochs {
  readonly #clock: Clock;
  /** Shared with the peers, because a client's next session may start on another broker. */
  readonly #tickets: ClusterFacade['tickets'];

  constructor(clock: Clock, tickets: ClusterFacade['tickets']) {
    this.#clock = clock;
    this.#tickets = tickets;
  }

  next(): number {
    this.#tickets.highest = Math.max(this.#tickets.highest + 1, Math.floor(this.#clock.wallTime()));
    return this.#tickets.highest;
  }

  /** Records the last epoch of an ended session, which may be ahead of the clock. */
  recordEpoch(epoch: number): void {
    this.#tickets.highest = Math.max(this.#tickets.highest, epoch);
  }
}
