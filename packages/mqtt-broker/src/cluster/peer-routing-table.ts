// Routing table that maps a topic to the peers with matching subscribers, based on their announced filters
// (filter-announcer.ts). The table may contain stale filters, but never lacks an active filter.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import { topicMatches } from '../protocol/topic-filter.js';
import { TopicTrie } from '../sessions/routing/topic-trie.js';
import type { PeerConnection } from './peer-connection.js';

/**
 * How messages reach the subscribers of a filter:
 *   - `kept`: through storage, to persistent sessions at QoS 1 and 2.
 *   - `shared`: through storage and the group coordinator (group-coordinator.ts), to share groups.
 *   - `confirmed`: directly from broker to broker, to clean sessions at QoS 1 and 2. A message is acknowledged only
 *     when their broker has confirmed it, or has been evicted.
 *   - `live`: directly too, to all other subscribers. Nobody waits for their broker while it is unreachable.
 */
export const FILTER_KINDS = ['live', 'kept', 'shared', 'confirmed'] as const;
export type FilterKind = (typeof FILTER_KINDS)[number];

export const isDirect = (kind: FilterKind): boolean => kind === 'live' || kind === 'confirmed';

/**
 * Bit sets with one bit per broker. The number of bits is unlimited, because repeated restarts can leave many stopped
 * brokers. Each of them keeps its filters until its sessions are adopted.
 */
type Wanted = Record<FilterKind, bigint>;

export interface SubscribedPeers {
  /** Peers to which the publisher's broker forwards QoS 1 and 2 messages. */
  readonly live: readonly PeerConnection[];
  /** Those of `live` that have a `confirmed` filter. */
  readonly confirming: readonly PeerConnection[];
  /** Peers to which QoS 0 messages are forwarded. */
  readonly any: readonly PeerConnection[];
  /** Peers whose persistent sessions read the topic from the log. */
  readonly kept: readonly PeerConnection[];
  /** Whether a session reads the topic from the log. */
  readonly isStored: boolean;
  /** Whether a share group with remote members subscribes to the topic. */
  readonly isShared: boolean;
}

const ALL = -1n;
const NO_PEERS: readonly PeerConnection[] = [];
export const NO_SUBSCRIBED_PEERS = { live: NO_PEERS, confirming: NO_PEERS, any: NO_PEERS, kept: NO_PEERS };

export class PeerRoutingTable {
  readonly #filters = new TopicTrie<Wanted>();
  readonly #found: Wanted[] = [];
  /** The peer assigned to each bit. */
  readonly #slots: (PeerConnection | undefined)[] = [];
  /** Mask that excludes the brokers that have left the list. */
  #listed = ALL;
  /** The `FilterAnnouncer.version` that this table reflects, for each listed peer that has sent one. */
  readonly versions = new Map<PeerConnection, number>();

  /** The peers that have each feed pattern (feed-patterns.ts). They affect only feed hints. */
  readonly #patterns = new Map<string, Set<PeerConnection>>();

  /** Number of filters with remote subscribers. */
  get size(): number {
    return this.#filters.size;
  }

