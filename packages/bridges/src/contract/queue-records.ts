// What the nodes of a cluster store about the queues of bridges, beside their sessions.

import type { Checkpoint } from './checkpoint.js';

export interface QueueRecord {
  /** The routes of `out` that the session was last subscribed for. */
  readonly out: readonly string[];
  /** A hash of the settings that said where messages go then. */
  readonly target?: number | undefined;
  /** Routes of earlier configurations, the newest first, while messages are queued for them. */
  readonly previous: readonly string[];
  /** The oldest first. */
  readonly filters: readonly QueuedFilter[];
  /** The last dead letter that was resent. */
  readonly resent?: Checkpoint | undefined;
  /** How many dead letters were not resent when the queue of a removed bridge was closed. */
  readonly deadLetters?: number | undefined;
}

export interface QueuedFilter {
  readonly filter: string;
  /** The message shard of its stream; undefined where no stream has all of its topics. */
  readonly shard?: number | undefined;
  /** The offset at which it was added: earlier messages are not its own. Undefined if an earlier version added it. */
  readonly since?: number | undefined;
}

export interface RetainedRecord {
  /** The other side has all changes of retained messages up to this time, in milliseconds since 1970. */
  readonly syncedMs: number;
  /** The filters for which that holds. */
  readonly filters: readonly string[];
}

/** Errors of all calls: MetaError. */
export interface QueueRecords {
  get(name: string): Promise<QueueRecord | undefined>;
  put(name: string, record: QueueRecord): Promise<void>;
  /** Also removes its assignment to another bridge. */
  delete(name: string): Promise<void>;
  getRetained(name: string): Promise<RetainedRecord | undefined>;
  putRetained(name: string, record: RetainedRecord): Promise<void>;
  /** The removed bridges whose queues an operator has assigned to this one. */
  assignedTo(name: string): Promise<readonly string[]>;
}
