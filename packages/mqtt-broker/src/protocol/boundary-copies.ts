// Copies the content of a message where it passes between an application and the broker, so that each has its own.
//
// Most small copies are garbage within an event-loop iteration. They stay out of Node's Buffer pool, because every queued
// message there would retain the copies beside it.

import { markAsUntransferable } from 'node:worker_threads';
import type { MessageProperties } from './packets.js';
import { INLINE_PAYLOAD_BYTES_MAX, tightCopy } from './publish-frame.js';

/** The parts of a message that can be changed in place. */
export interface MessageContent {
  readonly payload: Buffer;
  readonly properties: MessageProperties | undefined;
}

/** The size of Node's pool, so that a copy retains no more memory than any other small Buffer. */
const BLOCK_BYTES = Math.max(Buffer.poolSize, 2 * INLINE_PAYLOAD_BYTES_MAX);
/** As in Node's pool, so that a typed array of any kind can view a copy. */
const ALIGNMENT = 8;

function allocateBlock(): Buffer {
  const block = Buffer.allocUnsafeSlow(BLOCK_BYTES);
  try {
    markAsUntransferable(block.buffer); // a transfer to a thread would empty the other copies
  } catch {
    // Bun 1.3 does not implement it.
  }
  return block;
}

class Copier {
  #block: Buffer = Buffer.alloc(0);
  #used = 0;

  bytes(bytes: Buffer): Buffer {
    const { length } = bytes;
    if (length === 0 || length > INLINE_PAYLOAD_BYTES_MAX) return tightCopy(bytes);
    if (this.#used + length > this.#block.length) {
      this.#block = allocateBlock();
      this.#used = 0;
    }
    const copy = this.#block.subarray(this.#used, this.#used + length);
    this.#used += Math.ceil(length / ALIGNMENT) * ALIGNMENT;
    copy.set(bytes);
    return copy;
  }

  properties(properties: MessageProperties | undefined): MessageProperties | undefined {
    if (properties === undefined) return undefined;
    const { correlationData, userProperties } = properties;
    return {
      ...properties,
      ...(correlationData && { correlationData: this.bytes(correlationData) }),
      ...(userProperties && { userProperties: userProperties.map(([name, value]) => [name, value] as const) }),
    };
  }

  content({ payload, properties }: MessageContent): MessageContent {
    return { payload: this.bytes(payload), properties: this.properties(properties) };
  }
}

/** Copies what an application passes in. A small copy is a view of a block, as a packet is of a read buffer. */
export const copyIn: Copier = new Copier();
/** Copies what an application is handed. Its blocks contain nothing that the broker reads. */
export const copyOut: Copier = new Copier();
