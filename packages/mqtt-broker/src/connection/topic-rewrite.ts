// Rewrites inbound topics, for devices whose topics cannot be reconfigured.
//
//   <publish|subscribe|both> <topic filter> -> <template>
//
//   publish y/+/z/#        -> y/z/${2}
//   both    old/#          -> sites/${username}/${1}
//
// Wildcards are numbered from the left, so `${1}` is the text matched by the first one. A `#` matches zero or more
// levels. ${clientid} and ${username} are the client's id and user name.
//
//   - Only the first rule whose filter covers the client's topic applies (EMQX uses the last), and the result is not
//     rewritten again. A subscription is rewritten only by a filter that covers all of it.
//   - Authorization applies to the result, so that a rewrite cannot bypass the access rules. (EMQX authorizes first.)
//   - Each rule takes time linear in the topic length. There are no regular expressions that could run for long.
//   - A placeholder fills a whole level. A `+` or `#` captured from a subscription stays a wildcard, and nothing else
//     can become one. The request is rejected if a value cannot fill a level, that is, if the client id contains `/`,
//     `+` or `#` or the user name is missing. Otherwise a client could evade a rule through its choice of name.

import { type ClientNames, levelOf } from '../access/topic-placeholders.js';
import { type EntrySyntax, readEntry, type Warn, warnOfShadowed } from '../protocol/config-entry-parser.js';
import { MqttError } from '../protocol/errors.js';
import { covers, parseTopicFilter } from '../protocol/topic-filter.js';
import { capturesOf, fillTemplate, parseTopicTemplate, type TopicTemplate } from '../protocol/topic-template.js';

/** Limits the number of rules, because every message may be tested against each of them. */
const RULES_MAX = 256;
const LIMITS = { bytesMax: 65_535, levelsMax: 65_535 };

const ACTIONS = ['publish', 'subscribe', 'both'] as const;
const CLIENT_NAMES = ['clientid', 'username'] as const;

interface Rule {
  readonly on: (typeof ACTIONS)[number];
  readonly template: TopicTemplate;
}

export class TopicRewrite {
  readonly #publish: readonly Rule[];
  readonly #subscribe: readonly Rule[];

  private constructor(rules: readonly Rule[]) {
    this.#publish = rules.filter(({ on }) => on !== 'subscribe');
    this.#subscribe = rules.filter(({ on }) => on !== 'publish');
  }

  /** Returns undefined if there are no rules. Errors: INVALID_OPTION, with the line and the reason. */
  static of(lines: readonly string[], warn?: Warn): TopicRewrite | undefined {
    if (lines.length === 0) return undefined;
    if (lines.length > RULES_MAX)
      throw new MqttError('INVALID_OPTION', `${lines.length} rewrite rules: at most ${RULES_MAX} are allowed`);
    const rules = lines.map((line) => {
      const rule = readEntry(line, RULE, warn);
      if (typeof rule === 'string') throw new MqttError('INVALID_OPTION', rule);
      return { ...rule, line, filter: rule.template.from };
    });
    const competes = (earlier: Rule, { on }: Rule): boolean => earlier.on === 'both' || earlier.on === on;
    warnOfShadowed(RULE.name, rules, warn, competes);
    return new TopicRewrite(rules);
  }

  /** Returns the effective topic name, or undefined if it must be rejected. */
  topicName(topicName: string, client: ClientNames): string | undefined {
    return rewrite(this.#publish, topicName, client);
  }

  /**
   * Returns the effective filter, preserving prefixes such as `$share/<group>/`, or undefined if it must be rejected.
   */
  topicFilter(topicFilter: string, client: ClientNames): string | undefined {
    const target = parseTopicFilter(topicFilter, LIMITS);
    if (target.kind === 'invalid') return topicFilter; // rejected later with the right reason code
    const rewritten = rewrite(this.#subscribe, target.filter, client);
    return rewritten && topicFilter.slice(0, topicFilter.length - target.filter.length) + rewritten;
  }
}

function rewrite(rules: readonly Rule[], topic: string, client: ClientNames): string | undefined {
  const rule = rules.find(({ template }) => covers(template.from, topic));
  if (rule === undefined) return topic;
  // RULE accepts no other names
  const valueNamed = (name: string) => levelOf(name as (typeof CLIENT_NAMES)[number], client);
  return fillTemplate(rule.template, capturesOf(rule.template.from, topic), valueNamed);
}

const RULE: EntrySyntax<Rule> = {
  name: 'rewrite rule',
  parse(tokens) {
    const [word] = tokens.word(/^(\w+)/) ?? [];
    const on = ACTIONS.find((action) => action === word);
    const from = tokens.filterBeforeArrow();
    if (on === undefined || from === undefined)
      return 'a rule is "publish|subscribe|both <topic filter> -> <template>"';
    const template = parseTopicTemplate(from, tokens.template(), CLIENT_NAMES);
    return typeof template === 'string' ? template : { on, template };
  },
};
