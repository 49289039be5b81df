// The payload of a checkpoint frame: the durable end of each open segment's file. Replay starts at or before the latest
// such frame, so recovery knows exactly which bytes a file must hold. If any of those bytes are missing or different,
// the cause is corruption and not a torn write.
//
//   u32 segment count; per segment: u32 shardUid, u32 epoch, u64 endOffset, u64 bytes, u32 digest

import { assert } from '@robustmq/stdx/assert';
import { ByteReader } from '@robustmq/stdx/byte-reader';
import { ByteWriter } from '@robustmq/stdx/byte-writer';

const SEGMENT_BYTES = 28;

export interface DurableSegment {
  readonly shardUid: number;
  readonly epoch: number;
  readonly endOffset: number;
  readonly bytes: number;
  readonly digest: number;
}

export function encodeCheckpointState(segments: readonly DurableSegment[]): Buffer {
  const writer = new ByteWriter(4 + segments.length * SEGMENT_BYTES).u32(segments.length);
  for (const { shardUid, epoch, endOffset, bytes, digest } of segments)
    writer.u32(shardUid).u32(epoch).u64(endOffset).u64(bytes).u32(digest);
  const frame = writer.finish();
  assert(frame.length === 4 + segments.length * SEGMENT_BYTES, 'the checkpoint frame has the computed size');
  return frame;
}

export function decodeCheckpointState(payload: Uint8Array): DurableSegment[] {
  const reader = new ByteReader(payload);
  return Array.from({ length: reader.count(SEGMENT_BYTES) }, () => ({
    shardUid: reader.u32(),
    epoch: reader.u32(),
    endOffset: reader.u64(),
    bytes: reader.u64(),
    digest: reader.u32(),
  }));
}
