import { assert } from '@robustmq/stdx/assert';
import type { LogIndex } from './types.js';

export interface InflightLimits {
  readonly messagesMax: number;
  readonly bytesMax: number;
}

interface InflightMessage {
  readonly lastIndex: LogIndex;
  readonly bytes: number;
}

/**
 * The window of unacknowledged append requests, limited by count and by bytes. The last request may exceed the byte
 * limit.
 */
export class Inflights {
  readonly #limits: InflightLimits;
  readonly #messages: InflightMessage[] = [];
  #bytes = 0;

  constructor(limits: InflightLimits) {
    this.#limits = limits;
  }

  get count(): number {
    return this.#messages.length;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get isFull(): boolean {
    return this.#messages.length >= this.#limits.messagesMax || this.#bytes >= this.#limits.bytesMax;
  }

  add(lastIndex: LogIndex, bytes: number): void {
    assert(!this.isFull, 'the in-flight window is not full');
    assert(lastIndex > (this.#messages.at(-1)?.lastIndex ?? 0), 'in-flight indexes increase');
    this.#messages.push({ lastIndex, bytes });
    this.#bytes += bytes;
  }

  /** Frees the requests up to `index`. Acknowledgements are cumulative. */
  freeThrough(index: LogIndex): void {
    let freed = 0;
    for (const message of this.#messages) {
      if (message.lastIndex > index) break;
      this.#bytes -= message.bytes;
      freed++;
    }
    if (freed > 0) this.#messages.splice(0, freed);
    assert(
      this.#bytes >= 0 && (this.#messages.length > 0 || this.#bytes === 0),
      'the byte count matches the in-flight messages',
    );
  }
}
