import { expect, it } from '@jest/globals';
import { encodeBody, recordBytes } from '../batch/batch-encoder.js';
import { BATCH_MAGIC, writeBatchHeader } from '../batch/batch-format.js';
import { Segment } from './segment.js';
import { scanSegment } from './segment-scan.js';

const segment = new Segment({ shardUid: 1, epoch: 1, generation: 0 }, 0);

function batchAt(position: number): Buffer {
  const records = [{ payload: Buffer.from('x') }];
  const batch = encodeBody([{ records }], recordBytes(records), undefined);
  const place = { shardUid: 1, epoch: 1, generation: 0, baseOffset: position, timestampMs: 1 };
  writeBatchHeader(batch, { ...place, position, kind: 'records', recordCount: 1, offsetSpan: 1, hasProducer: false });
  return batch;
}

it('continues after a large hole, and yields to the event loop meanwhile', async () => {
  const hole = 1_000_003;
  const bytes = Buffer.concat([batchAt(0), Buffer.alloc(hole), batchAt(batchAt(0).length + hole)]);
  bytes.writeUInt32BE(BATCH_MAGIC, 65_534); // resembles the start of a batch, across a chunk boundary
  let reads = 0;
  const read = async (_name: string, into: Uint8Array, position: number) => {
    reads++;
    await new Promise((resolve) => setImmediate(resolve));
    return bytes.copy(into, 0, position, position + into.length);
  };
  const found: string[] = [];
  for await (const { kind, position } of scanSegment({ read }, segment, {
    from: 0,
    to: bytes.length,
    chunkBytes: 65_536,
  }))
    found.push(`${kind} ${position}`);
  const first = batchAt(0).length;
  expect(found).toEqual(['batch 0', `damage ${first}`, `batch ${first + hole}`]);
  expect(reads).toBeGreaterThan(hole / 65_536);
  expect(reads).toBeLessThan(3 + (2 * hole) / 65_536);
});
