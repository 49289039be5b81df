/** A reader of the message shards whose cursors must be persisted. */
export interface CursorOwner {
  /** The consumer group of the reader. */
  readonly consumer: string;
  /** The generation of the committing broker, for a reader that may move to another broker. */
  readonly generation?: number | undefined;
  /**
   * `suspended`: another broker may own the reader, so commits wait until that is resolved. `forgotten`: the reader
   * no longer exists on this broker.
   */
  cursorState: 'kept' | 'suspended' | 'forgotten';
  /**
   * The last committed offsets. Stored here because a WeakMap of all sessions would slow down every garbage collection.
   */
  committedAt: readonly number[] | undefined;
  /** True if no other owner commits for `consumer`, so that a commit may include the cursors that have not moved. */
  readonly ownsAllShards?: boolean;
  /** Returns the next offsets to read, by message shard. */
  cursors(): number[];
  /** Returns the lowest offsets still needed, by message shard, including messages not read through the cursors. */
  needed(): number[];
  /** Called when these cursors have been committed. */
  committed(cursors: readonly number[]): void;
}

/** All readers with a cursor. */
export interface CursorOwners {
  groups(): Iterable<CursorOwner>;
  sessions(): Iterable<CursorOwner>;
  /**
   * Returns an offset for each message shard. Messages from local clients whose positions are not known yet can only be
   * above that offset.
   */
  settledEnds(): readonly number[];
  /** Returns whether the lists include every reader whose cursors this broker must persist. */
  areComplete(): boolean;
  /** Called every `cursorCommitIntervalMs`, even during a commit. Must not reject. */
  onInterval(): Promise<void>;
  /**
   * Called before the message shards are trimmed to these offsets. Resolves with the offsets up to which trimming is
   * allowed. If it rejects, this trim is skipped.
   */
  beforeTrim(offsets: readonly number[]): Promise<readonly number[]>;
  /** Calls `run`, which trims to these offsets, unless the trim must wait. Must not reject. */
  trim(offsets: readonly number[], run: () => Promise<void>): Promise<void>;
}
