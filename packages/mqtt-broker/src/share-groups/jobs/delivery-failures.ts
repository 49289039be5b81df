// Decides what becomes of a share group's message after a delivery that was not acknowledged.
//
//   - A rejection counts towards the delivery limit. So does a lost connection, if the message was alone in flight.
//   - One lost connection is usually a deployment. From the second on, the messages are suspects. The oldest is sent
//     alone next, because most workers handle messages in order. The others are sent in smaller batches, until the poison
//     message is alone.
//   - An orderly return is free at first. A worker may also exit cleanly on a poison message, so beyond a limit, it is a
//     failure of the member's oldest message.
//   - A handler of work() always has retries and dead letters, whatever the declaration.

import type { ConnectionLoss, Rejection } from '../../sessions/delivery/delivery-interfaces.js';
import { NEW_QUEUE_DEFAULTS, type ShareGroupPolicy } from '../../sessions/routing/share-group-policy.js';

/** `tooLarge`: no connected member accepts a packet of this size. */
export type Failure = ConnectionLoss | Rejection | { readonly cause: 'abandoned' } | { readonly cause: 'tooLarge' };

export interface DeliveryHistory {
  /** All failed deliveries, and those that count towards the limit. */
  readonly failures: number;
  readonly attempts: number;
  /** All orderly returns, and those in which the message was the member's oldest. */
  readonly returns: number;
  readonly returnsAsOldest: number;
  /** The failures in which the process of a worker of work() ended. */
  readonly crashes: number;
  /** Set for a suspect: the size of the largest batch in which it may be sent. */
  readonly batchMax: number | undefined;
  /** How long it may block a member as a suspect. Absent before its first lost connection, and 0 before its second. */
  readonly isolationMs?: number | undefined;
}

export const NO_FAILURES: DeliveryHistory = {
  failures: 0,
  attempts: 0,
  returns: 0,
  returnsAsOldest: 0,
  crashes: 0,
  batchMax: undefined,
};

type Verdict = { readonly history: DeliveryHistory } & (
  | { readonly next: 'retry'; readonly delayMs: number }
  | { readonly next: 'giveUp' }
);

export type RetryPolicy = Pick<ShareGroupPolicy, 'deliveriesMax' | 'retryDelayMs' | 'ackTimeoutMs'> & {
  readonly isDeclared: boolean;
};

/**
 * How long a suspect keeps other jobs from starting, so that a long or stuck handler cannot stop a queue. It doubles
 * with each crash, until it covers the time that the job takes to crash.
 */
export const ISOLATION = { firstMs: 10_000, msMax: 86_400_000 };
const FREE_RETURNS_MAX = 20;
/** Each round costs a crash, so suspects are divided by more than two. */
const BATCHES_PER_ROUND = 4;
const BACKOFF = { factorMax: 32, msMax: 3_600_000 };
/** The delay with which a declared queue without dead letters keeps a message that is too large. */
const TOO_LARGE_DELAY_MS = 1_000;

export const isOfHandler = (failure: Failure): boolean => 'handler' in failure || failure.cause === 'crashed';

/** Returns how many jobs all workers of work() may run together with this one, including itself (crash-guard.ts). */
export const crashBatchMax = ({ crashes, batchMax }: DeliveryHistory): number =>
  crashes > 0 && batchMax !== undefined ? batchMax : Number.POSITIVE_INFINITY;

function withHandlerDefaults(policy: RetryPolicy): RetryPolicy {
  if (policy.retryDelayMs !== undefined) return policy;
  return { ...policy, ...NEW_QUEUE_DEFAULTS, deliveriesMax: policy.deliveriesMax ?? NEW_QUEUE_DEFAULTS.deliveriesMax };
}

