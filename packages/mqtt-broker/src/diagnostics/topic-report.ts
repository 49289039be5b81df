// Answers from the tree of topics: rows of its branches, one topic, and the publishers.

import type { QoS } from '../protocol/packets.js';
import { topicMatches } from '../protocol/topic-filter.js';
import { Foremost } from './foremost.js';
import type { Counting } from './live-topics.js';
import type { TopicCount, TopicNode } from './topic-node.js';

export interface RowsQuery {
  /** Branches whose next level is wanted; undefined is the first level. */
  readonly open: readonly (string | undefined)[];
  /** Words, or a filter: topics that match, in place of the levels of branches. */
  readonly matching?: string | undefined;
  readonly sort: 'name' | 'rate';
  /** Rows of one branch, or of all that match. */
  readonly limit: number;
  /** Rows of all branches together; the first ones come first. */
  readonly limitAll?: number | undefined;
  /** Rows behind this path, where they are sorted by name. */
  readonly after?: string | undefined;
  /** Only topics that have changed since this round. */
  readonly since?: number | undefined;
  /** Whether to tell samples of the topics (topic-sample.ts), for a comparison with those of other brokers. */
  readonly isSampled?: boolean | undefined;
}

const byName = (one: TopicNode, other: TopicNode): number => (one.path < other.path ? -1 : 1);

/** The first rows of one branch, or of a search, in their order. Any number of topics may be offered one by one. */
export class FirstRows {
  /** How many topics fit the question. */
  total = 0;
  readonly #query: RowsQuery;
  readonly #matches: (path: string) => boolean;
  readonly #found: Foremost<TopicNode>;

  constructor({ sinceMs }: Counting, query: RowsQuery, nowMs: number) {
    const rateOf = ({ rate }: TopicNode) => rate.perSecond(nowMs, sinceMs);
    const byRate = (one: TopicNode, other: TopicNode) => rateOf(other) - rateOf(one) || byName(one, other);
    this.#query = query;
    this.#matches = query.matching === undefined ? () => true : matcherOf(query.matching);
    this.#found = new Foremost(query.limit, query.sort === 'name' ? byName : byRate);
  }

