import type { MessageProperties } from '../../protocol/packets.js';
import type { ShareStrategyName } from '../../sessions/routing/share-strategy.js';

/**
 * All options but `concurrency` and `closeTimeoutMs` belong to the queue. One that is omitted keeps the value that the
 * queue has, and `null` resets it to its default.
 */
export interface WorkOptions {
  /** The number of handlers that this worker runs at once. 1 to 65,535. Default 1. */
  readonly concurrency?: number | undefined;
  /** How long closing waits for running handlers. Default: 10,000, or 3,000 when an embedded broker closes. */
  readonly closeTimeoutMs?: number | undefined;
  /** `hash_topic` and `hash_client` handle each topic or publisher in order, one at a time. Default: `shareStrategy`. */
  readonly strategy?: ShareStrategyName | null | undefined;
  /**
   * The number of failed attempts after which a message becomes a dead letter. 1 to 1,000. Default 10. Setting:
   * `queues.NAME.max_deliveries`.
   */
  readonly deliveriesMax?: number | null | undefined;
  /**
   * The delay before the first retry, which doubles up to five times. 10 ms to 1 hour. Default 1,000. Setting:
   * `queues.NAME.retry_delay`.
   */
  readonly retryDelayMs?: number | null | undefined;
  /**
   * A handler that takes longer is aborted, which is a failed attempt. Default: no timeout. Setting:
   * `queues.NAME.ack_timeout`.
   */
  readonly ackTimeoutMs?: number | null | undefined;
  /**
   * The unacknowledged messages of each member of the queue. Default: 16, or `concurrency` if that is more. Setting:
   * `queues.NAME.max_inflight`.
   */
  readonly inflightMax?: number | null | undefined;
}

export interface WorkMessage {
  readonly topicName: string;
  readonly payload: Buffer;
  /** A message that was published at QoS 0 is neither stored nor retried. */
  readonly qos: 0 | 1;
  readonly properties: MessageProperties | undefined;
  /** The publisher's client id; empty for a message of the broker's publish(), and for every job of a server. */
  readonly publisherId: string;
}

export interface WorkContext {
  /** An opaque id that stays the same through retries, restarts and the resending of a dead letter. */
  readonly jobId: string;
  /**
   * The key that publish() was given, or else `jobId`. Runs with the same key are repeats, and may overlap. work() always
   * sets it, so a handler can take a `Required<WorkContext>`.
   */
  readonly idempotencyKey?: string;
  /** 1 plus the number of failed attempts. It starts again when a dead letter is resent. */
  readonly attempt: number;
  /** Aborts when the message has returned to the queue. The handler's result is then ignored. */
  readonly signal: AbortSignal;
}

/** Returning or resolving acknowledges the message. Throwing or rejecting retries it, except with a PermanentJobError. */
export type WorkHandler<Context extends WorkContext = WorkContext> = (
  message: WorkMessage,
  context: Context,
) => unknown;

/** A member of a queue, which keeps the process alive until it is closed. */
export interface QueueWorker extends AsyncDisposable {
  /**
   * Takes no more messages, and waits for the running handlers. After `timeoutMs` (default: `closeTimeoutMs`), it aborts
   * them and returns their messages. The queue remains. Errors: INVALID_ARGUMENT.
   */
  close(options?: { readonly timeoutMs?: number | undefined }): Promise<void>;
}
