// Parses `$delayed/<seconds>/<topic>`, EMQX's convention for publishing to <topic> after a delay.

import { MqttError } from './errors.js';

const PREFIX = '$delayed/';

export interface DelayedTopic {
  readonly topicName: string;
  readonly delaySeconds: number;
}

/**
 * Returns undefined if the topic has no `$delayed/` prefix, and `invalid` if the rest is malformed or the delay is too
 * long.
 */
export function parseDelayedTopic(topicName: string, delayMaxSeconds: number): DelayedTopic | 'invalid' | undefined {
  if (!topicName.startsWith(PREFIX)) return undefined;
  const end = topicName.indexOf('/', PREFIX.length);
  const seconds = end < 0 ? '' : topicName.slice(PREFIX.length, end);
  const rest = topicName.slice(end + 1);
  if (!/^\d{1,10}$/.test(seconds) || rest === '' || rest.startsWith(PREFIX)) return 'invalid';
  const delaySeconds = Number(seconds);
  return delaySeconds > delayMaxSeconds ? 'invalid' : { topicName: rest, delaySeconds };
}

/** Like parseDelayedTopic(). Errors: TOPIC_NAME_INVALID. */
export function requireDelayedTopic(topicName: string, delayMaxSeconds: number): DelayedTopic | undefined {
  const parsed = parseDelayedTopic(topicName, delayMaxSeconds);
  if (parsed !== 'invalid') return parsed;
  throw new MqttError(
    'TOPIC_NAME_INVALID',
    `${JSON.stringify(topicName)}: a delayed topic must be $delayed/<0 to ${delayMaxSeconds}>/<topic>`,
  );
}