  offer(node: TopicNode): void {
    const { after, matching } = this.#query;
    if (matching !== undefined && node.own === undefined) return; // no topic of its own
    if ((after !== undefined && node.path <= after) || !this.#matches(node.path)) return;
    this.total++;
    this.#found.offer(node);
  }

  /** Only rows that have changed, where the question says since when. */
  changed(): TopicNode[] {
    const { since = -1 } = this.#query;
    return this.#found.items.filter(({ changed }) => changed > since);
  }
}

export function nodeAt(root: TopicNode, path: string): TopicNode | undefined {
  let node: TopicNode | undefined = root;
  for (const level of path.split('/')) node = node?.children.get(level);
  return node;
}

/** Finds topics with all of the words in their name, or that match the filter. */
function matcherOf(matching: string): (path: string) => boolean {
  if (matching === '#') return () => true;
  if (/(^|\/)[+#](\/|$)/.test(matching)) return (path) => topicMatches(matching, path);
  const words = matching.toLowerCase().split(/\s+/).filter(Boolean);
  return (path) => {
    const name = path.toLowerCase();
    return words.every((word) => name.includes(word));
  };
}

/** All topics at and below a branch, and branches that stand for topics without a place of their own. */
export function* topicsBelow(branch: TopicNode): Generator<TopicNode> {
  const left = [branch];
  for (let node = left.pop(); node !== undefined; node = left.pop()) {
    if (node.own !== undefined || node.others !== undefined) yield node;
    if (node.children.size > 0) for (const child of node.children.values()) left.push(child);
  }
}

interface BusyTopic {
  readonly path: string;
  readonly rate: number;
  readonly qos: QoS;
  /** The length of its last message. */
  readonly payloadBytes: number;
}

interface BusyPublisher {
  /** A client id, or with `count` the prefix of several, followed by an ellipsis. */
  readonly publisher: string;
  readonly rate: number;
  readonly count?: number;
}

export interface PublishersReport {
  /** The busiest topics, for questions about their receivers. */
  readonly topics: readonly BusyTopic[];
  /** The busiest publishers, with their rates in all topics. */
  readonly publishers: readonly BusyPublisher[];
  readonly more: { readonly count: number; readonly rate: number };
  /** Rates of publishers in the busiest groups; undefined stands for all publishers who are not among the busiest. */
  readonly published: readonly {
    readonly group: string;
    readonly publisher: string | undefined;
    readonly rate: number;
  }[];
}

/** Publishers and groups that a report names. */
const NAMED_MAX = 50;
/** `site07` of `site07-device-12`, and `meter` of `meter12`. */
const PREFIX = /^[^-_:./ ]+(?=[-_:./ ])|^\D+(?=\d)/;
const byRate = <Item extends { readonly rate: number }>(one: Item, other: Item): number => other.rate - one.rate;

/** Gathers who publishes, from topics that are offered one by one. */
export class Publishers {
  readonly #counting: Counting;
  readonly #query: FlowQuery;
  readonly #matches: (path: string) => boolean;
  readonly #topics: Foremost<BusyTopic>;
  readonly #rates = new Map<string | undefined, number>();
  readonly #groups = new Map<string, { rate: number; readonly publishers: Map<string | undefined, number> }>();

  constructor(counting: Counting, query: FlowQuery) {
    this.#counting = counting;
    this.#query = query;
    this.#matches = matcherOf(query.filter);
    this.#topics = new Foremost(query.topicsMax, byRate);
  }

  offer({ path, own, others }: TopicNode, nowMs: number): void {
    if (!this.#matches(path)) return;
    if (others !== undefined) this.#add(path, others, nowMs);
    if (own === undefined) return;
    const rate = this.#add(path, own, nowMs);
    if (rate > 0) this.#topics.offer({ path, rate, qos: own.qos, payloadBytes: own.payloadBytes });
  }

  /** Returns the rate of all publishers. */
  #add(path: string, { publishers }: TopicCount, nowMs: number): number {
    const groupName = this.#query.groupOf(path);
    const group = this.#groups.get(groupName) ?? { rate: 0, publishers: new Map<string | undefined, number>() };
    let all = 0;
    for (const { publisher, rate } of publishers) {
      const one = rate.perSecond(nowMs, this.#counting.sinceMs);
      if (one === 0) continue; // silent
      all += one;
      this.#rates.set(publisher, (this.#rates.get(publisher) ?? 0) + one);
      group.publishers.set(publisher, (group.publishers.get(publisher) ?? 0) + one);
    }
    group.rate += all;
    if (all > 0) this.#groups.set(groupName, group);
    return all;
  }

  report(): PublishersReport {
    const clients = this.#rates.size;
    const allRate = [...this.#rates.values()].reduce((sum, rate) => sum + rate, 0);
    const fleets = this.#query.isGrouped && clients > NAMED_MAX ? this.#mergeFleets(allRate / NAMED_MAX) : undefined;
    const busiest = new Foremost<BusyPublisher>(NAMED_MAX, byRate);
    for (const [publisher, rate] of this.#rates) {
      if (publisher === undefined) continue;
      const count = fleets?.get(publisher);
      busiest.offer({ publisher, rate, ...(count === undefined ? {} : { count }) });
    }
    const publishers = busiest.items;
    const named = publishers.reduce((sum, { count = 1 }) => sum + count, 0);
    const groups = new Foremost<{ readonly group: string; readonly rate: number }>(NAMED_MAX, byRate);
    for (const [group, { rate }] of this.#groups) groups.offer({ group, rate });
    return {
      topics: this.#topics.items,
      publishers,
      more: { count: clients - named, rate: Math.max(0, allRate - sumOf(publishers)) },
      published: groups.items.flatMap(({ group, rate }) => this.#publishedTo(group, { rate, publishers })),
    };
  }

  /** Merges publishers below a rate whose ids have the same prefix. Returns the size of each fleet, by its name. */
  #mergeFleets(rateMax: number): ReadonlyMap<string, number> {
    const members = new Map<string, string[]>();
    for (const [publisher, rate] of this.#rates) {
      const prefix = rate < rateMax ? PREFIX.exec(publisher ?? '')?.[0] : undefined;
      if (publisher === undefined || prefix === undefined) continue;
      const known = members.get(prefix);
      if (known === undefined) members.set(prefix, [publisher]);
      else known.push(publisher);
    }
    const fleets = [...members].filter(([, ids]) => ids.length > 1);
    const fleetOf = new Map<string | undefined, string>();
    for (const [prefix, ids] of fleets) for (const id of ids) fleetOf.set(id, `${prefix}…`);
    for (const rates of [this.#rates, ...Array.from(this.#groups.values(), ({ publishers }) => publishers)])
      for (const [publisher, rate] of [...rates]) {
        const fleet = fleetOf.get(publisher);
        if (fleet === undefined) continue;
        rates.delete(publisher);
        rates.set(fleet, (rates.get(fleet) ?? 0) + rate);
      }
    return new Map(fleets.map(([prefix, ids]) => [`${prefix}…`, ids.length]));
  }

  #publishedTo(
    group: string,
    { rate: all, publishers }: { readonly rate: number; readonly publishers: PublishersReport['publishers'] },
  ): PublishersReport['published'] {
    const rates = this.#groups.get(group)?.publishers;
    const named = publishers.flatMap(({ publisher }) => {
      const rate = rates?.get(publisher);
      return rate === undefined ? [] : [{ group, publisher, rate }];
    });
    if (named.length === rates?.size) return named;
    return [...named, { group, publisher: undefined, rate: Math.max(0, all - sumOf(named)) }];
  }
}

const sumOf = (items: readonly { readonly rate: number }[]): number => items.reduce((sum, { rate }) => sum + rate, 0);

export interface FlowQuery {
  readonly filter: string;
  /** What the topics are gathered to in the picture. */
  readonly groupOf: (path: string) => string;
  readonly topicsMax: number;
  /** Whether many small publishers are merged by the prefix of their ids. */
  readonly isGrouped?: boolean | undefined;
}
