// The wire format of the Push stream. All integers are big-endian.
//
//   request: a sequence of frames, each
//     0  u32  CRC-32 of the next 28 bytes
//     4  u32  size of the batches after the header
//     8  u32  batch count
//    12  u32  shardUid
//    16  u32  epoch of the segment
//    20  u32  writerEpoch
//    24  u64  committedBytes
//    32       per batch: u32 size, then the batch as stored in the WAL, covered by its own checksums
//
//   response: a sequence of 17-byte entries, each
//     0  u32  shardUid
//     4  u32  epoch
//     8  u8   0 durable, or a rejection: 1 fenced, 2 gap, 3 busy, 4 unknown, 5 invalid
//     9  u64  bytes
//
//   or, to a sender that has announced support for it, one zero byte: slices are arriving, and the disk is not behind

import { assert } from '@robustmq/stdx/assert';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import { crc32 } from '@robustmq/stdx/crc32';
import { readU64, writeU64 } from '@robustmq/stdx/u64';
import type { PushFrame, PushReply, RefusalReason } from '../model/replica-transport.js';
import { MESSAGE_HEADER_BYTES, sealMessage } from './zero-copy-protobuf-codec.js';

const FRAME_HEADER_BYTES = 32;
const ANSWER_BYTES = 17;
const PROGRESS_BYTES = 1;
const REASONS = ['fenced', 'gap', 'busy', 'unknown', 'invalid'] as const satisfies RefusalReason[];

/** Returns the encoded size of a frame. */
export function pushFrameBytes({ batches }: PushFrame): number {
  let bytes = FRAME_HEADER_BYTES;
  for (const batch of batches) bytes += 4 + batch.length;
  return bytes;
}

/** Encodes frames as one message; `bytes` is the sum of their pushFrameBytes(). */
export function encodePush(frames: readonly PushFrame[], bytes: number): Buffer {
  const message = Buffer.allocUnsafe(MESSAGE_HEADER_BYTES + bytes);
  let at = MESSAGE_HEADER_BYTES;
  for (const frame of frames) at = writeFrame(message, frame, at);
  assert(at === message.length, 'the message has the computed size');
  return sealMessage(message);
}

/** Returns the encoding of frames in parts, without copying the batches. */
export function pushParts(frames: readonly PushFrame[]): Buffer[] {
  return frames.flatMap((frame) => {
    const header = Buffer.allocUnsafe(FRAME_HEADER_BYTES);
    writeHeader(header, frame, 0);
    return [header, ...frame.batches.flatMap((batch) => [new ByteWriter(4).u32(batch.length).finish(), batch])];
  });
}

function writeFrame(into: Buffer, frame: PushFrame, start: number): number {
  writeHeader(into, frame, start);
  let at = start + FRAME_HEADER_BYTES;
  for (const batch of frame.batches) {
    at = into.writeUInt32BE(batch.length, at);
    into.set(batch, at);
    at += batch.length;
  }
  return at;
}

function writeHeader(into: Buffer, frame: PushFrame, start: number): void {
  into.writeUInt32BE(pushFrameBytes(frame) - FRAME_HEADER_BYTES, start + 4);
  into.writeUInt32BE(frame.batches.length, start + 8);
  into.writeUInt32BE(frame.shardUid, start + 12);
  into.writeUInt32BE(frame.epoch, start + 16);
  into.writeUInt32BE(frame.writerEpoch, start + 20);
  writeU64(into, frame.committedBytes, start + 24);
  into.writeUInt32BE(crc32(into.subarray(start + 4, start + FRAME_HEADER_BYTES)), start);
}

/** Decodes frames. The batches are views of the input. Throws RangeError on malformed input. */
export function decodePush(bytes: Buffer): PushFrame[] {
  const frames: PushFrame[] = [];
  for (let at = 0; at < bytes.length; ) {
    if (bytes.length - at < FRAME_HEADER_BYTES)
      throw new RangeError(`${bytes.length - at} bytes are too few for a frame`);
    if (crc32(bytes.subarray(at + 4, at + FRAME_HEADER_BYTES)) !== bytes.readUInt32BE(at))
      throw new RangeError('a frame header is corrupt: its checksum differs');
    const from = at + FRAME_HEADER_BYTES;
    const to = from + bytes.readUInt32BE(at + 4);
    if (to > bytes.length) throw new RangeError('a frame extends beyond its message');
    frames.push({
      shardUid: bytes.readUInt32BE(at + 12),
      epoch: bytes.readUInt32BE(at + 16),
      writerEpoch: bytes.readUInt32BE(at + 20),
      committedBytes: readU64(bytes, at + 24),
      batches: readBatches(bytes, { from, to, count: bytes.readUInt32BE(at + 8) }),
    });
    at = to;
  }
  return frames;
}

function readBatches(bytes: Buffer, { from, to, count }: { from: number; to: number; count: number }): Buffer[] {
  const batches: Buffer[] = [];
  let at = from;
  for (let i = 0; i < count; i++) {
    const end = at + 4 + (to - at < 4 ? 0 : bytes.readUInt32BE(at));
    if (end > to) throw new RangeError('a batch extends beyond its frame');
    batches.push(bytes.subarray(at + 4, end));
    at = end;
  }
  if (at !== to) throw new RangeError('a frame is longer than its batches');
  return batches;
}

export function encodeAnswers(answers: readonly PushReply[]): Buffer {
  const message = Buffer.allocUnsafe(MESSAGE_HEADER_BYTES + answers.length * ANSWER_BYTES);
  let at = MESSAGE_HEADER_BYTES;
  for (const answer of answers) {
    message.writeUInt32BE(answer.shardUid, at);
    message.writeUInt32BE(answer.epoch, at + 4);
    message[at + 8] = answer.kind === 'durable' ? 0 : 1 + REASONS.indexOf(answer.reason);
    writeU64(message, answer.bytes, at + 9);
    at += ANSWER_BYTES;
  }
  return sealMessage(message);
}

export const encodeProgress = (): Buffer => sealMessage(Buffer.alloc(MESSAGE_HEADER_BYTES + PROGRESS_BYTES));

export const isProgress = ({ length }: Buffer): boolean => length === PROGRESS_BYTES;

/** Decodes responses. Throws RangeError on malformed input. */
export function decodeAnswers(bytes: Buffer): PushReply[] {
  if (bytes.length % ANSWER_BYTES !== 0)
    throw new RangeError(`${bytes.length} bytes are not a whole number of responses`);
  const answers: PushReply[] = [];
  for (let at = 0; at < bytes.length; at += ANSWER_BYTES) {
    const segment = {
      shardUid: bytes.readUInt32BE(at),
      epoch: bytes.readUInt32BE(at + 4),
      bytes: readU64(bytes, at + 9),
    };
    const kind = bytes.readUInt8(at + 8);
    const reason = REASONS[kind - 1];
    if (kind === 0) answers.push({ kind: 'durable', ...segment });
    else if (reason) answers.push({ kind: 'refused', reason, ...segment });
    else throw new RangeError(`unknown response kind ${kind}`);
  }
  return answers;
}
