// The dead letter format of bridges and share groups. The message is published to `$refused/<bridge>/<topic>` or
// `$refused/$share/<group>/<topic>`, with these user properties appended:
//
//   subscription  groups only: `$share/<group>/<filter>`; empty if the message was truncated
//   publisher     groups only: the publisher's client id
//   attempts      groups only: the number of failed deliveries
//   accepted-at   when the local broker accepted the message, in Unix milliseconds. If unknown, it is omitted, or
//                 empty if the publisher's last property has this name
//   reason        why the message was rejected
//   job-id        declared queues only. It follows `reason`, because release 0.5 finds the others by their distance
//                 from that. As the last property, it marks the copy of a dead letter that its queue keeps
//   stored-in     `stream` if the queue has yet to import the dead letter
//
// They are read from the end, so a publisher's own properties cannot pass for them.

import { withoutBridgePath } from './bridge-loop-detection.js';

type UserProperties = readonly (readonly [string, string])[];

const ACCEPTED_AT = 'accepted-at';
const REASON = 'reason';

/**
 * The reason prefix that marks a bridge's inbound dead letters. These are never resent to the remote broker. Do not
 * change the prefix, because it is part of stored messages.
 */
export const INBOUND_REASON_PREFIX = 'this broker does not take it';

/** @internal */
export const deadLetterPrefix = (consumer: string): string => `$refused/${consumer}/`;

/** @internal `acceptedAtMs` is NaN if unknown. */
export function withRejection(properties: UserProperties, reason: string, acceptedAtMs: number): UserProperties {
  const given = withoutBridgePath(properties);
  if (!Number.isNaN(acceptedAtMs)) given.push([ACCEPTED_AT, String(acceptedAtMs)]);
  else if (given.at(-1)?.[0] === ACCEPTED_AT) given.push([ACCEPTED_AT, '']);
  return [...given, [REASON, reason]];
}

/** @internal The inverse of withRejection(). `after` are the properties that were appended on delivery. */
export function splitRejection(all: UserProperties): {
  readonly before: UserProperties;
  readonly acceptedAt: string | undefined;
  readonly reason: string | undefined;
  readonly after: UserProperties;
} {
  const reasonAt = all.findLastIndex(([name]) => name === REASON);
  const [name, time = ''] = all[reasonAt - 1] ?? [];
  const hasTime = name === ACCEPTED_AT && /^\d{0,15}$/.test(time);
  return {
    before: all.slice(0, reasonAt - Number(hasTime)),
    acceptedAt: hasTime && time !== '' ? time : undefined,
    reason: all[reasonAt]?.[1],
    after: all.slice(reasonAt + 1),
  };
}

/** Returns how many of a message's last user properties are the server's, or 0 if it is no dead letter. */
export function rejectionPropertyCount(topic: string, all: UserProperties): number {
  const rejection = topic.startsWith('$refused/') ? splitRejection(all) : undefined;
  if (rejection?.reason === undefined) return 0;
  return Math.min(all.length, all.length - rejection.before.length + (isGroupDeadLetter(topic) ? 3 : 0));
}

/** Returns when the broker accepted the original of a dead letter, in Unix milliseconds, if that is known. */
export function acceptedAtOf(properties: UserProperties = []): number | undefined {
  const { acceptedAt } = splitRejection(properties);
  return acceptedAt === undefined ? undefined : Number(acceptedAt);
}

/** Returns whether a topic or filter lies within the dead letters of share groups. */
export const isGroupDeadLetter = (topic: string): boolean => topic.startsWith('$refused/$share/');

/** Returns whether a bridge has taken the message from its own backlog. */
export const isOutboundDeadLetter = (topic: string, properties: UserProperties): boolean =>
  bridgedTopicOf(topic) !== undefined && splitRejection(properties).reason?.startsWith(INBOUND_REASON_PREFIX) === false;

/** Returns the original topics of the groups' dead letters that a topic or filter matches, or undefined if none. */
export function originalTopicOf(topic: string): string | undefined {
  if (!topic.startsWith('$refused/')) return undefined;
  const match = /^\$refused\/(?:#$|(?:\$share|\+)\/(?:#$|[^/]*\/(.*)))/s.exec(topic);
  return match === null ? undefined : (match[1] ?? '#');
}

/** Like originalTopicOf(), for the dead letters of bridges. */
export function bridgedTopicOf(topic: string): string | undefined {
  if (!topic.startsWith('$refused/') || isGroupDeadLetter(topic)) return undefined;
  const match = /^\$refused\/(?:#$|[^/]*\/(.*))/s.exec(topic);
  return match === null ? undefined : (match[1] ?? '#');
}
