// The interface of a sink: a target that is not an MQTT broker, such as PostgreSQL, Kafka or a webhook. The bridge
// reads messages from the local broker, passes them to the sink in batches, and acknowledges them once they are
// written.

import type { Properties } from '@robustmq/mqtt-broker/client';
import type { TransferAllowance } from '@robustmq/stdx/internal/transfer-time';
import type { Reason } from './reason.js';
import type { ReadStream, ReplayPosition } from './stream-reader-interface.js';

/** The forms of a payload, or of one decoded metric. A getter throws if the payload does not have that form. */
export interface Content {
  readonly bytes: Buffer;
  readonly text: string;
  /** The result of JSON.parse(), which rounds long numbers. */
  readonly json: unknown;
  /** Returns the JSON text of the part that `find` selects, with all digits of its numbers; undefined if it is missing. */
  exactTextAt(find: (json: unknown) => unknown): string | undefined;
}

export interface Metric extends Content {
  /** Its position in the message, before any condition. */
  readonly index: number;
}

export interface SinkMessage {
  /** Stays the same when this bridge or a trusted site resends the message, or its producer does so with a key. */
  readonly id: string;
  /** The filter of the subscription that delivered the message. */
  readonly filter: string;
  /** The destination topic, after routing. */
  readonly topic: string;
  /** The original topic. */
  readonly source: string;
  /** The values of the route's wildcards, from left to right; undefined for a `#` that matches no level. */
  readonly wildcards: readonly (string | undefined)[];
  readonly payload: Buffer;
  readonly retain: boolean;
  /** The MQTT properties set by the publisher, such as content type and user properties. */
  readonly properties: Properties;
  /** When the local broker accepted the message, in Unix milliseconds. Checkpoints and ages use only this time. */
  readonly publishedAtMs: number;
  /** When another site first accepted it, by that site's clock. Set only for a trusted origin; see timeOf(). */
  readonly originAtMs?: number | undefined;
  /** The offset in the stream; undefined if the topic is not in a stream. */
  readonly offset: number | undefined;
  /** The shard to which `offset` refers. Each stream has its own shard. */
  readonly shard?: number | undefined;
  /** When the message was appended to the stream. Set only for a resent dead letter. */
  readonly storedAtMs?: number | undefined;
  /** Whether the message may have been sent to the target before. */
  readonly isRepeated?: boolean;
  /** The metrics to write instead of the payload; see Sink.takesMetrics. */
  readonly metrics?: readonly Metric[] | undefined;
  /**
   * Why the bridge has refused the payload. Only a sink with checkpoints gets such a message. It must reject it as
   * invalid, so that no checkpoint passes it before it is a dead letter.
   */
  readonly refusal?: Reason | undefined;
}

/** The time that a target gets with a message, in ISO 8601. */
export const timeOf = ({ publishedAtMs, originAtMs = publishedAtMs }: SinkMessage): string =>
  new Date(originAtMs).toISOString();

export interface SinkWork {
  readonly signal: AbortSignal;
  /** Whether large messages get extra time. The sink reports their timeouts and arrivals to it. */
  readonly allowance: TransferAllowance;
  /**
   * Stores rejected messages as dead letters. The map has the rejection reason for each batch index. A sink with
   * checkpoints must call this before it commits a checkpoint. If the call throws, the batch fails and no message
   * counts as rejected. `deferredCount` is the number of other messages in the batch that the target has not accepted.
   */
  readonly storeRejected: (refused: ReadonlyMap<number, Reason>, deferredCount?: number) => Promise<void>;
  /**
   * A sink with checkpoints must ask this after storeRejected(). If it returns false, the checkpoint would pass held
   * messages: the sink must roll back, and gets the batch again later.
   */
  readonly mayCommit?: () => boolean;
  /** Counts accepted messages that were skipped, because the target already has them. */
  readonly onDuplicates?: (messages: number) => void;
}

