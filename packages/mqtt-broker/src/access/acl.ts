// Authorizes publishes and subscriptions against an ordered list of access rules.
//
//   - The first matching rule decides. If no rule matches, the default applies.
//   - An allow rule that covers a subscription allows all of it, unless an earlier deny rule overlaps it. If only a
//     part is allowed, the subscription is granted and each message is checked by topic. For example, a client that may
//     read `plant/#` and subscribes to `#` receives `plant/#`.
//   - A shared subscription must be allowed in full. Otherwise a message that one member may not read would have to
//     wait for another member.
//   - If there are share rules, they must also allow a shared subscription. They are matched against
//     `<group>/<filter>`.
//   - First-level wildcards do not match topics that start with `$` [MQTT-4.7.2-1], so `allow all #` does not allow
//     them. However, `deny all #` denies them, except for `$SYS`.
//   - An unparsable rule acts as `deny all #` at its position, so that a typo never grants access.
//   - A rule change applies from the next check. Cached verdicts are valid for one generation of the rules.

import { assert } from '@robustmq/stdx/assert';
import type { SubscriptionRequest } from '../protocol/packets.js';
import { covers, overlaps } from '../protocol/topic-filter.js';
import { type AclRule, appliesToUser, type PlainNames, parseConfiguredRule, plainNamesOf } from './acl-rule.js';
import { AclRuleIndex } from './acl-rule-index.js';
import type { AclOptions } from './auth-options.js';
import type { Authorizer, ClientIdentity, Verdict } from './authorizer.js';
import { isAlarm, isOwnState, isReserved } from './reserved-topics.js';
import { whyNoLevel } from './topic-placeholders.js';

/** Maximum cached verdicts per client. Most publishers use few topics; the others cause cache misses. */
const CACHED_VERDICTS_MAX = 64;
/** Verdicts for longer topic names are not cached, to limit the memory used per client. */
const CACHED_NAME_CHARACTERS_MAX = 1024;

/** A rule resolved for one client: its verdict and its topic filter. */
type ClientRule = readonly [Verdict, topicFilter: string];

const SHARE = '$share/';

type Action = 'publish' | 'subscribe';

/** The verdict cache of one client. */
interface VerdictCache {
  /** The rule generation for which the cache is valid. */
  generation: number;
  readonly username: string | undefined;
  readonly names: PlainNames;
  /** Publish verdicts by topic name. */
  readonly verdicts: Map<string, Verdict>;
  /** Whether the client has a subscription that is only partly readable. */
  readsPart: boolean;
}

export class Acl implements Authorizer {
  readonly #default: Required<AclOptions>['default'];
  readonly #grants: 'part' | 'whole';
  #shareRules: Acl | undefined;
  #first: readonly AclRule[];
  #remaining: readonly AclRule[] = [];
  #rules: Readonly<Record<Action, AclRuleIndex>>;
  #count: number;
  #generation = 0;
  readonly #byClient = new WeakMap<ClientIdentity, VerdictCache>();

  /** `first` holds the configured rules, which are evaluated before the rules passed to set(). */
  constructor(
    first: readonly AclRule[],
    { default: byDefault = 'deny-with-rules', subscriptions = 'part', shareRules }: Omit<AclOptions, 'rules' | 'http'>,
  ) {
    this.#shareRules = shareRules && new Acl(shareRules.map(parseConfiguredRule), { default: 'deny' });
    this.#first = first;
    this.#rules = byAction(first);
    this.#count = first.length;
    this.#default = byDefault;
    this.#grants = subscriptions;
  }

