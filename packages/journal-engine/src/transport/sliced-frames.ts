// Sends a large frame of an Append, Push or ReadSliced stream as many small messages. gRPC copies each message once to
// send it and twice to receive it, and only a major garbage collection frees copies that live as long as a large transfer.
//
//   announcement  u32, big-endian: the size of the frame. No other frame of these streams has four bytes.
//   slices        the bytes of the frame, with no other message in between

import { reportTransfer } from '@robustmq/stdx/bulk-transfer';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import { RPC_LIMITS } from './rpc-limits.js';
import { MESSAGE_HEADER_BYTES, sealMessage } from './zero-copy-protobuf-codec.js';

/** Larger frames are always sliced. On a slow link, smaller ones are too (message-sizer.ts). */
export const UNSLICED_BYTES_MAX = 2 * MiB;
/** Larger slices would each be a new memory mapping, and would often survive a minor garbage collection. */
export const SLICE_BYTES_MAX = 120 * KiB;
const ANNOUNCEMENT_BYTES = 4;
/** The dead copies of slices are reported at this interval. */
const REPORT_BYTES = MiB;

/** Calls `onWritten` when the message may be overwritten. A stream that has ended need not call it. */
export type WriteMessage = (message: Buffer, onWritten: () => void) => void;

/** Writes the concatenation of `parts`. The caller must write nothing else until `onWritten` is called. */
export function writeSliced(
  write: WriteMessage,
  parts: readonly Uint8Array[],
  onWritten: () => void,
  sliceBytes = (): number => SLICE_BYTES_MAX,
): void {
  const messages = messagesOf(parts, sliceBytes);
  const writeNext = (): void => {
    const { done, value } = messages.next();
    if (done) onWritten();
    else write(value, writeNext);
  };
  writeNext();
}

/** All messages are views of one buffer. */
function* messagesOf(parts: readonly Uint8Array[], sliceBytes: () => number): Generator<Buffer, undefined> {
  const message = Buffer.allocUnsafe(MESSAGE_HEADER_BYTES + SLICE_BYTES_MAX);
  const frameBytes = parts.reduce((sum, part) => sum + part.length, 0);
  yield sealMessage(message.subarray(0, message.writeUInt32BE(frameBytes, MESSAGE_HEADER_BYTES)));
  let filled = 0;
  let sentBytes = 0;
  let size = sliceBytes();
  for (const part of parts)
    for (let at = 0; at < part.length; ) {
      const piece = part.subarray(at, at + size - filled);
      message.set(piece, MESSAGE_HEADER_BYTES + filled);
      at += piece.length;
      filled += piece.length;
      if (filled < size && sentBytes + filled < frameBytes) continue;
      yield sealMessage(message.subarray(0, MESSAGE_HEADER_BYTES + filled));
      reportProgress(sentBytes, filled);
      sentBytes += filled;
      filled = 0;
      size = sliceBytes();
    }
}

/** Joins the slices that arrive on one stream. */
export class FrameAssembler {
  #frame: Buffer | undefined;
  #receivedBytes = 0;

  /** Returns a frame once it is complete. Throws RangeError on malformed input. */
  add(received: Buffer): Buffer | undefined {
    const frame = this.#frame;
    if (frame === undefined) {
      if (received.length !== ANNOUNCEMENT_BYTES) return received;
      const bytes = received.readUInt32BE();
      if (bytes > RPC_LIMITS.messageBytesMax) throw new RangeError(`a frame of ${bytes} bytes is too large`);
      this.#frame = Buffer.allocUnsafeSlow(bytes);
      this.#receivedBytes = 0;
      return undefined;
    }
    if (this.#receivedBytes + received.length > frame.length) throw new RangeError('a slice extends beyond its frame');
    reportProgress(this.#receivedBytes, received.length);
    this.#receivedBytes += received.copy(frame, this.#receivedBytes);
    if (this.#receivedBytes < frame.length) return undefined;
    this.#frame = undefined;
    return frame;
  }
}

function reportProgress(position: number, bytes: number): void {
  if ((position % REPORT_BYTES) + bytes >= REPORT_BYTES) reportTransfer(REPORT_BYTES);
}

/**
 * Frees a buffer without a garbage collection, and empties all views of its memory. No I/O may be using it. Does nothing
 * in Node.js 20.
 */
export function freeFrame({ buffer, length }: Buffer): void {
  if (length === buffer.byteLength) (buffer as { transfer?(bytes: number): unknown }).transfer?.(0);
}