  admit(peer: PeerConnection): void {
    assert(!this.#slots.includes(peer), 'a peer must be admitted only once');
    const free = this.#slots.indexOf(undefined);
    this.#slots[free < 0 ? this.#slots.length : free] = peer;
  }

  add(peer: PeerConnection, kind: FilterKind, filter: string): void {
    const bit = this.#bitOf(peer);
    const wanted = this.#filters.get(filter) ?? { live: 0n, kept: 0n, shared: 0n, confirmed: 0n };
    wanted[kind] |= bit;
    this.#filters.set(filter, wanted);
    const version = kind === 'kept' ? this.versions.get(peer) : undefined;
    if (version !== undefined) this.versions.set(peer, version + 1);
  }

  remove(peer: PeerConnection, kind: FilterKind, filter: string): void {
    const wanted = this.#filters.get(filter);
    if (wanted === undefined) return;
    wanted[kind] &= ~this.#bitOf(peer);
    this.#deleteUnwanted(filter, wanted);
  }

  setPatterns(peer: PeerConnection, patterns: readonly string[]): void {
    for (const [pattern, peers] of this.#patterns)
      if (peers.delete(peer) && peers.size === 0) this.#patterns.delete(pattern);
    for (const pattern of patterns) this.#patterns.set(pattern, (this.#patterns.get(pattern) ?? new Set()).add(peer));
  }

  /** Returns `kept` and the peers with a matching feed pattern. */
  withPatterns(topicName: string, kept: Iterable<PeerConnection> | undefined): Iterable<PeerConnection> | undefined {
    let readers = kept;
    for (const [pattern, peers] of this.#patterns)
      if (topicMatches(pattern, topicName)) readers = readers ? new Set([...readers, ...peers]) : peers;
    return readers;
  }

  /**
   * Disables the `live` and `confirmed` filters of a broker that has left the list. Its filters for persistent sessions remain until
   * dismiss().
   */
  endLive(peer: PeerConnection): void {
    this.#listed &= ~this.#bitOf(peer);
    this.versions.delete(peer);
    this.setPatterns(peer, []);
  }

  /**
   * Removes all filters of a peer incrementally; other peers may announce filters meanwhile. The peer's bit is freed
   * only at the end, because a new peer would otherwise inherit the remaining filters.
   */
  async dismiss(peer: PeerConnection, clock: Clock): Promise<void> {
    const bit = this.#bitOf(peer);
    await forEachTimeSliced(clock, this.#filters.entries(), ([filter, wanted]) => {
      for (const kind of FILTER_KINDS) wanted[kind] &= ~bit;
      this.#deleteUnwanted(filter, wanted);
    });
    const slot = this.#slots.indexOf(peer);
    assert(slot >= 0, 'a peer must be dismissed only once');
    this.#slots[slot] = undefined;
    this.#listed |= bit;
  }

  /** Returns the peers that subscribe to the topic, or undefined if there are none. */
  match(topicName: string): SubscribedPeers | undefined {
    assert(this.#found.length === 0, 'matching must not be reentrant');
    this.#filters.collect(topicName, this.#found);
    if (this.#found.length === 0) return undefined;
    let live = 0n;
    let kept = 0n;
    let shared = 0n;
    let confirmed = 0n;
    for (const wanted of this.#found) {
      live |= wanted.live | wanted.confirmed;
      confirmed |= wanted.confirmed;
      kept |= wanted.kept;
      shared |= wanted.shared;
    }
    this.#found.length = 0;
    assert((live | kept | shared) !== 0n, 'a filter in the table must have a subscriber');
    live &= this.#listed;
    if ((live | kept | shared) === 0n) return undefined;
    const isShared = shared !== 0n;
    const any = this.#peersOf(live | kept);
    return {
      live: this.#peersOf(live),
      confirming: confirmed === 0n ? NO_PEERS : this.#peersOf(confirmed & live),
      any,
      kept: live === 0n ? any : this.#peersOf(kept),
      isStored: kept !== 0n || isShared,
      isShared,
    };
  }

  #deleteUnwanted(filter: string, { live, kept, shared, confirmed }: Wanted): void {
    if ((live | kept | shared | confirmed) === 0n) this.#filters.delete(filter);
  }

  #bitOf(peer: PeerConnection): bigint {
    const slot = this.#slots.indexOf(peer);
    assert(slot >= 0, 'a peer must be admitted before its filters arrive');
    return 1n << BigInt(slot);
  }

  #peersOf(bits: bigint): PeerConnection[] {
    const isWanting = (slot: number) => ((bits >> BigInt(slot)) & 1n) === 1n;
    return this.#slots.filter((peer, slot): peer is PeerConnection => peer !== undefined && isWanting(slot));
  }
}
