// The entries of `mqtt.topics.watch`:  <topic filter> [silent=N(s|m|h|d) | silent=off]
//
// Without `silent`, each topic's limit is learned. Filters must not overlap, except that a plain `#` stands for the
// topics that no other entry matches, and that `silent=off` excludes topics from other entries.

import { durationAmbiguity, parseDuration } from '@robustmq/stdx/duration';
import { isReserved } from '../../access/reserved-topics.js';
import { type EntrySyntax, readEntry, type Warn } from '../../protocol/config-entry-parser.js';
import { MqttError } from '../../protocol/errors.js';
import { covers, overlaps } from '../../protocol/topic-filter.js';
import { TopicTrie } from '../../sessions/routing/topic-trie.js';
import { whyInvalid } from '../../storage/log/stream-config-parser.js';
import { DAY, LEARNED } from './topic-history.js';

export interface WatchRule {
  readonly filter: string;
  /** In seconds, LEARNED (0) or OFF (negative). */
  readonly limit: number;
}

const OFF = -1;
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
    const other = rules.findIndex((one) => conflicts(one, rule));
    if (other >= 0)
      throw refuse(
        `the watch entries ${JSON.stringify(entries[other])} and ${JSON.stringify(entry)} overlap: a topic can have only one limit. Only a plain "#" and an entry with silent=off may overlap other entries`,
      );
    rules.push(rule);
  }
  return rules;
}

const isRest = ({ filter, limit }: WatchRule): boolean => filter === '#' && limit === LEARNED;

function conflicts(one: WatchRule, other: WatchRule): boolean {
  if (one.limit === OFF || other.limit === OFF) return one.filter === other.filter;
  return isRest(one) === isRest(other) && overlaps(one.filter, other.filter);
}

const WATCH: EntrySyntax<WatchRule> = {
  name: 'watch entry',
  parse(tokens) {
    const time = OPTION.exec(tokens.rest)?.[1];
    tokens.rest = tokens.rest.replace(OPTION, '');
    const isQuoted = tokens.isQuoted;
    if (/^[-!]/.test(tokens.rest)) tokens.suspect('to exclude topics, write "<topic filter> silent=off"');
    const filter = tokens.filter();
    // A misspelled option would otherwise become part of a topic that is never published.
    if (!isQuoted && /\s|^silent=/.test(filter))
      return 'the format is "<topic filter> [silent=N(s|m|h|d)]"; write a filter with spaces as #"a b/+"';
    const limit = time === undefined ? LEARNED : time === 'off' ? OFF : (parseDuration(time) ?? 0) / 1000;
    if (time !== undefined && time !== 'off' && (limit < 1 || limit > LIMIT_MAX))
      return durationAmbiguity(time) ?? 'silent must be off, or a time from 1s to 30d, such as 10m';
    if (isReserved(filter)) return 'reserved topics are not watched';
    return whyInvalid(filter) ?? { filter, limit: Math.ceil(limit) };
  },
};

/** Returns a topic's limit in seconds, LEARNED, or undefined if the topic is not watched. */
export type LimitLookup = (topicName: string) => number | undefined;

export function limitLookup(rules: readonly WatchRule[]): LimitLookup {
  const trie = new TopicTrie<WatchRule>();
  for (const rule of rules) if (!isRest(rule)) trie.set(rule.filter, rule);
  const hasFilters = !rules.every(isRest);
  // Exclusions alone leave all other topics watched.
  const hasRest = rules.some(isRest) || (hasFilters && rules.every(({ limit }) => limit === OFF));
  return (topicName) => {
    const found: WatchRule[] = [];
    if (hasFilters) trie.collect(topicName, found);
    const rule = found.find(({ limit }) => limit !== OFF);
    // An entry that lies entirely within an exclusion is an exception to it.
    if (found.some(({ limit, filter }) => limit === OFF && !(rule && covers(filter, rule.filter)))) return undefined;
    return rule?.limit ?? (hasRest && !topicName.startsWith('$') ? LEARNED : undefined);
  };
}
