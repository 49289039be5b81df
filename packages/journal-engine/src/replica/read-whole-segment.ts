// Reads all batches of a closed segment from the local disk, falling back to other replicas and then to the object
// store.

import { type BatchHeader, extendDigest, readHeader } from '../batch/batch-format.js';
import { JournalError } from '../model/errors.js';
import type { Segment } from '../segment/segment.js';
import { type SegmentBytes, scanDurable, scanSegment } from '../segment/segment-scan.js';
import type { TieredSegmentReader } from '../segment/tiered-segment-reader.js';
import type { RemoteSegmentReader } from './remote-segment-reader.js';

const READ_BYTES = 1024 * 1024;

export interface WholeSegmentDeps {
  readonly files: SegmentBytes;
  readonly remote: RemoteSegmentReader;
  /** Omitted for compacted shards, which are never in the object store. */
  readonly tier?: TieredSegmentReader;
}

export interface PlacedBatch {
  readonly header: BatchHeader;
  readonly batch: Buffer;
}

/**
 * Yields every batch, then verifies the segment's size and digest. Throws JournalError CORRUPT or StorageError
 * UNAVAILABLE if no reachable disk has the intact data.
 */
export async function* readWholeSegment(segment: Segment, deps: WholeSegmentDeps): AsyncGenerator<PlacedBatch> {
  let position = 0;
  let digest = 0;
  for await (const placed of placedBatches(segment, deps)) {
    if (placed.header.position !== position) break;
    position += placed.batch.length;
    digest = extendDigest(digest, placed.batch);
    yield placed;
  }
  if (position !== segment.bytes || digest !== segment.digest)
    throw new JournalError('CORRUPT', `${segment.fileName} does not match its metadata record from byte ${position}`);
}

async function* placedBatches(
  segment: Segment,
  { files, remote, tier }: WholeSegmentDeps,
): AsyncGenerator<PlacedBatch> {
  let position = 0;
  if (segment.isLocal) {
    for await (const step of scanDurable(files, segment, { from: 0, chunkBytes: READ_BYTES })) {
      if (step.kind === 'damage') break;
      yield step;
      position = step.position + step.batch.length;
    }
  }
  try {
    while (position < segment.bytes && segment.holders.length > 0) {
      const batches = await remote.read(segment, { position }, READ_BYTES);
      if (batches.length === 0) break;
      for (const batch of batches) {
        const header = readHeader(batch);
        if (!header) return; // unreachable: the checksums were just verified
        yield { header, batch };
        position += batch.length;
      }
    }
  } catch (error) {
    if (!segment.tier || !tier) throw error;
  }
  if (position < segment.bytes && segment.tier && tier) yield* storedBatches(segment, tier, position);
}

async function* storedBatches(segment: Segment, tier: TieredSegmentReader, from: number): AsyncGenerator<PlacedBatch> {
  for await (const step of scanSegment(tier.bytesOf(segment), segment, { from, to: segment.bytes })) {
    if (step.kind === 'damage') {
      tier.evict(segment);
      throw new JournalError('CORRUPT', `no disk has ${segment.fileName}, and its objects are corrupt; restore them`);
    }
    yield step;
  }
}
