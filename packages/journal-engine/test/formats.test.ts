import { describe, expect, it } from '@jest/globals';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import { crc32 } from '@robustmq/stdx/crc32';
import type { AppendRecord } from '@robustmq/storage-adapter';
import fc from 'fast-check';
import { BatchCursor, readProducer } from '../src/batch/batch-decoder.js';
import { encodeBody, encodeProducer, producerBytes, recordBytes } from '../src/batch/batch-encoder.js';
import { type BatchHeaderFields, bodyIsIntact, readHeader, writeBatchHeader } from '../src/batch/batch-format.js';
import { StoredProducers } from '../src/batch/producer-table.js';
import { decodeSidecar, encodeSidecar } from '../src/segment/index-sidecar.js';
import { parseSegmentFileName, Segment, segmentFileName, sidecarFileName } from '../src/segment/segment.js';
import { SparseIndex } from '../src/segment/sparse-index.js';
import { decodeCheckpointState, encodeCheckpointState } from '../src/wal-frames/checkpoint-state.js';
import { decodeFences } from '../src/wal-frames/fence-frame.js';

const u32 = fc.nat({ max: 0xffff_ffff });
const u53 = fc.nat({ max: Number.MAX_SAFE_INTEGER });
const records: fc.Arbitrary<AppendRecord[]> = fc.array(
  fc.record(
    {
      payload: fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes)),
      key: fc.string({ maxLength: 20, unit: 'grapheme' }),
      tags: fc.array(fc.string({ maxLength: 10, unit: 'grapheme' }), { maxLength: 4 }),
    },
    { requiredKeys: ['payload'] },
  ),
  { minLength: 1, maxLength: 20 },
);
const ids = fc.oneof(fc.string({ unit: 'grapheme' }), fc.constantFrom('', '\0e000001', 'p\0e1fffff', 'p\0e00000'));
const producers = fc.option(fc.record({ id: ids, epoch: fc.oneof(u32, u53), sequence: u53 }), { nil: undefined });
const places = fc.record({
  shardUid: u32,
  epoch: u32,
  generation: u32,
  baseOffset: fc.nat({ max: Number.MAX_SAFE_INTEGER - 100 }),
  timestampMs: u53,
  position: u53,
});

function encode(
  given: AppendRecord[],
  place: Omit<BatchHeaderFields, 'kind' | 'hasProducer' | 'recordCount' | 'offsetSpan'>,
  producer: { id: string; epoch: number; sequence: number } | undefined,
): Buffer {
  const appends = [{ records: given.slice(0, 3) }, { records: given.slice(3) }];
  const batch = encodeBody(appends, recordBytes(given) + producerBytes(producer), producer);
  const count = given.length;
  writeBatchHeader(batch, {
    ...place,
    kind: 'records',
    hasProducer: producer !== undefined,
    recordCount: count,
    offsetSpan: count,
  });
  return batch;
}

const NOWHERE = { shardUid: 1, epoch: 1, generation: 0, baseOffset: 0, timestampMs: 5, position: 0 };

describe('a batch', () => {
  it('survives a round trip', () => {
    fc.assert(
      fc.property(records, places, producers, (given, place, producer) => {
        const batch = encode(given, place, producer);
        expect(readHeader(batch)).toMatchObject({ ...place, kind: 'records', recordCount: given.length });
        expect(bodyIsIntact(batch)).toBe(true);
        expect(readProducer(batch)).toEqual(producer);
        const cursor = new BatchCursor(batch);
        for (const [i, { key, tags = [], payload }] of given.entries())
          expect(cursor.next()).toEqual({
            offset: place.baseOffset + i,
            timestampMs: place.timestampMs,
            key,
            tags,
            payload,
          });
        expect(cursor.done).toBe(true);
      }),
    );
  });

  it('encodes a small producer epoch as before, and a larger one so that older versions read another producer name', () => {
    const written = (epoch: number) => {
      const producer = { id: 'p', epoch, sequence: 7 };
      const bytes = Buffer.alloc(producerBytes(producer));
      expect(encodeProducer(bytes, producer, 0)).toBe(bytes.length);
      return bytes.toString('hex');
    };
    expect(written(2 ** 32 - 1)).toBe('0001' + '70' + 'ffffffff' + '0000000000000007');
    expect(written(1_797_723_957_836)).toBe('0009' + '70' + '0065303030316132' + '90b2aa4c' + '0000000000000007');
  });

  it('with any bit flipped is rejected', () => {
    fc.assert(
      fc.property(records, places, producers, fc.nat(), (given, place, producer, at) => {
        const batch = encode(given, place, producer);
        const bit = at % (batch.length * 8);
        batch[bit >> 3] = (batch[bit >> 3] as number) ^ (1 << (bit & 7)); // in range
        const header = readHeader(batch);
        expect(header !== undefined && header.bodyBytes === batch.length - 64 && bodyIsIntact(batch)).toBe(false);
      }),
    );
  });

  it('with a kind or flag from a later version is rejected, not misread', () => {
    for (const [at, bits] of [
      [57, 2],
      [59, 2],
    ] as const) {
      const batch = encode([{ payload: Buffer.from('x') }], NOWHERE, undefined);
      batch.writeUInt8(bits, at);
      batch.writeUInt32BE(crc32(batch.subarray(8, 64)), 4);
      expect(readHeader(batch)).toBeUndefined();
    }
  });

  it('can be iterated by key from any record, without decoding', () => {
    const batch = encode(
      ['a', 'b', 'c'].map((key) => ({ key, payload: Buffer.from(key.toUpperCase()) })),
      { ...NOWHERE, baseOffset: 10 },
      undefined,
    );
    const cursor = new BatchCursor(batch);
    cursor.skipTo(11);
    expect([cursor.offset, cursor.key]).toEqual([11, 'b']);
    cursor.advance();
    expect(cursor.next()).toMatchObject({ offset: 12, key: 'c' });
  });
});

