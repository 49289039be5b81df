// Transfers large payloads to a peer in chunks, before their messages are published (forward-to-peers.ts):
//
//   sender      piece      u32 payload number, bytes              one chunk
//   receiver    taken                                             acknowledges one chunk
//   sender      behind     u32 payload number, u8 type, content   a frame that ends with this payload
//   sender      unused     u32 payload number                     discards the payload instead
//
// Other frames are sent between the chunks, so at most one send window is ahead of such a frame. Frame order is
// preserved, because a frame is sent only after its entire payload.

import { assert } from '@robustmq/stdx/assert';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { CONNECTION_OPTIONS } from '../limits/option-tables.js';
import { MqttError } from '../protocol/errors.js';
import {
  type BrokerFrame,
  encodeFrame,
  FRAME_BYTES_MAX,
  FRAME_LENGTH_BYTES,
  FrameType,
} from './inter-broker-wire-format.js';
import type { PeerBackpressure } from './peer-backpressure.js';

const PIECE_BYTES = 128 * KiB;
/**
 * If a transfer takes this long, the rest of the payload is sent at once. The time is limited because the publisher is
 * paused during the transfer, and its PINGREQ gets no answer. At 100 Mbit/s, the entire memory budget for large packets
 * transfers in half this time.
 */
const TRANSFER_MS_MAX = 20_000;
/**
 * Time after which a payload is dropped if its frame has not followed. It covers the transfer to the slowest peer, plus
 * the time to reject the message. It starts again while the message may be waiting for storage or for the link.
 */
const UNUSED_MS_MAX = TRANSFER_MS_MAX + 10_000;
/**
 * Maximum payload bytes in transit to one peer. The memory budget for large packets also bounds the payloads of
 * connected publishers.
 */
const AHEAD_BYTES_MAX = 256 * MiB;
const NUMBER_BYTES = 4;
assert(
  AHEAD_BYTES_MAX >= CONNECTION_OPTIONS.packetNodeBytesMax.standard,
  'all large packets must fit in the transfer limit',
);

/** A payload that is sent before its message. */
export interface PayloadTransfer {
  /** Resolves when the message may be sent. Never rejects. */
  readonly there: Promise<unknown>;
  /** Sends the rest of the payload at once, because its message follows now. */
  readonly sendRest: () => void;
}

interface Payload {
  readonly number: number;
  readonly bytes: Buffer;
  sentBytes: number;
  /**
   * During the transfer, limits how long the transfer may take. Afterwards, limits the wait for the message's frame.
   */
  timer: Timer;
  readonly onSent: () => void;
}

/** A chunk that the peer has not acknowledged. */
interface SentPiece {
  readonly sentMs: number;
  /** The unacknowledged bytes right after it was sent. */
  readonly inFlightBytes: number;
  readonly isBeyondWindow: boolean;
}

/** Sends payloads to one peer over one connection. */
export class PayloadTransfers {
  readonly #clock: Clock;
  readonly #backpressure: PeerBackpressure;
  readonly #send: (frame: Buffer) => void;
  /** Payloads in transit. Chunks are sent round-robin, so that a large payload does not block a small one. */
  readonly #sending: Payload[] = [];
  readonly #sent = new Set<Payload>();
  #bytes = 0;
  readonly #untaken: SentPiece[] = [];
  #last = 0;

  constructor(clock: Clock, backpressure: PeerBackpressure, send: (frame: Buffer) => void) {
    this.#backpressure = backpressure;
    this.#clock = clock;
    this.#send = send;
  }

