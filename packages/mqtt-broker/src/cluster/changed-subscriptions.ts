// Which way stored messages come to a session that outlives its connection, when one of its subscriptions has changed.
//
// Above QoS 0 such a session reads stored messages from the log; at QoS 0 the brokers of their publishers send them.
// These brokers hear of a change later, and neither way is always the faster one. So for a while messages come both
// ways, and the place of a message in the log says which way counts: each comes once. [MQTT-3.8.4-4]
//
//   raised from QoS 0   the log counts from the end on that was known then
//   lowered to QoS 0    the log counts until the client has left, and the other brokers need not know before
//   ended               the log counts up to the end that was known then, for others at QoS 0 that match the messages

import type { Clock } from '@robustmq/stdx/clock';
import type { HandedOut } from '../log/handed-out.js';
import type { StoredAt } from '../log/stored-at.js';
import { topicMatches } from '../protocol/topic-filter.js';
import type { HeldSubscription, Session } from '../session/session.js';
import type { SubscriptionRecord } from '../session/subscription-record.js';
import type { ToldFilters } from './filter-announcer.js';
import type { FilterKind } from './filter-table.js';
import { SILENCE_MS } from './peer-brokers.js';

/** By reading the log, or directly from the broker of the publisher. */
export type Way = 'log' | 'direct';

type Places = SubscriptionRecord['since'];

/** A subscription as it was before it changed. */
interface Former {
  readonly filter: string;
  readonly way: Way;
  /** The places of its messages. */
  readonly since: Places;
  readonly until: readonly number[];
  readonly changedMs: number;
}

/**
 * Former subscriptions that are remembered of one session. When so many more have changed, all messages of the oldest
 * one have come.
 */
const FORMER_MAX = 1_000;
/** After this time a broker has sent what was stored, or storage does not answer it. */
const SENT_MS_MAX = 5_000;

export interface ChangedSubscriptionsDeps {
  readonly clock: Clock;
  readonly told: Pick<ToldFilters, 'hold' | 'release'>;
  readonly handedOut: Pick<HandedOut, 'ends' | 'knownEnds'>;
}

/** Remembers the changed subscriptions of one broker among others. */
export class ChangedSubscriptions {
  readonly #deps: ChangedSubscriptionsDeps;
  /** By session, in the order of their changes. */
  readonly #former = new WeakMap<Session, Former[]>();
  /** By session and filter, where subscriptions begin that were lowered to QoS 0 and are read from the log. */
  readonly #lowered = new Map<Session, Map<string, Places>>();

  constructor(deps: ChangedSubscriptionsDeps) {
    this.#deps = deps;
  }

  /** Whether messages for a subscription at QoS 0 are read from the log. */
  isLowered(session: Session, filter: string): boolean {
    return this.#lowered.get(session)?.has(filter) === true;
  }

  /** By message shard, where a subscription begins that is raised from QoS 0. */
  sinceRaised(session: Session, { topicFilter, since }: SubscriptionRecord, filter = topicFilter): Places {
    const { handedOut } = this.#deps;
    if (!this.isLowered(session, filter)) return new Map(handedOut.knownEnds().entries());
    // it has read the log so far
    const ends = new Map(handedOut.ends().entries());
    for (const [shard, end] of since) ends.set(shard, Math.max(end, ends.get(shard) ?? 0));
    return ends;
  }

  /** A subscription takes the place of one whose messages came as `kind` says. */
  replaced(
    session: Session,
    before: HeldSubscription,
    { kind, qos }: { readonly kind: FilterKind; readonly qos: number },
  ) {
    const { filter } = before.target;
    if (kind === 'shared') return; // a plain one with the same filter is another
    if (kind === 'live') {
      if (qos > 0 && session.lifetime === 'durable') this.#remember(session, before, 'direct');
    } else if (qos > 0) {
      if (this.isLowered(session, filter)) this.ended(session, before);
    } else if (!this.isLowered(session, filter)) {
      const filters = this.#lowered.get(session) ?? new Map<string, Places>();
      this.#lowered.set(session, filters.set(filter, before.record.since));
    }
  }

  /** A subscription has ended for which the session read the log. */
  ended(session: Session, held: HeldSubscription): void {
    this.#remember(session, held, 'log');
    this.#forgetLowered(session, held.target.filter);
  }

  /** Has other brokers go on sending messages of the filter for a while: the session may not read these in the log. */
  releaseLive(filter: string): void {
    const { clock, told } = this.#deps;
    clock.setTimer(SENT_MS_MAX, () => told.release(filter, 'live'));
  }

  /** The way of a stored message for former subscriptions; undefined where none matches. */
  wayOf(session: Session, topicName: string, { shard, offset }: StoredAt): Way | undefined {
    for (const [filter, since] of this.#lowered.get(session) ?? [])
      if (offset >= (since.get(shard) ?? 0) && topicMatches(filter, topicName)) return 'log';
    const all = this.#former.get(session);
    if (all === undefined || offset >= (all.at(-1)?.until[shard] ?? 0)) return undefined; // nearly all messages
    const found = all.filter(
      ({ filter, since, until }) =>
        offset < (until[shard] ?? 0) && offset >= (since.get(shard) ?? 0) && topicMatches(filter, topicName),
    );
    return found.find(({ way }) => way === 'log')?.way ?? found[0]?.way;
  }

  /**
   * Called when the session's client has left: it misses nothing at QoS 0. When all brokers know that, the log is not
   * read for lowered subscriptions any more. Former ones are forgotten later: the client may be back before their
   * messages have come.
   */
  async onLeft(session: Session): Promise<void> {
    const { clock, told } = this.#deps;
    if (this.#former.has(session))
      clock.setTimer(SILENCE_MS, () => {
        if (session.link === undefined) this.#former.delete(session);
      });
    for (const filter of [...(this.#lowered.get(session)?.keys() ?? [])]) {
      await told.hold(filter, 'live');
      const isOver = session.link === undefined && this.isLowered(session, filter);
      if (isOver) this.#forgetLowered(session, filter);
      told.release(filter, isOver ? 'kept' : 'live');
    }
  }

  #remember(session: Session, { target: { filter }, record: { since } }: HeldSubscription, way: Way): void {
    if (session.link === undefined) return; // its client is away, and gets nothing at QoS 0 anyway
    const changedMs = this.#deps.clock.now();
    const all = this.#former.get(session) ?? [];
    this.#former.set(session, all);
    // what was sent so long ago comes no more; some clients subscribe for each request, and end that with its answer
    while (all[0] !== undefined && (all.length === FORMER_MAX || changedMs - all[0].changedMs >= SILENCE_MS))
      all.shift();
    all.push({ filter, way, since, until: this.#deps.handedOut.knownEnds(), changedMs });
  }

  #forgetLowered(session: Session, filter: string): void {
    const filters = this.#lowered.get(session);
    if (filters?.delete(filter) && filters.size === 0) this.#lowered.delete(session);
  }
}
