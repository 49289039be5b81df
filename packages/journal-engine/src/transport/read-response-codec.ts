// The wire format of a read response: runs of records with the same timestamp. All integers are big-endian.
//
//   a sequence of runs, each
//     0  u32  size of the rest of this run
//     4  u32  CRC-32 of the rest of this run
//     8  u64  baseOffset
//    16  u64  timestampMs
//    24  u32  record count, then the records, encoded as in a batch; offset = baseOffset + offsetDelta
//
//   the frame of a ReadSliced response: u64 next, u64 end, then the runs
//
// A run's checksum is verified before any of its records is returned.

import { assert } from '@robustmq/stdx/assert';
import { crc32 } from '@robustmq/stdx/crc32';
import { readU64, writeU64 } from '@robustmq/stdx/u64';
import type { Offset, ReadResult, StoredRecord } from '@robustmq/storage-adapter';
import { encodeRecord, recordBytes } from '../batch/batch-encoder.js';
import { RecordReader } from '../batch/record-reader.js';

const RUN_BYTES = 28;
const SLICED_HEADER_BYTES = 16;
const COPIED_PAYLOAD_BYTES_MAX = 64 * 1024;
const DELTA_MAX = 0xffff_ffff;

export function encodePage(records: readonly StoredRecord[]): Buffer {
  const runs = runsOf(records);
  const page = Buffer.allocUnsafe(runs.length * RUN_BYTES + recordBytes(records));
  let at = 0;
  for (const run of runs) at = writeRun(page, run, at);
  assert(at === page.length, 'the page has the computed size');
  return page;
}

/** Returns the frame of a ReadSliced response in parts. Large payloads are not copied. */
export function slicedResponseParts({ records, next, end }: ReadResult): Buffer[] {
  const header = Buffer.allocUnsafe(SLICED_HEADER_BYTES);
  writeU64(header, next, 0);
  writeU64(header, end, 8);
  const parts: Buffer[] = [header];
  const small: StoredRecord[] = [];
  for (const record of records)
    if (record.payload.length <= COPIED_PAYLOAD_BYTES_MAX) small.push(record);
    else parts.push(encodePage(small.splice(0)), runBeforePayload(record), record.payload);
  return [...parts, encodePage(small)];
}

/** Returns the size of the payloads that slicedResponseParts() would not copy. */
export function largePayloadBytes(records: readonly StoredRecord[]): number {
  let bytes = 0;
  for (const { payload } of records) if (payload.length > COPIED_PAYLOAD_BYTES_MAX) bytes += payload.length;
  return bytes;
}

/** Encodes a run of one record, up to its payload. */
function runBeforePayload({ payload, ...record }: StoredRecord): Buffer {
  const run = encodePage([{ ...record, payload: payload.subarray(0, 0) }]);
  run.writeUInt32BE(run.length - 4 + payload.length, 0);
  run.writeUInt32BE(payload.length, RUN_BYTES); // a record begins with the size of its payload, and ends with the payload
  run.writeUInt32BE(crc32(payload, crc32(run.subarray(8))), 4);
  return run;
}

/** Throws RangeError on malformed input. */
export function decodeSlicedResponse(frame: Buffer): { page: Buffer; next: number; end: number } {
  if (frame.length < SLICED_HEADER_BYTES) throw new RangeError(`${frame.length} bytes are too few for a response`);
  return { next: readU64(frame, 0), end: readU64(frame, 8), page: frame.subarray(SLICED_HEADER_BYTES) };
}

function runsOf(records: readonly StoredRecord[]): StoredRecord[][] {
  const runs: StoredRecord[][] = [];
  let run: StoredRecord[] | undefined;
  for (const record of records) {
    const first = run?.[0];
    const fits = first?.timestampMs === record.timestampMs && record.offset - first.offset <= DELTA_MAX;
    if (run && fits) run.push(record);
    else {
      run = [record];
      runs.push(run);
    }
  }
  return runs;
}

function writeRun(page: Buffer, run: readonly StoredRecord[], start: number): number {
  const [first] = run;
  assert(first !== undefined, 'a run has a first record');
  const { offset: baseOffset, timestampMs } = first;
  writeU64(page, baseOffset, start + 8);
  writeU64(page, timestampMs, start + 16);
  let at = page.writeUInt32BE(run.length, start + 24);
  for (const record of run) at = encodeRecord(page, record, { at, delta: record.offset - baseOffset });
  page.writeUInt32BE(at - start - 4, start);
  page.writeUInt32BE(crc32(page.subarray(start + 8, at)), start + 4);
  return at;
}

/** Decodes a page. The payloads are views of it. Throws RangeError on malformed input. */
export function decodePage(page: Buffer): StoredRecord[] {
  const records: StoredRecord[] = [];
  for (let at = 0; at < page.length; ) {
    if (page.length - at < RUN_BYTES)
      throw new RangeError(`${page.length - at} bytes are too few for a run of records`);
    const end = at + 4 + page.readUInt32BE(at);
    if (end > page.length || end < at + RUN_BYTES) throw new RangeError('a run of records extends beyond its page');
    if (crc32(page.subarray(at + 8, end)) !== page.readUInt32BE(at + 4))
      throw new RangeError('a run of records is corrupt: its checksum differs');
    readRun(page, { start: at, end }, records);
    at = end;
  }
  return records;
}

function readRun(page: Buffer, { start, end }: { start: number; end: number }, into: StoredRecord[]): void {
  const baseOffset = readU64(page, start + 8);
  const timestampMs = readU64(page, start + 16);
  const reader = new RecordReader(page, start + RUN_BYTES, end);
  for (let left = page.readUInt32BE(start + 24); left > 0; left--) {
    const { offsetDelta, key, tags, payload } = reader.next();
    // The offset was assigned by storage.
    into.push({ offset: (baseOffset + offsetDelta) as Offset, timestampMs, key, tags, payload });
  }
  if (!reader.done) throw new RangeError('a run is longer than its records');
}
