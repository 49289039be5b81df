// Finds the Sparkplug births that an erasure must keep. Data names its metrics by the aliases of the last birth before
// it, so it cannot be decoded without that birth or its certificate.
//
// Two passes over the shards need a constant state for each edge node and device, in whatever order they are read:
//   1. Find its first dependent: a message that needs its birth, and that the erasure does not select.
//   2. Find its last birth, and its last certificate, before the first dependent.
// The births and certificates from those on are kept.
//
// A birth that stays must never become the last one, because the next data would then get its names. So if a birth
// precedes the selection, the data that has yet to arrive counts as a dependent.

import { CERTIFICATES } from '../../protocol/sparkplug-topics.js';
import { isBirth } from '../../publishing/publish/sparkplug-birth-certificate.js';
import { withoutDeadLetterPrefix } from './message-selector.js';

/** When and where a message was stored. `shard` is any number that identifies the shard throughout a run. */
export interface Occurrence {
  readonly timeMs: number;
  readonly shard: number;
  readonly offset: number;
}

/** A tuple, because it travels in the cursor. */
export type Dependents = [
  firstMs: number,
  firstShard: number,
  firstOffset: number,
  birthMs: number,
  certificateMs: number,
];

export const DEPENDENTS_LENGTH: Dependents['length'] = 5;

export const SPARKPLUG_FILTERS = ['spBv1.0/#', `${CERTIFICATES}#`] as const;

const DEPENDENT = /^(spBv1\.0\/[^/]+)\/(?:(?:NDATA|NCMD)\/([^/]+)|(DBIRTH|DDATA|DCMD)\/([^/]+)\/([^/]+))$/;

/** Returns the topics of the births that a message needs. A device also needs the templates of its edge node. */
export function birthsNeededBy(topicName: string): string[] {
  const [, group, ownNode, type, node = ownNode, device] = DEPENDENT.exec(withoutDeadLetterPrefix(topicName)) ?? [];
  if (group === undefined) return [];
  const ofNode = `${group}/NBIRTH/${node}`;
  return device === undefined || type === 'DBIRTH' ? [ofNode] : [ofNode, `${group}/DBIRTH/${node}/${device}`];
}

/** Returns the topics of the births that the data after a birth or a certificate needs, and none for another message. */
export function birthsNeededAfter(topicName: string): string[] {
  const birthTopic = birthTopicOf(topicName);
  return isBirth(birthTopic) ? [birthTopic, ...birthsNeededBy(birthTopic)] : [];
}

export class NeededBirths {
  /** By the topic of the birth. */
  readonly topics: Map<string, Dependents>;

  constructor(topics: Iterable<readonly [string, Dependents]>) {
    this.topics = new Map(topics);
  }

  /** The first pass. */
  addDependent(birthTopic: string, { timeMs, shard, offset }: Occurrence): void {
    const known = this.topics.get(birthTopic) ?? [timeMs, shard, offset, 0, 0];
    const [firstMs, firstShard] = known;
    if (shard !== firstShard && timeMs < firstMs) known.splice(0, 3, timeMs, shard, offset);
    this.topics.set(birthTopic, known);
  }

  /** The second pass. Within a shard, the offsets give the order, because the clocks of two brokers may disagree. */
  addBirth(topicName: string, { timeMs, shard, offset }: Occurrence): void {
    const { known, slot } = this.#find(topicName);
    if (known === undefined) return;
    const [firstMs, firstShard, firstOffset] = known;
    if (shard === firstShard ? offset < firstOffset : timeMs <= firstMs && timeMs > known[slot]) known[slot] = timeMs;
  }

  /** Returns whether the message is a birth or a certificate that must be kept. */
  has({ topicName, publishedAtMs }: { readonly topicName: string; readonly publishedAtMs: number }): boolean {
    const { known, slot } = this.#find(topicName);
    return known !== undefined && publishedAtMs >= known[slot];
  }

  #find(topicName: string): { readonly known: Dependents | undefined; readonly slot: 3 | 4 } {
    const birthTopic = birthTopicOf(topicName);
    return {
      known: isBirth(birthTopic) ? this.topics.get(birthTopic) : undefined,
      slot: birthTopic === topicName ? 3 : 4,
    };
  }
}

export const birthTopicOf = (topicName: string): string =>
  topicName.startsWith(CERTIFICATES) ? topicName.slice(CERTIFICATES.length) : topicName;
