// Topics that are rewritten on their way in, for devices that cannot be taught another topic.
//
//   <publish|subscribe|both> <topic filter> -> <template>
//
//   publish y/+/z/#        -> y/z/${2}
//   both    old/#          -> sites/${username}/${1}
//
// The wildcards of the filter are numbered from the left: `${1}` is what the first one stands for, and what a `#`
// stands for may be several levels, or none. ${clientid} and ${username} are what the client is.
//
//   - The first rule whose filter covers what the client wrote decides, and is the only one: a result is not rewritten
//     again. (EMQX lets the last one decide.) A subscription is rewritten only by a filter that covers all of it.
//   - Permission is asked for the result, never for what the client wrote: a rule cannot be a way around the access
//     rules, nor past them. (EMQX asks before.)
//   - Work is linear in the topic for each rule. There is no expression language, so none that can be made to run long.
//   - A placeholder fills a level, so a captured `+` or `#` of a subscription is a wildcard in the result as well, and
//     nothing else becomes one. Where a value does not fit a level (a client id with `/`, `+` or `#`, no user name) the
//     request is refused: to leave the topic as it was would let a client choose whether a rule concerns it.

import { type ClientNames, levelOf } from '../access/client-placeholder.js';
import { type EntrySyntax, readEntry, type Warn, warnOfShadowed } from '../protocol/entry.js';
import { MqttError } from '../protocol/errors.js';
import { covers, parseTopicFilter } from '../protocol/topic-filter.js';
import { capturesOf, fillTemplate, parseTopicTemplate, type TopicTemplate } from '../protocol/topic-template.js';

/** A rule costs every message a look: a table of hundreds belongs into the devices. */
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

  /** Undefined without rules. Errors: INVALID_OPTION, with the line and what is wrong with it. */
  static of(lines: readonly string[], warn?: Warn): TopicRewrite | undefined {
    if (lines.length === 0) return undefined;
    if (lines.length > RULES_MAX)
      throw new MqttError('INVALID_OPTION', `${lines.length} rewrite rules: at most ${RULES_MAX} are legal`);
    const rules = lines.map((line) => {
      const rule = readEntry(line, RULE, warn);
      if (typeof rule === 'string') throw new MqttError('INVALID_OPTION', rule);
      return { ...rule, line, filter: rule.template.from };
    });
    const competes = (earlier: Rule, { on }: Rule): boolean => earlier.on === 'both' || earlier.on === on;
    warnOfShadowed(RULE.name, rules, warn, competes);
    return new TopicRewrite(rules);
  }

  /** The topic name in force; undefined when it is refused. */
  topicName(topicName: string, client: ClientNames): string | undefined {
    return rewrite(this.#publish, topicName, client);
  }

  /** The topic filter in force, its `$share/<group>/` and other prefixes kept; undefined when it is refused. */
  topicFilter(topicFilter: string, client: ClientNames): string | undefined {
    const target = parseTopicFilter(topicFilter, LIMITS);
    if (target.kind === 'invalid') return topicFilter; // refused where it is parsed, with the right code
    const rewritten = rewrite(this.#subscribe, target.filter, client);
    return rewritten && topicFilter.slice(0, topicFilter.length - target.filter.length) + rewritten;
  }
}

function rewrite(rules: readonly Rule[], topic: string, client: ClientNames): string | undefined {
  const rule = rules.find(({ template }) => covers(template.from, topic));
  if (rule === undefined) return topic;
  const valueNamed = (name: string) => levelOf(name as (typeof CLIENT_NAMES)[number], client); // RULE knows no others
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
