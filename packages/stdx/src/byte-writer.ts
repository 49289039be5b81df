import { assert } from './assert.js';
import { writeU64 } from './u64.js';

/** Writes fixed-width, big-endian values into a growing buffer. */
export class ByteWriter {
  #buffer: Buffer;
  #length = 0;

  constructor(initialBytes = 256) {
    this.#buffer = Buffer.allocUnsafe(Math.max(16, initialBytes));
  }

  get length(): number {
    return this.#length;
  }

  /**
   * Returns a view of the written bytes. To reuse the writer, wait until the view is no longer needed, and then call
   * restart().
   */
  finish(): Buffer {
    return this.#buffer.subarray(0, this.#length);
  }

  /** Resets the writer to overwrite its buffer. */
  restart(): this {
    this.#length = 0;
    return this;
  }

  u8(value: number): this {
    const at = this.#reserve(1);
    this.#buffer.writeUInt8(value, at);
    return this;
  }

  u16(value: number): this {
    const at = this.#reserve(2);
    this.#buffer.writeUInt16BE(value, at);
    return this;
  }

  u32(value: number): this {
    const at = this.#reserve(4);
    this.#buffer.writeUInt32BE(value, at);
    return this;
  }

  /** Writes an integer up to 2^53 - 1 in eight bytes. */
  u64(value: number): this {
    assert(Number.isSafeInteger(value), 'a 64-bit field holds a safe integer', value);
    const at = this.#reserve(8);
    writeU64(this.#buffer, value, at);
    return this;
  }

  /** Writes bytes with a four-byte length prefix. */
  bytes(value: Uint8Array): this {
    this.u32(value.length);
    return this.raw(value);
  }

  /** Writes UTF-8 with a four-byte length prefix. */
  string(value: string): this {
    const size = Buffer.byteLength(value);
    return this.u32(size).text(value, size);
  }

  /** Writes UTF-8 without a prefix. `size` is its length in bytes. */
  text(value: string, size: number): this {
    const at = this.#reserve(size);
    this.#buffer.write(value, at, 'utf8');
    return this;
  }

  /** Writes Latin-1 with a four-byte length prefix. */
  latin1(value: string): this {
    this.u32(value.length);
    const at = this.#reserve(value.length);
    this.#buffer.write(value, at, 'latin1');
    return this;
  }

  raw(value: Uint8Array): this {
    const at = this.#reserve(value.length);
    this.#buffer.set(value, at);
    return this;
  }

  /** Reserves bytes and returns their position. Call it before reading #buffer, which it may replace. */
  #reserve(bytes: number): number {
    const at = this.#length;
    const needed = at + bytes;
    if (needed > this.#buffer.length) {
      const larger = Buffer.allocUnsafe(Math.max(needed, this.#buffer.length * 2));
      this.#buffer.copy(larger, 0, 0, at);
      this.#buffer = larger;
    }
    this.#length = needed;
    return at;
  }
}
