/**
 * The failures that an acknowledged append survives.
 *   replicated-fsync  power loss, and the loss of any minority of replicas
 *   single-fsync      a process crash and power loss, but not the loss of the disk
 *   bounded-loss      a crash may lose the latest records, up to a limit that the driver documents
 *   memory            none; records are lost when the process exits
 */
export type Durability = 'replicated-fsync' | 'single-fsync' | 'bounded-loss' | 'memory';

/**
 * The features that a driver supports. The conformance suite tests them, and other calls fail with NOT_SUPPORTED. An
 * optional feature defaults to false.
 */
export interface Capabilities {
  readonly durability: Durability;
  /** Whether shards can be compacted by key (`cleanup: 'compact'`). */
  readonly compaction: boolean;
  /** Whether a `relaxed` shard acknowledges before its records are durable. Otherwise it is treated as strict. */
  readonly relaxedShards?: boolean;
  /** Whether a persistent driver also supports shards with `memory` durability. */
  readonly memoryShards?: boolean;
  readonly readByKey: boolean;
  readonly readByTag: boolean;
  /** Whether retried appends with a Producer are deduplicated. */
  readonly idempotentAppend: boolean;
  /** Whether offset commits are fenced by generation. Otherwise a commit with a generation is rejected. */
  readonly groupGenerations?: boolean;
  /** Whether deleteShard() also deletes the offsets that groups have committed for the shard. */
  readonly offsetDeletion?: boolean;
  /** Whether a commit for all the shards `<prefix>/1-of-<n>` to `<prefix>/<n>-of-<n>` is stored as one entry. */
  readonly packedOffsets?: boolean;
  /** Whether multiple processes can write concurrently, using named claims, fence() and `ifEnd`. */
  readonly manyWriters?: boolean;
  /** Whether a driver without `manyWriters` supports `ifEnd`. */
  readonly conditionalAppend?: boolean;
  /** Whether the driver has eraseRecords(). Only checkErasure() tells whether it works for a shard. @internal */
  readonly erasure?: boolean;
  /** Whether offsets are assigned without gaps. Readers must still tolerate gaps from compaction and lost records. */
  readonly denseOffsets: boolean;
}