export function judgeFailure(before: DeliveryHistory, failure: Failure, policy: RetryPolicy): Verdict {
  const { deliveriesMax, retryDelayMs, isDeclared } = isOfHandler(failure) ? withHandlerDefaults(policy) : policy;
  const history = withFailure(before, failure, policy.ackTimeoutMs ?? 0);
  if (history.failures === before.failures) return { history, next: 'retry', delayMs: 0 };
  const isExhausted = history.attempts > before.attempts && history.attempts >= (deliveriesMax ?? Infinity);
  const isFinal = failure.cause === 'abandoned' || (failure.cause === 'rejected' && failure.handler === 'permanent');
  if (isExhausted || isFinal) return { history, next: 'giveUp' };
  const mustKeep = failure.cause === 'tooLarge' && isDeclared && deliveriesMax === undefined;
  const firstMs = retryDelayMs ?? (mustKeep ? TOO_LARGE_DELAY_MS : 0);
  if (firstMs === 0 && !('suspects' in failure)) return { history, next: 'giveUp' }; // [MQTT-4.8.2-6]
  return { history, next: 'retry', delayMs: backoffMs(firstMs, history) };
}

export function backoffMs(firstMs: number, { failures }: DeliveryHistory): number {
  return Math.min(firstMs * Math.min(2 ** (failures - 1), BACKOFF.factorMax), BACKOFF.msMax);
}

function withFailure(before: DeliveryHistory, failure: Failure, ackTimeoutMs: number): DeliveryHistory {
  const failed = { ...before, failures: before.failures + 1 };
  const attempted = { ...failed, attempts: before.attempts + 1 };
  if (!('suspects' in failure)) return { ...attempted, batchMax: undefined };
  const { cause, suspects, isOldest } = failure;
  const batchMax = isOldest ? 1 : Math.ceil((suspects - 1) / BATCHES_PER_ROUND);
  if (cause === 'crashed') {
    // Only while a suspect runs are all other jobs known.
    const wasAlone = suspects === 1 && crashBatchMax(before) === 1;
    return { ...(wasAlone ? attempted : failed), crashes: before.crashes + 1, batchMax };
  }
  // A message that hangs its member fails alone only if its isolation outlasts the timeout.
  const leastMs = ISOLATION.firstMs + (cause === 'timeout' && isOldest ? ackTimeoutMs : 0);
  const isolationMs = Math.min(Math.max(2 * (before.isolationMs ?? 0), leastMs), ISOLATION.msMax);
  if (cause !== 'orderly') {
    const isFirst = before.isolationMs === undefined && before.batchMax === undefined;
    return { ...(suspects === 1 ? attempted : failed), ...(isFirst ? { isolationMs: 0 } : { batchMax, isolationMs }) };
  }
  const returns = before.returns + 1;
  const returnsAsOldest = before.returnsAsOldest + (isOldest ? 1 : 0);
  return {
    ...(isOldest && returnsAsOldest > FREE_RETURNS_MAX ? attempted : before),
    returns,
    returnsAsOldest,
    ...(returns >= FREE_RETURNS_MAX && { batchMax, isolationMs }),
  };
}

export function describeFailure(failure: Failure): string {
  switch (failure.cause) {
    case 'timeout':
      return 'the member did not acknowledge the message within ack_timeout';
    case 'disconnected':
      return `the member disconnected without acknowledging the message${failure.text ? `: ${failure.text}` : ''}`;
    case 'crashed':
      return "the worker's process ended while it ran only this job";
    case 'orderly':
      return `members sent DISCONNECT more than ${FREE_RETURNS_MAX} times without acknowledging the message`;
    case 'abandoned':
      return "the member's session ended, and a QoS 2 message cannot be reassigned";
    case 'tooLarge':
      return 'the message exceeds the Maximum Packet Size of the connected members';
    case 'rejected': {
      const { code, text, handler } = failure;
      if (handler !== undefined) return `the handler failed: ${text}`;
      return `the member rejected the message with reason code 0x${code.toString(16).toUpperCase()}${text ? `: ${text}` : ''}`;
    }
  }
}
