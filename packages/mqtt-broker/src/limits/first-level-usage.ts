// Counts the retained or delayed messages of each first topic level, which usually names a customer. On a broker with
// quotas, the largest level is refused near a limit, so that the rest of that limit remains for the others.

import { endOfLevel } from '../protocol/topic-filter.js';

/** The part of a limit from which the largest level is refused. */
const RESERVED_FROM = 0.9;
/** Only a level with this part of all messages or bytes can be refused, so that few are compared. */
const LARGE_PART = 0.01;

export interface Usage {
  messages: number;
  bytes: number;
}

export interface LevelUsage extends Usage {
  readonly level: string;
}

export interface UsageLimit {
  readonly max: number;
  /** Returns how much of the limit a usage takes. */
  readonly of: (usage: Usage) => number;
}

export class FirstLevelUsage {
  readonly #total: Usage = { messages: 0, bytes: 0 };
  /** Each has at least one message. */
  readonly #levels = new Map<string, LevelUsage>();
  /** The levels that were large when they last grew. */
  readonly #large = new Set<LevelUsage>();

  /** Returns the counters of the topic's level. Pass them to change() at once. */
  levelOf(topicName: string): LevelUsage {
    const level = firstLevel(topicName);
    let usage = this.#levels.get(level);
    if (usage === undefined) {
      usage = { level, messages: 0, bytes: 0 };
      this.#levels.set(level, usage);
    }
    return usage;
  }

  /** Adds the amounts, which may be negative. */
  change(usage: LevelUsage, messages: number, bytes: number): void {
    usage.messages += messages;
    usage.bytes += bytes;
    this.#total.messages += messages;
    this.#total.bytes += bytes;
    if (usage.messages === 0) {
      this.#levels.delete(usage.level);
      this.#large.delete(usage);
    } else if (this.#isLarge(usage)) this.#large.add(usage);
  }

  /** Returns the topic's first level if it is the largest user of a limit that is nearly reached. */
  refusedLevel(topicName: string, limits: readonly UsageLimit[]): string | undefined {
    const near = limits.filter(({ max, of }) => of(this.#total) >= max * RESERVED_FROM);
    const own = near.length === 0 ? undefined : this.#levels.get(firstLevel(topicName));
    if (own === undefined || !this.#isLarge(own)) return undefined;
    for (const usage of this.#large) if (!this.#isLarge(usage)) this.#large.delete(usage);
    const others = [...this.#large];
    return near.some(({ of }) => others.every((other) => of(other) <= of(own))) ? own.level : undefined;
  }

  #isLarge({ messages, bytes }: Usage): boolean {
    return messages >= this.#total.messages * LARGE_PART || bytes >= this.#total.bytes * LARGE_PART;
  }
}

function firstLevel(topicName: string): string {
  return topicName.slice(0, endOfLevel(topicName, 0));
}
