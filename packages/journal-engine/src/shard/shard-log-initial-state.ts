import type { EndListener, ShardConfig, ShardId } from '@robustmq/storage-adapter';
import type { StoredProducers } from '../batch/producer-table.js';
import type { Segment } from '../segment/segment.js';

export interface ShardLogOptions {
  readonly segmentBytes: number;
  readonly batchBytes: number;
  readonly indexIntervalBytes: number;
  readonly producersMax: number;
}

/** The initial state of a shard, after recovery or creation. */
export interface ShardLogState {
  readonly id: ShardId;
  readonly uid: number;
  readonly config: ShardConfig;
  readonly logStart: number;
  /** The segments in order; the last one is open and empty. */
  readonly segments: readonly Segment[];
  readonly producers: StoredProducers;
  /** The listeners to carry over if this process has already written the shard. */
  readonly listeners?: Set<EndListener>;
}
