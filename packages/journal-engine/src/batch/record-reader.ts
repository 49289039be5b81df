// Reads records (batch-format.ts) from untrusted bytes sent by another process. Throws RangeError on malformed input.

import { RECORD_HEADER_BYTES } from './batch-format.js';

const NO_TAGS: readonly string[] = [];

export interface ReadRecord {
  readonly offsetDelta: number;
  readonly key: string | undefined;
  readonly tags: readonly string[];
  /** A view of the input buffer. */
  readonly payload: Buffer;
}

export class RecordReader {
  readonly #bytes: Buffer;
  readonly #end: number;
  #at: number;

  constructor(bytes: Buffer, from: number, to: number) {
    this.#bytes = bytes;
    this.#at = from;
    this.#end = to;
  }

  get done(): boolean {
    return this.#at === this.#end;
  }

  next(): ReadRecord {
    const bytes = this.#bytes;
    const start = this.#take(RECORD_HEADER_BYTES);
    const payloadBytes = bytes.readUInt32BE(start);
    const offsetDelta = bytes.readUInt32BE(start + 4);
    const keyBytes = bytes.readUInt16BE(start + 8);
    const hasKey = bytes[start + 10] !== 0;
    const tagCount = bytes.readUInt8(start + 11);
    const keyAt = this.#take(keyBytes);
    const key = hasKey ? bytes.toString('utf8', keyAt, keyAt + keyBytes) : undefined;
    const tags = tagCount === 0 ? NO_TAGS : this.#tags(tagCount);
    const payloadAt = this.#take(payloadBytes);
    return { offsetDelta, key, tags, payload: bytes.subarray(payloadAt, payloadAt + payloadBytes) };
  }

  #tags(count: number): string[] {
    const tags: string[] = [];
    for (let i = 0; i < count; i++) {
      const length = this.#bytes.readUInt16BE(this.#take(2));
      const at = this.#take(length);
      tags.push(this.#bytes.toString('utf8', at, at + length));
    }
    return tags;
  }

  #take(bytes: number): number {
    const at = this.#at;
    if (at + bytes > this.#end)
      throw new RangeError(`a record extends ${at + bytes - this.#end} bytes beyond the end of the input`);
    this.#at = at + bytes;
    return at;
  }
}
