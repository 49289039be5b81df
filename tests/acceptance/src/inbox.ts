// Collects the messages that a subscriber receives, and waits for more.

import { systemClock } from '@robustmq/stdx/clock';

export interface Message {
  readonly topic: string;
  readonly payload: string;
  readonly qos: number;
  readonly retain: boolean;
  /** The remaining Message Expiry Interval, in seconds. */
  readonly expirySeconds?: number | undefined;
}

/** Longer than any wait on a healthy broker. */
export const PATIENCE_MS = 60_000;

/** Rejects with a description of the awaited event if the promise does not settle in time. */
export function inTime<T>(promise: Promise<T>, waitedFor: () => string): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = systemClock.setTimer(PATIENCE_MS, () =>
      reject(new Error(`not within ${PATIENCE_MS / 1000} s: ${waitedFor()}`)),
    );
    promise.then(resolve, reject).finally(() => timer.cancel());
  });
}

export class Inbox {
  readonly messages: Message[] = [];
  readonly #waiting = new Set<() => void>();

  add(message: Message): void {
    this.messages.push(message);
    for (const look of this.#waiting) look();
  }

  /** Resolves with all messages once the condition holds. Messages in the `others` inboxes also trigger the check. */
  async until(
    isEnough: (messages: readonly Message[]) => boolean,
    others: readonly Inbox[] = [],
  ): Promise<readonly Message[]> {
    let look = () => {};
    const enough = new Promise<void>((resolve) => {
      look = () => {
        if (isEnough(this.messages)) resolve();
      };
    });
    for (const inbox of [this, ...others]) inbox.#waiting.add(look);
    look();
    try {
      await inTime(enough, () => `more than ${JSON.stringify(this.messages.slice(-30))}`);
      return [...this.messages];
    } finally {
      for (const inbox of [this, ...others]) inbox.#waiting.delete(look);
    }
  }

  count(number: number): Promise<readonly Message[]> {
    return this.until((messages) => messages.length >= number);
  }

  /** Returns the payloads received before the given one. */
  async before(payload: string): Promise<string[]> {
    const isLast = (message: Message) => message.payload === payload;
    const messages = await this.until((all) => all.some(isLast));
    return messages.slice(0, messages.findIndex(isLast)).map((message) => message.payload);
  }
}
