import { expect, it } from '@jest/globals';
import { crc32 } from '@robustmq/stdx/crc32';
import { parseOffset } from '../contract/argument-validation.js';
import { decodeLogObject, encodeLogObject, SUMMARY_BYTES } from './s3-log-object.js';
import { decodeProducers, encodeProducers } from './s3-producer-snapshot.js';

/** Returns the bytes with a wrong count and a valid checksum. */
function withCountAt(bytes: Buffer, at: number): Buffer {
  bytes.writeUInt32BE(0x01ff_ffff, at);
  bytes.writeUInt32BE(crc32(bytes.subarray(0, bytes.length - 4)), bytes.length - 4);
  return bytes;
}

const firstOffset = parseOffset(0);
const result = { firstOffset, lastOffset: firstOffset };

it('rejects an object whose count exceeds its content', () => {
  const record = { offset: firstOffset, timestampMs: 1, key: undefined, tags: [], payload: Buffer.alloc(0) };
  const object = { base: firstOffset, count: 1, lastTimestampMs: 1, groups: [], records: [record] };
  expect(decodeLogObject(encodeLogObject(object), 'key').records).toEqual([record]); // the smallest possible
  for (const at of [SUMMARY_BYTES, SUMMARY_BYTES + 4])
    expect(() => decodeLogObject(withCountAt(encodeLogObject(object), at), 'key')).toThrow('key is damaged');
});

it('accepts the smallest group, and rejects one whose count exceeds its content', () => {
  const attempt = { writer: '', sequence: 0 };
  const producers = [{ producer: { id: '', epoch: 0, sequence: 0 }, records: 1, firstOffset }];
  const groups = [{ attempt, timestampMs: 0, outcomes: [{ kind: 'appended', result } as const], producers }];
  const object = { base: firstOffset, count: 0, lastTimestampMs: 0, groups, records: [] };
  expect(decodeLogObject(encodeLogObject(object), 'key')).toEqual(object);
  const empty = { ...object, groups: [{ attempt, timestampMs: 0, outcomes: [], producers: [] }] };
  expect(decodeLogObject(encodeLogObject(empty), 'key')).toEqual(empty);
  for (const at of [24, 28]) // the append and producer counts follow the writer, sequence and time
    expect(() => decodeLogObject(withCountAt(encodeLogObject(empty), SUMMARY_BYTES + at), 'key')).toThrow('damaged');
});

it('rejects producers whose batch count exceeds the actual batches', () => {
  const state = { epoch: 1, batches: [{ sequence: 0, records: 1, firstOffset }] };
  const states = new Map([['p', state]]);
  expect(decodeProducers(encodeProducers(states), 'key')).toEqual(states);
  const lying = withCountAt(encodeProducers(states), 12 + 5 + 8); // after the header, the id and the epoch
  expect(() => decodeProducers(lying, 'key')).toThrow(expect.objectContaining({ code: 'FAILED' }));
});
