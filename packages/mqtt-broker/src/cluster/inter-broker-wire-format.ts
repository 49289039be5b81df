// Defines the wire format between brokers. A frame is a u32 length, a u8 type and the content. The length includes the
// type and the content. Numbers are big-endian.
//
//   1  hello       JSON                                    handshake (broker-handshake.ts)
//   2  beat        u32 number, u64 highest ticket,         heartbeat request
//                  u32 persistent session count, u64 wall time in ms,
//                  u8 1 if the sender is impaired, u8 1 if it supports frames 9 and 10,
//                  u64 bytes read on this connection
//   3  answer      like 2, with the number of the request  heartbeat response
//   4  in force    u64 count of numbered frames applied    cumulative acknowledgement
//   5  message     stored-message.ts                       QoS 0 message
//   6  volatileAssignment   QoS 0 for one group member     share-group-frames.ts
//   7  readings    JSON                                    peer-sys-stats.ts
//   8  removed     last frame; the receiver was removed from the broker list
//   9  wait        client id                               remote-backpressure.ts
//   10 go on       client id                               remote-backpressure.ts
//   11 piece, 12 taken, 13 behind, 14 unused               payload-transfers.ts
//   15 activity    JSON                                    publishing/silence/activity-polls.ts
//   16 stored      u32 shard, u64 offset, then like 5      QoS 1 or 2 message stored at that position
//   17 filter      u8 change, u8 kind, text                peer-routing-table.ts
//   18 question, 19 reply, 20 outcome: JSON                session-takeover.ts
//   21 member, 22 memberConfirmed, 23 assignment, 24 assignmentOutcome   share-group-frames.ts
//   26 once        u16 length, producer id, then like 5    message that another broker may already have sent
//   27, 29         u32 number; in 29 also f64 end          retained-write-barrier.ts
//   28 unstored    like 5                                  QoS 1 or 2 message that is not in the log
//   30 stored once u32 shard, u64 offset, then like 26
//   31 delegation  JSON                                    delegation-frames.ts
//   32 handover, 33 runningJob                             share-group-frames.ts
//   34 clients     u8 change, then u48 keys                unrecorded-clients.ts
//   35 namedAssignment                                     share-group-frames.ts
//   36 transfers   JSON                                    transfer-frames.ts
//   40 compaction  JSON                                    operations/compaction/round-frames.ts
//   41 erasure     JSON                                    operations/erasure/step-frames.ts
//
// Frames of type 16 and above are numbered. The sequence number is implicit: both sides count these frames, starting at
// 1 (frame-resend-buffer.ts).

import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import { CONNECTION_OPTIONS } from '../limits/option-tables.js';
import { MqttError } from '../protocol/errors.js';

export const FrameType = {
  hello: 1,
  beat: 2,
  answer: 3,
  inForce: 4,
  message: 5,
  volatileAssignment: 6,
  readings: 7,
  removed: 8,
  wait: 9,
  goOn: 10,
  piece: 11,
  taken: 12,
  behind: 13,
  unused: 14,
  activity: 15,
  stored: 16,
  filter: 17,
  question: 18,
  reply: 19,
  outcome: 20,
  member: 21,
  memberConfirmed: 22,
  assignment: 23,
  assignmentOutcome: 24,
  once: 26,
  isRetained: 27,
  unstored: 28,
  areRetained: 29,
  storedOnce: 30,
  delegation: 31,
  handover: 32,
  runningJob: 33,
  clients: 34,
  namedAssignment: 35,
  transfers: 36,
  compaction: 40,
  erasure: 41,
} as const;

/** Frames of this type and above are numbered. */
const FIRST_NUMBERED = 16;
export const FRAME_LENGTH_BYTES = 4;
const HEAD_BYTES = FRAME_LENGTH_BYTES + 1;

/** Fits the largest message that `mqtt.limits.max_packet_bytes` can allow, plus its stored metadata. */
export const FRAME_BYTES_MAX = 264 * MiB;
/** Maximum frame size until the peer is authenticated. */
export const HELLO_BYTES_MAX = 1024;

assert(FRAME_BYTES_MAX > CONNECTION_OPTIONS.packetBytesMax.high, 'the largest message must fit in a frame');
assert(new Set(Object.values(FrameType)).size === Object.keys(FrameType).length, 'frame types must be unique');

export interface BrokerFrame {
  readonly type: number;
  /** May be a view of the read buffer. Copy it before storing it. */
  readonly content: Buffer;
}

export const isNumbered = (type: number): boolean => type >= FIRST_NUMBERED;

export function encodeFrame(type: number, ...parts: readonly Uint8Array[]): Buffer {
  const contentBytes = parts.reduce((sum, { length }) => sum + length, 0);
  const bytes = Buffer.allocUnsafe(HEAD_BYTES + contentBytes);
  bytes.writeUInt32BE(1 + contentBytes, 0);
  bytes[4] = type;
  let at = HEAD_BYTES;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}

/** Splits a byte stream into frames. A frame that spans chunks is copied once, when it is complete. */
export class BrokerFrameReader {
  /** Maximum frame length. */
  bytesMax = HELLO_BYTES_MAX;
  /** Chunks of the incomplete frame, starting at its first byte. */
  #chunks: Buffer[] = [];
  #length = 0;
  #neededBytes = HEAD_BYTES;

  /** The type of the frame that has partly arrived, if any. */
  get incompleteType(): number | undefined {
    if (this.#length < HEAD_BYTES) return undefined;
    return this.#chunks[0]?.[FRAME_LENGTH_BYTES]; // read() leaves a complete header in the first chunk
  }

  /** Yields the complete frames. The caller must exhaust the generator. Errors: MALFORMED_PACKET. */
  *read(chunk: Buffer): Generator<BrokerFrame> {
    this.#chunks.push(chunk);
    this.#length += chunk.length;
    if (this.#length < this.#neededBytes) return;
    const bytes = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks, this.#length);
    let at = 0;
    this.#neededBytes = HEAD_BYTES;
    while (bytes.length - at >= HEAD_BYTES) {
      const end = at + 4 + this.#lengthAt(bytes, at);
      if (end > bytes.length) {
        this.#neededBytes = end - at;
        break;
      }
      yield { type: bytes[at + 4] as number, content: bytes.subarray(at + HEAD_BYTES, end) }; // in the header
      at = end;
    }
    this.#length = bytes.length - at;
    this.#chunks = this.#length === 0 ? [] : [bytes.subarray(at)];
    assert(this.#length < this.#neededBytes, 'a complete frame must have been delivered');
  }

  #lengthAt(bytes: Buffer, at: number): number {
    const length = bytes.readUInt32BE(at);
    if (length >= 1 && length <= this.bytesMax) return length;
    throw new MqttError('MALFORMED_PACKET', `a peer frame of ${length} bytes exceeds the limit of ${this.bytesMax}`);
  }
}
