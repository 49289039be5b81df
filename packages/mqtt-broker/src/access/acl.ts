// Decides by rules who may publish and subscribe where.
//
//   - The first rule that concerns a request decides; where none does, the default.
//   - All of a subscription is allowed by a rule whose filter covers it, unless one before overlaps any of it and denies.
//     Where only a part is allowed, the subscription is granted, and each message is asked for by its topic: whoever
//     may read `plant/#` gets that of `#`. Of a shared subscription all has to be allowed: what one member may not read
//     would wait for another one that may.
//   - Wildcards at the first level do not match topics that begin with `$` [MQTT-4.7.2-1], so `allow all #` does not
//     open them; but `deny all #` closes them, all but `$SYS`.
//   - A rule that cannot be read denies everything in its place, so that a slip of the pen opens nothing.
//   - A change of rules is in force for the next question. What a client was answered before is kept with the
//     generation of the rules, and dropped with it.

import { assert } from '@robustmq/stdx/assert';
import type { SubscriptionRequest } from '../protocol/packets.js';
import { covers, overlaps } from '../protocol/topic-filter.js';
import { type AclRule, type PlainNames, plainNamesOf } from './acl-rule.js';
import type { AclOptions } from './auth-options.js';
import type { Authorizer, ClientIdentity, Verdict } from './authorizer.js';
import { whyNoLevel } from './client-placeholder.js';
import { OrderedRules } from './ordered-rules.js';
import { isOwnState, isReserved } from './reserved-topics.js';

/** Answers kept of one client. A publisher has few topics; one that has more is asked again. */
const ANSWERS_MAX = 64;
/** A longer topic name is asked for again: the answers of a client take a few kilobytes. */
const KEPT_NAME_CHARACTERS_MAX = 1024;

/** A rule for one client: its verdict, and the topics that it is about. */
type ClientRule = readonly [Verdict, topicFilter: string];

type Action = 'publish' | 'subscribe';

/** Answers that were given to one client, kept for its next questions. */
interface KeptAnswers {
  /** The generation of the rules that gave these answers. */
  generation: number;
  readonly username: string | undefined;
  readonly names: PlainNames;
  /** Verdicts for topic names. */
  readonly answers: Map<string, Verdict>;
  /** Whether a subscription was granted of which it may read only a part. */
  readsPart: boolean;
}

export class Acl implements Authorizer {
  readonly #default: Required<AclOptions>['default'];
  readonly #grants: 'part' | 'whole';
  #first: readonly AclRule[];
  #others: readonly AclRule[] = [];
  #rules: Readonly<Record<Action, OrderedRules>>;
  #count: number;
  #generation = 0;
  readonly #byClient = new WeakMap<ClientIdentity, KeptAnswers>();

  /** `first` are the rules of the configuration: they come before those that set() brings. */
  constructor(
    first: readonly AclRule[],
    { default: byDefault = 'deny-with-rules', subscriptions = 'part' }: Pick<AclOptions, 'default' | 'subscriptions'>,
  ) {
    this.#first = first;
    this.#rules = byAction(first);
    this.#count = first.length;
    this.#default = byDefault;
    this.#grants = subscriptions;
  }

