// Assigns outbound topic aliases for one client (MQTT5 §3.3.2.3.4).
//
//   - Aliases range from 1 to the client's Topic Alias Maximum. [MQTT-3.1.2-26]
//   - The caller must write the returned frame immediately. The frame may bind an alias, so it must never be overtaken
//     or dropped. A caller that may still drop or delay the message must not request an alias.
//
// Aliases are assigned first come, first served, and are never rebound. Rebinding them to busier topics would require
// counting every message.

import { assert } from '@robustmq/stdx/assert';
import { type FrameShape, fits, type OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { PublishFrame } from '../../protocol/publish-frame.js';

/** An alias costs three bytes, so shorter topic names are sent without one. */
const NAME_CHARACTERS_MIN = 6;

export class OutboundAliases {
  readonly #maximum: number;
  readonly #bound = new Map<string, number>();

  constructor(maximum: number) {
    assert(maximum > 0, 'the client must accept aliases');
    this.#maximum = maximum;
  }

  /** Returns the aliased frame, which must be written immediately, or undefined if the plain frame should be sent. */
  frameOf(message: OutgoingMessage, shape: FrameShape, bytesMax: number): PublishFrame | undefined {
    const { topicName } = message;
    const alias = this.#bound.get(topicName);
    if (alias !== undefined) {
      const frame = message.aliasedFrame(shape, { alias, mode: 'use' });
      return fits(frame, bytesMax) ? frame : undefined;
    }
    if (topicName.length < NAME_CHARACTERS_MIN || this.#bound.size >= this.#maximum) return undefined;
    const next = this.#bound.size + 1;
    assert(next <= this.#maximum, 'an alias must be within the client’s maximum');
    const frame = message.aliasedFrame(shape, { alias: next, mode: 'bind' });
    if (!fits(frame, bytesMax)) return undefined;
    this.#bound.set(topicName, next);
    return frame;
  }
}
