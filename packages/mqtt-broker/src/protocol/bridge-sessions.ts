// The sessions of bridges, as a broker shows them to the bridges in its process.

import type { Message } from './message.js';

export interface BridgeSubscription {
  /** As it was subscribed. */
  readonly topicFilter: string;
  /** Without the prefix of a replay. */
  readonly filter: string;
  /** `draining`: it queues no new messages, and some of before are not acknowledged. `drained`: all are. */
  readonly state: 'active' | 'draining' | 'drained';
  readonly replay: BridgeReplay | undefined;
}

interface BridgeReplay {
  readonly shard: number;
  /** The lowest offset that is not acknowledged. */
  readonly cursor: number;
  /** The end of the range, or of the shard. */
  readonly end: number;
  /** Whether it stays in its shard when the streams change. A SUBSCRIBE pins one that an earlier version made. */
  readonly isPinned: boolean;
}

/** The retained message of a topic; one that was removed has an empty payload. */
export type RetainedState = Pick<Message, 'topicName' | 'payload' | 'properties' | 'publisherId' | 'publishedAtMs'>;

export interface BridgeSessions {
  /** When the oldest message was published that the session has not been sent. Errors: StorageError. */
  oldestQueuedMs(clientId: string): Promise<number | undefined>;
  /**
   * The topics of the filter whose retained message was set or recently removed after that time. Each is read when it
   * is asked for; undefined stands for a stretch of work without a result, after which the caller should yield.
   */
  retainedSince(filter: string, sinceMs: number): Iterable<RetainedState | undefined>;
  /** Undefined where this broker does not have the session. Errors: StorageError. */
  subscriptionsOf(clientId: string): Promise<readonly BridgeSubscription[] | undefined>;
  /** The message shard of the stream that has all topics of the filter; undefined where there is none. */
  shardOf(filter: string): number | undefined;
}
