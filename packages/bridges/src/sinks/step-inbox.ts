// Holds messages before the payload step. A few bytes can decode to megabytes, and the broker sends a whole window at
// once, so a message enters the step only while the queue has room, and within a time slice.

import type { PublishPacket } from '@robustmq/mqtt-broker/client/internal';
import { assert } from '@robustmq/stdx/assert';
import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import type { Clock } from '@robustmq/stdx/clock';
import type { QoS0Budget } from '../mqtt/qos0-budget.js';
import { STEP_SLICE_MS } from '../payloads/payload-step.js';

export interface StepInboxDeps {
  readonly clock: Clock;
  /** Bounds the messages at QoS 0, which keep arriving while the connection awaits a dead letter's acknowledgement. */
  readonly qos0: QoS0Budget;
  readonly hasRoom: () => boolean;
  readonly take: (packet: PublishPacket) => void;
  /** Called when a new time slice is available for the waiting messages. */
  readonly onTime: () => void;
}

/** More than the largest window and the budget admit together. */
const CAPACITY = 256 * 1024;

export class StepInbox {
  readonly #deps: StepInboxDeps;
  readonly #waiting = new BoundedQueue<PublishPacket>(CAPACITY);
  /** Undefined before the first message of an event-loop iteration. */
  #sliceEndMs: number | undefined;

  constructor(deps: StepInboxDeps) {
    this.#deps = deps;
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0;
  }

  add(packet: PublishPacket): void {
    if (this.isEmpty && this.#mayTake()) this.#deps.take(packet);
    else {
      const kept = this.#deps.qos0.admit(packet);
      assert(kept === undefined || this.#waiting.push(kept), 'the window and the budget bound the inbox');
    }
  }

  drain(): void {
    while (!this.isEmpty && this.#mayTake()) {
      const packet = this.#waiting.shift() as PublishPacket;
      this.#deps.qos0.release(packet);
      this.#deps.take(packet);
    }
  }

  #mayTake(): boolean {
    const { clock, hasRoom, onTime } = this.#deps;
    if (!hasRoom()) return false;
    if (this.#sliceEndMs !== undefined) return clock.now() < this.#sliceEndMs;
    this.#sliceEndMs = clock.now() + STEP_SLICE_MS;
    clock.setImmediate(() => {
      this.#sliceEndMs = undefined;
      if (!this.isEmpty) onTime();
    });
    return true;
  }
}
