// Sends and receives frames over a byte stream. Frames sent in the same event-loop iteration are written together.

import { assert } from '@robustmq/stdx/assert';
import { KiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { ClientTransport } from '../network/transport/transport.js';
import { type BrokerFrame, BrokerFrameReader, encodeFrame } from './inter-broker-wire-format.js';

/** Frames up to this average size are concatenated, which is cheaper than many small writes. */
const COPIED_BYTES_MAX = 4 * KiB;

export interface FrameReceiver {
  /** Throwing an error closes the connection. */
  onFrame(frame: BrokerFrame): void;
  /** Called after all frames of one read have been delivered. */
  onRead?(): void;
  /** Called once, as the last callback. */
  onClose(cause: string): void;
}

export class FramedTransport {
  readonly reader = new BrokerFrameReader();
  readonly transport: ClientTransport;
  readonly #clock: Clock;
  #receiver: FrameReceiver;
  #outgoing: Buffer[] = [];
  #outgoingBytes = 0;
  /**
   * The bytes of earlier event-loop iterations that are still unsent. Measured when the first frame of this iteration
   * is queued.
   */
  #earlierBytes = 0;
  #deliveredBytes = 0;
  /** The bytes that the transport holds back until its own message is complete. */
  #gatheredBytes = 0;
  /** The reason for which the connection was closed. */
  #cause: string | undefined;

  constructor(transport: ClientTransport, clock: Clock, receiver: FrameReceiver) {
    this.transport = transport;
    this.#clock = clock;
    this.#receiver = receiver;
    transport.open({
      onBytes: (chunk) => this.#onBytes(chunk),
      onGathering: (bytes) => {
        this.#gatheredBytes = bytes;
      },
      onDrain: () => {},
      onEnd: () => this.close('the peer closed the connection'),
      onClose: (cause) => this.close(cause),
    });
  }

  /**
   * Passes `early` and all later frames to the receiver. If the connection has already closed, the receiver is still
   * notified of that.
   */
  setReceiver(receiver: FrameReceiver, early: Iterable<BrokerFrame> = []): void {
    this.#receiver = receiver;
    if (this.#cause === undefined) this.#handOver(early);
    else receiver.onClose(this.#cause);
  }

  /** Total bytes received, including those of an incomplete frame. */
  get bytesRead(): number {
    return this.#deliveredBytes + this.#gatheredBytes;
  }

  get isClosed(): boolean {
    return this.#cause !== undefined;
  }

  /** Bytes queued but not yet transmitted. */
  get unsentBytes(): number {
    return this.#outgoing.length === 0 ? this.transport.unsentBytes : this.#earlierBytes + this.#outgoingBytes;
  }

  send(type: number, content: Uint8Array): void {
    this.sendEncoded(encodeFrame(type, content));
  }

  sendEncoded(frame: Buffer): void {
    if (this.#cause !== undefined) return;
    if (this.#outgoing.length === 0) {
      this.#earlierBytes = this.transport.unsentBytes;
      this.#clock.setImmediate(() => this.#flush());
    }
    this.#outgoing.push(frame);
    this.#outgoingBytes += frame.length;
  }

  close(cause: string): void {
    if (this.#cause !== undefined) return;
    this.#flush(); // the last frame may carry the reason
    this.#cause = cause;
    this.transport.end();
    this.#receiver.onClose(cause);
  }

  /** Closes the connection and discards unsent frames. */
  destroy(cause: string): void {
    this.#outgoing = [];
    this.#outgoingBytes = 0;
    this.close(cause);
    this.transport.destroy();
  }

  #flush(): void {
    const outgoing = this.#outgoing;
    const bytes = this.#outgoingBytes;
    assert((bytes === 0) === (outgoing.length === 0), 'the byte count must match the queued frames');
    this.#outgoing = [];
    this.#outgoingBytes = 0;
    if (outgoing.length === 0 || this.#cause !== undefined) return;
    const areSmall = outgoing.length > 1 && bytes <= COPIED_BYTES_MAX * outgoing.length;
    this.transport.writeAll(areSmall ? [Buffer.concat(outgoing, bytes)] : outgoing);
  }

  #onBytes(chunk: Buffer): void {
    this.#deliveredBytes += chunk.length;
    this.#gatheredBytes = 0;
    if (this.#cause === undefined) this.#handOver(this.reader.read(chunk));
  }

  #handOver(frames: Iterable<BrokerFrame>): void {
    try {
      for (const frame of frames) {
        this.#receiver.onFrame(frame);
        if (this.isClosed) return; // the handler may have closed it
      }
      this.#receiver.onRead?.();
    } catch (error) {
      this.destroy(errorMessage(error));
    }
  }
}
