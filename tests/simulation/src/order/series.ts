// A series is the numbered values of one topic, from one connection of one publisher.

import { connectToAny, type QueueDeps } from '../ledger/queue-clients.js';

/** Delivery is complete after this time without a fault or a message. */
const QUIET_MS = 12_000;

export class Series {
  readonly topic: string;
  readonly length: number;
  /** The values below this one are acknowledged. */
  acknowledged = 0;
  /** The values that the subscriber has seen, in order. */
  readonly seen: number[] = [];

  constructor(topic: string, length: number) {
    this.topic = topic;
    this.length = length;
  }

  /** Otherwise, it is unknown which value was published last. */
  get isComplete(): boolean {
    return this.acknowledged === this.length;
  }

  /** Calls `onAcknowledged` after each value. */
  async publish(deps: QueueDeps, { retain = false, mixesQoS = false, onAcknowledged = () => {} } = {}): Promise<void> {
    const { topic } = this;
    const { client, succeeds } = await connectToAny(deps, { clientId: `publisher of ${topic}` });
    while (!this.isComplete) {
      const qos = mixesQoS && deps.prng.chance(0.5) ? 2 : 1;
      if (!(await succeeds(client.publish({ topic, payload: `${topic} ${this.acknowledged}`, qos, retain })))) break;
      this.acknowledged++;
      onAcknowledged();
    }
    client.leave();
  }

  checkLastValue({ violate, count }: QueueDeps): void {
    if (!this.isComplete) return;
    count('last values');
    if (this.seen.at(-1) !== this.length - 1)
      violate(`the last value of ${this.topic} is ${this.length - 1}, but its subscriber saw [${this.seen}]`);
  }
}

export const numberOf = (payload: string): number => Number(payload.split(' ')[1]);

/** Resolves when the faults are over and `progress` no longer changes. */
export async function quiet({ deployment, pause }: QueueDeps, progress: () => number): Promise<void> {
  for (let before = -1; before !== progress() || deployment.isImpaired; await pause(QUIET_MS)) before = progress();
}
