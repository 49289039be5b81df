import { assert } from '@robustmq/stdx/assert';
import { utf8Bytes, writeUtf8 } from './encode-utf8.js';
import { type MessageProperties, type Properties, VARIABLE_BYTE_INTEGER_MAX } from './packets.js';
import { type PropertyRule, type PropertyScope, RULES_BY_SCOPE } from './property-rules.js';

const FIXED_HEADER_BYTES_MAX = 5;
export const TEXT_BYTES_MAX = 65_535;
const SHORT_TEXT_MAX = 64;
const TEXT_TOO_LONG = `a string or binary value of a packet has at most ${TEXT_BYTES_MAX} bytes`;

/**
 * Writes a packet body into a growable scratch buffer. finish() prepends the fixed header once the remaining length is
 * known.
 */
export class PacketWriter {
  #buffer = Buffer.allocUnsafeSlow(1024);
  #at = FIXED_HEADER_BYTES_MAX;

  begin(): this {
    this.#at = FIXED_HEADER_BYTES_MAX;
    return this;
  }

  u8(value: number): this {
    const at = this.#reserve(1);
    this.#buffer[at] = value;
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

  variableByteInteger(value: number): this {
    const at = this.#reserve(4);
    this.#at = writeVariableByteInteger(this.#buffer, at, value); // releases the unused bytes
    return this;
  }

  text(text: string): this {
    if (text.length <= SHORT_TEXT_MAX && this.#asciiText(text)) return this;
    const bytes = utf8Bytes(text);
    assert(bytes <= TEXT_BYTES_MAX, TEXT_TOO_LONG);
    this.u16(bytes);
    const at = this.#reserve(bytes);
    writeUtf8(this.#buffer, at, { text, bytes });
    return this;
  }

  /** Checks and writes a short text in one pass. Returns false, and takes it back, if it is not ASCII. */
  #asciiText(text: string): boolean {
    const { length } = text;
    const at = this.#reserve(2 + length);
    const buffer = this.#buffer;
    buffer[at] = 0;
    buffer[at + 1] = length;
    let bits = 0;
    for (let i = 0; i < length; i++) {
      const code = text.charCodeAt(i);
      bits |= code;
      buffer[at + 2 + i] = code;
    }
    if (bits >= 0x80) this.#at = at;
    return bits < 0x80;
  }

  binary(value: Uint8Array): this {
    assert(value.length <= TEXT_BYTES_MAX, TEXT_TOO_LONG);
    return this.u16(value.length).raw(value);
  }

  raw(value: Uint8Array): this {
    const at = this.#reserve(value.length);
    this.#buffer.set(value, at);
    return this;
  }

  /** Writes the property length and the properties allowed in `scope`, omitting all others [MQTT-2.2.2-1]. */
  properties(properties: Properties | undefined, scope: PropertyScope): this {
    const lengthAt = this.openProperties();
    if (properties === undefined) return this;
    for (const rule of RULES_BY_SCOPE.get(scope) ?? []) {
      const value = properties[rule.name];
      if (value !== undefined) this.#property(rule, value);
    }
    this.closeProperties(lengthAt);
    return this;
  }

  /** Starts a property section that the caller writes manually. Returns the position to pass to closeProperties(). */
  openProperties(): number {
    const lengthAt = this.#reserve(1);
    this.#buffer[lengthAt] = 0;
    return lengthAt;
  }

  /** Writes the property length. Only one byte was reserved, so a longer length shifts the properties. */
  closeProperties(lengthAt: number): void {
    const length = this.#at - lengthAt - 1;
    assert(length >= 0, 'properties must be opened before they are closed');
    const extra = variableByteIntegerBytes(length) - 1;
    if (extra > 0) {
      this.#reserve(extra);
      this.#buffer.copyWithin(lengthAt + 1 + extra, lengthAt + 1, this.#at - extra);
    }
    writeVariableByteInteger(this.#buffer, lengthAt, length);
  }

  /** Returns the packet in a new buffer. */
  finish(firstByte: number): Buffer {
    const remaining = this.#at - FIXED_HEADER_BYTES_MAX;
    assert(remaining <= VARIABLE_BYTE_INTEGER_MAX, 'a packet must fit the remaining length');
    const start = FIXED_HEADER_BYTES_MAX - 1 - variableByteIntegerBytes(remaining);
    this.#buffer[start] = firstByte;
    writeVariableByteInteger(this.#buffer, start + 1, remaining);
    const packet = Buffer.allocUnsafe(this.#at - start);
    this.#buffer.copy(packet, 0, start, this.#at);
    if (this.#buffer.length > SCRATCH_BYTES_MAX) this.#buffer = Buffer.allocUnsafeSlow(1024);
    return packet;
  }

  /** Returns a view of the body written so far, valid until the next begin(). */
  body(): Buffer {
    return this.#buffer.subarray(FIXED_HEADER_BYTES_MAX, this.#at);
  }

  #property(rule: PropertyRule, value: NonNullable<Properties[keyof Properties]>): void {
    // The rule table matches each name to its type's encoding, which the compiler cannot verify.
    switch (rule.encoding) {
      case 'flag':
        return void this.u8(rule.id).u8(value as number); // see above
      case 'u16':
        return void this.u8(rule.id).u16(value as number); // see above
      case 'u32':
        return void this.u8(rule.id).u32(value as number); // see above
      case 'text':
      case 'topic name':
        return void this.u8(rule.id).text(value as string); // see above
      case 'binary':
        return void this.u8(rule.id).binary(value as Buffer); // see above
      case 'variable byte integer':
        // see above
        for (const identifier of value as readonly number[]) this.u8(rule.id).variableByteInteger(identifier);
        return;
      case 'text pair':
        // see above
        for (const [name, text] of value as readonly [string, string][]) this.u8(rule.id).text(name).text(text);
    }
  }

  #reserve(bytes: number): number {
    const at = this.#at;
    this.#at += bytes;
    if (this.#at > this.#buffer.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(this.#at, this.#buffer.length * 2));
      this.#buffer.copy(larger, 0, 0, at);
      this.#buffer = larger;
    }
    return at;
  }
}

/** Writes only the message properties, ignoring any other fields of the object. */
export function writeMessageProperties(writer: PacketWriter, message: MessageProperties): void {
  const { payloadFormatIndicator, contentType, responseTopic, correlationData, userProperties } = message;
  if (payloadFormatIndicator !== undefined) writer.u8(1).u8(payloadFormatIndicator);
  if (contentType !== undefined) writer.u8(3).text(contentType);
  if (responseTopic !== undefined) writer.u8(8).text(responseTopic);
  if (correlationData !== undefined) writer.u8(9).binary(correlationData);
  if (userProperties !== undefined) {
    for (const pair of userProperties) writer.u8(38).text(pair[0]).text(pair[1]);
  }
}

const SCRATCH_BYTES_MAX = 64 * 1024;

export function variableByteIntegerBytes(value: number): number {
  return value < 0x80 ? 1 : value < 0x4000 ? 2 : value < 0x20_0000 ? 3 : 4;
}

/** Returns the position after the integer. The caller must reserve four bytes. */
export function writeVariableByteInteger(target: Buffer, start: number, value: number): number {
  assert(value <= VARIABLE_BYTE_INTEGER_MAX, 'a variable byte integer has at most four bytes [MQTT-1.5.5]');
  assert(value >= 0, 'a length or an identifier is not negative');
  let at = start;
  let rest = value;
  while (rest >= 0x80) {
    target[at++] = (rest & 0x7f) | 0x80;
    rest >>>= 7;
  }
  target[at++] = rest;
  return at;
}
