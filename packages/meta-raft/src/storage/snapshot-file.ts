// The snapshot file format, streamed by Maintenance.Snapshot and written by `etcdctl snapshot save`.
//
//   …          each group's state stream (snapshot-stream-codec.ts), concatenated
//   table      per group: u8 group, u64 bytes; then u8 group count. Omitted if `metadata` is the only group
//   zeros      padding, so that the next field ends at a multiple of 512
//   u64        the length of the streams and the table, big-endian
//   32 bytes   SHA-256 of the preceding bytes
//
// The last byte before the padding shows whether the table is present: a stream ends with 0, and a table does not.
//
// etcdctl accepts a file as complete if its length is a multiple of 512 plus 32, like a bolt database with its
// checksum. The format is otherwise not etcd's: restoreSnapshot() can read it, but `etcdctl snapshot status` and
// `snapshot restore` cannot.

import { createHash } from 'node:crypto';
import { assert } from '@robustmq/stdx/assert';
import type { DiskFile } from '@robustmq/wal';
import { GROUP_IDS, type GroupId } from '../driver/group-id.js';
import { MetaError } from '../errors.js';
import { CHUNK_BYTES } from './snapshot-stream-codec.js';

const BLOCK_BYTES = 512;
const LENGTH_BYTES = 8;
const SHA_BYTES = 32;
const ROW_BYTES = 9;

/** The state of one group. */
export interface GroupStream {
  readonly group: GroupId;
  readonly bytes: number;
  /** Yields the same chunks on each call. */
  readonly chunks: () => AsyncIterable<Buffer>;
}

/** Returns the size of the file for these streams. */
export function snapshotFileBytes(streams: readonly Pick<GroupStream, 'group' | 'bytes'>[]): number {
  return fileBytes(streams.reduce((sum, { bytes }) => sum + bytes, tableOf(streams).length));
}

const fileBytes = (body: number) => Math.ceil((body + LENGTH_BYTES) / BLOCK_BYTES) * BLOCK_BYTES + SHA_BYTES;

function tableOf(streams: readonly Pick<GroupStream, 'group' | 'bytes'>[]): Buffer {
  assert(streams.length > 0, 'a snapshot has a group');
  if (streams.length === 1 && streams[0]?.group === GROUP_IDS.metadata) return Buffer.alloc(0);
  const table = Buffer.alloc(streams.length * ROW_BYTES + 1, streams.length);
  streams.forEach(({ group, bytes }, i) => {
    table.writeUInt8(group, i * ROW_BYTES);
    table.writeBigUInt64BE(BigInt(bytes), i * ROW_BYTES + 1);
  });
  return table;
}

export async function* encodeSnapshotFile(streams: readonly GroupStream[]): AsyncGenerator<Buffer> {
  const sha = createHash('sha256');
  let body = 0;
  for (const { bytes, chunks } of streams) {
    const from = body;
    for await (const chunk of chunks()) {
      sha.update(chunk);
      body += chunk.length;
      yield chunk;
    }
    assert(body === from + bytes, 'a state that is read twice is the same');
  }
  const table = tableOf(streams);
  body += table.length;
  const zeros = Buffer.alloc(fileBytes(body) - SHA_BYTES - body);
  zeros.writeBigUInt64BE(BigInt(body), zeros.length - LENGTH_BYTES);
  const trailer = Buffer.concat([table, zeros]);
  yield Buffer.concat([trailer, sha.update(trailer).digest()]);
}

/** Verifies the checksum and returns the file's state streams. Rejects with MetaError DAMAGED. */
export async function openSnapshotFile(file: DiskFile): Promise<readonly GroupStream[]> {
  const size = await file.size();
  if (size < BLOCK_BYTES + SHA_BYTES || size % BLOCK_BYTES !== SHA_BYTES)
    throw damaged(file, `it has ${size} bytes, which is not a valid snapshot size`);
  const hashed = size - SHA_BYTES;
  const sha = createHash('sha256');
  for await (const chunk of read(file, 0, hashed)) sha.update(chunk);
  if (!sha.digest().equals(await readAt(file, hashed, SHA_BYTES))) throw damaged(file, 'its checksum does not match');
  const body = Number((await readAt(file, hashed - LENGTH_BYTES, LENGTH_BYTES)).readBigUInt64BE());
  if (fileBytes(body) !== size) throw damaged(file, 'its length does not match');
  const count = (await readAt(file, body - 1, 1)).readUInt8();
  if (count === 0) return [{ group: GROUP_IDS.metadata, bytes: body, chunks: () => read(file, 0, body) }];
  const table = await readAt(file, body - 1 - count * ROW_BYTES, count * ROW_BYTES);
  const streams: GroupStream[] = [];
  for (let i = 0, from = 0; i < count; i++) {
    const begin = from;
    const bytes = Number(table.readBigUInt64BE(i * ROW_BYTES + 1));
    streams.push({ group: table.readUInt8(i * ROW_BYTES), bytes, chunks: () => read(file, begin, begin + bytes) });
    from += bytes;
  }
  return streams;
}

async function readAt(file: DiskFile, position: number, bytes: number): Promise<Buffer> {
  const buffer = Buffer.alloc(bytes);
  await file.read(buffer, position);
  return buffer;
}

async function* read(file: DiskFile, from: number, to: number): AsyncGenerator<Buffer> {
  for (let at = from; at < to; ) {
    const chunk = Buffer.alloc(Math.min(CHUNK_BYTES, to - at));
    const got = await file.read(chunk, at);
    assert(got === chunk.length, 'the file size did not change');
    at += got;
    yield chunk;
  }
}

function damaged(file: DiskFile, why: string): MetaError {
  return new MetaError('DAMAGED', `${file.path} is not a usable snapshot: ${why}. Take another one.`);
}
