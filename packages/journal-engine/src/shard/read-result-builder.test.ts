import { expect, it } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import { writeU64 } from '@robustmq/stdx/u64';
import { encodeBody, recordBytes } from '../batch/batch-encoder.js';
import { BATCH_HEADER_BYTES } from '../batch/batch-format.js';
import { ReadResultBuilder } from './read-result-builder.js';

/** Each payload is its offset. */
function batchOf(baseOffset: number, count: number): Buffer {
  const records = Array.from({ length: count }, (_, index) => ({ payload: Buffer.from(`${baseOffset + index}`) }));
  const batch = encodeBody([{ records }], recordBytes(records), undefined).fill(0, 0, BATCH_HEADER_BYTES);
  writeU64(batch, baseOffset, 24);
  batch.writeUInt32BE(count, 48);
  return batch;
}

it('returns records that outlive the reuse of pooled memory, for whole and partial batches', () => {
  const prng = createPrng('pooled');
  for (let round = 0; round < 200; round++) {
    let end = 0;
    const batches = Array.from({ length: 6 }, () => {
      const count = prng.between(1, 20);
      end += count;
      return { buffer: batchOf(end - count, count) };
    });
    const [from, maxRecords] = [prng.between(0, 5), prng.between(1, 100)];
    const page = new ReadResultBuilder({ from, maxRecords, maxBytes: 10_000 } as never, end, undefined);
    page.addFromMemory(batches);
    for (const { buffer } of batches) buffer.fill(0);
    const expected = Array.from({ length: Math.min(maxRecords, end - from) }, (_, index) => `${from + index}`);
    expect(page.result.records.map(({ payload }) => payload.toString())).toEqual(expected);
  }
});
