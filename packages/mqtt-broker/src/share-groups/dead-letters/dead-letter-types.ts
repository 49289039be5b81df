import type { MessageProperties } from '../../protocol/packets.js';

/** A job that its queue has given up. */
export interface DeadLetter {
  /** The job's id, which a retry keeps. */
  readonly id: string;
  /** The key that its producer gave it, if any. */
  readonly idempotencyKey?: string;
  readonly topicName: string;
  /** The failed deliveries since the job was published or last retried. */
  readonly attempts: number;
  /** In Unix milliseconds. */
  readonly failedAtMs: number;
  /** Why the last delivery failed. It may contain text from the worker. */
  readonly reason: string;
  readonly payload: Buffer;
  readonly properties: MessageProperties | undefined;
  /** The publisher's client id; empty for a message of publish(). */
  readonly publisherId: string;
  /** In Unix milliseconds; 0 if unknown. */
  readonly publishedAtMs: number;
}

export interface DeadLetterQuery {
  /** Only the jobs whose topic matches. Default: all. */
  readonly topicFilter?: string | undefined;
  /** The `nextCursor` of the previous page. Default: the first page. */
  readonly cursor?: string | undefined;
  /** 1 to 1,000. A page also ends after 8 MiB. Default 100. */
  readonly limit?: number | undefined;
}

export interface DeadLetterPage {
  /** Oldest first. */
  readonly items: readonly DeadLetter[];
  /** The number of matching dead letters on all pages. */
  readonly total: number;
  /** Undefined on the last page. */
  readonly nextCursor: string | undefined;
}

/** Job ids, the jobs whose topic matches a filter, or all dead letters of a queue. */
export type DeadLetterSelection = readonly string[] | { readonly topicFilter: string } | 'all';

export interface DeadLetterResult {
  /** The number of dead letters that were retried or dismissed. */
  readonly count: number;
  /** The number that cannot be retried, because the queue is deleted or its filter does not match their topics. */
  readonly skipped: number;
  /** The given ids that name no dead letter, for example because they were already retried or dismissed. */
  readonly unknownIds: readonly string[];
}
