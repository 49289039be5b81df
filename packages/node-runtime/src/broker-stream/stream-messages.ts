// Encodes and decodes the gRPC messages of a broker stream. Messages that carry frames bypass the generated codec,
// which would copy every byte again.

import { createHmac } from 'node:crypto';
import type { Duplex } from 'node:stream';
import { BinaryReader } from '@bufbuild/protobuf/wire';
import { KiB } from '@robustmq/stdx/byte-size';
import { RuntimeError } from '../errors.js';

/** Names the broker instance that the caller wants to reach. */
export const INSTANCE_HEADER = 'robustmq-broker-instance';
/** The most bytes of frames in one write, and in a received message. */
export const STREAM_CHUNK_BYTES_MAX = 512 * KiB;
/**
 * The limit on the frames in one sent gRPC message. The peer confirms frames only when their gRPC message is complete.
 * If that takes seconds on a slow network, the peer counts as stalled, and backpressure on the publishers ends.
 */
export const SENT_FRAMES_BYTES_MAX = 32 * KiB;
/** On the wire, a compression flag and a 32-bit length precede each gRPC message. */
const PREFIX_BYTES = 5;
const MESSAGE_BYTES_MAX = STREAM_CHUNK_BYTES_MAX + KiB;
/** The protobuf tag of the field `frames`: number 1, length-delimited. */
const FRAMES_TAG = 0x0a;
/** The prefix, the tag, and the length as a varint. */
const HEAD_BYTES_MAX = PREFIX_BYTES + 1 + 3;
const NOTHING: Buffer = Buffer.alloc(0);

/** One end of an accepted stream. */
export interface BrokerStream {
  readonly peer: { readonly address: string; readonly port: number };
  readonly call: Duplex;
  /** Splits what is read from `call`. */
  readonly splitter: MessageSplitter;
  abort(): void;
}

/** The HMAC with which a node proves that one of its broker instances has stopped. */
export const endedProof = (instance: string, secret = ''): Buffer =>
  createHmac('sha256', secret).update(`ended/${instance}`).digest();

/** Adds the prefix to a message that consists of these parts. */
export function prefixed(parts: readonly Buffer[]): Buffer {
  const body = Buffer.concat([Buffer.alloc(PREFIX_BYTES), ...parts]);
  writePrefix(body, 0, body.length - PREFIX_BYTES);
  return body;
}

/** Encodes the parts as one or more ExchangeRequests or ExchangeResponses with their prefixes, and copies them once. */
export function encodeFrames(parts: readonly Buffer[]): Buffer {
  let left = lengthOf(parts);
  const body = Buffer.allocUnsafe(left + HEAD_BYTES_MAX * Math.max(1, Math.ceil(left / SENT_FRAMES_BYTES_MAX)));
  let room = Math.min(left, SENT_FRAMES_BYTES_MAX);
  let at = writeHead(body, 0, room);
  for (const part of parts) {
    for (let from = 0; from < part.length; ) {
      if (room === 0) {
        room = Math.min(left, SENT_FRAMES_BYTES_MAX);
        at = writeHead(body, at, room);
      }
      const copied = part.copy(body, at, from, Math.min(part.length, from + room));
      from += copied;
      at += copied;
      room -= copied;
      left -= copied;
    }
  }
  return body.subarray(0, at);
}

/** Writes what precedes the frames of a message, and returns their position. */
function writeHead(body: Buffer, start: number, framesBytes: number): number {
  let at = start + PREFIX_BYTES;
  body[at++] = FRAMES_TAG;
  let rest = framesBytes;
  for (; rest > 0x7f; rest >>>= 7) body[at++] = (rest & 0x7f) | 0x80;
  body[at++] = rest;
  writePrefix(body, start, at - start - PREFIX_BYTES + framesBytes);
  return at;
}

function writePrefix(body: Buffer, start: number, messageBytes: number): void {
  body[start] = 0;
  body.writeUInt32BE(messageBytes, start + 1);
}

const lengthOf = (parts: readonly Buffer[]): number => parts.reduce((sum, { length }) => sum + length, 0);

/** Returns a view of the field `frames`. Throws if the message is malformed. */
export function decodeFrames(message: Buffer): Buffer {
  const reader = new BinaryReader(message);
  let frames = NOTHING;
  while (reader.pos < reader.len) {
    const tag = reader.uint32();
    if (tag === FRAMES_TAG)
      frames = reader.bytes() as Buffer; // a subarray of the message
    else reader.skip(tag & 7); // the low three bits are the wire type
  }
  return frames;
}

/** Splits the body of a gRPC call into messages. */
export class MessageSplitter {
  #chunks: Buffer[] = [];
  #length = 0;
  /** The size of the next message with its prefix, or of the prefix alone until that has arrived. */
  #neededBytes = PREFIX_BYTES;

  /** The bytes of the incomplete message. */
  get gatheredBytes(): number {
    return this.#length;
  }

  /** Returns the messages that the chunk completes. Throws if one is compressed or too long. */
  split(chunk: Buffer): Buffer[] {
    const messages: Buffer[] = [];
    this.#chunks.push(chunk);
    this.#length += chunk.length;
    while (this.#length >= this.#neededBytes) {
      const [first = NOTHING] = this.#chunks;
      const bytes = this.#chunks.length === 1 ? first : Buffer.concat(this.#chunks, this.#length);
      if (bytes[0] !== 0)
        throw new RuntimeError('NO_ANSWER', 'the peer sent something other than an uncompressed gRPC message');
      this.#neededBytes = PREFIX_BYTES + checkLength(bytes.readUInt32BE(1));
      if (this.#length < this.#neededBytes) break;
      messages.push(bytes.subarray(PREFIX_BYTES, this.#neededBytes));
      this.#length -= this.#neededBytes;
      this.#chunks = this.#length === 0 ? [] : [bytes.subarray(this.#neededBytes)];
      this.#neededBytes = PREFIX_BYTES;
    }
    return messages;
  }
}

function checkLength(bytes: number): number {
  if (bytes <= MESSAGE_BYTES_MAX) return bytes;
  throw new RuntimeError(
    'NO_ANSWER',
    `a gRPC message of ${bytes} bytes exceeds the limit of ${MESSAGE_BYTES_MAX} between brokers`,
  );
}
