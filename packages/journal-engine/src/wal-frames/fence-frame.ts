// The payload of a fence frame: the epochs with which replicas are fenced. A fence is acknowledged once its frame is
// durable, and each checkpoint rewrites the fences that still matter.
//
//   u32 fence count; per fence: u32 shardUid, u32 segment epoch, u32 fencedEpoch, u64 segment baseOffset

import { assert } from '@robustmq/stdx/assert';
import { ByteReader } from '@robustmq/stdx/byte-reader';
import { ByteWriter } from '@robustmq/stdx/byte-writer';

const FENCE_BYTES = 20;

export interface ReplicaFence {
  readonly shardUid: number;
  readonly epoch: number;
  readonly fencedEpoch: number;
  readonly baseOffset: number;
}

export function encodeFences(fences: readonly ReplicaFence[]): Buffer {
  const writer = new ByteWriter(4 + fences.length * FENCE_BYTES).u32(fences.length);
  for (const { shardUid, epoch, fencedEpoch, baseOffset } of fences)
    writer.u32(shardUid).u32(epoch).u32(fencedEpoch).u64(baseOffset);
  const frame = writer.finish();
  assert(frame.length === 4 + fences.length * FENCE_BYTES, 'the fence frame has the computed size');
  return frame;
}

export function decodeFences(payload: Uint8Array): ReplicaFence[] {
  const reader = new ByteReader(payload);
  return Array.from({ length: reader.count(FENCE_BYTES) }, () => ({
    shardUid: reader.u32(),
    epoch: reader.u32(),
    fencedEpoch: reader.u32(),
    baseOffset: reader.u64(),
  }));
}