  /** Rules of this configuration with others behind it, for people who ask what would change. */
  with(rules: readonly AclRule[]): Acl {
    const other = new Acl(this.#first, { default: this.#default, subscriptions: this.#grants });
    other.set(rules);
    return other;
  }

  /** Replaces the rules behind those of the configuration. */
  set(rules: readonly AclRule[]): void {
    this.#others = rules;
    this.#order();
  }

  /** Replaces the rules of the configuration. */
  setFirst(first: readonly AclRule[]): void {
    this.#first = first;
    this.#order();
  }

  /** All rules, in their order. */
  get rules(): readonly AclRule[] {
    return [...this.#first, ...this.#others];
  }

  #order(): void {
    const { rules } = this;
    this.#rules = byAction(rules);
    this.#count = rules.length;
    this.#generation++;
  }

  mayPublish(client: ClientIdentity, topicName: string): Verdict {
    const { answers } = this.#keptOf(client);
    const known = answers.get(topicName);
    if (known !== undefined) return known;
    const decided = this.#decidingRule(client, 'publish', topicName, concernsName);
    const verdict = decided?.[0] ?? (isOwnState(client.clientId, topicName) ? 'allow' : this.#byDefault);
    if (topicName.length > KEPT_NAME_CHARACTERS_MAX) return verdict;
    if (answers.size >= ANSWERS_MAX) answers.clear();
    answers.set(topicName, verdict);
    assert(answers.size <= ANSWERS_MAX, 'so many answers are kept of a client');
    return verdict;
  }

  /** `request` says whether the filter is shared. Without one the answer is about all of the filter. */
  maySubscribe(
    client: ClientIdentity,
    topicFilter: string,
    request?: Pick<SubscriptionRequest, 'topicFilter'>,
  ): Verdict {
    const verdict = this.#mayReadAll(client, topicFilter);
    if (verdict === 'allow' || request === undefined || request.topicFilter.startsWith('$share/')) return verdict;
    if (this.#grants === 'whole' || !hasWildcard(topicFilter) || !this.#mayReadPart(client, topicFilter)) return 'deny';
    this.#keptOf(client).readsPart = true;
    return 'allow';
  }

  /** Topics to which the client has published, or wanted to, since the rules changed last: 64 at most. */
  publishedBy(client: ClientIdentity): Iterable<string> {
    return this.#byClient.get(client)?.answers.keys() ?? [];
  }

  /** Whether its messages are to be asked for, because it may read only a part of what it subscribes to. */
  readsPart(client: ClientIdentity): boolean {
    return this.#byClient.get(client)?.readsPart === true;
  }

  /** Whether the client may read a message. */
  mayRead(client: ClientIdentity, topicName: string): Verdict {
    return this.#mayReadAll(client, topicName);
  }

  #mayReadAll(client: ClientIdentity, topicFilter: string): Verdict {
    return this.#decidingRule(client, 'subscribe', topicFilter, concernsFilter)?.[0] ?? this.#byDefault;
  }

  #mayReadPart(client: ClientIdentity, topicFilter: string): boolean {
    const decided = this.#decidingRule(client, 'subscribe', topicFilter, concernsPart);
    return (decided?.[0] ?? this.#byDefault) === 'allow';
  }

  /** The reason of a denial by the rules, for people; undefined when the rules allow the request. */
  whyDenied(client: ClientIdentity, action: 'publish' | 'subscribe', topic: string): string | undefined {
    const verdict = action === 'publish' ? this.mayPublish(client, topic) : this.#mayReadAll(client, topic);
    if (verdict === 'allow') return undefined;
    const concerns = action === 'publish' ? concernsName : concernsFilter;
    const decided = this.#decidingRule(client, action, topic, concerns);
    const cause = decided === undefined ? 'no access rule allows it' : `an access rule denies ${decided[1]}`;
    const name = this.#unusableName(client, action, topic, decided);
    return name === undefined ? cause : `${cause}: ${name}`;
  }

  /** Explains a denial that is due to a name of the client that a placeholder cannot stand for. */
  #unusableName(client: ClientIdentity, action: Action, topic: string, decided?: ClientRule): string | undefined {
    const { names } = this.#keptOf(client);
    const literal = { clientid: client.clientId, username: client.username };
    for (const placeholder of ['username', 'clientid'] as const) {
      const name = literal[placeholder];
      if (name === undefined || names[placeholder] !== undefined) continue;
      // The rules are indexed by levels, and a name with a slash spans several.
      const indexed = decided === undefined ? topic.replace(name, 'x') : topic;
      const why = this.#rules[action].firstOf(indexed, client, ({ permission, username, topicFilter, filter }) => {
        if (typeof filter === 'string' || !topicFilter.includes(`\${${placeholder}}`)) return undefined;
        if (username !== undefined && username !== client.username) return undefined;
        const isCause =
          permission === 'allow'
            ? decided === undefined && overlaps(filter.for(literal) ?? '', topic)
            : decided?.[1] === filter.for(names);
        return isCause ? whyNoLevel(placeholder, name, permission) : undefined;
      });
      if (why !== undefined) return why;
    }
    return undefined;
  }

  /** The first rule that concerns the request decides. */
  #decidingRule(client: ClientIdentity, action: Action, topic: string, concerns: Concerns): ClientRule | undefined {
    const { names } = this.#keptOf(client);
    return this.#rules[action].firstOf(topic, client, ({ permission, username, filter }) => {
      if (username !== undefined && username !== client.username) return undefined;
      const own = typeof filter === 'string' ? filter : filter.for(names);
      return own !== undefined && concerns(own, permission, topic) ? [permission, own] : undefined;
    });
  }

  get #byDefault(): Verdict {
    if (this.#default !== 'deny-with-rules') return this.#default;
    return this.#count > 0 ? 'deny' : 'allow';
  }

  #keptOf(client: ClientIdentity): KeptAnswers {
    const { username } = client;
    const generation = this.#generation;
    const kept = this.#byClient.get(client);
    if (kept === undefined || kept.username !== username) {
      const made = { generation, username, names: plainNamesOf(client), answers: new Map(), readsPart: false };
      this.#byClient.set(client, made);
      return made;
    }
    if (kept.generation !== generation) {
      kept.generation = generation;
      kept.readsPart = false; // all of its subscriptions are asked for again
      if (kept.answers.size > 0) kept.answers.clear();
    }
    return kept;
  }
}

const byAction = (rules: readonly AclRule[]) => ({
  publish: new OrderedRules(rules.filter(({ action }) => action !== 'subscribe')),
  subscribe: new OrderedRules(rules.filter(({ action }) => action !== 'publish')),
});

/** Whether a rule with this filter and verdict concerns a topic name, or a topic filter. */
type Concerns = (filter: string, verdict: Verdict, topic: string) => boolean;

/** Whether a rule concerns a publication. */
const concernsName: Concerns = (filter, verdict, topicName) =>
  covers(filter, topicName) || (verdict === 'deny' && closesHidden(filter, topicName));

/** Whether a rule concerns all of a subscription: a rule that denies does where it overlaps any of it. */
const concernsFilter: Concerns = (filter, verdict, topicFilter) =>
  verdict === 'allow'
    ? covers(filter, topicFilter)
    : overlaps(filter, topicFilter) || closesHidden(filter, topicFilter);

/** Whether a rule concerns any part of a subscription: a rule that denies does where it leaves nothing. */
const concernsPart: Concerns = (filter, verdict, topicFilter) =>
  verdict === 'allow'
    ? overlaps(filter, topicFilter)
    : covers(filter, topicFilter) || closesHidden(filter, topicFilter);

const hasWildcard = (topicFilter: string): boolean => /[+#]/.test(topicFilter);

/** Whether a denial with a wildcard at its first level concerns a topic, or a filter, that begins with `$`. */
function closesHidden(filter: string, topic: string): boolean {
  if (!topic.startsWith('$') || isReserved(topic)) return false;
  return (filter.startsWith('+') || filter.startsWith('#')) && overlaps(filter, topic.slice(1));
}
