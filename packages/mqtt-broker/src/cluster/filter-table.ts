// Finds the other brokers that have subscribers of a topic, by the filters that they have told (filter-announcer.ts). The
// table may have filters that no client has any more, but it never lacks one.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { inPortions } from '@robustmq/stdx/portioned-loop';
import { TopicTrie } from '../routing/topic-trie.js';
import type { PeerBroker } from './peer-broker.js';

/**
 * How messages come to the subscribers of a filter. `kept`: by way of storage, to sessions that outlive their
 * connection and get QoS 1 and 2. `shared`: by way of storage and of the broker that hands out for all groups
 * (group-coordinator.ts), to share groups. `live`: from broker to broker, to all others.
 */
export const FILTER_KINDS = ['live', 'kept', 'shared'] as const;
export type FilterKind = (typeof FILTER_KINDS)[number];

/**
 * A bit for each broker, without a last one: filters of ended brokers are known until other brokers have their
 * sessions, and these may be many where nodes start again and again.
 */
type Wanted = Record<FilterKind, bigint>;

export interface BrokersWanting {
  /** Brokers that get messages of QoS 1 and 2 from the publisher's broker. */
  readonly live: readonly PeerBroker[];
  /** Brokers that get messages of QoS 0. */
  readonly any: readonly PeerBroker[];
  /** Whether a session reads the log for the topic. */
  readonly isKept: boolean;
  /** Whether a share group with members on other brokers wants the topic. */
  readonly isShared: boolean;
}

const ALL = -1n;

export class FilterTable {
  readonly #filters = new TopicTrie<Wanted>();
  readonly #found: Wanted[] = [];
  /** The broker of each bit. */
  readonly #slots: (PeerBroker | undefined)[] = [];
  /** All bits but those of brokers that are off the list. */
  #listed = ALL;

  /** Filters with subscribers elsewhere. */
  get size(): number {
    return this.#filters.size;
  }

  admit(peer: PeerBroker): void {
    assert(!this.#slots.includes(peer), 'a broker is admitted once');
    const free = this.#slots.indexOf(undefined);
    this.#slots[free < 0 ? this.#slots.length : free] = peer;
  }

  add(peer: PeerBroker, kind: FilterKind, filter: string): void {
    const bit = this.#bitOf(peer);
    const wanted = this.#filters.get(filter) ?? { live: 0n, kept: 0n, shared: 0n };
    wanted[kind] |= bit;
    this.#filters.set(filter, wanted);
  }

  remove(peer: PeerBroker, kind: FilterKind, filter: string): void {
    const wanted = this.#filters.get(filter);
    if (wanted === undefined) return;
    wanted[kind] &= ~this.#bitOf(peer);
    this.#deleteUnwanted(filter, wanted);
  }

  /** Called when a broker is off the list: its live filters end. Those for persistent sessions stay until dismiss(). */
  endLive(peer: PeerBroker): void {
    this.#listed &= ~this.#bitOf(peer);
  }

  /**
   * Removes all filters of a broker, while other brokers may tell theirs. The bit of the broker is free for another one
   * when this has resolved: earlier, that broker would get the filters that are left.
   */
  async dismiss(peer: PeerBroker, clock: Clock): Promise<void> {
    const bit = this.#bitOf(peer);
    await inPortions(clock, this.#filters.entries(), ([filter, wanted]) => {
      for (const kind of FILTER_KINDS) wanted[kind] &= ~bit;
      this.#deleteUnwanted(filter, wanted);
    });
    const slot = this.#slots.indexOf(peer);
    assert(slot >= 0, 'a broker is dismissed once');
    this.#slots[slot] = undefined;
    this.#listed |= bit;
  }

  /** The brokers that want the topic; undefined when no other broker does. */
  match(topicName: string): BrokersWanting | undefined {
    assert(this.#found.length === 0, 'one topic is matched at a time');
    this.#filters.collect(topicName, this.#found);
    if (this.#found.length === 0) return undefined;
    let live = 0n;
    let kept = 0n;
    let shared = 0n;
    for (const wanted of this.#found) {
      live |= wanted.live;
      kept |= wanted.kept;
      shared |= wanted.shared;
    }
    this.#found.length = 0;
    assert((live | kept | shared) !== 0n, 'a filter that nobody wants is not in the table');
    live &= this.#listed;
    if ((live | kept | shared) === 0n) return undefined;
    const isShared = shared !== 0n;
    return { live: this.#peersOf(live), any: this.#peersOf(live | kept), isKept: kept !== 0n || isShared, isShared };
  }

  #deleteUnwanted(filter: string, { live, kept, shared }: Wanted): void {
    if (live === 0n && kept === 0n && shared === 0n) this.#filters.delete(filter);
  }

  #bitOf(peer: PeerBroker): bigint {
    const slot = this.#slots.indexOf(peer);
    assert(slot >= 0, 'a broker has a place in the table before its filters come');
    return 1n << BigInt(slot);
  }

  #peersOf(bits: bigint): PeerBroker[] {
    const isWanting = (slot: number) => ((bits >> BigInt(slot)) & 1n) === 1n;
    return this.#slots.filter((peer, slot): peer is PeerBroker => peer !== undefined && isWanting(slot));
  }
}
