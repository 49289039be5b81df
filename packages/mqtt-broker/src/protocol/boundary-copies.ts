// Copies the content of a message where it passes between an application and the broker, so that each has its own.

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
  const fresh = Buffer.allocUnsafeSlow(BLOCK_BYTES);
  try {
    markAsUntransferable(fresh.buffer); // a transfer to a thread would empty the other copies
  } catch {
    // Bun 1.3 does not implement it.
  }
  return fresh;
}

let block: Buffer = Buffer.alloc(0);
let used = 0;

/**
 * Most small copies are garbage within an event-loop iteration. They stay out of Node's Buffer pool, because every queued
 * message there would retain the copies beside it.
 */
function copyToBlock(bytes: Buffer): Buffer {
  const { length } = bytes;
  if (length === 0 || length > INLINE_PAYLOAD_BYTES_MAX) return tightCopy(bytes);
  if (used + length > block.length) {
    block = allocateBlock();
    used = 0;
  }
  const copy = block.subarray(used, used + length);
  used += Math.ceil(length / ALIGNMENT) * ALIGNMENT;
  copy.set(bytes);
  return copy;
}

class Copier {
  readonly bytes: (bytes: Buffer) => Buffer;

  constructor(copy: (bytes: Buffer) => Buffer) {
    this.bytes = copy;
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
export const copyIn: Copier = new Copier(copyToBlock);
/** Copies what an application is handed. It may keep a copy for long, so each retains only its own bytes. */
export const copyOut: Copier = new Copier(tightCopy);
