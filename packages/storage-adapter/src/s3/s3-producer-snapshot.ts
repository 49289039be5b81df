// A snapshot of a shard's producer state at one offset, so that opening the shard need not read the whole log.
//
// Big-endian: "RMSP", format version 4 (1), producers 4, then for each: id string, epoch 8, batches 4, then for each:
// sequence 8, records 4, first offset 8. It ends with the CRC-32 of the preceding bytes.

import { ByteReader, UnexpectedEnd } from '@robustmq/stdx/byte-reader';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import { crc32 } from '@robustmq/stdx/crc32';
import { StorageError } from '../contract/errors.js';
import type { ProducerState, ProducerTable } from '../contract/idempotent-producer-table.js';

const MAGIC = Buffer.from('RMSP');
const VERSION = 1;
const CRC_BYTES = 4;
const BATCH_BYTES = 20;

export function encodeProducers(producers: Pick<ProducerTable, 'size' | 'entries'>): Buffer {
  const writer = new ByteWriter(64 * producers.size + 16).raw(MAGIC).u32(VERSION).u32(producers.size);
  for (const [id, { epoch, batches }] of producers.entries()) {
    writer.string(id).u64(epoch).u32(batches.length);
    for (const { sequence, records, firstOffset } of batches) writer.u64(sequence).u32(records).u64(firstOffset);
  }
  return writer.u32(crc32(writer.finish())).finish();
}

/** Decodes the output of encodeProducers(). Throws FAILED if it is corrupt. */
export function decodeProducers(bytes: Buffer, key: string): Map<string, ProducerState> {
  const crcAt = bytes.length - CRC_BYTES;
  const isIntact = crcAt >= MAGIC.length && crc32(bytes.subarray(0, crcAt)) === bytes.readUInt32BE(crcAt);
  if (!isIntact || !bytes.subarray(0, MAGIC.length).equals(MAGIC))
    throw new StorageError(
      'FAILED',
      `the object ${key} is damaged: its checksum does not match. Restore it from a backup`,
    );
  const reader = new ByteReader(bytes.subarray(0, crcAt), MAGIC.length);
  const version = reader.u32();
  if (version !== VERSION)
    throw new StorageError('FAILED', `the object ${key} has format version ${version}; a newer program wrote it`);
  try {
    return readProducers(reader);
  } catch (cause) {
    if (cause instanceof UnexpectedEnd)
      throw new StorageError('FAILED', `the object ${key} is truncated. Restore it from a backup`, { cause });
    throw cause;
  }
}

function readProducers(reader: ByteReader): Map<string, ProducerState> {
  const producers = new Map<string, ProducerState>();
  for (let left = reader.u32(); left > 0; left--) {
    const id = reader.string();
    const epoch = reader.u64();
    const batches = Array.from({ length: reader.count(BATCH_BYTES) }, () => ({
      sequence: reader.u64(),
      records: reader.u32(),
      firstOffset: reader.u64(),
    }));
    producers.set(id, { epoch, batches });
  }
  return producers;
}

/** The reserved producer id that records the shard's claimed epoch. */
export const CLAIMANT = '\0claimant';
