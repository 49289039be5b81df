// The id by which a target recognizes a repeated message.

import { createHash } from 'node:crypto';
import { idempotencyKeyOf, isRefusedMessage } from '@robustmq/mqtt-broker/client/internal';
import { formerIdOf, refusedAtMsOf } from '../contract/dead-letter-format.js';
import type { Origin } from '../contract/message-origin.js';
import type { SourceMessage } from './local-broker-reader.js';

/**
 * A producer may store a keyed message twice, so its id follows from its content. Dead letters are the exception: each
 * reports a failure of its own, and a target may remember its rejection of one that is resent.
 *
 * Another site may store a message twice as well, so a trusted origin comes next. That id also covers the topic and the
 * payload, so a copied or forged origin cannot make a different message count as a repeat.
 *
 * Other ids derive from the log position, because packet ids change after a restart. A QoS 0 message outside a stream
 * has no position, and is sent in only one session. Its `sequence` there tells it from an equal one of the same
 * millisecond.
 */
export function messageIdOf(
  { message, publishedAtMs, position }: Pick<SourceMessage, 'message' | 'publishedAtMs' | 'position'>,
  clusterId: string,
  sequence = 0,
  origin?: Origin,
): string {
  const { topicName, payload, properties } = message;
  const formerId = formerIdOf(message);
  if (formerId !== undefined) return formerId;
  const key = idempotencyKeyOf(properties);
  const isDeadLetter = refusedAtMsOf(message) !== undefined || isRefusedMessage(topicName);
  if (key !== undefined && !isDeadLetter) return digestOf(JSON.stringify([clusterId, topicName, key]), payload);
  if (origin?.isUnique && !isDeadLetter) return digestOf(JSON.stringify([origin.text, topicName]), payload);
  if (position !== undefined) return `${clusterId}-${position}-${publishedAtMs.toString(36)}`;
  return digestOf(`${clusterId} ${publishedAtMs} ${message.qos === 0 ? `${sequence} ` : ''}${topicName}\0`, payload);
}

const digestOf = (prefix: string, payload: Buffer): string =>
  createHash('sha256').update(prefix).update(payload).digest('hex').slice(0, 32);
