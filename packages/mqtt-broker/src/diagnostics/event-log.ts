// A bounded log of client and message events, used to find out why a message did not arrive. New events evict the
// oldest.
//
//   - All kinds share the capacity. The kind that uses the most is evicted first, so a flood of one kind cannot hide
//     the others.
//   - Events with the same client, topic and reason within ten seconds are merged and counted, so a repeat costs only a
//     lookup.

import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { NonDecreasingClock } from '@robustmq/stdx/non-decreasing-clock';
import { topicMatches } from '../protocol/topic-filter.js';
import { PacketTraces } from './packet-traces.js';
import { TopK } from './top-k.js';

type ConnectionEventKind = 'connected' | 'left' | 'closed' | 'taken over' | 'refused';
export type EventKind = ConnectionEventKind | 'dropped' | 'limit' | 'silent' | 'rewound';

/** Limits for all kinds combined. */
const EVENTS_MAX = 20_000;
const BYTES_MAX = 6 * MiB;
const MERGE_WINDOW_MS = 10_000;
/** Memory overhead of an event, excluding its strings. */
const EVENT_BYTES = 200;
/** Longer strings are truncated. Client ids and topics can have 65,535 bytes. */
const TEXT_LENGTH_MAX = 1024;

export interface EventFields {
  readonly client?: string | undefined;
  readonly user?: string | undefined;
  readonly address?: string | undefined;
  readonly topic?: string | undefined;
  /** The client's request (`publish`, `subscribe`), if the reason does not name it. */
  readonly action?: string | undefined;
  /** Why a CONNECT was refused, as a RefusalCause. */
  readonly refusalCause?: string | undefined;
  /** The quota whose limit was reached. */
  readonly quota?: string | undefined;
  /** If this is a function, it is called only for the first of several merged events. */
  readonly reason: string | (() => string);
  /** The reason with the text of a worker or a plug-in, which may quote the payload. Only for those who may read it. */
  readonly unredacted?: string | undefined;
}

export interface BrokerEvent extends EventFields {
  /** Sequence number, increasing with each event of this broker. */
  readonly number: number;
  readonly kind: EventKind;
  readonly reason: string;
  /** Times of the first and last occurrence, in epoch milliseconds. */
  readonly atMs: number;
  readonly lastMs: number;
  readonly count: number;
}

/**
 * An event whose times are relative to the start of the log. This keeps them small, and V8 stores small integers
 * without a heap allocation.
 */
type MutableEvent = { -readonly [Field in keyof BrokerEvent]: BrokerEvent[Field] };

interface Ring {
  /** Oldest first, starting at `head`. The slots of evicted events are cleared. */
  events: (MutableEvent | undefined)[];
  head: number;
  bytes: number;
  /** The latest `lastMs` of any evicted event. */
  discardedMs: number;
  /**
   * The latest event of each client. It saves building a merge key in two busy cases: a flood, which repeats the same
   * event, and a reconnect storm, which has one event per client.
   */
  readonly latest: Map<string | undefined, MutableEvent>;
  /** Events that were followed by a different event of the same client, indexed by `keyOf()`. */
  readonly earlier: Map<string, MutableEvent>;
}

export interface EventQuery {
  readonly client?: string | undefined;
  readonly topic?: string | undefined;
  readonly kind?: EventKind | undefined;
  readonly limit: number;
  /** Only events that were last seen before this time. */
  readonly beforeMs?: number | undefined;
  /** Only events that were last seen at or after this time. */
  readonly sinceMs?: number | undefined;
}

/** The events of one broker. */
export class EventLog {
  /** Each event is also added to the traces that match it. */
  readonly traces: PacketTraces;
  readonly #time: NonDecreasingClock;
  readonly #rings = new Map<EventKind, Ring>();
  readonly #startMs: number;
  #number = 0;
  #count = 0;
  #bytes = 0;

  constructor(clock: Clock, traces = new PacketTraces(clock)) {
    this.#time = new NonDecreasingClock(clock);
    this.#startMs = this.#time.now();
    this.traces = traces;
  }

