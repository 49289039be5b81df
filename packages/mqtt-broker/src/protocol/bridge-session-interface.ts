// The interface through which in-process bridges inspect their sessions on the broker.

import type { Message } from './message.js';

/** Followed by a bridge's name, the key of its QueueRecord (@robustmq/bridges). */
export const BRIDGE_QUEUES_PREFIX = 'mqtt/bridges/queues/';

export interface BridgeSubscription {
  /** The filter exactly as subscribed. */
  readonly topicFilter: string;
  /** The filter without a replay prefix. */
  readonly filter: string;
  /** `draining`: no new messages are queued, but some are still unacknowledged. `drained`: all are acknowledged. */
  readonly state: 'active' | 'draining' | 'drained';
  readonly replay: BridgeReplay | undefined;
  /** For a plain subscription, the offset from which it receives the messages of each shard. May be incomplete. */
  readonly since?: ReadonlyMap<number, number>;
}

export interface BridgeReplay {
  readonly shard: number;
  /** The lowest unacknowledged offset. */
  readonly cursor: number;
  /** The end offset of the replay range or of the shard. */
  readonly end: number;
  /**
   * Whether the replay is pinned, which means that it stays on its shard when the streams change, and has a
   * subscription identifier. A replay created by an earlier version gets both with the next SUBSCRIBE.
   */
  readonly isPinned: boolean;
}

/**
 * The retained message of a topic. The payload is empty if the message was removed. The publisher is then the bridge
 * through which the removal came, or ''.
 */
export type RetainedState = Pick<Message, 'topicName' | 'payload' | 'properties' | 'publisherId' | 'publishedAtMs'>;

/** `tooOld`: the bridge's `max_age` passed. `expired`: the Message Expiry Interval passed inside the bridge. */
export type BridgeDiscard = Parameters<NonNullable<BridgeSessions['onDiscarded']>>[1];

/** A queued message that the bridge has not received yet. */
export interface UnsentMessage {
  readonly topicName: string;
  /** As in the user property `stored-at`. */
  readonly position: string;
  /** Sends the bridge a copy at QoS 0, with this subscription identifier. Returns false if it is withheld. */
  sendCopy(identifier: number): boolean;
}

export interface BridgeSessions {
  /** Returns the publish time of the oldest message not yet sent to the session. Errors: StorageError. */
  oldestQueuedMs(clientId: string): Promise<number | undefined>;
  /**
   * Returns a test of whether any of the messages that are queued now is still unacknowledged. It compares offsets,
   * because timestamps have no order across a boot with a wrong clock. Errors of the test: StorageError.
   */
  markBacklog(clientId: string): () => Promise<boolean>;
  /**
   * Sets whether a graceful shutdown or a migration keeps the session's messages in flight. Otherwise the bridge resumes
   * at its oldest unacknowledged message, and receives the later ones again. Default false, also after a restart.
   */
  keepInflight(clientId: string, options: { readonly isKept: boolean }): void;
  /**
   * Yields the messages that wait behind a full send window, and none if the window has room. `offsets` records the
   * progress, so that the next call continues with the last message that was yielded. Errors: StorageError.
   */
  unsent(clientId: string, offsets: Map<string, number>): AsyncIterable<UnsentMessage>;
  /**
   * Lazily iterates over the matching retained messages that were set, or recently removed, after `sinceMs`. The
   * iterator yields undefined after a stretch of work without a result. The caller should then yield to the event loop.
   */
  retainedSince(filter: string, sinceMs: number): Iterable<RetainedState | undefined>;
  /** Returns undefined if the session is not on this broker. Errors: StorageError. */
  subscriptionsOf(clientId: string): Promise<readonly BridgeSubscription[] | undefined>;
  /** Returns the message shard of the stream that covers the whole filter, if there is one. */
  shardOf(filter: string): number | undefined;
  /** Grows when messages have been erased. What a bridge has noted of stored messages before that may be of erased ones. */
  readonly erasures: number;
  /** Counts the QoS 0 messages that were dropped because the bridge read too slowly, and the retained ones among them. */
  droppedFor?(clientId: string): { readonly messages: number; readonly retained: number } | undefined;
  /** Records messages that a bridge has neither forwarded nor stored as dead letters. */
  onDiscarded?(clientId: string, why: 'tooOld' | 'expired' | 'noDeadLetter' | 'excluded', messages: number): void;
}
