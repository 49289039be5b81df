// The on-disk frame format. Numbers are big-endian, and frames are aligned to 8 bytes.
//
//   byte  width  field
//      0      4  CRC-32 from byte 4 to the end of the payload, seeded with frameSeed()
//      4      4  payload length in bytes
//      8      4  generation: the number in the file's name, from 1
//     12      4  group index: the number of earlier frames in the same write
//     16      1  kind, defined by the log's owner
//     17      7  sequence
//     24      n  payload
//   24+n   0..7  zero padding to the next multiple of 8
//
// A frame of kind 3, sequence 5, payload "ab", alone in its group, at position 0 of file 1:
//   ba d8 ea 52 | 00 00 00 02 | 00 00 00 01 | 00 00 00 00 | 03 | 00 00 00 00 00 00 05 | 61 62 | six zeros
//
// The sequence minus the group index is the first sequence of the frame's write. All lower sequences were durable when
// that write was issued. Replay uses this fact to distinguish a torn write from corruption (replay.ts).

import { crc32 } from '@robustmq/stdx/crc32';

export const FRAME_HEADER_BYTES = 24;
export const FRAME_ALIGNMENT = 8;

/** The location of a frame: its file number and byte position. */
export interface FrameLocation {
  readonly generation: number;
  readonly position: number;
}

export interface FrameHeader {
  readonly length: number;
  readonly groupIndex: number;
  readonly kind: number;
  readonly sequence: number;
}

/** Returns the on-disk size of a frame with this payload size. */
export function frameBytes(payloadBytes: number): number {
  return Math.ceil((FRAME_HEADER_BYTES + payloadBytes) / FRAME_ALIGNMENT) * FRAME_ALIGNMENT;
}

/**
 * Returns the CRC seed of a frame: (generation × an odd constant) xor position. Different seeds always give different
 * checksums for the same bytes, because each CRC step is a bijection of its state. So a stale frame in a recycled file,
 * or a misplaced frame, never validates.
 */
export function frameSeed({ generation, position }: FrameLocation): number {
  return (Math.imul(generation, 0x9e3779b1) ^ position) >>> 0;
}

/** Writes the header except for the CRC. */
export function writeFrameHeader(
  into: Buffer,
  at: number,
  header: FrameHeader & { readonly generation: number },
): void {
  into.writeUInt32BE(header.length, at + 4);
  into.writeUInt32BE(header.generation, at + 8);
  into.writeUInt32BE(header.groupIndex, at + 12);
  into.writeUInt8(header.kind, at + 16);
  into.writeUIntBE(Math.floor(header.sequence / 2 ** 32), at + 17, 3);
  into.writeUInt32BE(header.sequence >>> 0, at + 20);
}

/** Returns the header at `at`, or undefined if its generation differs. Does not verify the CRC. */
export function readFrameHeader(from: Buffer, at: number, generation: number): FrameHeader | undefined {
  if (from.readUInt32BE(at + 8) !== generation) return undefined;
  return {
    length: from.readUInt32BE(at + 4),
    groupIndex: from.readUInt32BE(at + 12),
    kind: from.readUInt8(at + 16),
    sequence: from.readUIntBE(at + 17, 3) * 2 ** 32 + from.readUInt32BE(at + 20),
  };
}

/** Verifies the checksum of the frame at `at` for the given location. */
export function frameIsIntact(from: Buffer, at: number, frame: { length: number; location: FrameLocation }): boolean {
  const covered = from.subarray(at + 4, at + FRAME_HEADER_BYTES + frame.length);
  return crc32(covered, frameSeed(frame.location)) === from.readUInt32BE(at);
}
