// Fast UTF-8 encoding of short strings. Topic names and identifiers are short and almost always ASCII, so measuring and
// writing them in a loop is cheaper than two runtime calls.

import { assert } from '@robustmq/stdx/assert';

const LOOP_MAX = 64;

/** Returns the UTF-8 length of `text`. */
export function utf8Bytes(text: string): number {
  return isShortAscii(text) ? text.length : Buffer.byteLength(text);
}

/**
 * Writes `text`, whose length `bytes` comes from utf8Bytes(), and returns the position after it. The caller must
 * reserve the space.
 */
export function writeUtf8(target: Buffer, at: number, { text, bytes }: { text: string; bytes: number }): number {
  assert(at + bytes <= target.length, 'the string must fit in the target');
  if (bytes === text.length && bytes <= LOOP_MAX) {
    // One byte per code unit means that the text is ASCII.
    for (let i = 0; i < bytes; i++) target[at + i] = text.charCodeAt(i);
  } else target.write(text, at, 'utf8');
  return at + bytes;
}

function isShortAscii(text: string): boolean {
  if (text.length > LOOP_MAX) return false;
  let bits = 0;
  for (let i = 0; i < text.length; i++) bits |= text.charCodeAt(i);
  return bits < 0x80;
}
