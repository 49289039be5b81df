import { assert } from '@robustmq/stdx/assert';
import type { DiskFile } from './disk/disk.js';
import {
  FRAME_ALIGNMENT,
  FRAME_HEADER_BYTES,
  type FrameHeader,
  frameBytes,
  frameIsIntact,
  readFrameHeader,
} from './frame.js';

/** The size of one read. Payloads are views of this buffer, so a retained payload pins at most this much memory. */
const WINDOW_BYTES = 1024 * 1024;

export interface ScanTarget {
  readonly file: DiskFile;
  readonly generation: number;
  readonly bytes: number;
}

export interface ScanResult {
  /** The position after the last valid frame. */
  readonly end: number;
  /** The sequence of the first missing frame. */
  readonly nextSequence: number;
  /**
   * The position of the last group of frames. Only that group may not be durable. Equals `end` if there are no frames.
   */
  readonly lastGroupAt: number;
}

/** Calls `onFrame` for each consecutive valid frame from the start of the file, beginning with `sequence`. */
export async function scanFrames(
  target: ScanTarget,
  sequence: number,
  onFrame: (header: FrameHeader, payload: Buffer) => void,
): Promise<ScanResult> {
  const { generation, bytes } = target;
  let position = 0;
  let nextSequence = sequence;
  let lastGroupAt = 0;
  let wanted = WINDOW_BYTES;
  while (position + FRAME_HEADER_BYTES <= bytes) {
    const window = await readWindow(target, position, wanted);
    wanted = WINDOW_BYTES;
    let at = 0;
    for (; at + FRAME_HEADER_BYTES <= window.length; ) {
      const header = readFrameHeader(window, at, generation);
      if (header?.sequence !== nextSequence) return { end: position + at, nextSequence, lastGroupAt };
      const size = frameBytes(header.length);
      if (position + at + size > bytes) return { end: position + at, nextSequence, lastGroupAt };
      if (at + size > window.length) {
        wanted = Math.max(WINDOW_BYTES, size);
        break;
      }
      const location = { generation, position: position + at };
      if (!frameIsIntact(window, at, { length: header.length, location }))
        return { end: position + at, nextSequence, lastGroupAt };
      if (header.groupIndex === 0) lastGroupAt = position + at;
      onFrame(header, window.subarray(at + FRAME_HEADER_BYTES, at + FRAME_HEADER_BYTES + header.length));
      nextSequence++;
      at += size;
    }
    position += at;
  }
  return { end: position, nextSequence, lastGroupAt };
}

/** The frames found after the first missing frame. */
export type Remains =
  | { readonly kind: 'none' }
  /** Intact frames of a torn write. The last one ends at `end`. */
  | { readonly kind: 'torn'; readonly end: number }
  /** An intact frame of a later write, which proves that the missing frame was durable and is lost. */
  | { readonly kind: 'later'; readonly position: number; readonly sequence: number };

/** The first frame that is missing or invalid. */
export interface MissingFrame {
  readonly sequence: number;
  /** An upper bound on the bytes between the missing frame and the start of the search that are in earlier files. */
  readonly bytesBetween: number;
}

/**
 * Searches for intact frames after a missing one, starting at `from`. A recycled file is full of old payload that can
 * look like headers of large frames, and checksumming them all would take minutes. So a header is considered only if
 * its sequence is plausible: all frames between the missing frame and this one must fit into the bytes in between.
 */
export async function findRemains(target: ScanTarget, from: number, missing: MissingFrame): Promise<Remains> {
  const { generation, bytes } = target;
  const { sequence, bytesBetween } = missing;
  assert(from % FRAME_ALIGNMENT === 0, 'the search starts at an aligned position');
  let torn: Remains = { kind: 'none' };
  let position = from;
  let wanted = WINDOW_BYTES;
  while (position + FRAME_HEADER_BYTES <= bytes) {
    const window = await readWindow(target, position, wanted);
    wanted = WINDOW_BYTES;
    let at = 0;
    while (at + FRAME_HEADER_BYTES <= window.length) {
      const header = readFrameHeader(window, at, generation);
      const sequenceMax = sequence + (bytesBetween + position + at - from) / FRAME_HEADER_BYTES;
      const size = header && plausibleSize(header, { sequence, sequenceMax, left: bytes - position - at });
      if (!header || size === undefined) {
        at += FRAME_ALIGNMENT;
        continue;
      }
      if (at + size > window.length) {
        wanted = Math.max(WINDOW_BYTES, size);
        break;
      }
      const location = { generation, position: position + at };
      if (!frameIsIntact(window, at, { length: header.length, location })) {
        at += FRAME_ALIGNMENT;
        continue;
      }
      // The frame's write was issued after the missing frame was durable.
      if (header.sequence - header.groupIndex > sequence)
        return { kind: 'later', position: position + at, sequence: header.sequence };
      at += size;
      torn = { kind: 'torn', end: position + at };
    }
    position += at;
  }
  return torn;
}

/** Returns the frame size if the header is plausible. Most bytes that look like a header are payload. */
function plausibleSize(
  { sequence, groupIndex, length }: FrameHeader,
  limits: { readonly sequence: number; readonly sequenceMax: number; readonly left: number },
): number | undefined {
  if (sequence < limits.sequence || sequence > limits.sequenceMax || groupIndex > sequence) return undefined;
  const size = frameBytes(length);
  return size <= limits.left ? size : undefined;
}

async function readWindow({ file, bytes }: ScanTarget, position: number, wanted: number): Promise<Buffer> {
  const window = Buffer.allocUnsafeSlow(Math.min(wanted, bytes - position));
  const read = await file.read(window, position);
  return window.subarray(0, read);
}
