/**
 * What a resolved append can survive.
 *   replicated-fsync  the loss of any minority of replicas, and power
 *   single-fsync      the process and power; not the disk
 *   bounded-loss      may lose the newest part, of a size the driver states
 *   memory            nothing: gone with the process
 */
export type Durability = 'replicated-fsync' | 'single-fsync' | 'bounded-loss' | 'memory';

/** The abilities that an implementation claims. The suite tests them; a call beyond them is NOT_SUPPORTED. */
export interface Capabilities {
  readonly durability: Durability;
  /** Shards whose older records of a key are dropped (`cleanup: 'compact'`). */
  readonly compaction: boolean;
  /** Whether a shard of `relaxed` durability acknowledges before it is durable; otherwise it is kept strictly. */
  readonly relaxedShards?: boolean;
  /** Whether a shard of `memory` durability is taken although others are written. */
  readonly memoryShards?: boolean;
  readonly readByKey: boolean;
  readonly readByTag: boolean;
  /** Retried appends of a Producer count once. */
  readonly idempotentAppend: boolean;
  /** Whether the commits of a group are compared by generation; otherwise one that names a generation is refused. */
  readonly groupGenerations?: boolean;
  /**
   * Whether several processes may write side by side: claims under a name, fence(), and appends with `ifEnd`; otherwise
   * these are refused.
   */
  readonly manyWriters?: boolean;
  /** True when offsets have no gaps. Readers still have to tolerate gaps: compaction and lost records make them. */
  readonly denseOffsets: boolean;
}