describe('auxiliary formats', () => {
  it('a producer table survives a round trip', () => {
    const table = new StoredProducers(3);
    for (let i = 0; i < 40; i++) table.admit({ id: `p${i % 4}`, epoch: 1, sequence: Math.floor(i / 4) * 2 }, 2, i * 2);
    const copy = new StoredProducers(3);
    copy.restore(table.encode());
    expect(copy.encode()).toEqual(table.encode());
    expect(copy.size).toBe(3);
    copy.truncate(0);
    expect(copy.admit({ id: 'p3', epoch: 1, sequence: 77 }, 1, 0)).toEqual({ kind: 'new' });
    expect(() => copy.admit({ id: 'p3', epoch: 0, sequence: 0 }, 1, 1)).toThrow(/replaced/);
  });

  it('a producer table stores epochs up to 2^53 - 1, and the highest epoch of a producer stored under several names', () => {
    const table = new StoredProducers(10);
    const wide = Number.MAX_SAFE_INTEGER;
    table.admit({ id: 'p', epoch: wide - 1, sequence: 0 }, 1, 0);
    table.admit({ id: 'p', epoch: wide, sequence: 0 }, 1, 1);
    const copy = new StoredProducers(10);
    copy.restore(table.encode());
    expect(copy.admit({ id: 'p', epoch: wide, sequence: 0 }, 1, 2)).toEqual({ kind: 'repeated', firstOffset: 1 });
    expect(() => copy.admit({ id: 'p', epoch: wide - 1, sequence: 1 }, 1, 2)).toThrow(/replaced/);

    const older = new ByteWriter().u32(2);
    for (const [id, offset] of [
      ['q\0e000002', 5],
      ['q', 6],
    ] as const)
      older.string(id).u32(1).u8(1).u64(0).u32(1).u64(offset);
    copy.restore(older.finish());
    expect(copy.size).toBe(1);
    const epoch = 2 * 2 ** 32 + 1;
    expect(copy.admit({ id: 'q', epoch, sequence: 0 }, 1, 9)).toEqual({ kind: 'repeated', firstOffset: 5 });
  });

  it('a sidecar survives a round trip, and is not read if it is damaged or belongs to another segment', () => {
    const end = { end: 900, bytes: 5000, digest: 17, firstTimestampMs: 0, lastTimestampMs: 99 };
    const segment = Segment.closed(7, { epoch: 3, state: 'closed', base: 100, generation: 1, replicas: [], ...end });
    const index = new SparseIndex(10);
    for (let i = 0; i < 50; i++) index.add(100 + i, i * 5, i);
    expect(index.count).toBe(25);
    const bytes = encodeSidecar(segment, index, Buffer.from('producers'));
    const sidecar = decodeSidecar(bytes, segment, 10);
    expect(sidecar).toMatchObject({
      endOffset: 900,
      bytes: 5000,
      digest: 17,
      firstTimestampMs: 0,
      lastTimestampMs: 99,
    });
    expect(sidecar?.producers.toString()).toBe('producers');
    expect(sidecar?.index.positionOf(120)).toBe(index.positionOf(120));
    const other = new Segment({ shardUid: 7, epoch: 4, generation: 1 }, 100);
    expect(decodeSidecar(bytes, other, 10)).toBeUndefined();
    for (let at = 0; at < bytes.length; at++) {
      const damaged = Buffer.from(bytes);
      damaged[at] = (damaged[at] as number) ^ 4; // in range
      expect(decodeSidecar(damaged, segment, 10)).toBeUndefined();
    }
  });

  it('a sparse index finds the last entry at or before an offset, and before a time', () => {
    const index = new SparseIndex(1);
    for (let i = 0; i < 100; i++) index.add(i * 10, i * 7, Math.floor(i / 2));
    expect(index.positionOf(0)).toBe(0);
    expect(index.positionOf(9)).toBe(0);
    expect(index.positionOf(10)).toBe(7);
    expect(index.positionOf(5000)).toBe(99 * 7);
    expect(index.offsetBefore(0)).toBeUndefined();
    expect(index.offsetBefore(1)).toBe(10);
    expect(index.offsetBefore(1000)).toBe(990);
  });

  it('a count without data is rejected before it is used', () => {
    const many = Buffer.from('ffffffff', 'hex');
    expect(() => decodeCheckpointState(many)).toThrow(/bytes wanted/);
    expect(() => decodeFences(many)).toThrow(/bytes wanted/);
  });

  it('a checkpoint state and a file name survive a round trip', () => {
    const state = [{ shardUid: 1, epoch: 2, endOffset: 3, bytes: 2 ** 40, digest: 0xffff_ffff }];
    expect(decodeCheckpointState(encodeCheckpointState(state))).toEqual(state);
    const name = { shardUid: 4_294_967_295, epoch: 12, generation: 3 };
    expect(parseSegmentFileName(segmentFileName(name))).toEqual(name);
    expect(parseSegmentFileName(sidecarFileName(segmentFileName(name)))).toEqual(name);
    expect(parseSegmentFileName('journal.json')).toBeUndefined();
  });
});
