// Topics that are reserved for the broker. Any other topic that starts with `$` is an ordinary topic, except that
// first-level wildcards do not match it [MQTT-4.7.2-1].

import { birthsOf } from '../protocol/sparkplug-topics.js';

/** Reserved first levels: statistics, prefixes that are stripped from topics and filters, bridge topics and alarms. */
const RESERVED: ReadonlySet<string> = new Set([
  '$SYS',
  '$share',
  '$queue',
  '$exclusive',
  '$replay',
  '$delayed',
  '$bridge',
  '$refused',
  '$silent',
]);

/** Returns whether this is a dead-letter topic, or a filter for such topics. */
export const isRefusedMessage = (topicName: string): boolean => topicName.startsWith('$refused/');

export const ALARMS = '$silent/';

/** Returns whether this is the alarm of a silent topic, or a filter for such alarms. */
export const isAlarm = (topic: string): boolean => topic === '$silent' || topic.startsWith(ALARMS);

/** Returns the births that certificates copy, or the topics that alarms name, for a topic or a filter. */
export const sourcesOf = (topic: string): string[] =>
  topic.startsWith(ALARMS) ? [topic.slice(ALARMS.length)] : birthsOf(topic);

/** The prefix of the clients' presence topics. It is reserved only while presence is on. */
export const PRESENCE = '$presence/';

const DOLLAR = 0x24;

/** Returns whether the topic is reserved, so that clients may not publish to it. */
export function isReserved(topicName: string): boolean {
  if (topicName.charCodeAt(0) !== DOLLAR) return false;
  const end = topicName.indexOf('/');
  return RESERVED.has(end < 0 ? topicName : topicName.slice(0, end));
}

/**
 * Returns whether this is the client's own state topic under `$SYS`. Mosquitto bridges publish their connection state
 * there by default.
 */
export function isOwnState(clientId: string, topicName: string): boolean {
  return topicName.startsWith(STATES) && topicName === stateTopicOf(clientId);
}

export const stateTopicOf = (clientId: string): string => `${STATES}${clientId}/state`;

/** Returns whether the client may not publish to this topic, whatever the access rules say. */
export const isReservedFrom = (clientId: string, topicName: string): boolean =>
  isReserved(topicName) && !isOwnState(clientId, topicName);

/** Returns whether this is a `$SYS` statistics topic, which each broker publishes only to its own clients. */
export function isReading(topicName: string): boolean {
  return topicName.startsWith('$SYS/') && !topicName.startsWith(STATES);
}

const STATES = '$SYS/broker/connection/';