  /**
   * Starts sending a payload. Returns undefined if AHEAD_BYTES_MAX would be exceeded; the payload is then sent in its
   * frame.
   */
  send(bytes: Buffer): PayloadTransfer | undefined {
    if (this.#bytes > 0 && this.#bytes + bytes.length > AHEAD_BYTES_MAX) return undefined;
    this.#bytes += bytes.length;
    const number = ++this.#last;
    const sendRest = () => this.#sendRest(number);
    const sent = new Promise<void>((onSent) => {
      const timer = this.#clock.setTimer(TRANSFER_MS_MAX, () => this.#onTransferTimeout(number));
      this.#sending.push({ number, bytes, sentBytes: 0, timer, onSent });
    });
    this.#sendPieces();
    return { there: sent, sendRest };
  }

  get isSending(): boolean {
    return this.#untaken.length > 0;
  }

  onTaken(): void {
    const piece = this.#untaken.shift();
    if (piece === undefined) return;
    this.#backpressure.onConfirmed(piece.inFlightBytes, piece.sentMs);
    this.#sendPieces();
  }

  /** Returns a short replacement for `frame` if its payload was already sent, and undefined otherwise. */
  withoutPayload(frame: Buffer): Buffer | undefined {
    if (this.#sent.size === 0) return undefined; // the common case
    for (const payload of this.#sent) {
      const restBytes = frame.length - payload.bytes.length;
      if (restBytes <= FRAME_LENGTH_BYTES || !payload.bytes.equals(frame.subarray(restBytes))) continue;
      this.#forget(payload);
      return encodeFrame(FrameType.behind, numberOf(payload), frame.subarray(FRAME_LENGTH_BYTES, restBytes));
    }
    return undefined;
  }

  /** Abandons all transfers because the peer has stopped consuming or the connection has closed. */
  abandon(): void {
    for (const payload of [...this.#sending.splice(0), ...this.#sent]) {
      this.#forget(payload);
      this.#send(encodeFrame(FrameType.unused, numberOf(payload)));
      payload.onSent();
    }
  }

  get #hasRoom(): boolean {
    return this.#untaken.length * PIECE_BYTES < this.#backpressure.window.bulkBytes;
  }

  #sendPieces(): void {
    while (this.#hasRoom) {
      const payload = this.#sending.shift();
      if (payload === undefined) return;
      this.#sendPiece(payload);
      if (payload.sentBytes < payload.bytes.length) this.#sending.push(payload);
      else this.#onSent(payload);
    }
  }

  /** Only one payload at a time exceeds the window. Otherwise they would pile up on a slow link. */
  #onTransferTimeout(number: number): void {
    const payload = this.#sending.find((sending) => sending.number === number);
    if (payload === undefined || !this.#untaken.some(({ isBeyondWindow }) => isBeyondWindow)) this.#sendRest(number);
    else payload.timer = this.#clock.setTimer(TRANSFER_MS_MAX, () => this.#onTransferTimeout(number));
  }

  #sendRest(number: number): void {
    const place = this.#sending.findIndex((payload) => payload.number === number);
    const [payload] = place < 0 ? [] : this.#sending.splice(place, 1);
    if (payload === undefined) return; // already sent or abandoned
    while (payload.sentBytes < payload.bytes.length) this.#sendPiece(payload);
    this.#onSent(payload);
  }

  #sendPiece(payload: Payload): void {
    const { bytes, sentBytes } = payload;
    const piece = bytes.subarray(sentBytes, sentBytes + PIECE_BYTES);
    this.#send(encodeFrame(FrameType.piece, numberOf(payload), piece));
    payload.sentBytes += piece.length;
    const inFlightBytes = this.#untaken.length * PIECE_BYTES + piece.length;
    this.#untaken.push({ sentMs: this.#clock.now(), inFlightBytes, isBeyondWindow: !this.#hasRoom });
  }

  /** Called when the last chunk of a payload was sent. All later frames arrive after that chunk. */
  #onSent(payload: Payload): void {
    payload.timer.cancel();
    this.#expireLater(payload);
    this.#sent.add(payload);
    payload.onSent();
  }

  #expireLater(payload: Payload): void {
    payload.timer = this.#clock.setTimer(UNUSED_MS_MAX, () => {
      if (this.#backpressure.mayHoldLargeMessage) return this.#expireLater(payload);
      this.#forget(payload);
      this.#send(encodeFrame(FrameType.unused, numberOf(payload)));
    });
  }

  #forget(payload: Payload): void {
    payload.timer.cancel();
    this.#sent.delete(payload);
    this.#bytes -= payload.bytes.length;
    assert(this.#bytes >= 0, 'the payload byte count must not be negative');
  }
}

function numberOf({ number }: Payload): Buffer {
  const bytes = Buffer.allocUnsafe(NUMBER_BYTES);
  bytes.writeUInt32BE(number, 0);
  return bytes;
}

/** Reassembles the payloads received from one peer over one connection. */
export class ArrivingPayloads {
  readonly #pieces = new Map<number, Buffer[]>();

  /** Errors: PROTOCOL_ERROR, RangeError. */
  add({ content }: BrokerFrame): void {
    const number = content.readUInt32BE(0);
    const pieces = this.#pieces.get(number) ?? [];
    if (pieces.length * PIECE_BYTES > FRAME_BYTES_MAX)
      throw new MqttError('PROTOCOL_ERROR', 'a peer sent a payload that exceeds the frame limit');
    pieces.push(Buffer.from(content.subarray(NUMBER_BYTES)));
    this.#pieces.set(number, pieces);
  }

  /** Rebuilds a frame that was sent without its payload. Errors: PROTOCOL_ERROR, RangeError. */
  complete({ content }: BrokerFrame): BrokerFrame {
    const number = content.readUInt32BE(0);
    const pieces = this.#pieces.get(number);
    if (pieces === undefined)
      throw new MqttError('PROTOCOL_ERROR', 'a peer sent a message whose payload has not arrived');
    this.#pieces.delete(number);
    const type = content.readUInt8(NUMBER_BYTES);
    return { type, content: Buffer.concat([content.subarray(NUMBER_BYTES + 1), ...pieces]) };
  }

  forget({ content }: BrokerFrame): void {
    this.#pieces.delete(content.readUInt32BE(0));
  }
}
