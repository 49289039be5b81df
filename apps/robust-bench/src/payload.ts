// The payload format. It lets a subscriber verify a message without a side channel. All fields are little-endian:
//
//   0   u32  mark: MARK plus the run id, to detect messages from another run or application
//   4   u32  publisher number, from 0
//   8   f64  sequence number of that publisher, from 0; exact up to 2^53
//   16  f64  when the message was due, in milliseconds on the system-wide monotonic clock
//   24       padding with letters

export const PAYLOAD_HEADER_BYTES = 24;

const MARK = 0x52_42_4d_00; // "RBM"
const FIRST_LETTER = 0x61;
const LETTERS = 26;

/** Returns the mark of a run, which uses the low 24 bits of its id. */
export function markOf(run: number): number {
  return (MARK + (run % 0x100_0000)) >>> 0;
}

/** Returns a payload without its sequence number and time. */
export function blankPayload(bytes: number, origin: { readonly mark: number; readonly publisher: number }): Buffer {
  const payload = Buffer.alloc(Math.max(bytes, PAYLOAD_HEADER_BYTES));
  for (let at = PAYLOAD_HEADER_BYTES; at < payload.length; at++) payload[at] = FIRST_LETTER + (at % LETTERS);
  payload.writeUInt32LE(origin.mark, 0);
  payload.writeUInt32LE(origin.publisher, 4);
  return payload;
}

/** Writes the sequence number and due time into the payload that starts at `at`. */
export function stampPayload(
  target: Buffer,
  at: number,
  stamp: { readonly sequence: number; readonly dueMs: number },
): void {
  target.writeDoubleLE(stamp.sequence, at + 8);
  target.writeDoubleLE(stamp.dueMs, at + 16);
}

/** Whether the payload at [at, end) belongs to this run. The accessors below are valid only if it does. */
export function isMarked(source: Buffer, range: { readonly at: number; readonly end: number }, mark: number): boolean {
  return range.end - range.at >= PAYLOAD_HEADER_BYTES && source.readUInt32LE(range.at) === mark;
}

export function publisherOf(source: Buffer, at: number): number {
  return source.readUInt32LE(at + 4);
}

export function sequenceOf(source: Buffer, at: number): number {
  return source.readDoubleLE(at + 8);
}

export function dueMsOf(source: Buffer, at: number): number {
  return source.readDoubleLE(at + 16);
}
