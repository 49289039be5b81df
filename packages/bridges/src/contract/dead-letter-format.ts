// Converts between a bridge's message and its dead letter. The broker's protocol/dead-letter-format.ts has the format.

import { deadLetterPrefix, type PublishPacket, splitRejection, withRejection } from '@robustmq/mqtt-broker/client';
import { INBOUND_REASON_PREFIX } from '@robustmq/mqtt-broker/client/internal';
import type { StreamEntry } from './stream-reader-interface.js';

export { deadLetterPrefix, INBOUND_REASON_PREFIX };

/** The broker appends this as the last user property if the bridge requests it. */
const PUBLISHED_AT = 'published-at';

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

export function toDeadLetter(bridge: string, { packet, why, publishedAtMs }: DeadLetter): PublishPacket {
  const userProperties = withRejection(packet.properties?.userProperties ?? [], why, publishedAtMs);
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
  splitRejection(properties?.userProperties ?? []).reason?.startsWith(INBOUND_REASON_PREFIX) === true;

/** Restores the original message from a dead letter, as the local broker would have delivered it. */
export function fromDeadLetter(bridge: string, letter: PublishPacket): Resent {
  const { before, acceptedAt, after: addedByBroker } = splitRejection(letter.properties?.userProperties ?? []);
  const dated = addedByBroker.map(
    ([name, value]) => [name, name === PUBLISHED_AT ? (acceptedAt ?? value) : value] as const,
  );
  return {
    ...letter,
    topicName: letter.topicName.slice(deadLetterPrefix(bridge).length),
    properties: { ...letter.properties, userProperties: [...before, ...dated] },
    refusedAtMs: Number(addedByBroker.find(([name]) => name === PUBLISHED_AT)?.[1]),
  };
}

/** Returns undefined for a message that is not being resent. */
export const refusedAtMsOf = (packet: Resent): number | undefined => packet.refusedAtMs;
