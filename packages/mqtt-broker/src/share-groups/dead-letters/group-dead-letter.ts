// Converts between a share group's message and its dead letter (protocol/dead-letter-format.ts).

import {
  deadLetterPrefix,
  isGroupDeadLetter,
  splitRejection,
  withRejection,
} from '../../protocol/dead-letter-format.js';
import { MqttError } from '../../protocol/errors.js';
import type { Message } from '../../protocol/message.js';
import { TEXT_BYTES_MAX } from '../../protocol/packet-writer.js';
import { covers, overlaps } from '../../protocol/topic-filter.js';
import { shareName } from '../../sessions/delivery/subscriber-queue.js';
import type { QueueEntry } from '../../sessions/routing/share-group-policy.js';
import type { ResolvedStreamPolicy } from '../../storage/log/stream-config-parser.js';
import type { GroupName } from '../jobs/share-groups.js';

export interface FailedMessage {
  readonly name: GroupName;
  readonly message: Message;
  readonly reason: string;
  readonly attempts: number;
  readonly jobId?: string | undefined;
  /** Whether the job is a retried dead letter, which the new one replaces. */
  readonly isRetried?: boolean;
}

export type DeadLetterMessage = Pick<Message, 'topicName' | 'payload' | 'qos' | 'retain' | 'properties'>;

export const GROUP_DEAD_LETTERS = '$refused/$share/#';

export const DEAD_LETTER_STREAM: ResolvedStreamPolicy = {
  name: 'refused',
  topicFilter: '$refused/#',
  retentionMs: 30 * 86_400_000,
  retentionBytes: 0,
  store: 'strict',
};

/** The length to which the payload and the topic are cut if the dead letter cannot be stored whole. */
const TRUNCATED_LENGTH = 16_384;

const JOB_ID = 'job-id';

export const hasDeliveryLimit = (policies: readonly QueueEntry[]): boolean =>
  policies.some(({ deliveriesMax }) => typeof deliveriesMax === 'number');

/** Adds the default stream if dead letters can occur and no stream stores them. Errors: INVALID_OPTION. */
export function withDeadLetterStream(
  all: readonly ResolvedStreamPolicy[],
  policies: readonly QueueEntry[],
): readonly ResolvedStreamPolicy[] {
  const streams = all.filter((stream) => stream !== DEAD_LETTER_STREAM);
  if (!hasDeliveryLimit(policies) || streams.some((one) => covers(one.topicFilter, GROUP_DEAD_LETTERS))) return streams;
  const { name, topicFilter } = DEAD_LETTER_STREAM;
  const other = streams.find((one) => one.name === name || overlaps(one.topicFilter, topicFilter));
  if (other === undefined) return [...streams, DEAD_LETTER_STREAM];
  throw new MqttError(
    'INVALID_OPTION',
    `a delivery limit needs the stream ${name} (${topicFilter}) for dead letters, which conflicts with the stream ${other.name} (${other.topicFilter}): configure one stream for all of ${GROUP_DEAD_LETTERS}`,
  );
}

export const groupPrefix = ({ group }: GroupName): string => deadLetterPrefix(`$share/${group}`);

/** A dead letter does not expire with its message, because an operator may look for it days later. */
export function toDeadLetter(failed: FailedMessage, { truncates = false } = {}): DeadLetterMessage {
  const { name, message, attempts } = failed;
  const topicName = groupPrefix(name) + message.topicName;
  const subscription = shareName(name);
  const isWhole = !truncates && [topicName, subscription].every((one) => Buffer.byteLength(one) <= TEXT_BYTES_MAX);
  const reason = isWhole ? failed.reason : `${failed.reason}; truncated, because the dead letter is too large`;
  const added = [
    ['subscription', isWhole ? subscription : ''],
    ['publisher', message.publisherId],
    ['attempts', String(attempts)],
  ] as const;
  const acceptedAtMs = Math.floor(message.publishedAtMs) || Number.NaN; // 0 unless it was stored or queued
  const userProperties = withRejection([...(message.properties?.userProperties ?? []), ...added], reason, acceptedAtMs);
  return {
    topicName: isWhole ? topicName : topicName.slice(0, TRUNCATED_LENGTH),
    payload: isWhole ? message.payload : message.payload.subarray(0, TRUNCATED_LENGTH),
    qos: 1,
    retain: false,
    properties: { ...message.properties, userProperties },
  };
}

/** Returns `$share/<group>/<filter>`, or an empty string if the dead letter is truncated. */
export const subscriptionOf = ({ properties }: DeadLetterMessage): string =>
  splitRejection(properties?.userProperties ?? []).before.at(-3)?.[1] ?? '';

/** Returns a queue's dead letter as the stream gets it. `storedIn` tells whether the queue has the original. */
export function withJobId(letter: DeadLetterMessage, jobId: string, storedIn: 'queue' | 'stream'): DeadLetterMessage {
  const added = [[JOB_ID, jobId] as const, ...(storedIn === 'stream' ? [['stored-in', storedIn] as const] : [])];
  const userProperties = [...(letter.properties?.userProperties ?? []), ...added];
  return { ...letter, properties: { ...letter.properties, userProperties } };
}

/** Returns undefined for a dead letter of a group that was no declared queue, or from a release up to 0.7. */
export const jobIdOf = ({ properties }: DeadLetterMessage): string | undefined =>
  splitRejection(properties?.userProperties ?? []).after.find(([name]) => name === JOB_ID)?.[1];

export const isCopy = ({ topicName, properties }: DeadLetterMessage): boolean =>
  isGroupDeadLetter(topicName) && properties?.userProperties?.at(-1)?.[0] === JOB_ID;

/** The inverse of toDeadLetter(). Returns undefined if the dead letter is truncated. */
export function parseDeadLetter({ topicName, payload, properties }: DeadLetterMessage): FailedMessage | undefined {
  const { before, acceptedAt = 0, reason = '' } = splitRejection(properties?.userProperties ?? []);
  const [subscription = '', publisherId = '', attempts] = before.slice(-3).map(([, value]) => value);
  const [, group, filter = ''] = /^\$share\/([^/]+)\/(.*)$/s.exec(subscription) ?? [];
  if (group === undefined) return undefined;
  const name = { group, filter };
  const message: Message = {
    topicName: topicName.slice(groupPrefix(name).length),
    payload,
    qos: 1,
    retain: false,
    properties: { ...properties, userProperties: before.slice(0, -3) },
    publisherId,
    publishedAtMs: Number(acceptedAt),
    expiresAtMs: undefined,
  };
  return { name, message, reason, attempts: Number(attempts) };
}

/** Restores the original message. Returns undefined if the dead letter is truncated or of another subscription. */
export const fromDeadLetter = (name: GroupName, letter: DeadLetterMessage): Message | undefined =>
  subscriptionOf(letter) === shareName(name) ? parseDeadLetter(letter)?.message : undefined;
