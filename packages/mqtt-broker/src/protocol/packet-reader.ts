import { assert } from '@robustmq/stdx/assert';
import { malformed } from './decode-errors.js';
import { readText, type TextRule } from './decode-utf8.js';

const NO_MEMORY = new ArrayBuffer(0);
/** The class of `Buffer.subarray()` results, whose constructor takes a range of an ArrayBuffer. */
const BufferView: new (memory: ArrayBufferLike, offset: number, length: number) => Buffer = Reflect.get(
  Buffer,
  Symbol.species,
);

/**
 * A cursor over the body of one packet. It never reads past `end`, so a length field cannot reach into the next packet.
 * A value that extends past `end` is malformed.
 *
 * Strings are newly allocated. Buffers are views, never copies.
 */
export class PacketReader {
  buffer: Buffer = Buffer.alloc(0);
  at = 0;
  end = 0;
  /**
   * Caches the ArrayBuffer of the last `rest()` call, because `subarray()` would fetch it from the V8 runtime every
   * time.
   */
  #viewed: Buffer | undefined;
  #memory: ArrayBufferLike = NO_MEMORY;
  #memoryOffset = 0;

  get left(): number {
    return this.end - this.at;
  }

  u8(what: string): number {
    if (this.at >= this.end) throw endsBefore(what);
    return this.buffer[this.at++] as number; // bounds checked above
  }

  u16(what: string): number {
    const at = this.at;
    if (at + 2 > this.end) throw endsBefore(what);
    this.at = at + 2;
    return ((this.buffer[at] as number) << 8) | (this.buffer[at + 1] as number); // bounds checked above
  }

  u32(what: string): number {
    const at = this.at;
    if (at + 4 > this.end) throw endsBefore(what);
    this.at = at + 4;
    return this.buffer.readUInt32BE(at);
  }

  /** Reads an integer of one to four bytes, which must be minimally encoded [MQTT-1.5.5-1]. */
  variableByteInteger(what: string): number {
    let value = 0;
    for (let shift = 0; shift <= 21; shift += 7) {
      const byte = this.u8(what);
      value |= (byte & 0x7f) << shift;
      if (byte < 0x80) {
        if (byte === 0 && shift > 0) throw malformed(`${what} is not minimally encoded`, 'MQTT-1.5.5-1');
        return value;
      }
    }
    throw malformed(`${what} is a variable byte integer of more than four bytes`, 'MQTT5 §1.5.5');
  }

  text(what: string, rule: TextRule): string {
    const length = this.u16(what);
    const start = this.at;
    const end = start + length;
    if (end > this.end) throw endsBefore(what);
    this.at = end;
    return readText({ buffer: this.buffer, start, end }, { what, rule });
  }

  /** Returns a view, not a copy. */
  binary(what: string): Buffer {
    const length = this.u16(what);
    const start = this.at;
    const end = start + length;
    if (end > this.end) throw endsBefore(what);
    this.at = end;
    return this.buffer.subarray(start, end);
  }

  /** Returns the rest of the packet as a view, not a copy. */
  rest(): Buffer {
    assert(this.at <= this.end, 'reads must stay within the packet');
    const start = this.at;
    this.at = this.end;
    if (this.#viewed !== this.buffer) {
      this.#viewed = this.buffer;
      this.#memory = this.buffer.buffer;
      this.#memoryOffset = this.buffer.byteOffset;
    }
    return new BufferView(this.#memory, this.#memoryOffset + start, this.end - start);
  }

  /** Throws if the packet has trailing bytes. */
  expectEnd(packet: string): void {
    if (this.at !== this.end) throw malformed(`${this.left} bytes follow the end of ${packet}`, 'MQTT5 §2.1.4');
  }
}

function endsBefore(what: string) {
  return malformed(`the packet ends inside ${what}`, 'MQTT5 §1.2 Malformed Packet');
}
