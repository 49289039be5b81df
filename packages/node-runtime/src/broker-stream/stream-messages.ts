// The messages of a broker stream. Those with frames bypass the generated codec, which would copy every byte again.

import { createHmac } from 'node:crypto';
import type { Duplex } from 'node:stream';
import { BinaryReader } from '@bufbuild/protobuf/wire';
import { KiB } from '@robustmq/stdx/byte-size';
import { RuntimeError } from '../errors.js';

export const INSTANCE_HEADER = 'robustmq-broker-instance';
/** gRPC delivers only whole messages, and the peer must see progress during a large frame. */
export const STREAM_CHUNK_BYTES_MAX = 512 * KiB;
/** On the wire, a compression flag and a 32-bit length precede each gRPC message. */
const PREFIX_BYTES = 5;
const MESSAGE_BYTES_MAX = STREAM_CHUNK_BYTES_MAX + KiB;
/** Field 1, length-delimited. */
const FRAMES_TAG = 0x0a;
const NOTHING: Buffer = Buffer.alloc(0);

/** One end of an accepted stream. */
export interface BrokerStream {
  readonly peer: { readonly address: string; readonly port: number };
  readonly call: Duplex;
  /** Splits what is read from `call`. */
  readonly splitter: MessageSplitter;
  abort(): void;
}

export const endedProof = (instance: string, secret = ''): Buffer =>
  createHmac('sha256', secret).update(`ended/${instance}`).digest();

/** Adds the prefix to a message, which is `head` followed by `parts`. */
export function prefixed(parts: readonly Buffer[], head: readonly number[] = []): Buffer {
  const message = Buffer.allocUnsafe(PREFIX_BYTES + head.length + lengthOf(parts));
  message[0] = 0;
  let at = message.writeUInt32BE(message.length - PREFIX_BYTES, 1);
  for (const byte of head) message[at++] = byte;
  for (const part of parts) {
    message.set(part, at);
    at += part.length;
  }
  return message;
}

/** Encodes an ExchangeRequest or an ExchangeResponse with its prefix. The parts must fit STREAM_CHUNK_BYTES_MAX. */
export function encodeFrames(parts: readonly Buffer[]): Buffer {
  const head = [FRAMES_TAG];
  let rest = lengthOf(parts);
  for (; rest > 0x7f; rest >>>= 7) head.push((rest & 0x7f) | 0x80);
  head.push(rest);
  return prefixed(parts, head);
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
    else reader.skip(tag & 7);
  }
  return frames;
}

/** Splits the body of a gRPC call into messages. */
export class MessageSplitter {
  #chunks: Buffer[] = [];
  #length = 0;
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
