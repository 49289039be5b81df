// The time that a deadline allows for sending data over a slow link.

/** The minimum rate. A peer that is slower cannot be distinguished from one that is down. */
const BYTES_PER_SECOND_MIN = 1024;
/** A fixed timeout covers this much, so that small messages do not delay the detection of a dead peer. */
export const SMALL_TRANSFER_BYTES: number = 16 * 1024;

/** The milliseconds to add to a fixed timeout while `bytes` are in flight: one second per KiB beyond 16 KiB. */
export function extraTransferMs(bytes: number): number {
  return Math.ceil(Math.max(0, bytes - SMALL_TRANSFER_BYTES) / BYTES_PER_SECOND_MIN) * 1000;
}

/**
 * Whether large messages get the extra time. A link counts as fast until one of them times out, so that a dead peer is
 * detected within the ordinary timeout. It must outlive the connection, or a backlog would lose an attempt per message.
 */
export class TransferAllowance {
  /**
   * Whether the link has carried a message at QoS 0. Where a timeout ends the connection, large messages then always get
   * the extra time, because the QoS 0 messages behind them would not be resent.
   */
  carriesQos0 = false;
  /** The largest message that has timed out since the link was last fast. */
  #timedOutBytes: number | undefined;

  get isGranted(): boolean {
    return this.#timedOutBytes !== undefined;
  }

  /** A large message has exceeded the ordinary timeout. */
  onTimeout(bytes: number): void {
    this.#timedOutBytes = Math.max(bytes, this.#timedOutBytes ?? 0);
  }

  /** A large message has arrived within the ordinary timeout. */
  onTimelyArrival(bytes: number): void {
    if (bytes >= (this.#timedOutBytes ?? 0)) this.#timedOutBytes = undefined;
  }
}
