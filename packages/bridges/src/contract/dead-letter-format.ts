// The dead letter format: the rejected message is published to `$refused/<bridge>/<topic>`, with these user properties
// appended:
//
//   accepted-at   when the local broker accepted the message, in Unix milliseconds; omitted if unknown
//   reason        why the message was rejected

import type { PublishPacket } from '@robustmq/mqtt-broker/client';
import type { StreamEntry } from './stream-reader-interface.js';

const ACCEPTED_AT = 'accepted-at';
const REASON = 'reason';
/** The broker appends this as the last user property if the bridge requests it. */
const PUBLISHED_AT = 'published-at';

/**
 * The reason prefix that marks inbound dead letters. These are never resent to the remote broker. Do not change the
 * prefix, because it is part of stored messages.
 */
export const INBOUND_REASON_PREFIX = 'this broker does not take it';

export interface DeadLetter {
  readonly packet: PublishPacket;
  readonly why: string;
  /** NaN if unknown. */
  readonly publishedAtMs: number;
}

/** A dead letter that is being resent. */
interface Resent extends PublishPacket {
  /** When the message became a dead letter. */
  readonly refusedAtMs?: number;
}

export const deadLetterPrefix = (bridge: string): string => `$refused/${bridge}/`;

export function toDeadLetter(bridge: string, { packet, why, publishedAtMs }: DeadLetter): PublishPacket {
  const time = Number.isNaN(publishedAtMs) ? [] : [[ACCEPTED_AT, String(publishedAtMs)] as const];
  const userProperties = [...(packet.properties?.userProperties ?? []), ...time, [REASON, why] as const];
  return {
    ...packet,
    qos: 1,
    retain: false,
    dup: false,
    topicName: `${deadLetterPrefix(bridge)}${packet.topicName}`,
    properties: { ...packet.properties, userProperties },
  };
}

export const isInbound = ({ properties }: Partial<Pick<StreamEntry, 'properties'>>): boolean =>
  properties?.userProperties?.findLast(([name]) => name === REASON)?.[1].startsWith(INBOUND_REASON_PREFIX) === true;

/** Restores the original message from a dead letter, as the local broker would have delivered it. */
export function fromDeadLetter(bridge: string, letter: PublishPacket): Resent {
  const all = letter.properties?.userProperties ?? [];
  const reasonAt = all.findLastIndex(([name]) => name === REASON);
  const [before, acceptedAt] = all[reasonAt - 1] ?? [];
  const hasTime = before === ACCEPTED_AT && acceptedAt !== undefined && /^\d{1,15}$/.test(acceptedAt);
  const addedByBroker = all.slice(reasonAt + 1);
  const dated = addedByBroker.map(
    ([name, value]) => [name, name === PUBLISHED_AT && hasTime ? acceptedAt : value] as const,
  );
  return {
    ...letter,
    topicName: letter.topicName.slice(deadLetterPrefix(bridge).length),
    properties: { ...letter.properties, userProperties: [...all.slice(0, reasonAt - Number(hasTime)), ...dated] },
    refusedAtMs: Number(addedByBroker.find(([name]) => name === PUBLISHED_AT)?.[1]),
  };
}

/** Returns undefined for a message that is not being resent. */
export const refusedAtMsOf = (packet: Resent): number | undefined => packet.refusedAtMs;
