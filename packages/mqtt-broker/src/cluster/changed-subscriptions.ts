// Selects the delivery path for stored messages after a subscription of a persistent session changes.
//
// At QoS 1 and 2, a persistent session reads stored messages from the log. At QoS 0, the publisher's broker forwards
// them directly. Peers learn of a change with a delay, so for a while messages arrive on both paths. Either path can be
// the faster one. The log position of a message decides which path applies, so that each message is delivered once.
// [MQTT-3.8.4-4]
//
//   raised from QoS 0   the log applies from the log end known at the time of the change
//   lowered to QoS 0    the log applies until the client disconnects; peers are notified only then
//   unsubscribed        its path applies up to the log end known then, for other matching subscriptions

import type { Clock } from '@robustmq/stdx/clock';
import { topicMatches } from '../protocol/topic-filter.js';
import type { ActiveSubscription, Session } from '../sessions/state/session.js';
import type { SubscriptionRecord } from '../sessions/state/subscription-record.js';
import type { DispatchedOffsets } from '../storage/log/dispatched-offsets.js';
import type { StoredAt } from '../storage/log/message-position.js';
import type { FilterAnnouncer } from './filter-announcer.js';
import { SILENCE_MS } from './peer-connection-pool.js';
import { type FilterKind, isDirect } from './peer-routing-table.js';

/** The delivery path: from the log, or directly from the publisher's broker. */
export type DeliveryPath = 'log' | 'direct';

type Offsets = SubscriptionRecord['since'];

/** A subscription before it changed. */
interface Former {
  readonly filter: string;
  readonly way: DeliveryPath;
  /** The offset range of its messages, by shard. */
  readonly since: Offsets;
  readonly until: readonly number[];
  readonly changedMs: number;
}

/**
 * Maximum number of former subscriptions per session. After this many changes, all messages of the oldest subscription
 * have arrived.
 */
const FORMER_MAX = 1_000;
/** Time within which a broker forwards a stored message, unless its storage is unresponsive. */
const SENT_MS_MAX = 5_000;

export interface ChangedSubscriptionsDeps {
  readonly clock: Clock;
  readonly announcer: Pick<FilterAnnouncer, 'hold' | 'release'>;
  readonly dispatched: Pick<DispatchedOffsets, 'ends' | 'knownEnds'>;
}

/** Tracks recently changed subscriptions on a clustered broker. */
export class ChangedSubscriptions {
  readonly #deps: ChangedSubscriptionsDeps;
  /** Former subscriptions by session, oldest change first. */
  readonly #former = new WeakMap<Session, Former[]>();
  /** Start offsets of subscriptions that were lowered to QoS 0 and still read from the log, by session and filter. */
  readonly #lowered = new Map<Session, Map<string, Offsets>>();

  constructor(deps: ChangedSubscriptionsDeps) {
    this.#deps = deps;
  }

  /** Returns whether a QoS 0 subscription still reads its messages from the log. */
  isLowered(session: Session, filter: string): boolean {
    return this.#lowered.get(session)?.has(filter) === true;
  }

  /** Returns the start offsets, by message shard, of a subscription that is raised from QoS 0. */
  sinceRaised(session: Session, { topicFilter, since }: SubscriptionRecord, filter = topicFilter): Offsets {
    const { dispatched } = this.#deps;
    if (!this.isLowered(session, filter)) return new Map(dispatched.knownEnds().entries());
    // The subscription kept reading from the log after it was lowered, so it continues at the dispatched offsets.
    const ends = new Map(dispatched.ends().entries());
    for (const [shard, end] of since) ends.set(shard, Math.max(end, ends.get(shard) ?? 0));
    return ends;
  }

