// The user properties and reason codes of a worker's connection (docs/reference/worker-protocol.md).

import type { Properties } from './packets.js';
import { ReasonCode } from './reason-codes.js';

/** A worker sends it in CONNECT, and the broker confirms it in CONNACK. */
export const WORKER_PROPERTY = ['robustmq-worker', '1'] as const;

/** In SUBACK: the number of jobs that the broker lets the worker hold. */
export const MAX_INFLIGHT = 'max-inflight';

/** The last user properties of a job, in this order. A stock client's jobs have at most the first two. */
export const JOB_PROPERTIES = ['job-id', 'attempt', 'ack-timeout-ms'] as const;

export const WORKER_CODES = {
  /** In SUBACK. */
  undeclared: ReasonCode.implementationSpecificError,
  conflict: ReasonCode.topicFilterInvalid,
  /** In PUBACK. */
  retryable: ReasonCode.unspecifiedError,
  permanent: ReasonCode.payloadFormatInvalid,
} as const;

export const userProperty = (properties: Properties | undefined, name: string): string | undefined =>
  properties?.userProperties?.find((property) => property[0] === name)?.[1];

export const hasWorkerProperty = (properties: Properties | undefined): boolean =>
  userProperty(properties, WORKER_PROPERTY[0]) === WORKER_PROPERTY[1];
