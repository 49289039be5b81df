// Counts the publishers and topics of the frames that wait for the session log, so that a QoS 0 frame can pass them
// unless it must follow one.

import { ChurnMap } from '@robustmq/stdx/churn-map';
import type { FrameOrigin } from '../../protocol/publish-frame.js';

export class WaitingOrigins {
  readonly #publishers = new ChurnMap<string, number>();
  readonly #topics = new ChurnMap<string, number>();
  #retained = 0;

  count(origin: FrameOrigin, change: 1 | -1): void {
    if (origin === 'retained') this.#retained += change;
    else {
      add(this.#publishers, origin.publisherId, change);
      add(this.#topics, origin.topicName, change);
    }
  }

  /** Whether a frame of this origin must follow the waiting ones. */
  precede(origin: FrameOrigin): boolean {
    if (origin === 'retained' || this.#retained > 0) return true;
    return this.#publishers.has(origin.publisherId) || this.#topics.has(origin.topicName);
  }
}

function add(counts: ChurnMap<string, number>, key: string, change: number): void {
  const count = (counts.get(key) ?? 0) + change;
  if (count === 0) counts.delete(key);
  else counts.set(key, count);
}
