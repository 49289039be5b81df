// The frames between the server and a listener process.
//
//   4 bytes  kind (the upper 4 bits) and number of the client (28 bits), little-endian
//   4 bytes  length of the body, or the value of a kind that has no body
//
// The kinds mean in each direction:
//
//            from the listener process                    from the server
//   control  JSON about the process itself                JSON with an order
//   opened   JSON about a client that has connected       -
//   bytes    what the client has sent                     what the client is to get
//   ended    the client sends nothing more                send what waits, then close this half
//   closed   the connection is gone; the text says why    close the connection at once
//   taken    so many bytes have left to the client        so many bytes of the client were read
//   again    -                                            the client gets bytes that were sent before: the newest small
//                                                         ones (0), or large ones, counted from 1 on
//   forget   -                                            `again` refers to nothing that was sent before
//   leave    -                                            as `ended`, for a client that has nothing more to say
//   admitted -                                            the client was accepted: seconds until a probe (upper 16
//                                                         bits), and its keep alive
//   gathered so many bytes of a large message have come   -
//   counted  a frame of the carrier has come              -
//   flush    -                                            write what has come so far on its own
//
// `bytes` reach the receiver in as many parts as they come in. All other bodies are short, and come whole.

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

/** Kinds from this one on have a value and no body. */
const FIRST_WITHOUT_BODY = 8;
export const HEADER_BYTES = 8;
export const CLIENT_NUMBER_MAX = 2 ** 28 - 1;
/** From this size on bytes are large. `again` refers to the newest small bytes, or to any large ones since `forget`. */
export const LARGE_FRAME_BYTES = 512;
/** A body that must come whole is never longer. */
const SHORT_BODY_BYTES_MAX = 1024 * 1024;

/** Called for each frame, in their order. No method may throw. */
export interface FrameReceiver {
  onBytes(client: number, bytes: Buffer): void;
  onBody(kind: FrameKind, client: number, body: Buffer): void;
  onValue(kind: FrameKind, client: number, value: number): void;
  /** Called when all frames that came together were handed on. */
  onPause?(): void;
}

export function writeHeader(target: Buffer, at: number, { kind, client, value }: FrameHeader): void {
  assert(client <= CLIENT_NUMBER_MAX, 'the number of a client has 28 bits');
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
  /** The length of the body, where the kind has one. */
  readonly value: number;
}

/** Cuts the stream of one direction into frames. */
export class FrameParser {
  readonly #receiver: FrameReceiver;
  /** The beginning of a header or of a body that must come whole. */
  #rest: Buffer | undefined;
  /** The client whose bytes are under way, how many it gets, and how many of them are missing. */
  #client = 0;
  #length = 0;
  #missing = 0;
  #newestSmall: Buffer = Buffer.alloc(0);
  /** All large ones since `forget`, in the parts in which they came. */
  #large: Buffer[][] = [];

  constructor(receiver: FrameReceiver) {
    this.#receiver = receiver;
  }

  push(given: Buffer): void {
    const chunk = this.#rest === undefined ? given : Buffer.concat([this.#rest, given]);
    this.#rest = undefined;
    let at = this.#missing > 0 ? this.#takeBytes(chunk, 0) : 0;
    while (chunk.length - at >= HEADER_BYTES) {
      const upper = chunk[at + 3] as number; // within the chunk, as are all others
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
      const kind = (upper >>> 4) as FrameKind; // both ends are of one version
      const from = at + HEADER_BYTES;
      if (kind === FrameKind.bytes) {
        this.#client = client;
        this.#length = this.#missing = value;
        if (value >= LARGE_FRAME_BYTES) this.#large.push([]);
        at = this.#takeBytes(chunk, from);
      } else if (kind >= FIRST_WITHOUT_BODY) {
        at = from;
        this.#onValue(kind, client, value);
      } else {
        assert(value <= SHORT_BODY_BYTES_MAX, 'only bytes of clients are long');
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
