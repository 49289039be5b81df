import { readU64 } from './u64.js';

/** The input ended before the value did. The caller decides whether that means torn, corrupt or malformed data. */
export class UnexpectedEnd extends Error {
  override readonly name = 'UnexpectedEnd';
  constructor(wanted: number, left: number) {
    super(`${wanted} bytes wanted, ${left} left`);
  }
}

/** Reads fixed-width, big-endian values, as written by ByteWriter. Throws UnexpectedEnd at the end of the input. */
export class ByteReader {
  readonly #buffer: Buffer;
  #at: number;

  constructor(bytes: Uint8Array, start = 0) {
    this.#buffer = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.#at = start;
  }

  get position(): number {
    return this.#at;
  }

  get left(): number {
    return this.#buffer.length - this.#at;
  }

  u8(): number {
    return this.#buffer.readUInt8(this.#take(1));
  }

  u16(): number {
    return this.#buffer.readUInt16BE(this.#take(2));
  }

  u32(): number {
    return this.#buffer.readUInt32BE(this.#take(4));
  }

  /** Reads an eight-byte integer. Throws RangeError above 2^53 - 1, which no field exceeds. */
  u64(): number {
    const at = this.#take(8);
    const value = readU64(this.#buffer, at);
    if (!Number.isSafeInteger(value)) throw new RangeError(`a 64-bit field exceeds 2^53 at byte ${at}`);
    return value;
  }

  /**
   * Reads a four-byte element count. Throws UnexpectedEnd if the input is too short for that many elements of at least
   * `bytesEach` bytes.
   */
  count(bytesEach: number): number {
    const count = this.u32();
    if (count * bytesEach > this.left) throw new UnexpectedEnd(count * bytesEach, this.left);
    return count;
  }

  /** Reads length-prefixed bytes and returns a view, not a copy. */
  bytes(): Buffer {
    return this.raw(this.u32());
  }

  string(): string {
    const size = this.u32();
    const at = this.#take(size);
    return this.#buffer.toString('utf8', at, at + size);
  }

  /** Reads length-prefixed Latin-1 text. */
  latin1(): string {
    const size = this.u32();
    const at = this.#take(size);
    return this.#buffer.toString('latin1', at, at + size);
  }

  /** Reads `length` bytes and returns a view, not a copy. */
  raw(length: number): Buffer {
    const at = this.#take(length);
    return this.#buffer.subarray(at, at + length);
  }

  #take(bytes: number): number {
    if (bytes > this.left) throw new UnexpectedEnd(bytes, this.left);
    const at = this.#at;
    this.#at += bytes;
    return at;
  }
}
