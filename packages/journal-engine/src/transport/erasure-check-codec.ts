import { parseShardId } from '@robustmq/storage-adapter';
import type { DelayedNode, ErasureCheck, ErasureRefusal } from '@robustmq/storage-adapter/internal';
import type { CheckErasureResponse } from '../gen/robustmq/journal/v1/journal.js';

export function erasureCheckToWire({ refusals, shards, delayedNodes }: ErasureCheck): CheckErasureResponse {
  return {
    refusals: refusals.map((refusal) => ({ shard: '', neededBytes: 0, freeBytes: 0, ...refusal })),
    shards: shards.map((shard) => ({ ...shard, fileEnds: [...shard.fileEnds] })),
    delayedNodes: [...delayedNodes],
  };
}

export function erasureCheckFromWire(
  { refusals, shards, delayedNodes }: CheckErasureResponse,
  node: number,
): ErasureCheck {
  return {
    refusals: refusals.map((refusal) => refusalFromWire(refusal, node)),
    shards: shards.map((one) => ({ ...one, shard: parseShardId(one.shard) })),
    delayedNodes: delayedNodes as DelayedNode[], // an unknown reason is only displayed
  };
}

function refusalFromWire(refusal: CheckErasureResponse['refusals'][number], node: number): ErasureRefusal {
  const { kind, shard, neededBytes, freeBytes } = refusal;
  if (kind === 'tiered-storage') return { kind };
  if (kind === 'backend' || kind === 'no-quorum') return { kind, shard: parseShardId(shard) };
  if (kind === 'no-space') return { kind, shard: parseShardId(shard), neededBytes, freeBytes };
  return { kind: 'not-upgraded', node }; // the node has another version
}
