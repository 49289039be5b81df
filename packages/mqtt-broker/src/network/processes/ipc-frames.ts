// The frame format of the IPC channel between the server and a listener process.
//
//   4 bytes  kind (upper 4 bits) and client number (28 bits), little-endian
//   4 bytes  body length, or the value for a kind without a body
//
// Meaning of each kind, by direction:
//
//            from the listener process                    from the server
//   control  JSON report about the process                JSON command
//   opened   JSON about a new client connection           -
//   bytes    bytes received from the client               bytes to send to the client
//   ended    the client has half-closed                   flush, then half-close
//   closed   the connection closed, with the reason       close the connection immediately
//   taken    number of bytes sent to the client           number of client bytes consumed
//   again    -                                            send an earlier buffer to this client: the newest
//                                                         small one (0), or the n-th large one (from 1)
//   forget   -                                            release the buffers that `again` refers to
//   leave    a write has failed, and input may follow     like `ended`, when no more input is expected
//   admitted -                                            the client was accepted: seconds until a probe
//                                                         (upper 16 bits), and its keep alive
//   gathered bytes received of a large message            -
//   counted  a transport-level frame was received         -
//   flush    -                                            send the buffered bytes as a separate write
//
// A `bytes` body is delivered in chunks as it arrives. All other bodies are short and are delivered complete.

import { assert } from '@robustmq/stdx/assert';
import { at as elementAt } from '@robustmq/stdx/at';

export const FrameKind = {
  control: 0,
  opened: 1,
  bytes: 2,
  ended: 3,
  closed: 4,
  taken: 8,
  again: 9,
  forget: 10,
  leave: 11,
  admitted: 12,
  gathered: 13,
  counted: 14,
  flush: 15,
} as const;
export type FrameKind = (typeof FrameKind)[keyof typeof FrameKind];

/** This kind and all higher kinds have a value instead of a body. */
const FIRST_WITHOUT_BODY = 8;
export const HEADER_BYTES = 8;
export const CLIENT_NUMBER_MAX = 2 ** 28 - 1;
/**
 * Minimum size of a large buffer. `again` can refer to the newest small buffer or to any large buffer since `forget`.
 */
export const LARGE_FRAME_BYTES = 512;
/** Maximum size of any body other than `bytes`. */
const SHORT_BODY_BYTES_MAX = 1024 * 1024;

/** Receives each frame in order. The methods must not throw. */
export interface FrameReceiver {
  onBytes(client: number, bytes: Buffer): void;
  onBody(kind: FrameKind, client: number, body: Buffer): void;
  onValue(kind: FrameKind, client: number, value: number): void;
  /** Called after all frames of a chunk have been delivered. */
  onPause?(): void;
}

export function writeHeader(target: Buffer, at: number, { kind, client, value }: FrameHeader): void {
  assert(client <= CLIENT_NUMBER_MAX, 'a client number must fit in 28 bits');
  target[at] = client;
  target[at + 1] = client >>> 8;
  target[at + 2] = client >>> 16;
  target[at + 3] = (client >>> 24) | (kind << 4);
  target[at + 4] = value;
  target[at + 5] = value >>> 8;
  target[at + 6] = value >>> 16;
  target[at + 7] = value >>> 24;
}

export interface FrameHeader {
  readonly kind: FrameKind;
  readonly client: number;
  /** The body length, if the kind has a body. */
  readonly value: number;
}

/** Splits one direction of the stream into frames. */
export class FrameParser {
  readonly #receiver: FrameReceiver;
  /** An incomplete header or short body. */
  #rest: Buffer | undefined;
  /** The `bytes` frame in progress: its client, its length, and the bytes still missing. */
  #client = 0;
  #length = 0;
  #missing = 0;
  #newestSmall: Buffer = Buffer.alloc(0);
  /** All large buffers since `forget`, as the chunks in which they arrived. */
  #large: Buffer[][] = [];

  constructor(receiver: FrameReceiver) {
    this.#receiver = receiver;
  }

  push(given: Buffer): void {
    const chunk = this.#rest === undefined ? given : Buffer.concat([this.#rest, given]);
    this.#rest = undefined;
    let at = this.#missing > 0 ? this.#takeBytes(chunk, 0) : 0;
    while (chunk.length - at >= HEADER_BYTES) {
      const upper = chunk[at + 3] as number; // all indexes here are within the chunk
      const client =
        (chunk[at] as number) |
        ((chunk[at + 1] as number) << 8) |
        ((chunk[at + 2] as number) << 16) |
        ((upper & 0xf) << 24);
      const value =
        ((chunk[at + 4] as number) |
          ((chunk[at + 5] as number) << 8) |
          ((chunk[at + 6] as number) << 16) |
          ((chunk[at + 7] as number) << 24)) >>>
        0;
      const kind = (upper >>> 4) as FrameKind; // both sides run the same version
      const from = at + HEADER_BYTES;
      if (kind === FrameKind.bytes) {
        this.#client = client;
        this.#length = value;
        this.#missing = value;
        if (value >= LARGE_FRAME_BYTES) this.#large.push([]);
        at = this.#takeBytes(chunk, from);
      } else if (kind >= FIRST_WITHOUT_BODY) {
        at = from;
        this.#onValue(kind, client, value);
      } else {
        assert(value <= SHORT_BODY_BYTES_MAX, 'only client data can have a long body');
        if (chunk.length - from < value) break;
        at = from + value;
        this.#receiver.onBody(kind, client, chunk.subarray(from, at));
      }
    }
    if (at < chunk.length) this.#rest = chunk.subarray(at);
    this.#receiver.onPause?.();
  }

  #takeBytes(chunk: Buffer, from: number): number {
    const to = Math.min(chunk.length, from + this.#missing);
    if (to === from) return to;
    const bytes = chunk.subarray(from, to);
    if (this.#length >= LARGE_FRAME_BYTES) this.#large.at(-1)?.push(bytes);
    else this.#newestSmall = this.#missing === this.#length ? bytes : Buffer.concat([this.#newestSmall, bytes]);
    this.#missing -= to - from;
    this.#receiver.onBytes(this.#client, bytes);
    return to;
  }

  #onValue(kind: FrameKind, client: number, value: number): void {
    if (kind === FrameKind.again && value === 0) this.#receiver.onBytes(client, this.#newestSmall);
    else if (kind === FrameKind.again)
      for (const part of elementAt(this.#large, value - 1)) this.#receiver.onBytes(client, part);
    else if (kind === FrameKind.forget) this.#large = [];
    else this.#receiver.onValue(kind, client, value);
  }
}