  /** Returns a copy with the same configured rules and different stored rules, to preview a change. */
  with(rules: readonly AclRule[]): Acl {
    const other = new Acl(this.#first, { default: this.#default, subscriptions: this.#grants });
    other.#shareRules = this.#shareRules;
    other.set(rules);
    return other;
  }

  /** Returns the current read permissions, which later changes do not affect. */
  snapshot(): Pick<Acl, 'mayRead'> {
    const copy = new Acl([], { default: this.#default });
    copy.#rules = this.#rules;
    copy.#count = this.#count;
    return copy;
  }

  /** Replaces the stored rules, which follow the configured rules. */
  set(rules: readonly AclRule[]): void {
    this.#remaining = rules;
    this.#order();
  }

  /** Replaces the configured rules. */
  setFirst(first: readonly AclRule[]): void {
    this.#first = first;
    this.#order();
  }

  /** All rules in evaluation order. */
  get rules(): readonly AclRule[] {
    return [...this.#first, ...this.#remaining];
  }

  #order(): void {
    const { rules } = this;
    this.#rules = byAction(rules);
    this.#count = rules.length;
    this.#generation++;
  }

  mayPublish(client: ClientIdentity, topicName: string): Verdict {
    const { verdicts } = this.#cacheOf(client);
    const known = verdicts.get(topicName);
    if (known !== undefined) return known;
    const decided = this.#decidingRule(client, 'publish', topicName, concernsName);
    const verdict = decided?.[0] ?? (isOwnState(client.clientId, topicName) ? 'allow' : this.#byDefault);
    if (topicName.length > CACHED_NAME_CHARACTERS_MAX) return verdict;
    if (verdicts.size >= CACHED_VERDICTS_MAX) verdicts.clear();
    verdicts.set(topicName, verdict);
    assert(verdicts.size <= CACHED_VERDICTS_MAX, 'the verdict cache must stay bounded');
    return verdict;
  }

  /** `request` shows whether the subscription is shared. Without `request`, the entire filter must be readable. */
  maySubscribe(
    client: ClientIdentity,
    topicFilter: string,
    request?: Pick<SubscriptionRequest, 'topicFilter'>,
  ): Verdict {
    const verdict = this.#mayReadAll(client, topicFilter);
    if (request?.topicFilter.startsWith(SHARE)) return this.mayShare(client, request.topicFilter) ? verdict : 'deny';
    if (verdict === 'allow' || request === undefined) return verdict;
    if (this.#grants === 'whole' || !hasWildcard(topicFilter) || !this.#mayReadPart(client, topicFilter)) return 'deny';
    this.#cacheOf(client).readsPart = true;
    return 'allow';
  }

  /** Returns false if `topicFilter`, with its prefix, is a shared subscription that the share rules do not allow. */
  mayShare(client: ClientIdentity, topicFilter: string): boolean {
    if (this.#shareRules === undefined || !topicFilter.startsWith(SHARE)) return true;
    return this.#shareRules.maySubscribe(client, topicFilter.slice(SHARE.length)) === 'allow';
  }

  /** Returns up to 64 topics to which the client has tried to publish since the last rule change. */
  publishedBy(client: ClientIdentity): Iterable<string> {
    return this.#byClient.get(client)?.verdicts.keys() ?? [];
  }

  /** Returns whether the client has a partly readable subscription, so that each message must be checked. */
  readsPart(client: ClientIdentity): boolean {
    return this.#byClient.get(client)?.readsPart === true;
  }

  /** Decides whether the client may receive a message on this topic. */
  mayRead(client: ClientIdentity, topicName: string): Verdict {
    return this.#mayReadAll(client, topicName);
  }

  /** Returns the client's rules that may decide about reading a topic of this filter, in order. */
  readRules(client: ClientIdentity, topicFilter: string): readonly ClientRule[] {
    const rules: ClientRule[] = [];
    this.#decidingRule(client, 'subscribe', topicFilter, (filter, verdict) => {
      rules.push([verdict, filter]);
      return false;
    });
    return rules;
  }

  #mayReadAll(client: ClientIdentity, topicFilter: string): Verdict {
    return this.#decidingRule(client, 'subscribe', topicFilter, concernsFilter)?.[0] ?? this.#byDefault;
  }

  #mayReadPart(client: ClientIdentity, topicFilter: string): boolean {
    const decided = this.#decidingRule(client, 'subscribe', topicFilter, concernsPart);
    return (decided?.[0] ?? this.#byDefault) === 'allow';
  }

  /** Returns a human-readable reason for a denial, or undefined if the rules allow the request. */
  whyDenied(client: ClientIdentity, action: 'publish' | 'subscribe', topic: string): string | undefined {
    const verdict = action === 'publish' ? this.mayPublish(client, topic) : this.#mayReadAll(client, topic);
    if (verdict === 'allow') return undefined;
    const concerns = action === 'publish' ? concernsName : concernsFilter;
    const decided = this.#decidingRule(client, action, topic, concerns);
    const cause = decided === undefined ? 'no access rule allows it' : `an access rule denies ${decided[1]}`;
    const name = this.#unusableName(client, action, topic, decided);
    return name === undefined ? cause : `${cause}: ${name}`;
  }

  /** Explains a denial that is caused by a client id or user name that cannot fill a placeholder. */
  #unusableName(client: ClientIdentity, action: Action, topic: string, decided?: ClientRule): string | undefined {
    const { names } = this.#cacheOf(client);
    const literal = { clientid: client.clientId, username: client.username };
    for (const placeholder of ['username', 'clientid'] as const) {
      const name = literal[placeholder];
      if (name === undefined || names[placeholder] !== undefined) continue;
      // The index compares topic levels, but a name that contains a slash spans several levels. So the lookup replaces
      // the name with a single level.
      const indexed = decided === undefined ? topic.replace(name, 'x') : topic;
      const why = this.#rules[action].firstOf(indexed, client, ({ permission, username, topicFilter, filter }) => {
        if (typeof filter === 'string' || !topicFilter.includes(`\${${placeholder}}`)) return undefined;
        if (!appliesToUser(username, client.username)) return undefined;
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

  /** Returns the first rule that applies to the request. */
  #decidingRule(client: ClientIdentity, action: Action, topic: string, concerns: Concerns): ClientRule | undefined {
    // Without rules, do not allocate a cache. An existing one must still learn that the rules have changed.
    if (this.#count === 0 && !this.#byClient.has(client)) return undefined;
    const { names } = this.#cacheOf(client);
    return this.#rules[action].firstOf(topic, client, ({ permission, username, filter }) => {
      if (!appliesToUser(username, client.username)) return undefined;
      const own = typeof filter === 'string' ? filter : filter.for(names);
      return own !== undefined && concerns(own, permission, topic) ? [permission, own] : undefined;
    });
  }

  get #byDefault(): Verdict {
    if (this.#default !== 'deny-with-rules') return this.#default;
    return this.#count > 0 ? 'deny' : 'allow';
  }

  #cacheOf(client: ClientIdentity): VerdictCache {
    const { username } = client;
    const generation = this.#generation;
    const cache = this.#byClient.get(client);
    if (cache === undefined || cache.username !== username) {
      const created = { generation, username, names: plainNamesOf(client), verdicts: new Map(), readsPart: false };
      this.#byClient.set(client, created);
      return created;
    }
    if (cache.generation !== generation) {
      cache.generation = generation;
      cache.readsPart = false; // all of its subscriptions are rechecked
      if (cache.verdicts.size > 0) cache.verdicts.clear();
    }
    return cache;
  }
}

const byAction = (rules: readonly AclRule[]) => ({
  publish: new AclRuleIndex(rules.filter(({ action }) => action !== 'subscribe')),
  subscribe: new AclRuleIndex(rules.filter(({ action }) => action !== 'publish')),
});

/** Tests whether a rule with this filter and verdict applies to a topic name or topic filter. */
type Concerns = (filter: string, verdict: Verdict, topic: string) => boolean;

/** Whether a rule applies to a publish. */
const concernsName: Concerns = (filter, verdict, topicName) =>
  covers(filter, topicName) || (verdict === 'deny' && closesHidden(filter, topicName));

/** Whether a rule applies to a subscription as a whole. A deny rule applies if it overlaps any part. */
const concernsFilter: Concerns = (filter, verdict, topicFilter) =>
  verdict === 'allow'
    ? covers(filter, topicFilter)
    : overlaps(filter, topicFilter) || closesHidden(filter, topicFilter);

/** Whether a rule applies to any part of a subscription. A deny rule applies only if it leaves nothing readable. */
const concernsPart: Concerns = (filter, verdict, topicFilter) =>
  verdict === 'allow'
    ? overlaps(filter, topicFilter)
    : covers(filter, topicFilter) || closesHidden(filter, topicFilter);

const hasWildcard = (topicFilter: string): boolean => /[+#]/.test(topicFilter);

/** Returns whether a deny rule with a first-level wildcard applies to a topic or filter that starts with `$`. */
function closesHidden(filter: string, topic: string): boolean {
  // Alarms reveal topic names and client ids.
  if (!topic.startsWith('$') || (isReserved(topic) && !isAlarm(topic))) return false;
  return (filter.startsWith('+') || filter.startsWith('#')) && overlaps(filter, topic.slice(1));
}
