import { assert } from '@robustmq/stdx/assert';
import type { SizeRetentionDelay } from '../contract/reclaim.js';
import type { ShardId } from '../contract/record.js';
import type { EndListener, ShardConfig } from '../contract/shard-storage.js';
import type { ShardHead } from './level-values.js';

/** The in-memory state of a shard in the LevelDB driver. Only the commit queue changes it. */
export interface LevelShard {
  readonly name: ShardId;
  readonly number: number;
  config: ShardConfig;
  readonly listeners: Set<EndListener>;
  /** The head as stored on disk. All records below `end` are durable. */
  head: ShardHead;
  /** The offset below which all records are deleted. */
  cleanFrom: number;
  /** The highest `payloadBytes` since the shard's files were last compacted. */
  peakBytes: number;
  /** Set once the shard's user is known to reclaim records. */
  sizeDelay?: SizeRetentionDelay;
  isDeleted: boolean;
}

/** Sets a shard's head. Call it after the head is written. */
export function moveHead(shard: LevelShard, head: ShardHead): void {
  assert(head.end >= shard.head.end && head.logStart >= shard.head.logStart, 'log start and log end never decrease');
  shard.head = head;
  shard.peakBytes = Math.max(shard.peakBytes, head.payloadBytes);
}

export const EMPTY_HEAD: ShardHead = {
  logStart: 0,
  end: 0,
  lastTimestampMs: 0,
  payloadBytes: 0,
  isReclaimed: false,
  corrections: [],
};
