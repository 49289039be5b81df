// Queries on the live topic tree: the rows of a branch, a single topic, and the publishers.

import type { QoS } from '../protocol/packets.js';
import { topicMatches } from '../protocol/topic-filter.js';
import type { Counting } from './live-topic-counters.js';
import { TopK } from './top-k.js';
import type { TopicCount, TopicTreeNode } from './topic-tree-node.js';

export interface RowsQuery {
  /** Branches whose children are requested. Undefined means the top level. */
  readonly open: readonly (string | undefined)[];
  /** Search words or a topic filter. If set, matching topics are returned instead of the children of branches. */
  readonly matching?: string | undefined;
  readonly sort: 'name' | 'rate';
  /** Maximum rows per branch or search. */
  readonly limit: number;
  /** Maximum rows in total. Earlier branches take priority. */
  readonly limitAll?: number | undefined;
  /** Only rows after this path, when sorted by name. */
  readonly after?: string | undefined;
  /** Only topics that have changed since this round. */
  readonly since?: number | undefined;
  /** Whether to include topic samples (distinct-topic-sketch.ts) for comparison with other brokers. */
  readonly isSampled?: boolean | undefined;
}

const byName = (one: TopicTreeNode, other: TopicTreeNode): number => (one.path < other.path ? -1 : 1);

/** Selects the first rows of a branch or search, in sort order, from topics offered one at a time. */
export class FirstRows {
  /** The number of topics that match the query. */
  total = 0;
  readonly #query: RowsQuery;
  readonly #matches: (path: string) => boolean;
  readonly #found: TopK<TopicTreeNode>;

  constructor({ sinceMs }: Counting, query: RowsQuery, nowMs: number) {
    const rateOf = ({ rate }: TopicTreeNode) => rate.perSecond(nowMs, sinceMs);
    const byRate = (one: TopicTreeNode, other: TopicTreeNode) => rateOf(other) - rateOf(one) || byName(one, other);
    this.#query = query;
    this.#matches = query.matching === undefined ? () => true : matcherOf(query.matching);
    this.#found = new TopK(query.limit, query.sort === 'name' ? byName : byRate);
  }

  offer(node: TopicTreeNode): void {
    const { after, matching } = this.#query;
    if (matching !== undefined && node.own === undefined) return; // a branch, not a topic
    if ((after !== undefined && node.path <= after) || !this.#matches(node.path)) return;
    this.total++;
    this.#found.offer(node);
  }

  /** Returns the selected rows, limited to those changed after `since` if the query sets it. */
  changed(): TopicTreeNode[] {
    const { since = -1 } = this.#query;
    return this.#found.items.filter(({ changed }) => changed > since);
  }
}

export function nodeAt(root: TopicTreeNode, path: string): TopicTreeNode | undefined {
  let node: TopicTreeNode | undefined = root;
  for (const level of path.split('/')) node = node?.children.get(level);
  return node;
}

/** Returns a predicate for topics that match the filter or contain all the search words. */
function matcherOf(matching: string): (path: string) => boolean {
  if (matching === '#') return () => true;
  if (/(^|\/)[+#](\/|$)/.test(matching)) return (path) => topicMatches(matching, path);
  const words = matching.toLowerCase().split(/\s+/).filter(Boolean);
  return (path) => {
    const name = path.toLowerCase();
    return words.every((word) => name.includes(word));
  };
}

interface BusyTopic {
  readonly path: string;
  readonly rate: number;
  readonly qos: QoS;
  /** The payload size of the last message. */
  readonly payloadBytes: number;
}

interface BusyPublisher {
  /** A client id or, if `count` is set, the common prefix of several ids followed by an ellipsis. */
  readonly publisher: string;
  readonly rate: number;
  readonly count?: number;
}

export interface PublishersReport {
  /** The busiest topics, used to look up their subscribers. */
  readonly topics: readonly BusyTopic[];
  /** The busiest publishers, with their rates across all topics. */
  readonly publishers: readonly BusyPublisher[];
  readonly more: { readonly count: number; readonly rate: number };
  /**
   * Rates per publisher in the busiest groups. An undefined publisher represents all those not listed in `publishers`.
   */
  readonly published: readonly {
    readonly group: string;
    readonly publisher: string | undefined;
    readonly rate: number;
  }[];
}

/** Maximum number of publishers, and of groups, in a report. */
const NAMED_MAX = 50;
/** Matches `site07` in `site07-device-12` and `meter` in `meter12`. */
const PREFIX = /^[^-_:./ ]+(?=[-_:./ ])|^\D+(?=\d)/;
const byRate = <Item extends { readonly rate: number }>(one: Item, other: Item): number => other.rate - one.rate;

/** Aggregates publisher rates from topics offered one at a time. */
export class Publishers {
  readonly #counting: Counting;
  readonly #query: FlowQuery;
  readonly #matches: (path: string) => boolean;
  readonly #topics: TopK<BusyTopic>;
  readonly #rates = new Map<string | undefined, number>();
  readonly #groups = new Map<string, { rate: number; readonly publishers: Map<string | undefined, number> }>();

  constructor(counting: Counting, query: FlowQuery) {
    this.#counting = counting;
    this.#query = query;
    this.#matches = matcherOf(query.filter);
    this.#topics = new TopK(query.topicsMax, byRate);
  }

  offer({ path, own, overflow }: TopicTreeNode, nowMs: number): void {
    if (!this.#matches(path)) return;
    if (overflow !== undefined) this.#add(path, overflow, nowMs);
    if (own === undefined) return;
    const rate = this.#add(path, own, nowMs);
    if (rate > 0) this.#topics.offer({ path, rate, qos: own.qos, payloadBytes: own.payloadBytes });
  }

  /** Adds the rates of a topic's publishers and returns their sum. */
  #add(path: string, { publishers }: TopicCount, nowMs: number): number {
    const groupName = this.#query.groupOf(path);
    const group = this.#groups.get(groupName) ?? { rate: 0, publishers: new Map<string | undefined, number>() };
    let all = 0;
    for (const { publisher, rate } of publishers) {
      const one = rate.perSecond(nowMs, this.#counting.sinceMs);
      if (one === 0) continue; // idle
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
    const busiest = new TopK<BusyPublisher>(NAMED_MAX, byRate);
    for (const [publisher, rate] of this.#rates) {
      if (publisher === undefined) continue;
      const count = fleets?.get(publisher);
      busiest.offer({ publisher, rate, ...(count === undefined ? {} : { count }) });
    }
    const publishers = busiest.items;
    const named = publishers.reduce((sum, { count = 1 }) => sum + count, 0);
    const groups = new TopK<{ readonly group: string; readonly rate: number }>(NAMED_MAX, byRate);
    for (const [group, { rate }] of this.#groups) groups.offer({ group, rate });
    return {
      topics: this.#topics.items,
      publishers,
      more: { count: clients - named, rate: Math.max(0, allRate - sumOf(publishers)) },
      published: groups.items.flatMap(({ group, rate }) => this.#publishedTo(group, { rate, publishers })),
    };
  }

  /**
   * Merges slow publishers into fleets. A fleet consists of publishers whose rate is below `rateMax` and whose ids
   * share a prefix. Returns the size of each fleet by name.
   */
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
  /** Maps a topic to its group in the flow diagram. */
  readonly groupOf: (path: string) => string;
  readonly topicsMax: number;
  /** Whether many small publishers are merged by the prefix of their ids. */
  readonly isGrouped?: boolean | undefined;
}
