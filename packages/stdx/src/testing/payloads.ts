// Checks that let a test see wrong bytes. Zeros and padding cannot, because they are the same in every message.

import { assert } from '../assert.js';
import { crc32 } from '../crc32.js';
import { hash32 } from '../hash32.js';

const SEPARATOR = '|';
const LABEL = /^[ -{}~]*$/;
/** Above the sizes up to which the broker copies a payload instead of sharing it. */
const LARGE_BYTES = 8193;
const WATCHED_CHUNKS = 16;

/**
 * Returns the label, and as many letters as make up `bytes`. They follow from the label and the length. A label is
 * printable ASCII without `|`.
 */
export function labelledPayload(label: string, bytes: number): string {
  if (bytes <= label.length) return label;
  const letters = Buffer.alloc(bytes - label.length + 3);
  let state = hash32(`${bytes} ${label}`) || 1;
  for (let at = 0; at + 4 <= letters.length; at += 4) {
    state ^= state << 13; // xorshift32
    state ^= state >>> 17;
    state ^= state << 5;
    letters.writeInt32LE((state & 0x0f0f0f0f) + 0x61616161, at); // four of `a` to `p`
  }
  return label + SEPARATOR + letters.toString('latin1', 0, bytes - label.length - 1);
}

/** Like labelledPayload(), with a length that follows from the label. One payload in 64 exceeds 8 KiB. */
export function variedPayload(label: string): string {
  const hash = crc32(Buffer.from(label));
  return labelledPayload(label, hash % 64 === 0 ? LARGE_BYTES + ((hash >>> 6) % 4096) : (hash >>> 6) % 64);
}

/** Returns the label of a payload. If any byte is wrong, it returns a description that equals no label. */
export function labelOf(payload: Buffer | string): string {
  const text = typeof payload === 'string' ? payload : payload.toString('latin1');
  const [label = ''] = text.split(SEPARATOR, 1);
  if (LABEL.test(label) && text === labelledPayload(label, text.length)) return label;
  return `${SEPARATOR}${text.length} wrong bytes that begin with ${JSON.stringify(text.slice(0, 40))}${SEPARATOR}`;
}

/** Like labelOf(), but throws if any byte is wrong. */
export function checkedLabelOf(payload: Buffer | string): string {
  const label = labelOf(payload);
  if (label.startsWith(SEPARATOR)) throw new Error(`a payload has ${label.slice(1, -1)}`);
  return label;
}

/** Asserts that the latest chunks that were written to a transport do not change, even after their delivery. */
export class WrittenBytes {
  readonly #chunks: { readonly bytes: Buffer; readonly crc: number }[] = [];

  add(bytes: Buffer): void {
    this.#chunks.push({ bytes, crc: crc32(bytes) });
    this.#checkAllBut(WATCHED_CHUNKS);
  }

  /** Checks the remaining chunks, and forgets them. */
  close(): void {
    this.#checkAllBut(0);
  }

  #checkAllBut(count: number): void {
    for (const { bytes, crc } of this.#chunks.splice(0, this.#chunks.length - count))
      assert(crc32(bytes) === crc, 'bytes that were written to a transport must never change');
  }
}
