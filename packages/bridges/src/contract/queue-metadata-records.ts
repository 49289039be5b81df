// The metadata that a cluster stores for each bridge queue, in addition to its MQTT session.

import type { Checkpoint } from './stream-checkpoint.js';

export interface QueueRecord {
  /** The `out` routes for which the session's subscriptions were last set up. */
  readonly out: readonly string[];
  /** A hash of the target settings at that time. */
  readonly target?: number | undefined;
  /** Routes of earlier configurations that still have queued messages, newest first. */
  readonly previous: readonly string[];
  /** The routes before each change that involved an exclusion, oldest first. Earlier releases omit them. */
  readonly replaced?: readonly { readonly out: readonly string[]; readonly untilMs: number }[] | undefined;
  /** The sources (queue/queue-sources.ts): the replays, and then the plain subscriptions, each oldest first. */
  readonly filters: readonly QueuedFilter[];
  /** Set while plain subscriptions leave messages to replays. Earlier releases drop it. */
  readonly isSplit?: true | undefined;
  /** `filters` and the removed filters that share messages with others, oldest first. Earlier releases omit it. */
  readonly history?: readonly FilterSpan[] | undefined;
  /** The filters to which the session is being subscribed. Their streams must not change meanwhile. */
  readonly pending?: readonly QueuedFilter[] | undefined;
  /** The last dead letter that was resent. */
  readonly resent?: Resent | undefined;
  /** For a removed bridge: how many dead letters were still waiting to be resent when its queue was closed. */
  readonly deadLetters?: number | undefined;
}

export interface OffsetRange {
  readonly from: number;
  /** Exclusive. */
  readonly until: number;
}

export interface Resent extends Checkpoint {
  /** The expired dead letters before the checkpoint that were left out. */
  readonly skipped?: readonly OffsetRange[] | undefined;
}

export interface QueuedFilter {
  readonly filter: string;
  /** The message shard of the filter's stream; undefined if no stream covers the whole filter. */
  readonly shard?: number | undefined;
  /**
   * The stream offset at the time when the filter was added. Messages before it are not sent. Earlier releases do not
   * record this field.
   */
  readonly since?: number | undefined;
}

export interface FilterSpan extends QueuedFilter {
  /** For a removed filter, the stream offset at which its backlog ends. */
  readonly until?: number | undefined;
}

export interface RetainedRecord {
  /** The remote broker has all changes to retained messages up to this time, in Unix milliseconds. */
  readonly syncedMs: number;
  /** The filters to which `syncedMs` applies. */
  readonly filters: readonly string[];
  /** The topics whose values may have crossed when the connection ended (mqtt/crossed-values.ts). */
  readonly unconfirmed?: readonly string[] | undefined;
}

/** The store for these records. All methods may throw MetaError. */
export interface QueueRecords {
  get(name: string): Promise<QueueRecord | undefined>;
  put(name: string, record: QueueRecord): Promise<void>;
  /** Deletes the record and any assignment of the queue to another bridge. */
  delete(name: string): Promise<void>;
  getRetained(name: string): Promise<RetainedRecord | undefined>;
  putRetained(name: string, record: RetainedRecord): Promise<void>;
  /** Returns the removed bridges whose queues an operator has assigned to this bridge. */
  assignedTo(name: string): Promise<readonly string[]>;
}
