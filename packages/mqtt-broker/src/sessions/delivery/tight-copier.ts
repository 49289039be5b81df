// Calls ownTightly() on the messages that are still waiting for a client after a moment.
//
// A tight copy takes microseconds, and nearly all messages are acknowledged sooner. Until it is made, the waiting
// messages of a node retain at most the buffers of DELAY_MS of its traffic.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';

const DELAY_MS = 250;

export interface MessageHolder {
  /** Must call ownTightly() on each message that was added since the last call, and is still there. */
  ownTightly(): void;
}

export class TightCopier {
  readonly #clock: Clock;
  readonly #holders = new Set<MessageHolder>();
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Detaches the message from its read buffer now, and from all shared buffers if its holder keeps it. */
  own(message: OutgoingMessage, holder: MessageHolder): void {
    message.own();
    this.#holders.add(holder);
    if (this.#timer !== undefined || this.#isClosed) return;
    this.#timer = this.#clock.setTimer(DELAY_MS, () => {
      this.#timer = undefined;
      for (const waiting of this.#holders) waiting.ownTightly();
      this.#holders.clear();
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }
}
