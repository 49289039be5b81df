// Delays the acknowledgement to the local broker of messages that were lowered to QoS 0, until the remote broker has
// read them. Otherwise a bridge that stops or reconnects would lose what a slow link has not carried yet.
//
// QoS 0 has no PUBACK, but a PINGRESP confirms that the remote broker has read everything before the PINGREQ.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { ClientConnection } from '../client/client-connection.js';

/** The messages of this interval share one PINGREQ, unless they fill a batch earlier. */
const PING_INTERVAL_MS = 1000;
/** With several batches in the window, the bridge keeps sending while it waits for a PINGRESP. */
const BATCHES_PER_WINDOW = 4;
/**
 * If a PINGRESP takes longer, the remote broker probably ignores some PINGREQs. For the rest of the connection, messages
 * are then acknowledged when they are written. The limit is long, because a slow link also delays the response.
 */
const PINGRESP_MS_MAX = 300_000;

interface UnconfirmedMessagesDeps {
  readonly remote: ClientConnection;
  readonly clock: Clock;
  readonly acknowledge: (packetId: number) => void;
  readonly onConfirmed: () => void;
}

export class UnconfirmedMessages {
  readonly #batchSize: number;
  readonly #deps: UnconfirmedMessagesDeps;
  /** Local packet ids, oldest first. Bounded by the in-flight window. */
  readonly #packetIds: number[] = [];
  /** The number of messages that were sent after the last PINGREQ. */
  #sincePing = 0;
  /** Runs for PING_INTERVAL_MS after each PINGREQ. */
  #timer: Timer | undefined;
  /** One timeout for each PINGREQ without a response, oldest first. */
  readonly #timeouts: Timer[] = [];
  #hasTimedOut = false;

  constructor(window: number, deps: UnconfirmedMessagesDeps) {
    this.#batchSize = window / BATCHES_PER_WINDOW;
    this.#deps = deps;
  }

  get isEmpty(): boolean {
    return this.#packetIds.length === 0;
  }

  /** Must be called after the message is written to the remote connection. */
  add(packetId: number): void {
    if (this.#hasTimedOut) {
      this.#deps.acknowledge(packetId);
      return;
    }
    this.#packetIds.push(packetId);
    this.#sincePing++;
    if (this.#timer === undefined || this.#sincePing >= this.#batchSize) this.#ping();
  }

  /**
   * Acknowledges all messages, because the connection is lost. They are not resent: the remote broker may have closed
   * the connection to reject one of them, which would then block the bridge.
   */
  abandon(): void {
    this.#acknowledgeOldest(this.#packetIds.length);
  }

  /** The remaining messages stay queued in the local broker. */
  close(): void {
    this.#timer?.cancel();
    for (const timeout of this.#timeouts) timeout.cancel();
  }

  #ping(): void {
    const { remote, clock, onConfirmed } = this.#deps;
    const count = this.#sincePing;
    this.#sincePing = 0;
    this.#timer?.cancel();
    this.#timer = undefined;
    if (count === 0) return;
    this.#timer = clock.setTimer(PING_INTERVAL_MS, () => this.#ping());
    this.#timeouts.push(remote.setDeadline(PINGRESP_MS_MAX, () => this.#onTimeout()));
    remote.ping(() => {
      this.#timeouts.shift()?.cancel();
      this.#acknowledgeOldest(count);
      onConfirmed();
    });
  }

  #onTimeout(): void {
    this.#hasTimedOut = true;
    this.close();
    this.abandon();
  }

  #acknowledgeOldest(count: number): void {
    for (const packetId of this.#packetIds.splice(0, count)) this.#deps.acknowledge(packetId);
  }
}
