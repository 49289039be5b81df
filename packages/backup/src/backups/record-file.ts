// A record file holds an offset range of one shard as a sequence of pages. Integers are big-endian, and `string` and
// `bytes` have a u32 length prefix.
//
//   page
//     u32     the length of the body
//     u32     CRC-32 of the body
//     body    records, in offset order:
//       u64     offset
//       u64     append time, milliseconds since 1970
//       u8      1 if a key follows, otherwise 0
//       string  key
//       u8      the number of tags, each a string
//       bytes   payload
//
// The manifest has the format version and the SHA-256 of the file. The page checksum lets a reader use a page before it
// has read the whole file.

import { ByteReader, UnexpectedEnd } from '@robustmq/stdx/byte-reader';
import { MiB } from '@robustmq/stdx/byte-size';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import { crc32 } from '@robustmq/stdx/crc32';
import type { Offset, StoredRecord } from '@robustmq/storage-adapter';
import { type BackupStore, damaged, readFile } from './backup-store.js';
import type { BackupShard, RecordFile } from './manifest.js';

const PAGE_HEADER_BYTES = 8;
/** The size of a record without key, tags and payload. */
const RECORD_BYTES_MIN = 22;
/**
 * Larger than a full page plus the largest record. A page header with a greater length is corrupt, so the reader must
 * not buffer that many bytes.
 */
const PAGE_BYTES_MAX = 128 * MiB;

export function encodePage(records: readonly StoredRecord[]): Buffer {
  const sizeOf = ({ key, payload }: StoredRecord) => RECORD_BYTES_MIN + payload.length + (key ? key.length + 4 : 0);
  const out = new ByteWriter(records.reduce((sum, record) => sum + sizeOf(record), PAGE_HEADER_BYTES)).u32(0).u32(0);
  for (const { offset, timestampMs, key, tags, payload } of records) {
    out.u64(offset).u64(timestampMs);
    if (key === undefined) out.u8(0);
    else out.u8(1).string(key);
    out.u8(tags.length);
    for (const tag of tags) out.string(tag);
    out.bytes(payload);
  }
  const page = out.finish();
  page.writeUInt32BE(page.length - PAGE_HEADER_BYTES, 0);
  page.writeUInt32BE(crc32(page.subarray(PAGE_HEADER_BYTES)), 4);
  return page;
}

/** Yields the records of a shard from its log start, and verifies its files. Errors: BACKUP_DAMAGED. */
export async function* readShard(store: BackupStore, shard: BackupShard): AsyncGenerator<readonly StoredRecord[]> {
  for (const file of shard.files)
    for await (const records of readRecordFile(store, file))
      yield file.from < shard.logStart ? records.filter(({ offset }) => offset >= shard.logStart) : records;
}

async function* readRecordFile(store: BackupStore, file: RecordFile): AsyncGenerator<readonly StoredRecord[]> {
  const invalid = (why: string) => damaged(store, file.name, why);
  let next = file.from;
  let count = 0;
  for await (const body of pageBodies(readFile(store, file), invalid)) {
    const records = decodeRecords(body);
    if (!records) throw invalid('a record is malformed');
    for (const { offset } of records) {
      if (offset < next || offset >= file.to) throw invalid(`offset ${offset} does not belong there`);
      next = offset + 1;
    }
    count += records.length;
    yield records;
  }
  if (count !== file.records) throw invalid(`it has ${count} records instead of ${file.records}`);
}

async function* pageBodies(chunks: AsyncIterable<Buffer>, invalid: (why: string) => Error): AsyncGenerator<Buffer> {
  let buffered: Buffer[] = [];
  let bytes = 0;
  let needed = PAGE_HEADER_BYTES;
  for await (const chunk of chunks) {
    buffered.push(chunk);
    bytes += chunk.length;
    if (bytes < needed) continue; // concatenate a large page only once
    let rest = Buffer.concat(buffered);
    for (;;) {
      needed = PAGE_HEADER_BYTES + (rest.length < PAGE_HEADER_BYTES ? 0 : rest.readUInt32BE(0));
      if (needed > PAGE_BYTES_MAX) throw invalid('the length of a page is invalid');
      if (rest.length < needed) break;
      const body = rest.subarray(PAGE_HEADER_BYTES, needed);
      if (crc32(body) !== rest.readUInt32BE(4)) throw invalid('the checksum of a page does not match');
      yield body;
      rest = rest.subarray(needed);
    }
    buffered = [rest];
    bytes = rest.length;
  }
  if (bytes > 0) throw invalid('its last page is incomplete');
}

function decodeRecords(body: Buffer): StoredRecord[] | undefined {
  const read = new ByteReader(body);
  const records: StoredRecord[] = [];
  try {
    while (read.left > 0) {
      const offset = read.u64() as Offset; // the caller checks the range
      const timestampMs = read.u64();
      const key = read.u8() === 0 ? undefined : read.string();
      const tags: string[] = [];
      for (let left = read.u8(); left > 0; left--) tags.push(read.string());
      records.push({ offset, timestampMs, key, tags, payload: read.bytes() });
    }
  } catch (error) {
    if (error instanceof UnexpectedEnd || error instanceof RangeError) return undefined;
    throw error;
  }
  return records;
}
