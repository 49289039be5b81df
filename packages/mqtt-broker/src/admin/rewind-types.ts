// The request and the result of `broker.insight.rewindClient()`. All of them are plain JSON.

import type { StartPoint } from '@robustmq/stdx/time-parser';

export interface RewindOptions {
  /** The first message to deliver again. parseTime() of `@robustmq/stdx/time-parser` returns this type. */
  readonly from: StartPoint;
  /** Rewinds only the stream with this name. Required for an offset if the client reads several streams. */
  readonly stream?: string | undefined;
  /** Reports what the rewind would do, and changes nothing. */
  readonly dryRun?: boolean | undefined;
}

/** The part of one stream that one subscription receives again. */
export interface RewoundStream {
  readonly name: string;
  /** The effective start. */
  readonly offset: number;
  /**
   * Why the effective start is later than the requested one: the subscription began later, or retention has deleted the
   * older messages.
   */
  readonly limitedBy: 'subscription' | 'retention' | undefined;
  /**
   * True if the start of the subscription is not recorded, as for those that version 0.2.0 or earlier stored. It is
   * then assumed to be as old as the session.
   */
  readonly isStartAssumed: boolean;
  /** Set if the stream was added or changed after the requested time. Earlier messages may never have been stored. */
  readonly activeSinceMs?: number | undefined;
}

export interface RewoundSubscription {
  readonly topicFilter: string;
  /**
   * Why the subscription is not rewound: it is a shared or a `$replay/` subscription, which has its own cursor; it has
   * QoS 0, so nothing is queued for it; or no stream stores its topics.
   */
  readonly skipped: 'shared' | 'replay' | 'qos0' | 'no-stream' | undefined;
  /** True if the filter also matches topics outside of `streams`. Their messages are not delivered again. */
  readonly isPartial: boolean;
  readonly streams: readonly RewoundStream[];
  readonly messages: number;
  /** The publish time of the first of these messages, in epoch milliseconds. */
  readonly firstMessageMs: number | undefined;
}

export interface RewindReport {
  /** `unchanged`: no subscription has anything to rewind, so the client was not disconnected. */
  readonly outcome: 'rewound' | 'dry-run' | 'unchanged';
  readonly wasConnected: boolean;
  /** The messages from the start on, including those still queued. One that matches several filters counts once. */
  readonly messages: number;
  /** False if counting stopped at its limit. All counts are then lower bounds; the rewind itself has no limit. */
  readonly isCountComplete: boolean;
  /** Matching messages that are not delivered: expired, published at QoS 0, or denied by the current access rules. */
  readonly omitted: { readonly expired: number; readonly qos0: number; readonly denied: number };
  readonly subscriptions: readonly RewoundSubscription[];
}

/** Nothing has changed. */
export interface RewindRefusal {
  readonly outcome: 'refused';
  /**
   *   - `unknown`: this broker has no session of the client. A peer may have it.
   *   - `not-persistent`: the session ends with its connection.
   *   - `bridge`: the session belongs to a bridge.
   *   - `busy`: the session is migrating or its client is connecting. Try again.
   *   - `invalid-start`: the stream is unknown, or the offset is ambiguous or beyond the end of the stream.
   */
  readonly reason: 'unknown' | 'not-persistent' | 'bridge' | 'busy' | 'invalid-start';
  /** A sentence for the operator. */
  readonly message: string;
}

export type RewindResult = RewindReport | RewindRefusal;
