import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import { crc32, joinCrc32 } from '@robustmq/stdx/crc32';
import { FRAME_ALIGNMENT, FRAME_HEADER_BYTES, frameBytes, frameSeed, writeFrameHeader } from './frame.js';

export interface FrameToWrite {
  readonly sequence: number;
  readonly kind: number;
  readonly parts: readonly Uint8Array[];
  readonly length: number;
  /** The CRC-32 of the last part, if the caller knows it, so that it is not recomputed. */
  readonly lastCrc?: number | undefined;
}

/**
 * Payloads of this size or more are written without copying. For a smaller payload, a copy is cheaper than passing one
 * more buffer to writev.
 */
const BY_REFERENCE_FROM_BYTES = 64 * 1024;
const KEPT_SCRATCH_BYTES = 8 * 1024 * 1024;

/**
 * Encodes the frames of a group for one write. The scratch buffer can be reused, because only one write is in flight at
 * a time.
 */
export class GroupCommitEncoder {
  #scratch = Buffer.allocUnsafe(64 * 1024);

  /** Returns the buffers to write at the given file and position. */
  encode(frames: readonly FrameToWrite[], location: { generation: number; position: number }): Uint8Array[] {
    const { generation } = location;
    assert(
      generation > 0 && location.position % FRAME_ALIGNMENT === 0,
      'a frame starts at an aligned position in a numbered file',
    );
    const scratch = this.#reserve(frames);
    const parts: Uint8Array[] = [];
    let position = location.position;
    let used = 0;
    let emitted = 0;
    for (let groupIndex = 0; groupIndex < frames.length; groupIndex++) {
      const frame = at(frames, groupIndex);
      const { kind, sequence, length, lastCrc } = frame;
      const start = used;
      writeFrameHeader(scratch, start, { length, generation, groupIndex, kind, sequence });
      used += FRAME_HEADER_BYTES;
      const seed = frameSeed({ generation, position });
      const end = frameBytes(length);
      const padding = end - FRAME_HEADER_BYTES - length;
      if (length >= BY_REFERENCE_FROM_BYTES) {
        let crc = crc32(scratch.subarray(start + 4, used), seed);
        const last = frame.parts.length - 1;
        for (const [i, part] of frame.parts.entries())
          crc = i === last && lastCrc !== undefined ? joinCrc32(crc, lastCrc, part.length) : crc32(part, crc);
        scratch.writeUInt32BE(crc, start);
        parts.push(scratch.subarray(emitted, used), ...frame.parts.filter((part) => part.length > 0));
        emitted = used;
      } else {
        for (const part of frame.parts) {
          scratch.set(part, used);
          used += part.length;
        }
        const summed = lastCrc === undefined ? 0 : (frame.parts.at(-1)?.length ?? 0);
        const crc = crc32(scratch.subarray(start + 4, used - summed), seed);
        scratch.writeUInt32BE(lastCrc === undefined ? crc : joinCrc32(crc, lastCrc, summed), start);
      }
      scratch.fill(0, used, used + padding);
      used += padding;
      position += end;
    }
    assert(used <= scratch.length, 'the memory was reserved for all frames');
    if (used > emitted) parts.push(scratch.subarray(emitted, used));
    return parts;
  }

  #reserve(frames: readonly FrameToWrite[]): Buffer {
    let bytes = 0;
    for (const { length } of frames) {
      bytes += length >= BY_REFERENCE_FROM_BYTES ? FRAME_HEADER_BYTES + 8 : frameBytes(length);
    }
    if (bytes <= this.#scratch.length) return this.#scratch;
    const larger = Buffer.allocUnsafe(Math.max(bytes, this.#scratch.length * 2));
    if (larger.length <= KEPT_SCRATCH_BYTES) this.#scratch = larger;
    return larger;
  }
}
