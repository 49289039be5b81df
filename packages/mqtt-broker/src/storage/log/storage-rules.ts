// Storage rules route the messages of some topics to a non-default storage. The syntax is `<storage> <topic filter>`,
// for example `redis telemetry/#`.
//
//   - The first matching rule applies. Use `default` as the storage to define an exception.
//   - The topics of a stream use the stream's `store` option instead.
//   - All rules for a storage share one message shard, so queued messages remain readable when rules change.

import {
  type EntrySyntax,
  quoteTopic,
  readEntry,
  readFilter,
  type Warn,
  warnOfShadowed,
} from '../../protocol/config-entry-parser.js';
import { checkOption, MqttError } from '../../protocol/errors.js';
import { overlaps, parseTopicFilter, topicMatches } from '../../protocol/topic-filter.js';

export interface StorageRule {
  /** The name of an additional storage passed to the broker, or `default`. */
  readonly storage: string;
  readonly topicFilter: string;
}

export const DEFAULT_STORAGE = 'default';
/** A storage name becomes part of shard names, in which the dot is a separator. */
const STORAGE_NAME = /^[A-Za-z0-9_-]{1,32}$/;
/** Bounded because every new topic is compared with each rule. */
const RULES_MAX = 256;
const LIMITS = { bytesMax: 65_535, levelsMax: 65_535 };

/** Errors: INVALID_OPTION. */
export function resolveStorageRules(given: readonly (StorageRule | string)[], warn?: Warn): readonly StorageRule[] {
  if (given.length > RULES_MAX)
    throw new MqttError('INVALID_OPTION', `${given.length} storage rules: at most ${RULES_MAX} are allowed`);
  const entries = given.map((one, i) => {
    if (typeof one !== 'string')
      for (const field of ['storage', 'topicFilter'] as const)
        checkOption.string(`storageRules[${i}].${field}`, one?.[field]);
    const line = typeof one === 'string' ? one : `${one.storage} ${quoteTopic(one.topicFilter)}`;
    const rule = typeof one === 'string' ? readEntry(one, RULE, warn) : checked(one, line, warn);
    if (typeof rule === 'string') throw new MqttError('INVALID_OPTION', rule);
    return { rule, line, filter: rule.topicFilter };
  });
  warnOfShadowed(RULE.name, entries, warn);
  return entries.map(({ rule }) => rule);
}

const RULE: EntrySyntax<StorageRule> = {
  name: 'storage rule',
  parse(tokens) {
    const [storage] = tokens.word(/^(\S+)/) ?? [];
    if (storage === undefined) return 'the format is "<storage> <topic filter>", such as "redis telemetry/#"';
    const rule = { storage, topicFilter: tokens.filter() };
    return whyInvalid(rule) ?? rule;
  },
};

function checked(given: StorageRule, line: string, warn: Warn | undefined): StorageRule | string {
  const rule = {
    ...given,
    topicFilter: readFilter(given.topicFilter, `the storage ${given.storage}: the filter`, warn),
  };
  const why = whyInvalid(rule);
  return why === undefined ? rule : `the storage rule ${JSON.stringify(line)}: ${why}`;
}

function whyInvalid({ storage, topicFilter }: StorageRule): string | undefined {
  if (!STORAGE_NAME.test(storage)) return 'a storage name must be 1 to 32 characters of A-Z a-z 0-9 _ -';
  const target = parseTopicFilter(topicFilter, LIMITS);
  if (target.kind === 'invalid') return target.why;
  return target.kind === 'plain' ? undefined : 'the filter must not have $share/ or another prefix';
}

/** Maps topics to message shards according to the storage rules. */
export class StorageRules {
  readonly #rules: readonly StorageRule[];
  /** The shard of each storage. The rules of a storage without a shard act like `default`. */
  shards: ReadonlyMap<string, number> = new Map();

  constructor(rules: readonly StorageRule[]) {
    this.#rules = rules;
  }

  /** Differs for rules that may route differently. Undefined if there are none. */
  get text(): string | undefined {
    return this.#rules.map(({ storage, topicFilter }) => `${storage} ${topicFilter}`).join('\0') || undefined;
  }

  /** Returns the shards to which rules may route the topics of a filter. */
  overlapping(filter: string): number[] {
    const rules = this.#rules.filter(({ topicFilter }) => overlaps(topicFilter, filter));
    return rules.flatMap(({ storage }) => this.shards.get(storage) ?? []);
  }

  /** Returns the topic's shard, or undefined if the topic uses the hashed shards of the default storage. */
  shardOf(topicName: string): number | undefined {
    const rule = this.#rules.find(({ topicFilter }) => topicMatches(topicFilter, topicName));
    return rule && this.shards.get(rule.storage);
  }
}