  /** Records that a subscription replaces `before`, which had the given filter kind. */
  replaced(
    session: Session,
    before: ActiveSubscription,
    { kind, qos }: { readonly kind: FilterKind; readonly qos: number },
  ) {
    const { filter } = before.target;
    if (kind === 'shared') return; // distinct from a non-shared subscription to the same filter
    if (isDirect(kind)) {
      if (qos > 0 && session.lifetime === 'durable') this.#remember(session, before, 'direct');
    } else if (qos > 0) {
      if (this.isLowered(session, filter)) this.ended(session, before, 'log');
    } else if (!this.isLowered(session, filter)) {
      const filters = this.#lowered.get(session) ?? new Map<string, Offsets>();
      this.#lowered.set(session, filters.set(filter, before.record.since));
    }
  }

  /** Records the end of a subscription that used this path. */
  ended(session: Session, held: ActiveSubscription, way: DeliveryPath): void {
    this.#remember(session, held, way);
    this.#forgetLowered(session, held.target.filter);
  }

  /**
   * Releases a live filter after a delay. During the delay, peers must keep forwarding the matching messages, because
   * the session might not read them from the log.
   */
  releaseLive(filter: string): void {
    const { clock, announcer } = this.#deps;
    clock.setTimer(SENT_MS_MAX, () => announcer.release(filter, 'live'));
  }

  /** Returns whether a QoS 0 subscription to the topic has just been raised or ended. */
  wasDirect(session: Session, topicName: string): boolean {
    return (
      this.#former.get(session)?.some(({ way, filter }) => way === 'direct' && topicMatches(filter, topicName)) === true
    );
  }

  /** Returns the delivery path of a stored message for former subscriptions, or undefined if none matches. */
  pathOf(session: Session, topicName: string, { shard, offset }: StoredAt): DeliveryPath | undefined {
    const lowered = this.#lowered.get(session);
    for (const { target } of lowered === undefined ? [] : session.matching(topicName)) {
      const since = lowered?.get(target.filter);
      if (since !== undefined && offset >= (since.get(shard) ?? 0)) return 'log';
    }
    const all = this.#former.get(session);
    if (all === undefined || offset >= (all.at(-1)?.until[shard] ?? 0)) return undefined; // the common case
    const found = all.filter(
      ({ filter, since, until }) =>
        offset < (until[shard] ?? 0) && offset >= (since.get(shard) ?? 0) && topicMatches(filter, topicName),
    );
    return found.find(({ way }) => way === 'log')?.way ?? found[0]?.way;
  }

  /**
   * Called when the client disconnects. An offline client is not entitled to QoS 0 messages, so subscriptions that were
   * lowered to QoS 0 stop reading the log once all peers are notified. Former subscriptions are deleted later, because
   * the client may reconnect before their messages arrive.
   */
  async onDisconnected(session: Session): Promise<void> {
    const { clock, announcer } = this.#deps;
    if (this.#former.has(session))
      clock.setTimer(SILENCE_MS, () => {
        if (session.link === undefined) this.#former.delete(session);
      });
    for (const filter of [...(this.#lowered.get(session)?.keys() ?? [])]) {
      await announcer.hold(filter, 'live');
      const isOver = session.link === undefined && this.isLowered(session, filter);
      if (isOver) this.#forgetLowered(session, filter);
      announcer.release(filter, isOver ? 'kept' : 'live');
    }
  }

  #remember(session: Session, { target: { filter }, record: { since } }: ActiveSubscription, way: DeliveryPath): void {
    if (session.link === undefined) return; // an offline client receives no QoS 0 messages
    const changedMs = this.#deps.clock.now();
    const all = this.#former.get(session) ?? [];
    this.#former.set(session, all);
    // Drop entries whose messages can no longer arrive. The list would otherwise grow, because some clients subscribe
    // and unsubscribe for every request.
    while (all[0] !== undefined && (all.length === FORMER_MAX || changedMs - all[0].changedMs >= SILENCE_MS))
      all.shift();
    all.push({ filter, way, since, until: this.#deps.dispatched.knownEnds(), changedMs });
  }

  #forgetLowered(session: Session, filter: string): void {
    const filters = this.#lowered.get(session);
    if (filters?.delete(filter) && filters.size === 0) this.#lowered.delete(session);
  }
}
