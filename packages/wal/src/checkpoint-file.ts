// The `checkpoint` file, which records where replay starts. It has 64 bytes, big-endian. Earlier versions write and
// read only the first 48.
//
//   byte  width  field
//      0      8  "RMQWALCP"
//      8      4  format version, 1
//     12      4  number of the first needed file
//     16      8  sequence of the first frame in that file
//     24      8  first needed sequence
//     32      8  durable sequence: all lower sequences were durable at the checkpoint
//     40      4  zero
//     44      4  CRC-32 of bytes 0 to 43
//     48      4  number of the newest file; 0 if there is none
//     52      4  growth step of that file, in bytes
//     56      4  maximum size of that file
//     60      4  CRC-32 of bytes 0 to 59
//
// The file is replaced atomically: write `checkpoint.tmp`, sync it, rename it, sync the directory. A crash leaves
// either the old or the new version. A checksum failure therefore means that the file was corrupted later, and the file
// is rejected.

import { assert } from '@robustmq/stdx/assert';
import { ByteReader } from '@robustmq/stdx/byte-reader';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import { crc32 } from '@robustmq/stdx/crc32';
import type { Disk } from './disk/disk.js';
import { datasyncOnce, syncDirectoryOnce } from './disk/sync-failure.js';
import { WalError } from './errors.js';

export interface Checkpoint {
  readonly firstFile: number;
  readonly firstFileSequence: number;
  readonly firstNeeded: number;
  readonly durable: number;
  /** Undefined if there is no log file yet or an earlier version wrote the checkpoint. */
  readonly newest: NewestFile | undefined;
}

/** The newest log file at the time of the checkpoint. It must exist as long as the log has frames. */
export interface NewestFile {
  readonly number: number;
  readonly growBytes: number;
  readonly fileBytes: number;
}

const MAGIC = 'RMQWALCP';
const VERSION = 1;
const BYTES = 64;
const EARLIER_BYTES = 48;

export function encodeCheckpoint(checkpoint: Checkpoint): Buffer {
  const writer = new ByteWriter(BYTES).raw(Buffer.from(MAGIC, 'latin1')).u32(VERSION).u32(checkpoint.firstFile);
  writer.u64(checkpoint.firstFileSequence).u64(checkpoint.firstNeeded).u64(checkpoint.durable).u32(0);
  const earlier = withChecksum(writer.finish());
  const { number = 0, growBytes = 0, fileBytes = 0 } = checkpoint.newest ?? {};
  const added = new ByteWriter(BYTES - EARLIER_BYTES - 4).u32(number).u32(growBytes).u32(fileBytes).finish();
  return withChecksum(Buffer.concat([earlier, added]));
}

function withChecksum(covered: Buffer): Buffer {
  return Buffer.concat([covered, new ByteWriter(4).u32(crc32(covered)).finish()]);
}

function hasChecksum(bytes: Buffer): boolean {
  return crc32(bytes.subarray(0, -4)) === bytes.readUInt32BE(bytes.length - 4);
}

/** Loads the checkpoint, or returns undefined if there is none. Rejects with CORRUPT or FORMAT_VERSION. */
export async function loadCheckpoint(disk: Disk, directory: string): Promise<Checkpoint | undefined> {
  const path = `${directory}/checkpoint`;
  if (!(await disk.exists(path))) return undefined;
  const file = await disk.open(path, 'read');
  const bytes = Buffer.alloc(BYTES);
  try {
    const read = await file.read(bytes, 0);
    return parseCheckpoint(bytes.subarray(0, read), path);
  } finally {
    await file.close();
  }
}

export function parseCheckpoint(bytes: Buffer, path: string): Checkpoint {
  const intact =
    (bytes.length === BYTES || bytes.length === EARLIER_BYTES) &&
    bytes.toString('latin1', 0, 8) === MAGIC &&
    hasChecksum(bytes);
  if (!intact) {
    throw new WalError('CORRUPT', `${path} is corrupt, so the start of the log is unknown`);
  }
  const reader = new ByteReader(bytes, 8);
  const version = reader.u32();
  if (version !== VERSION) {
    throw new WalError(
      'FORMAT_VERSION',
      `${path} has format version ${version}; this program supports only ${VERSION}`,
    );
  }
  const needed = {
    firstFile: reader.u32(),
    firstFileSequence: reader.u64(),
    firstNeeded: reader.u64(),
    durable: reader.u64(),
  };
  if (bytes.length === EARLIER_BYTES) return { ...needed, newest: undefined };
  const added = new ByteReader(bytes, EARLIER_BYTES);
  const newest = { number: added.u32(), growBytes: added.u32(), fileBytes: added.u32() };
  return { ...needed, newest: newest.number > 0 ? newest : undefined };
}

/** Durably replaces the checkpoint. A SyncFailure is permanent. */
export async function storeCheckpoint(disk: Disk, directory: string, checkpoint: Checkpoint): Promise<void> {
  const { firstFileSequence, firstNeeded, durable } = checkpoint;
  assert(firstFileSequence <= firstNeeded, 'the first needed frame is in the first retained file');
  assert(firstNeeded <= durable, 'only durable frames are released');
  const temporary = `${directory}/checkpoint.tmp`;
  const file = await disk.open(temporary, 'read-write');
  try {
    await file.write([encodeCheckpoint(checkpoint)], 0);
    await datasyncOnce(file);
  } finally {
    await file.close();
  }
  await disk.rename(temporary, `${directory}/checkpoint`);
  await syncDirectoryOnce(disk, directory);
}
