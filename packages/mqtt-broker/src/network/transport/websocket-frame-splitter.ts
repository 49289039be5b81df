// Rewrites the input of a WebSocket, so that each chunk of a large or fragmented binary message is a message of its own.
//
// `ws` buffers a message until it is complete, and then copies it. MQTT ignores message boundaries [MQTT-6.0.0-2], so
// with small messages the broker learns the size of a packet at its start, and can pause it as on any other transport.
// All other frames pass unchanged, and `ws` validates them. The frame format is in RFC 6455 §5.2.

import { Writable } from 'node:stream';
import type { WebSocket } from 'ws';
import { SMALL_BYTES_MAX } from '../../protocol/frame-reader.js';

const FIN = 0x80;
const MASKED = 0x80;
const Opcode = { continuation: 0, text: 1, binary: 2 } as const;
const MASK_BYTES = 4;
const NOTHING = Buffer.alloc(0);

/** Must be called before the first input. `ws` has no public hook for this, and Bun replaces `ws`, so it may do nothing. */
export function splitLargeMessages(socket: WebSocket, messageBytesMax: number): void {
  const parser: unknown = Reflect.get(socket, '_receiver');
  if (!(parser instanceof Writable)) return;
  const splitter = new WebSocketFrameSplitter(parser.write.bind(parser), messageBytesMax);
  parser.write = (chunk: Buffer): boolean => {
    splitter.push(chunk);
    return !parser.writableNeedDrain;
  };
}

class WebSocketFrameSplitter {
  readonly #write: (bytes: Buffer) => void;
  readonly #messageBytesMax: number;
  #incompleteHeader: Buffer | undefined;
  /** The payload bytes of the current frame that have yet to arrive. */
  #missing = 0;
  /** Set if the current frame is being split: its masking key, rotated to the next byte. */
  #mask: number | undefined;
  /** Set between the fragments of a message: its size so far. */
  #messageBytes: number | undefined;

  constructor(write: (bytes: Buffer) => void, messageBytesMax: number) {
    this.#write = write;
    this.#messageBytesMax = messageBytesMax;
  }

  push(given: Buffer): void {
    const chunk = this.#incompleteHeader === undefined ? given : Buffer.concat([this.#incompleteHeader, given]);
    this.#incompleteHeader = undefined;
    let at = this.#takePayload(chunk, 0);
    let unchangedFrom = this.#mask === undefined ? 0 : at;
    while (at < chunk.length) {
      const second = chunk[at + 1] ?? 0;
      const lengthBytes = extendedLengthBytes(second & ~MASKED);
      const payloadAt = at + 2 + lengthBytes + (second & MASKED ? MASK_BYTES : 0);
      if (payloadAt > chunk.length) {
        this.#incompleteHeader = Buffer.from(chunk.subarray(at));
        break;
      }
      this.#missing = lengthBytes === 0 ? second & ~MASKED : 0;
      for (let i = 0; i < lengthBytes; i++) this.#missing = this.#missing * 256 + (chunk[at + 2 + i] ?? 0);
      const first = chunk[at] ?? 0;
      const isSplit = (second & MASKED) !== 0 && this.#isSplit(first);
      this.#mask = isSplit ? chunk.readInt32BE(payloadAt - MASK_BYTES) : undefined;
      if (isSplit) {
        if (at > unchangedFrom) this.#write(chunk.subarray(unchangedFrom, at));
        this.#beginSplit(first);
      }
      at = this.#takePayload(chunk, payloadAt);
      if (isSplit) unchangedFrom = at;
    }
    if (at > unchangedFrom)
      this.#write(at - unchangedFrom === chunk.length ? chunk : chunk.subarray(unchangedFrom, at));
  }

  #isSplit(first: number): boolean {
    const opcode = first & ~FIN; // with the reserved bits
    if (this.#messageBytes !== undefined) return opcode <= Opcode.binary;
    return opcode === Opcode.binary && ((first & FIN) === 0 || this.#missing > SMALL_BYTES_MAX);
  }

  /** An invalid frame is replaced by one that `ws` rejects with the same status. It ignores all input after that. */
  #beginSplit(first: number): void {
    const isInterleaved = this.#messageBytes !== undefined && (first & ~FIN) !== Opcode.continuation;
    const messageBytes = (this.#messageBytes ?? 0) + this.#missing;
    this.#messageBytes = first & FIN ? undefined : messageBytes;
    if (isInterleaved) this.#write(headerOf(Opcode.continuation, 0, 0));
    else if (messageBytes > this.#messageBytesMax) this.#write(headerOf(Opcode.binary, this.#messageBytesMax + 1, 0));
    else if (this.#missing === 0) this.#writeMessage(NOTHING, 0); // counts against the client's read allowance
  }

  /** Returns the position after the part of the current frame that is in this chunk. */
  #takePayload(chunk: Buffer, from: number): number {
    const length = Math.min(this.#missing, chunk.length - from);
    this.#missing -= length;
    const mask = this.#mask;
    if (mask !== undefined && length > 0) {
      const bits = 8 * (length % MASK_BYTES);
      this.#mask = (mask << bits) | (mask >>> (32 - bits));
      this.#writeMessage(chunk.subarray(from, from + length), mask);
    }
    return from + length;
  }

  #writeMessage(payload: Buffer, mask: number): void {
    this.#write(headerOf(Opcode.binary, payload.length, mask));
    if (payload.length > 0) this.#write(payload);
  }
}

function extendedLengthBytes(lengthCode: number): number {
  if (lengthCode < 126) return 0;
  return lengthCode === 126 ? 2 : 8;
}

function headerOf(opcode: number, length: number, mask: number): Buffer {
  const lengthCode = length > 0xffff ? 127 : Math.min(length, 126);
  const lengthBytes = extendedLengthBytes(lengthCode);
  const header = Buffer.alloc(2 + lengthBytes + MASK_BYTES);
  header[0] = FIN | opcode;
  header[1] = MASKED | lengthCode;
  if (lengthBytes === 2) header.writeUInt16BE(length, 2);
  else if (lengthBytes === 8) header.writeUInt32BE(length, 6);
  header.writeInt32BE(mask, 2 + lengthBytes);
  return header;
}
