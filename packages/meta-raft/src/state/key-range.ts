// Keys and key ranges.
//
// A key is a byte string, represented as a JavaScript string with one character per byte (U+0000 to U+00FF). That way
// `<` compares bytes, it works as a Map key, and V8 stores one byte per character. An ASCII key equals its text.

import type { Brand } from '@robustmq/stdx/brand';

export type KeyBytes = Brand<string, 'KeyBytes'>;

/**
 * A key range with etcd's semantics: an `end` of '' selects a single key, '\0' means no upper bound, and any other
 * value is the exclusive upper bound. The range is empty if `end` is not above `key`.
 */
export interface KeyRange {
  readonly key: KeyBytes;
  readonly end: KeyBytes;
}

export const SINGLE = '' as KeyBytes; // one char per byte
export const UNBOUNDED = '\0' as KeyBytes; // one char per byte

// biome-ignore lint/suspicious/noControlCharactersInRegex: the range is "all ASCII", control characters included
const ASCII = /^[\x00-\x7f]*$/;

/** Encodes text as a UTF-8 key. */
export function keyFromText(text: string): KeyBytes {
  return (ASCII.test(text) ? text : Buffer.from(text, 'utf8').toString('latin1')) as KeyBytes; // one char per byte
}

/** Decodes a key as UTF-8. Invalid bytes become U+FFFD. */
export function keyToText(key: KeyBytes): string {
  return ASCII.test(key) ? key : Buffer.from(key, 'latin1').toString('utf8');
}

export function keyFromBytes(bytes: Uint8Array): KeyBytes {
  const view = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return view.toString('latin1') as KeyBytes; // latin1 is one char per byte
}

export function keyToBytes(key: KeyBytes): Buffer {
  return Buffer.from(key, 'latin1');
}

export function singleKey(key: KeyBytes): KeyRange {
  return { key, end: SINGLE };
}

/** Returns the range of all keys with the prefix. An empty prefix selects all keys. */
export function prefixRange(prefix: KeyBytes): KeyRange {
  return prefix === '' ? { key: UNBOUNDED, end: UNBOUNDED } : { key: prefix, end: prefixEnd(prefix) };
}

/** Returns the smallest key above all keys with the prefix, by incrementing the last byte that is below 0xff. */
export function prefixEnd(prefix: KeyBytes): KeyBytes {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const byte = prefix.charCodeAt(i);
    if (byte < 0xff) return (prefix.slice(0, i) + String.fromCharCode(byte + 1)) as KeyBytes; // stays one char per byte
  }
  return UNBOUNDED;
}

/** Returns the smallest key above this one. */
export function keyAfter(key: KeyBytes): KeyBytes {
  return `${key}\0` as KeyBytes; // stays one char per byte
}

export function rangeContains(range: KeyRange, key: KeyBytes): boolean {
  if (range.end === SINGLE) return key === range.key;
  return key >= range.key && (range.end === UNBOUNDED || key < range.end);
}
