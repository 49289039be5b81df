import { assert } from './assert.js';

/** Writes an integer up to 2^53 - 1 in eight big-endian bytes. Returns the end position. */
export function writeU64(bytes: Buffer, value: number, at: number): number {
  assert(value >= 0 && value <= Number.MAX_SAFE_INTEGER, 'the value is between 0 and 2^53 - 1', value);
  bytes.writeUInt32BE(Math.floor(value / 2 ** 32), at);
  return bytes.writeUInt32BE(value % 2 ** 32, at + 4);
}

/** Reads a value written by writeU64(). Values above 2^53 - 1, which it never writes, lose precision. */
export function readU64(bytes: Buffer, at: number): number {
  return bytes.readUInt32BE(at) * 2 ** 32 + bytes.readUInt32BE(at + 4);
}