  add(kind: EventKind, fields: EventFields, count = 1): void {
    if (this.traces.isOn) this.#trace(kind, fields);
    const ring = this.#ringOf(kind);
    const nowMs = Math.round(this.#time.now() - this.#startMs);
    const client = truncate(fields.client);
    const latest = ring.latest.get(client);
    const known = latest === undefined || isAlike(latest, fields) ? latest : replaceLatest(ring, latest, fields);
    if (known !== undefined && nowMs >= known.atMs && nowMs - known.atMs < MERGE_WINDOW_MS) {
      known.count += count;
      known.lastMs = nowMs;
      return;
    }
    const event: MutableEvent = {
      kind,
      client,
      user: truncate(fields.user),
      address: fields.address,
      topic: truncate(fields.topic),
      action: fields.action,
      refusalCause: fields.refusalCause,
      reason: truncate(textOf(fields.reason)) ?? '',
      number: ++this.#number,
      atMs: nowMs,
      lastMs: nowMs,
      count,
    };
    if (fields.quota !== undefined) event.quota = fields.quota;
    if (fields.unredacted !== undefined) event.unredacted = truncate(fields.unredacted);
    const bytes = bytesOf(event);
    ring.events.push(event);
    ring.bytes += bytes;
    this.#bytes += bytes;
    this.#count++;
    ring.latest.set(client, event);
    while (this.#count > EVENTS_MAX || this.#bytes > BYTES_MAX) this.#evictOldest(this.#largest(ring));
  }

  /**
   * Returns the time since which the log is complete, for this kind or for all kinds. That is the time of the last
   * evicted event, or the start time if none was evicted.
   */
  completeSinceMs(kind?: EventKind): number {
    const discarded = Array.from(this.#rings, ([one, ring]) => ((kind ?? one) === one ? ring.discardedMs : 0));
    return this.#originMs() + Math.max(0, ...discarded);
  }

  #largest(first: Ring): Ring {
    let largest = first;
    for (const ring of this.#rings.values()) if (ring.bytes > largest.bytes) largest = ring;
    return largest;
  }

  #trace(kind: EventKind, { client = '', user, address = '', topic, action, reason, unredacted }: EventFields): void {
    const host = address.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1');
    const say = () => [kind, action, unredacted ?? textOf(reason)].filter(Boolean).join(': ');
    this.traces.note({ clientId: client, username: user, peer: { address: host } }, { way: 'broker', topic, say });
  }

  /** Returns the matching events, newest first. */
  find({ client, topic, kind, limit, beforeMs = Number.POSITIVE_INFINITY, sinceMs = 0 }: EventQuery): BrokerEvent[] {
    const found = new TopK<BrokerEvent>(limit, newestFirst);
    const originMs = this.#originMs();
    for (const [one, ring] of this.#rings) {
      if (kind !== undefined && one !== kind) continue;
      for (const event of ring.events.slice(ring.head).reverse()) {
        assert(event, 'only slots before the head are cleared');
        const matches = (client === undefined || event.client === client) && matchesTopic(event, topic);
        const lastMs = originMs + event.lastMs;
        if (matches && lastMs < beforeMs && lastMs >= sinceMs) found.offer(event);
      }
    }
    return found.items.map((event) => ({ ...event, lastMs: originMs + event.lastMs, atMs: originMs + event.atMs }));
  }

  /** Returns the start of the log by the current wall clock. */
  #originMs(): number {
    return this.#startMs - this.#time.behindMs();
  }

  #ringOf(kind: EventKind): Ring {
    let ring = this.#rings.get(kind);
    if (ring === undefined) {
      ring = { events: [], head: 0, bytes: 0, discardedMs: 0, latest: new Map(), earlier: new Map() };
      this.#rings.set(kind, ring);
    }
    return ring;
  }

  #evictOldest(ring: Ring): void {
    const oldest = ring.events[ring.head];
    assert(oldest, 'a full ring must have an event');
    ring.events[ring.head++] = undefined;
    ring.bytes -= bytesOf(oldest);
    ring.discardedMs = Math.max(ring.discardedMs, oldest.lastMs);
    this.#bytes -= bytesOf(oldest);
    this.#count--;
    const key = ring.earlier.size === 0 ? '' : keyOf(oldest);
    if (ring.earlier.get(key) === oldest) ring.earlier.delete(key);
    if (ring.latest.get(oldest.client) === oldest) ring.latest.delete(oldest.client);
    if (2 * ring.head < ring.events.length) return;
    ring.events = ring.events.slice(ring.head); // compact occasionally, in bulk
    ring.head = 0;
  }
}

const newestFirst = (one: BrokerEvent, other: BrokerEvent): number =>
  other.lastMs - one.lastMs || other.number - one.number;

/** Indexes the client's latest event by key, and returns the earlier event that equals `fields`, if there is one. */
function replaceLatest(ring: Ring, latest: MutableEvent, fields: EventFields): MutableEvent | undefined {
  ring.earlier.set(keyOf(latest), latest);
  const equal = ring.earlier.get(keyOf(fields));
  if (equal !== undefined) ring.latest.set(equal.client, equal);
  return equal;
}

const textOf = (reason: EventFields['reason']): string => (typeof reason === 'function' ? reason() : reason);

/**
 * Returns whether the event matches `topic`. Either side may be a filter, since the event of a rejected subscription
 * has one.
 */
function matchesTopic(event: BrokerEvent, topic: string | undefined): boolean {
  if (topic === undefined || event.topic === topic) return true;
  return event.topic !== undefined && (isMatch(topic, event.topic) || isMatch(event.topic, topic));
}

const isMatch = (filter: string, topic: string): boolean => /[+#]/.test(filter) && topicMatches(filter, topic);

function isAlike(one: EventFields, other: EventFields): boolean {
  if (one.client !== other.client || one.topic !== other.topic || one.action !== other.action) return false;
  if (one.client === undefined && one.address !== other.address) return false;
  return one.action === undefined ? one.reason === other.reason : one.refusalCause === other.refusalCause;
}

/**
 * Returns the merge key. If the event has an action, the key uses it instead of the reason, because the other fields
 * then determine the reason.
 */
function keyOf({ client, address = '', topic = '', action = '', refusalCause, reason }: EventFields): string {
  return `${truncate(client) ?? address}\0${truncate(topic)}\0${refusalCause || action || truncate(textOf(reason))}`;
}

function truncate(text: string | undefined): string | undefined {
  return text !== undefined && text.length > TEXT_LENGTH_MAX ? `${text.slice(0, TEXT_LENGTH_MAX)}…` : text;
}

function bytesOf({ client = '', user = '', topic = '', reason, unredacted = '' }: BrokerEvent): number {
  // These strings count twice, because the merge key repeats them.
  return EVENT_BYTES + 2 * (client.length + user.length + topic.length) + reason.length + unredacted.length;
}
