// Decides which messages an erasure selects, wherever they are stored or held.

import { acceptedAtOf, bridgedTopicOf, originalTopicOf } from '../../protocol/dead-letter-format.js';
import type { Message } from '../../protocol/message.js';
import { BIRTH_FILTERS, CERTIFICATES } from '../../protocol/sparkplug-topics.js';
import { overlaps, topicMatches } from '../../protocol/topic-filter.js';
import type { ErasurePlan } from './erasure-types.js';

export type SelectedMessage = Pick<Message, 'topicName' | 'publishedAtMs'> & Partial<Pick<Message, 'properties'>>;

/** Where a message is in relation to the fixed end of its shard. `unknown`: it is in memory, without its position. */
export type Position = 'below' | 'above' | 'unknown';

export const DEAD_LETTERS = '$refused/#';

/** Returns the topic of the message that a dead letter holds, or undefined if it is no dead letter. */
const heldTopicOf = (topicName: string): string | undefined => bridgedTopicOf(topicName) ?? originalTopicOf(topicName);

/** Returns the topic without the prefix of a dead letter. */
export const withoutDeadLetterPrefix = (topicName: string): string => heldTopicOf(topicName) ?? topicName;

const mayMatchBirths = (topicFilter: string): boolean =>
  BIRTH_FILTERS.some((births) => overlaps(topicFilter, births) || overlaps(topicFilter, CERTIFICATES + births));

/** Returns filters that cover the topics of all matches, including their copies. */
export const filtersOf = (topicFilter: string): string[] => [
  topicFilter,
  DEAD_LETTERS,
  ...(mayMatchBirths(topicFilter) ? [`${CERTIFICATES}#`] : []),
];

export class MessageSelector {
  readonly filters: readonly string[];
  /** Whether a Sparkplug birth or certificate may match. */
  readonly mayMatchBirths: boolean;
  readonly #plan: ErasurePlan;
  readonly #ends: ReadonlyMap<string, number>;

  constructor(plan: ErasurePlan) {
    const { topicFilter } = plan;
    this.#plan = plan;
    this.#ends = new Map(plan.ends.map(({ shard, end }) => [shard, end]));
    this.mayMatchBirths = mayMatchBirths(topicFilter);
    this.filters = filtersOf(topicFilter);
  }

  /** A shard that the plan lacks had no match. */
  endOf(shard: string): number {
    return this.#ends.get(shard) ?? 0;
  }

  positionOf(shard: string, offset: number): Position {
    return offset < this.endOf(shard) ? 'below' : 'above';
  }

  /** A dead letter and a certificate also match by the topic of the message that they copy. */
  matchesTopic(topicName: string): boolean {
    const held = withoutDeadLetterPrefix(topicName);
    const original = held.startsWith(CERTIFICATES) ? held.slice(CERTIFICATES.length) : held;
    return [topicName, held, original].some((one) => topicMatches(this.#plan.topicFilter, one));
  }

  /** A dead letter has the time of its original, and so is selected even if it was stored after the plan was made. */
  selects(message: SelectedMessage, position: Position): boolean {
    const { topicName } = message;
    if (!this.matchesTopic(topicName)) return false;
    const originalMs =
      heldTopicOf(topicName) === undefined ? undefined : acceptedAtOf(message.properties?.userProperties);
    if (position === 'above' && originalMs === undefined) return false;
    const { afterMs = 0, beforeMs, plannedAtMs } = this.#plan;
    const stampMs = originalMs ?? message.publishedAtMs;
    // What was stored before the plan was made is older than the plan, even if a clock has dated it later.
    const acceptedAtMs = position === 'below' ? Math.min(stampMs, plannedAtMs - 1) : stampMs;
    return acceptedAtMs >= afterMs && acceptedAtMs < beforeMs;
  }
}
