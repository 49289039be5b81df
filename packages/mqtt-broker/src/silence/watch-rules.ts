// The entries of `mqtt.topics.watch`:  <topic filter> [silent=N(s|m|h|d)]
//
// Without `silent`, each topic's limit is learned. Filters must not overlap, except that a plain `#` stands for the
// topics that no other entry matches.

import { parseDuration } from '@robustmq/stdx/duration';
import { isReserved } from '../access/reserved-topics.js';
import { whyInvalid } from '../log/stream-config-parser.js';
import { type EntrySyntax, readEntry, type Warn } from '../protocol/config-entry-parser.js';
import { MqttError } from '../protocol/errors.js';
import { overlaps } from '../protocol/topic-filter.js';
import { TopicTrie } from '../routing/topic-trie.js';
import { DAY, LEARNED } from './topic-history.js';

export interface WatchRule {
  readonly filter: string;
  /** In seconds, or LEARNED. */
  readonly limit: number;
}

const RULES_MAX = 256;
const LIMIT_MAX = 30 * DAY;
const OPTION = /\s+silent=(\S*)$/;

/** Errors: INVALID_OPTION. */
export function resolveWatchRules(entries: readonly string[], warn?: Warn): readonly WatchRule[] {
  const refuse = (why: string) => new MqttError('INVALID_OPTION', why);
  if (entries.length > RULES_MAX) throw refuse(`${entries.length} watch entries: at most ${RULES_MAX} are allowed`);
  const rules: WatchRule[] = [];
  for (const entry of entries) {
    const rule = typeof entry === 'string' ? readEntry(entry, WATCH, warn) : 'a watch entry must be a string';
    if (typeof rule === 'string') throw refuse(rule);
    const other = rules.findIndex((one) => isRest(one) === isRest(rule) && overlaps(one.filter, rule.filter));
    if (other >= 0)
      throw refuse(
        `the watch entries ${JSON.stringify(entries[other])} and ${JSON.stringify(entry)} overlap: a topic can have only one limit. Only a plain "#" may overlap other entries`,
      );
    rules.push(rule);
  }
  return rules;
}

const isRest = ({ filter, limit }: WatchRule): boolean => filter === '#' && limit === LEARNED;

const WATCH: EntrySyntax<WatchRule> = {
  name: 'watch entry',
  parse(tokens) {
    const time = OPTION.exec(tokens.rest)?.[1];
    tokens.rest = tokens.rest.replace(OPTION, '');
    const isQuoted = tokens.isQuoted;
    const filter = tokens.filter();
    // A misspelled option would otherwise become part of a topic that is never published.
    if (!isQuoted && /\s|^silent=/.test(filter))
      return 'the format is "<topic filter> [silent=N(s|m|h|d)]"; write a filter with spaces as #"a b/+"';
    const limit = time === undefined ? LEARNED : (parseDuration(time) ?? 0) / 1000;
    if (time !== undefined && (limit < 1 || limit > LIMIT_MAX))
      return 'silent must be a time from 1s to 30d, such as 10m';
    if (isReserved(filter)) return 'reserved topics are not watched';
    return whyInvalid(filter) ?? { filter, limit: Math.ceil(limit) };
  },
};

/** Returns a topic's limit in seconds, LEARNED, or undefined if the topic is not watched. */
export type LimitLookup = (topicName: string) => number | undefined;

export function limitLookup(rules: readonly WatchRule[]): LimitLookup {
  const trie = new TopicTrie<WatchRule>();
  for (const rule of rules) if (!isRest(rule)) trie.set(rule.filter, rule);
  const hasRest = rules.some(isRest);
  return (topicName) => {
    const found: WatchRule[] = [];
    if (rules.length > Number(hasRest)) trie.collect(topicName, found);
    return found[0]?.limit ?? (hasRest && !topicName.startsWith('$') ? LEARNED : undefined);
  };
}
