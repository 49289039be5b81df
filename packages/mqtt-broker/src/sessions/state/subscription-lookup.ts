// Indexes the subscriptions of one session, of every kind, so that the cost of a message or a filter does not depend on
// their number. A session builds it on first use, and only if it has more than a few subscriptions.

import { TopicTrie } from '../routing/topic-trie.js';
import type { SubscriptionRecord } from './subscription-record.js';

interface Indexed {
  readonly record: SubscriptionRecord;
  readonly target: { readonly filter: string };
}

/**
 * The subscriptions under one key. A Map is keyed by the full filter, including a prefix such as `$share/`. Most keys
 * have one subscription, which needs no Map.
 */
type Bucket<Subscription> = Subscription | Map<string, Subscription>;

interface Buckets<Subscription> {
  get(key: string): Bucket<Subscription> | undefined;
  set(key: string, bucket: Bucket<Subscription>): unknown;
  delete(key: string): unknown;
}

export class SubscriptionLookup<Subscription extends Indexed> {
  /** By the filter without its prefix. */
  readonly #byFilter = new TopicTrie<Bucket<Subscription>>({ findsOverlaps: true });
  /** By the filter that the client sent, for subscriptions whose filter a hook or plug-in has replaced. */
  readonly #byRequestedFilter = new Map<string, Bucket<Subscription>>();
  /** The subscriptions that have inherited queued messages from an ended one, by their full filter. */
  readonly #heirs = new Map<string, Subscription>();
  #size = 0;

  constructor(subscriptions: Iterable<Subscription>) {
    for (const subscription of subscriptions) this.add(subscription);
  }

  /** A subscription that it replaces must be deleted first. */
  add(subscription: Subscription): void {
    const { record, target } = subscription;
    insert(this.#byFilter, target.filter, subscription);
    if (record.requestedFilter !== undefined) insert(this.#byRequestedFilter, record.requestedFilter, subscription);
    if (isHeir(subscription)) this.#heirs.set(record.topicFilter, subscription);
    this.#size++;
  }

  delete({ record: { topicFilter, requestedFilter }, target }: Subscription): void {
    remove(this.#byFilter, target.filter, topicFilter);
    if (requestedFilter !== undefined) remove(this.#byRequestedFilter, requestedFilter, topicFilter);
    this.#heirs.delete(topicFilter);
    this.#size--;
  }

  *matching(topicName: string): Generator<Subscription> {
    const buckets: Bucket<Subscription>[] = [];
    this.#byFilter.collect(topicName, buckets);
    for (const bucket of buckets) yield* valuesOf(bucket);
  }

  /**
   * Returns the subscriptions that may overlap one of the filters. Returns undefined if they are more than `countMax`,
   * or if finding them takes longer than listing all subscriptions.
   */
  overlapping(filters: readonly string[], countMax: number): Set<Subscription> | undefined {
    const found = new Set<Subscription>();
    let stepsLeft = this.#size;
    for (const filter of filters) {
      stepsLeft += 2 * filter.length; // enough steps to walk down the trie to this filter
      for (const bucket of this.#byFilter.overlapping(filter)) {
        for (const subscription of valuesOf(bucket))
          if (found.add(subscription).size > countMax || --stepsLeft < 0) return undefined;
        if (--stepsLeft < 0) return undefined;
      }
    }
    return found;
  }

  requestedAs(filter: string): Iterable<Subscription> {
    return valuesOf(this.#byRequestedFilter.get(filter));
  }

  heirs(): Iterable<Subscription> {
    return this.#heirs.values();
  }
}

/** Whether it has inherited queued messages from a subscription that has ended (inherited-grants.ts). */
export const isHeir = ({ record }: Indexed): boolean =>
  record.earlier?.some(({ filter }) => filter !== undefined) === true;

function valuesOf<Subscription>(bucket: Bucket<Subscription> | undefined): Iterable<Subscription> {
  if (bucket === undefined) return [];
  return bucket instanceof Map ? bucket.values() : [bucket];
}

function insert<Subscription extends Indexed>(buckets: Buckets<Subscription>, key: string, added: Subscription): void {
  const bucket = buckets.get(key);
  if (bucket === undefined) buckets.set(key, added);
  else if (bucket instanceof Map) bucket.set(added.record.topicFilter, added);
  else buckets.set(key, new Map([bucket, added].map((one) => [one.record.topicFilter, one])));
}

function remove<Subscription>(buckets: Buckets<Subscription>, key: string, topicFilter: string): void {
  const bucket = buckets.get(key);
  if (bucket instanceof Map) bucket.delete(topicFilter);
  if (!(bucket instanceof Map) || bucket.size === 0) buckets.delete(key);
}
