// A dead letter is the refused message on `$refused/<bridge>/<topic>`, with these user properties after its own:
//
//   accepted-at   when this broker accepted the message, in milliseconds since 1970; left out where it is unknown
//   reason        why it was refused

import type { PublishPacket } from '@robustmq/mqtt-broker/client';
import type { StreamEntry } from './read-stream.js';

const ACCEPTED_AT = 'accepted-at';
const REASON = 'reason';
/** The broker adds it last to what it sends a bridge that asks for it. */
const PUBLISHED_AT = 'published-at';

/** Begins the reason of a message that came from the other side: it is never sent there. */
export const REFUSED_HERE = 'this broker does not take it';

export interface DeadLetter {
  readonly packet: PublishPacket;
  readonly why: string;
  /** NaN where it is unknown. */
  readonly publishedAtMs: number;
}

/** A message that was a dead letter. */
interface Resent extends PublishPacket {
  /** When it became one. */
  readonly refusedAtMs?: number;
}

export const deadLetterPrefix = (bridge: string): string => `$refused/${bridge}/`;

export function toDeadLetter(bridge: string, { packet, why, publishedAtMs }: DeadLetter): PublishPacket {
  const time = Number.isNaN(publishedAtMs) ? [] : [[ACCEPTED_AT, String(publishedAtMs)] as const];
  const userProperties = [...(packet.properties?.userProperties ?? []), ...time, [REASON, why] as const];
  return {
    ...{ ...packet, qos: 1, retain: false, dup: false },
    topicName: `${deadLetterPrefix(bridge)}${packet.topicName}`,
    properties: { ...packet.properties, userProperties },
  };
}

export const isInbound = ({ properties }: Partial<Pick<StreamEntry, 'properties'>>): boolean =>
  properties?.userProperties?.findLast(([name]) => name === REASON)?.[1].startsWith(REFUSED_HERE) === true;

/** The message of a dead letter, as the link of the bridge would have delivered it. */
export function fromDeadLetter(bridge: string, letter: PublishPacket): Resent {
  const all = letter.properties?.userProperties ?? [];
  const reasonAt = all.findLastIndex(([name]) => name === REASON);
  const [before, acceptedAt] = all[reasonAt - 1] ?? [];
  const hasTime = before === ACCEPTED_AT && acceptedAt !== undefined && /^\d{1,15}$/.test(acceptedAt);
  const ofLink = all.slice(reasonAt + 1);
  const dated = ofLink.map(([name, value]) => [name, name === PUBLISHED_AT && hasTime ? acceptedAt : value] as const);
  return {
    ...letter,
    topicName: letter.topicName.slice(deadLetterPrefix(bridge).length),
    properties: { ...letter.properties, userProperties: [...all.slice(0, reasonAt - Number(hasTime)), ...dated] },
    refusedAtMs: Number(ofLink.find(([name]) => name === PUBLISHED_AT)?.[1]),
  };
}

/** Undefined for a message that is not being resent. */
export const refusedAtMsOf = (packet: Resent): number | undefined => packet.refusedAtMs;