/** A temporary failure: the target has neither accepted nor rejected the message. */
export interface Deferral extends Reason {
  /** The minimum delay before the next attempt, in milliseconds. */
  readonly afterMs?: number | undefined;
  /**
   * Whether the message itself may be the cause. Such a message is rejected if it keeps failing while a later message
   * on the same topic succeeds.
   */
  readonly isSuspect?: boolean;
  /**
   * A cause that changes how much is sent:
   *
   *   - `timeout`: the link or the target may be overloaded.
   *   - `throttled`: the target limits the request rate. `afterMs` applies to all messages, and the sink keeps none.
   *   - `inconclusive`: only a batch with more messages can show whether this one is at fault.
   */
  readonly cause?: 'timeout' | 'throttled' | 'inconclusive' | undefined;
  /** Whether the sink keeps the message in a request that it repeats unchanged, however small the next batch is. */
  readonly isBuffered?: boolean;
  /** Whether a large message has timed out without its extra time, which counts against no message. */
  readonly isCutShort?: boolean;
  /** Whether the sink was bisecting the batch, which takes fewer requests for a smaller one. */
  readonly isBisecting?: boolean;
}

/** Deferrals by batch index. */
export type Deferrals = ReadonlyMap<number, Deferral>;

export interface Sink {
  /** The maximum number of messages per batch. */
  readonly batchMax: number;
  /**
   * The maximum number of batches in flight. If it is set, concurrent batches never share a topic, and a deferred
   * message delays only its own topic. Otherwise one batch is sent at a time, and order is preserved across all topics.
   */
  readonly concurrency?: number | undefined;
  /** The maximum number of unacknowledged messages. If all of them are deferred, nothing else is sent. */
  readonly window?: number | undefined;
  /**
   * Whether a resent dead letter has the id of its message. A crash can store a dead letter twice, or beside its row.
   * Other targets get a new id, because they may remember their rejection of the old one.
   */
  readonly keepsIds?: boolean;
  /** Whether a decoded message has `metrics`. Otherwise its payload is their JSON array. */
  readonly takesMetrics?: boolean;
  /** Whether a graceful restart must remember what the target has accepted behind an unacknowledged message. */
  readonly keepsAcknowledgements?: boolean;
  /**
   * Connects without writing, and returns the findings. If a sink lacks this method, it connects on the first write().
   */
  check?(): Promise<string[]>;
  /**
   * If present, this is called instead of check() at the start of a session. A sink needs it if its check() fails on
   * problems that affect only some messages.
   */
  connect?(): Promise<void>;
  /**
   * Resolves when each message is stored, rejected or deferred.
   *
   *   - Deferred messages are passed again later, as the same objects.
   *   - If a sink defers a message, it must also defer the later messages of the batch that must not overtake it.
   *   - An exception ends the session, and the next session resends the whole batch. If the exception is a BridgeError
   *     with `afterMs`, the next session starts after that delay.
   */
  // biome-ignore lint/suspicious/noConfusingVoidType: a sink that never defers need not return anything
  write(batch: readonly SinkMessage[], work: SinkWork): Promise<Deferrals | void>;
  /**
   * Returns the offset of the first message that the target does not have. The bridge reads the stream of `filter` from
   * there, which gives exactly-once delivery. Only a sink that commits checkpoints atomically with its writes has this
   * method. For `since`, see QueuedFilter.
   */
  resumeOffset?(
    filter: string,
    read?: ReadStream,
    since?: number,
    replay?: ReplayPosition,
  ): Promise<number | undefined>;
  /**
   * Moves the checkpoints past messages that the bridge has skipped. The target has all earlier messages. A sink with
   * checkpoints needs this, because each session would otherwise read everything since the last row.
   */
  pass?(skipped: readonly SinkMessage[], signal: AbortSignal): Promise<void>;
  /** Drops deferred messages that will not be passed again. A sink needs this if it buffers them. */
  forget?(messages: readonly SinkMessage[]): void;
  /** Called periodically while there is nothing to write. An exception ends the session. */
  probe?(signal: AbortSignal): Promise<void>;
  close(): Promise<void>;
}
