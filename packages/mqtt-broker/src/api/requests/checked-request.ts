// Validates the arguments of request().

import { isReserved } from '../../access/reserved-topics.js';
import { type ApplicationMessage, checkedMessage, shown, whyInvalidName } from '../../protocol/application-message.js';
import { parseDelayedTopic } from '../../protocol/delayed-topic.js';
import { check, MqttError } from '../../protocol/errors.js';
import type { TopicLimits } from '../../protocol/topic-filter.js';
import type { LocalMessage } from '../../sessions/delivery/in-process-message-types.js';
import type { RequestOptions } from './request-types.js';

const TIMEOUT_MS = { default: 30_000, low: 1, high: 86_400_000 };

interface CheckedRequest {
  readonly message: LocalMessage;
  readonly responseTopic: string;
  readonly timeoutMs: number;
}

/** Returns a copy of the message. Errors: INVALID_ARGUMENT, INVALID_OPTION, TOPIC_NAME_INVALID, PACKET_TOO_LARGE. */
export function checkedRequest(
  given: ApplicationMessage,
  options: RequestOptions,
  { limits, ownLevel }: { readonly limits: TopicLimits; readonly ownLevel: string },
): CheckedRequest {
  const message = checkedMessage(given, limits, 'request()');
  const conflict = conflictIn(message);
  if (conflict !== undefined)
    throw new MqttError('INVALID_OPTION', `request() to ${shown(message.topicName)}: ${conflict}`);
  check.known('request()', check.object('options', options), ['timeoutMs', 'replyTo']);
  const timeoutMs = check.integer('timeoutMs', options.timeoutMs ?? TIMEOUT_MS.default, TIMEOUT_MS);
  const replyTo = check.nonEmptyString('replyTo', options.replyTo ?? 'replies');
  const responseTopic = replyTo + ownLevel;
  const why = whyNoResponseTopic(responseTopic, limits);
  if (why === undefined) return { message, responseTopic, timeoutMs };
  throw new MqttError('TOPIC_NAME_INVALID', `replyTo is ${shown(replyTo)}, which cannot begin a topic: ${why}`);
}

/** A prefix such as `$delayed/` or `$share/` would turn the reply or its subscription into something else. */
export const whyNoResponseTopic = (topicName: string, limits: TopicLimits): string | undefined =>
  whyInvalidName(topicName, limits) ?? (isReserved(topicName) ? 'its first level is reserved' : undefined);

function conflictIn({
  topicName,
  qos,
  retain,
  properties = {},
  messageExpiryInterval,
}: LocalMessage): string | undefined {
  if (qos === 2) return 'a request has QoS 0 or 1';
  if (retain) return 'a retained request would run again for each new subscriber: remove retain';
  if (parseDelayedTopic(topicName, 0) !== undefined) return 'a delayed request could run after its timeout';
  if (properties.responseTopic !== undefined) return 'remove properties.responseTopic, and use the option replyTo';
  if (properties.correlationData !== undefined) return 'remove properties.correlationData, which request() sets';
  if ((messageExpiryInterval ?? Reflect.get(properties, 'messageExpiryInterval')) !== undefined)
    return 'remove messageExpiryInterval, and use the option timeoutMs';
  return undefined;
}
