// The user properties and reason codes that connect() and the broker exchange (docs/reference/worker-protocol.md).

import type { Properties } from './packets.js';
import { ReasonCode } from './reason-codes.js';

/** A worker sends it in CONNECT, and the broker confirms it in CONNACK. */
export const WORKER_PROPERTY = ['robustmq-worker', '1'] as const;

/** A publisher sends it in CONNECT, to ask for UNSTORED_PROPERTY. */
export const PUBLISHER_PROPERTY = ['robustmq-publisher', '1'] as const;

/**
 * In the broker's DISCONNECT: no message that it has left unanswered was stored or delivered.
 * In a PUBACK with the reason code of a quota: this message was not stored.
 */
export const UNSTORED_PROPERTY = ['unacknowledged', 'not-stored'] as const;

/** The Authentication Method of a worker that renews its password. */
export const RENEWAL_METHOD = 'robustmq-password';
/** In CONNACK and AUTH, with that method: the remaining lifetime of the login. */
export const EXPIRES_IN_MS = 'expires-in-ms';
/** The minimum time between two renewals, because checking a password can be expensive. */
export const RENEWAL_INTERVAL_MS_MIN = 250;

/** In SUBACK: the number of jobs that the broker lets the worker hold. */
export const MAX_INFLIGHT = 'max-inflight';

/** The last user properties of a job, in this order. A stock client's jobs have at most the first two. */
export const JOB_PROPERTIES = ['job-id', 'attempt', 'ack-timeout-ms'] as const;

/** The reason codes that have a special meaning for a worker. */
export const WORKER_CODES = {
  /** In SUBACK: no queue has this name. */
  undeclared: ReasonCode.implementationSpecificError,
  /** In SUBACK: the subscription does not fit the queue, for example its filter. */
  conflict: ReasonCode.topicFilterInvalid,
  /** In PUBACK: the job has failed, and may be tried again. */
  retryable: ReasonCode.unspecifiedError,
  /** In PUBACK: the job has failed, and must not be tried again. */
  permanent: ReasonCode.payloadFormatInvalid,
} as const;

export const userProperty = (properties: Properties | undefined, name: string): string | undefined =>
  properties?.userProperties?.find((property) => property[0] === name)?.[1];

export const hasUserProperty = (
  properties: Properties | undefined,
  [name, value]: readonly [string, string],
): boolean => userProperty(properties, name) === value;
