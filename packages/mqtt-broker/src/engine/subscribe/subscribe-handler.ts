// Handles SUBSCRIBE and UNSUBSCRIBE: validates, grants and persists subscriptions.
//
// A persistent session's subscription is stored before SUBACK is sent. It takes effect before the client's next
// PUBLISH, so that a client that publishes right after its SUBSCRIBE receives its own message and any response. Retained
// messages follow SUBACK and reflect everything published before the subscription took effect.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { nextTurn, waitAtMost } from '@robustmq/stdx/pause';
import { shortText } from '@robustmq/stdx/rate-limited-log';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import { clientKind } from '../../access/client-kinds.js';
import type { ChangedSubscriptions } from '../../cluster/changed-subscriptions.js';
import type { ExclusiveSubscriptionLocks } from '../../cluster/exclusive-subscription-locks.js';
import { type FilterAnnouncer, KNOWN_BY_ALL, type MigrationKnowledge } from '../../cluster/filter-announcer.js';
import type { FilterKind } from '../../cluster/peer-routing-table.js';
import type { LimitViolationReporter } from '../../limits/limit-violation-reporter.js';
import { SESSION_OPTIONS } from '../../limits/option-tables.js';
import { encodeSuback, encodeUnsuback } from '../../protocol/encode.js';
import type { QoS, SubscribePacket, SubscriptionRequest, UnsubscribePacket } from '../../protocol/packets.js';
import { isFailure, ReasonCode } from '../../protocol/reason-codes.js';
import { reasonText } from '../../protocol/reason-text.js';
import { parseTopicFilter, type SubscriptionTarget } from '../../protocol/topic-filter.js';
import type { PagedRetainedDelivery } from '../../publishing/retained/paged-retained-delivery.js';
import type { RetainedStore } from '../../publishing/retained/retained-store.js';
import type { SessionOrders } from '../../publishing/retained/session-orders.js';
import type { ReplayCursor } from '../../publishing/streams/replay-cursor.js';
import type { ReplaySubscriptions } from '../../publishing/streams/replay-subscriptions.js';
import { lowerQoS } from '../../sessions/delivery/effective-qos.js';
import type { SessionPort } from '../../sessions/delivery/session-connection-interface.js';
import type { Subscription } from '../../sessions/routing/subscription.js';
import type { ActiveSubscription, LinkToClient, Session } from '../../sessions/state/session.js';
import type { SessionIndex } from '../../sessions/state/subscription-index-types.js';
import type { SubscriptionRecord } from '../../sessions/state/subscription-record.js';
import type { GroupCoordinator } from '../../share-groups/coordinator/group-coordinator.js';
import type { DeclaredQueues } from '../../share-groups/queues/declared-queues.js';
import type { RemoteWorkers } from '../../share-groups/queues/remote-workers.js';
import { highestOffsets } from '../../storage/log/compact-offsets.js';
import type { DiscardCause } from '../../storage/losses/discard.js';
import { NO_PACKET } from '../contract/engine-contract.js';
import type { ResolvedEngineOptions } from '../contract/engine-options.js';
import { isExclusive, subscriptionInEitherForm } from './exclusive-prefix.js';
import { inheritGrants, isInherited } from './inherited-grants.js';
import type { PendingStarts } from './pending-starts.js';
import type { Reservation, RetainedOnSubscribe } from './retained-on-subscribe.js';
import { SUBACK_MS_MAX, withSubackTimeout } from './suback-timeout.js';

/** Limit on the downgrades remembered per subscription. */
const EARLIER_MAX = 8;
/** The filters of a packet that take effect together, in about ten milliseconds. */
const PART_FILTERS = 512;
/** How long the next part waits for the peers to read the previous one. */
const PEER_WAIT_MS_MAX = 250;

export interface SubscribeHandlerDeps {
  readonly options: ResolvedEngineOptions;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limitReporter: LimitViolationReporter;
  readonly index: SessionIndex;
  readonly retained: RetainedStore;
  readonly retainedReader: PagedRetainedDelivery;
  readonly orders: SessionOrders;
  readonly retainedOnSubscribe: RetainedOnSubscribe;
  /** Called before subscriptions of a session that continues lose their backlog. */
  readonly onEnding: (session: Session, ended: readonly ActiveSubscription[], cause: DiscardCause) => void;
  /** Called for a stored subscription that the current configuration does not allow. Errors: StorageError. */
  readonly onInvalid: (session: Session, subscription: SubscriptionRecord, why: string) => Promise<void>;
  /** Called when the restart of a replay has become final. */
  readonly onRestarted: (replay: ReplayCursor) => void;
  /** Returns the start offsets of a new subscription: the log ends of its streams and of lagging shards. */
  readonly sinceFor: (session: Session, requests: readonly SubscriptionRequest[]) => ReadonlyMap<number, number>;
  /** Returns the highest log end known to this broker, by message shard. */
  readonly knownEnds: () => readonly number[];
  readonly pendingStarts: PendingStarts;
  readonly groupCoordinator: Pick<GroupCoordinator, 'register' | 'joined' | 'left'>;
  readonly queues: Pick<DeclaredQueues, 'grantedQoS'>;
  readonly remoteWorkers: RemoteWorkers;
  readonly replays: ReplaySubscriptions;
  /** Announces this broker's filters to its peers. */
  readonly announcer: FilterAnnouncer;
  readonly changedSubscriptions: ChangedSubscriptions;
  /** The cluster-wide ownership of exclusive filters. */
  readonly exclusive: ExclusiveSubscriptionLocks;
  /** Returns why the client may not join a share group. Unlike the access rules, that is disclosed to it. */
  readonly whyNotMember: (port: SessionPort, topicFilter: string) => string | undefined;
  readonly onGranting: (port: SessionPort) => void;
}

interface Refused {
  readonly reasonCode: ReasonCode;
  /** A human-readable reason. */
  readonly why: string;
}

interface Granted extends ActiveSubscription {
  readonly kept: Promise<void>;
  /** The client's previous subscription to this filter. */
  readonly before: ActiveSubscription | undefined;
  readonly getsRetained: boolean;
}

const getsRetained = (granted: Granted): boolean => granted.getsRetained;

/** The result for consecutive filters of a SUBSCRIBE. */
interface AppliedPart {
  readonly outcome: 'kept' | 'failed' | 'timedOut';
  readonly codes: readonly ReasonCode[];
  readonly reasonString?: string | undefined;
  /** Empty unless they were kept. */
  readonly granted: readonly Granted[];
  readonly reservation?: Reservation;
}

/** What a large packet needs from its connection to take effect over several event-loop iterations. */
export interface Slicing {
  /** Holds back the client's later packets. */
  whilePaused(work: () => Promise<void>): Promise<void>;
}

export interface SubscribeSlicing extends Slicing {
  /** Authorizes the filter at this index again, if permissions have changed. */
  refusalOf(index: number): ReasonCode | undefined;
}

/** The inputs to a subscription record that do not come from the client. */
interface RecordInputs {
  readonly target: SubscriptionTarget;
  /** The requested QoS, or that of a declared queue. */
  readonly asked: QoS;
  readonly known: SubscriptionRecord | undefined;
  readonly ends: ReadonlyMap<number, number>;
  readonly hasRetained: boolean;
}

interface Activated {
  readonly target: SubscriptionTarget;
  readonly record: SubscriptionRecord;
  /** Whether a replay restarts or resumes from its cursor. */
  readonly replay: 'restart' | 'resume';
}

interface Withdrawal {
  /** Whether a peer or another client now has the lock of an exclusive filter, which must then not be freed. */
  readonly isHeldElsewhere: boolean;
}

/** Subscriptions that each session may have regardless of the node-wide limit. */
const OWN_SUBSCRIPTIONS = 1000;
assert(OWN_SUBSCRIPTIONS < SESSION_OPTIONS.subscriptionsMax.standard, 'the session limit must be higher');

/** Handles SUBSCRIBE and UNSUBSCRIBE for all sessions of one broker. */
export class SubscribeHandler {
  readonly #deps: SubscribeHandlerDeps;
  /** Number of subscriptions above OWN_SUBSCRIPTIONS, summed over all sessions. */
  #beyondOwn = 0;
  /** Whether any subscription has had a `requestedFilter`. If not, UNSUBSCRIBE need not search for one. */
  #hasReplacedFilters = false;
  /** The local session that holds each exclusive filter. */
  readonly #exclusive = new Map<string, Session>();
  /**
   * Maps each subscription that could not be stored to the subscription that it replaced. A later rollback uses this
   * map to skip subscriptions that were never stored.
   */
  readonly #notStored = new WeakMap<SubscriptionRecord, ActiveSubscription | undefined>();
  readonly #suspended = new WeakMap<Session, Set<string>>();

  constructor(deps: SubscribeHandlerDeps) {
    this.#deps = deps;
  }

  /** Without `slicing`, all subscriptions are activated before this returns. */
  async subscribe(
    link: LinkToClient,
    packet: SubscribePacket,
    refusals: readonly (ReasonCode | undefined)[] | undefined,
    slicing?: SubscribeSlicing,
  ): Promise<void> {
    const { session } = link;
    assert(session.link === link, 'the subscriber must own the session');
    if (packet.subscriptions.some((asked) => this.#isLocalShare(asked))) {
      link.port.disconnect(ReasonCode.protocolError, 'client', 'No Local is set on a shared subscription'); // [MQTT-3.8.3-4]
      return;
    }
    const applied =
      slicing === undefined || packet.subscriptions.length <= PART_FILTERS
        ? [await this.#apply(link, packet, refusals)]
        : await this.#inParts(link, packet.subscriptions, slicing, (subscriptions, start) => {
            const current = subscriptions.map((_, i) => refusals?.[start + i] ?? slicing.refusalOf(start + i));
            return this.#apply(link, { ...packet, subscriptions }, current);
          });
    const parts = applied.filter((part): part is AppliedPart => part !== undefined && part.outcome !== 'timedOut');
    if (parts.length < applied.length) return await this.#beginAll(session, parts); // the connection has ended
    const kept = parts.every(({ outcome }) => outcome === 'kept');
    const reasonCodes = parts.flatMap(({ codes }) => codes);
    const reasonString = parts.find((part) => part.reasonString !== undefined)?.reasonString;
    if (packet.packetId === NO_PACKET) {
      if (reasonCodes.some(isFailure)) this.#logRefusedAutomatic(session, packet, reasonCodes);
    } else if (link.port.version === 3) {
      if (kept) sendMqtt31Suback(link, packet, reasonCodes);
      else link.port.disconnect(ReasonCode.unspecifiedError, 'broker'); // MQTT 3.1 has no failure code
    } else {
      const properties =
        reasonString === undefined ? this.#deps.remoteWorkers.subackProperties(link.port) : { reasonString };
      const suback = encodeSuback({ packetId: packet.packetId, reasonCodes, properties }, link.profile);
      if (suback) link.port.writeBuffer.write(suback);
    }
    link.port.observer?.onSubscribed(packet.subscriptions, reasonCodes);
    await this.#beginAll(session, parts);
  }

  /** Activates and stores subscriptions, or rolls them back. */
  async #apply(
    link: LinkToClient,
    packet: SubscribePacket,
    refusals: readonly (ReasonCode | undefined)[] | undefined,
  ): Promise<AppliedPart> {
    const { session } = link;
    this.#deps.onGranting(link.port);
    const { retainedOnSubscribe } = this.#deps;
    const hasQueue = session.lifetime === 'durable' && session.subscriptionCount > 0;
    const { codes, granted, reasonString } = this.#grantAll(session, packet, refusals);
    // The barrier follows the new filters on each peer connection, so it need not wait for their confirmation.
    const started = this.#deps.pendingStarts.started(session);
    const added = granted.filter(({ before }) => before === undefined);
    const reservation = retainedOnSubscribe.reserve(session, granted.filter(getsRetained), {
      started,
      hasQueue,
      added,
    });
    const kept = granted.length === 0 || (await this.#persist(session, 'a subscription', granted));
    const isTimedOut = started !== undefined && (await started) === 'timedOut';
    if (!kept || isTimedOut) for (const one of granted.reverse()) await this.#rollBack(session, one);
    // A migration stores the changes itself (session-sender.ts).
    const isOwner = session.phase === 'connected' || session.phase === 'offline';
    if (started !== undefined && (kept || isTimedOut) && isOwner)
      void session.writeChanges(this.#deps.logger, 'subscriptions');
    if (kept && !isTimedOut) return { outcome: 'kept', codes, reasonString, granted, reservation };
    void retainedOnSubscribe.send(session, [], reservation);
    const failures = codes.map((code) => (code < 0x80 ? ReasonCode.unspecifiedError : code));
    return { outcome: isTimedOut ? 'timedOut' : 'failed', codes: failures, reasonString, granted: [] };
  }

  /**
   * Applies a large packet over several event-loop iterations, as if it were several packets. Returns undefined for the
   * parts that were left when the connection ended.
   */
  async #inParts<Filter, Result>(
    link: LinkToClient,
    filters: readonly Filter[],
    slicing: Slicing,
    apply: (part: readonly Filter[], start: number) => Promise<Result>,
  ): Promise<(Result | undefined)[]> {
    const { clock, retained } = this.#deps;
    const parts: (Promise<Result> | undefined)[] = [];
    await slicing.whilePaused(async () => {
      for (let start = 0; start < filters.length; start += PART_FILTERS) {
        if (start > 0) {
          // Without a round trip, a peer could read the frames of many parts in one event-loop iteration.
          const roundTrip = retained.beginCatchUp();
          if (roundTrip !== undefined) await waitAtMost(clock, PEER_WAIT_MS_MAX, roundTrip);
          await nextTurn(clock);
        }
        parts.push(link.session.link === link ? apply(filters.slice(start, start + PART_FILTERS), start) : undefined);
        parts.at(-1)?.catch(() => {}); // reported below
      }
    });
    return await Promise.all(parts);
  }

  /** Starts the deliveries that follow SUBACK. */
  async #beginAll(session: Session, parts: readonly AppliedPart[]): Promise<void> {
    const sending = parts.map(({ granted, reservation }) => {
      this.#begin(session, granted);
      return this.#deps.retainedOnSubscribe.send(session, granted.filter(getsRetained), reservation);
    });
    await Promise.all(sending);
  }

  /** Activates all subscriptions that are not rejected. Returns one code per filter, in order. [MQTT-3.8.4-6] */
  #grantAll(
    session: Session,
    { packetId, subscriptions, properties }: SubscribePacket,
    refusals: readonly (ReasonCode | undefined)[] | undefined,
  ): { readonly codes: readonly ReasonCode[]; readonly granted: Granted[]; readonly reasonString: string | undefined } {
    const codes: ReasonCode[] = [];
    const granted: Granted[] = [];
    const since = this.#deps.sinceFor(session, subscriptions);
    let reasonString: string | undefined;
    const identifier = properties?.subscriptionIdentifiers?.[0];
    for (const [i, asked] of subscriptions.entries()) {
      const request = packetId === NO_PACKET ? besideOwn(asked, session) : { identifier, hasSuback: true, ...asked };
      const refusal = refusals?.[i];
      const outcome =
        refusal === undefined ? this.#grant(session, request, since) : this.#explain(refusal, session, asked);
      if ('why' in outcome) {
        codes.push(outcome.reasonCode);
        reasonString ??= `${JSON.stringify(shortText(asked.topicFilter))}: ${outcome.why}`;
      } else {
        granted.push(outcome);
        codes.push(outcome.record.qos);
      }
    }
    assert(codes.length === subscriptions.length, 'each filter needs a reason code [MQTT-3.8.4-6]');
    return { codes, granted, reasonString };
  }

  #explain(reasonCode: ReasonCode, { link }: Session, { topicFilter, reasonString }: SubscriptionRequest): Refused {
    const isDenied = reasonCode === ReasonCode.notAuthorized;
    const why = reasonString ?? (link && isDenied && this.#deps.whyNotMember(link.port, topicFilter));
    return why ? { reasonCode, why } : refused(reasonCode);
  }

  /** Starts replays and shared deliveries once SUBACK is queued. */
  #begin(session: Session, granted: readonly Granted[]): void {
    for (const { record } of granted) {
      const target = session.subscriptions.get(record.topicFilter)?.target;
      if (target?.kind === 'replay') this.#deps.replays.granted(session, record, this.#deps.onRestarted);
      if (target?.kind === 'shared') this.#deps.groupCoordinator.joined(target);
    }
  }

  /** Without `slicing`, all subscriptions have ended when this returns. */
  async unsubscribe(link: LinkToClient, packet: UnsubscribePacket, slicing?: Slicing): Promise<void> {
    const { session } = link;
    assert(session.link === link, 'the unsubscriber must own the session');
    const topicFilters = this.#effectiveFilters(session, packet);
    const reasonCodes: ReasonCode[] = [];
    const end = (some: readonly string[]) => {
      const ending = new Set(some);
      const isEnding = ({ record }: ActiveSubscription) => ending.has(record.topicFilter);
      this.#deps.orders.of(session)?.held.releaseIf((topicName) => [...session.matching(topicName)].some(isEnding));
      this.#passOnBacklog(session, ending);
      this.#beforeEnd(session, some, 'unsubscribed');
      for (const topicFilter of some)
        reasonCodes.push(this.#withdraw(session, topicFilter) ? ReasonCode.success : ReasonCode.noSubscriptionExisted);
      // If the broker crashes before this write, the subscription is restored. That is safe, because the client has
      // received no UNSUBACK and retries. The write includes earlier changes that could not be stored.
      return this.#persist(session, 'the end of a subscription');
    };
    const outcomes =
      slicing === undefined || topicFilters.length <= PART_FILTERS
        ? [await end(topicFilters)]
        : await this.#inParts(link, topicFilters, slicing, end);
    const kept = outcomes.every((isStored) => isStored === true);
    const codes = kept ? reasonCodes : topicFilters.map(() => ReasonCode.unspecifiedError);
    if (topicFilters.some(isExclusive)) await this.#deps.exclusive.settled();
    if (!kept && link.port.version !== 5) {
      link.port.disconnect(ReasonCode.unspecifiedError, 'broker'); // no failure code in MQTT 3
      return;
    }
    if (packet.packetId !== NO_PACKET) sendUnsuback(link, packet, codes);
    link.port.observer?.onUnsubscribed(topicFilters.slice(0, reasonCodes.length));
  }

  /** Lets the remaining subscriptions keep what they share with those that are about to end. */
  #passOnBacklog(session: Session, topicFilters: ReadonlySet<string>): void {
    const { index, pendingStarts, knownEnds } = this.#deps;
    const { durable, subscriptions, subscriptionsAtQoS0 } = session;
    if (durable === undefined || clientKind(session.clientId).movesOwnBacklog) return;
    const cursors = durable.cursors();
    const ends = new Map(knownEnds().entries());
    const isBehind = (offset: number, shard: number) =>
      subscriptionsAtQoS0 > 0 ? offset < (ends.get(shard) ?? 0) : session.mayStartAfter({ shard, offset });
    if (!cursors.some(isBehind)) return;
    const isReader = ({ target: { kind, filter } }: ActiveSubscription) =>
      kind !== 'shared' && kind !== 'replay' && !pendingStarts.has(session, filter);
    const ended = [...topicFilters].flatMap((topicFilter) => subscriptions.get(topicFilter) ?? []).filter(isReader);
    const filters = ended.map(({ target }) => target.filter);
    const affected = [...(session.overlapping(filters, session.subscriptionCount) ?? []), ...session.heirs()];
    const remaining = [...new Map(affected.map((one) => [one.record, one])).values()].filter(
      (one) => isReader(one) && !topicFilters.has(one.record.topicFilter),
    );
    for (const [{ record, target }, grants] of inheritGrants({ ended, remaining, cursors, ends })) {
      session.amend(record, { earlier: grants.length > 0 ? grants : undefined });
      index.add(target.filter, indexEntryOf(session, record));
    }
  }

  #beforeEnd(session: Session, topicFilters: readonly string[], cause: DiscardCause): void {
    const ended = [...new Set(topicFilters)].flatMap((topicFilter) => session.subscriptions.get(topicFilter) ?? []);
    // A bridge unsubscribes only from a drained filter, or after it has subscribed to the backlog as a range.
    if (ended.length > 0 && !clientKind(session.clientId).movesOwnBacklog) this.#deps.onEnding(session, ended, cause);
  }

  /** Maps the filters that the client has sent to the replacements from a hook or plug-in. */
  #effectiveFilters(session: Session, { packetId, topicFilters }: UnsubscribePacket): readonly string[] {
    if (!this.#hasReplacedFilters) return topicFilters;
    // A plug-in's own call names the effective filter, which it sees in `client.subscriptions`.
    const isEffective = (filter: string) => packetId === NO_PACKET && session.subscriptions.has(filter);
    return topicFilters.map((filter) =>
      isEffective(filter) ? filter : (session.requestedAs(filter)?.record.topicFilter ?? filter),
    );
  }

  /**
   * Activates the subscriptions of a stored session. Returns the numbers of those that are no longer valid. Errors:
   * StorageError.
   */
  async restore(session: Session, subscriptions: readonly SubscriptionRecord[]): Promise<readonly number[]> {
    assert(session.subscriptionCount === 0, 'subscriptions must be restored only once');
    const dropped: number[] = [];
    const activated: Promise<void>[] = [];
    for (const subscription of subscriptions) {
      const target = this.#parse(subscription.topicFilter);
      if (target.kind === 'invalid') {
        this.#deps.logger.warn(
          { clientId: session.clientId, why: target.why },
          'a stored subscription is no longer valid; dropped',
        );
        activated.push(this.#deps.onInvalid(session, subscription, 'the subscription exceeds the topic limits'));
        dropped.push(subscription.number);
        continue;
      }
      if (target.kind === 'replay' && this.#deps.replays.shardOf(session, target, subscription) === undefined) {
        this.#deps.logger.warn(
          { clientId: session.clientId, topicFilter: subscription.topicFilter },
          'a replay is no longer covered by a stream; dropped',
        );
        activated.push(this.#deps.onInvalid(session, subscription, 'no stream covers the replay any more'));
        dropped.push(subscription.number);
        continue;
      }
      const activation = this.#activate(session, { target, record: subscription, replay: 'resume' });
      if (activation !== KNOWN_BY_ALL) activated.push(activation);
    }
    if (activated.length === 0) return dropped;
    // Wait for all of them, because callers rely on every filter having been announced.
    for (const outcome of await Promise.allSettled(activated)) if (outcome.status === 'rejected') throw outcome.reason;
    return dropped;
  }

  /**
   * Announces the filters of a large session in time slices before `receive` restores it. That must happen in one
   * event-loop iteration, and announcing is most of its work.
   */
  announcedAhead<Result>(
    subscriptions: readonly SubscriptionRecord[],
    receive: () => Promise<Result>,
  ): Promise<Result> {
    if (subscriptions.length <= OWN_SUBSCRIPTIONS) return receive();
    const { clock, announcer } = this.#deps;
    const held: (readonly [filter: string, kind: FilterKind])[] = [];
    const announced = forEachTimeSliced(clock, subscriptions, ({ topicFilter, qos }) => {
      const target = this.#parse(topicFilter);
      if (target.kind === 'invalid' || target.kind === 'replay') return;
      const kind = target.kind === 'shared' ? 'shared' : qos > 0 ? 'kept' : 'live';
      void announcer.hold(target.filter, kind);
      held.push([target.filter, kind]);
    });
    return announced
      .then(receive)
      .finally(() => void forEachTimeSliced(clock, held, (one) => announcer.release(...one)));
  }

  /** Removes the subscriptions locally, because the session has moved to a peer. */
  release(session: Session, peerKnowledge: MigrationKnowledge): void {
    const { replays, announcer, clock } = this.#deps;
    replays.release(session);
    for (const held of peerKnowledge === 'filtersReceived' ? [] : session.subscriptions.values()) {
      const kind = this.#kindOf(session, held);
      if (held.target.kind !== 'replay' && kind !== 'live') announcer.leave(held.target.filter, kind, clock.now());
    }
    void this.withdrawAll(session, { isHeldElsewhere: true });
  }

  /** Returns whether acquireExclusive() must be called before subscribe(). */
  needsPeers({ subscriptions }: SubscribePacket): boolean {
    return subscriptions.some(({ topicFilter }) => isExclusive(topicFilter));
  }

  /**
   * Acquires the packet's exclusive filters for the session. Returns the rejections to pass to subscribe().
   * leaveUnused() releases the filters that were not subscribed to. Never rejects.
   */
  async acquireExclusive(
    session: Session,
    { subscriptions }: SubscribePacket,
    refusals: readonly (ReasonCode | undefined)[] = [],
  ): Promise<readonly (ReasonCode | undefined)[]> {
    const { exclusive, logger } = this.#deps;
    return await Promise.all(
      subscriptions.map(async (one, i) => {
        const filter = this.#exclusiveOf(one);
        if (refusals[i] !== undefined || filter === undefined) return refusals[i];
        if (this.#isHeldByAnother(filter, session)) return undefined; // subscribe() rejects it
        try {
          return (await exclusive.acquire(filter, session)) === 'refused' ? ReasonCode.quotaExceeded : undefined;
        } catch (error) {
          const fields = { clientId: session.clientId, topicFilter: one.topicFilter, error: errorMessage(error) };
          logger.error(fields, 'the owner of an exclusive filter could not be determined');
          return ReasonCode.unspecifiedError;
        }
      }),
    );
  }

  /** Releases the packet's exclusive filters that the session did not subscribe to. */
  leaveUnused(session: Session, { subscriptions }: SubscribePacket): void {
    for (const one of subscriptions) {
      const filter = this.#exclusiveOf(one);
      if (filter !== undefined && !this.#exclusive.has(filter)) void this.#deps.exclusive.release(filter, session);
    }
  }

  /** Returns whether another local client holds the exclusive filter. */
  #isHeldByAnother(filter: string, session: Session): boolean {
    return (this.#exclusive.get(filter) ?? session) !== session;
  }

  #exclusiveOf({ topicFilter }: SubscriptionRequest): string | undefined {
    const target = this.#parse(topicFilter);
    return target.kind === 'exclusive' ? target.filter : undefined;
  }

  /**
   * Moves a received session's exclusive filters to this broker. Call this only after the session record names this
   * broker. Otherwise a broker that lost the race for the session would take the filters from the real owner.
   */
  reacquireExclusive(session: Session): void {
    for (const { record, target } of session.subscriptions.values())
      if (target.kind === 'exclusive') void this.#reacquire(session, record.topicFilter, target.filter);
  }

  /**
   * Reacquires an exclusive filter, for example after a network partition. Ends the subscription if another client
   * acquired it first.
   */
  async #reacquire(session: Session, topicFilter: string, filter: string): Promise<void> {
    const { exclusive, logger } = this.#deps;
    const fields = { clientId: session.clientId, topicFilter };
    try {
      if ((await exclusive.acquire(filter, session)) === 'taken') return;
    } catch (error) {
      logger.error({ ...fields, error: errorMessage(error) }, 'an exclusive subscription could not be stored');
      return;
    }
    if (this.#exclusive.get(filter) !== session) return;
    this.#beforeEnd(session, [topicFilter], 'takeover');
    this.#withdraw(session, topicFilter, { isHeldElsewhere: true });
    logger.warn(fields, 'a subscription has ended: another client now holds it exclusively');
    await session.writeChanges(logger, 'subscriptions');
  }

  /** Removes all subscriptions of an ending session: synchronously if there are few, otherwise in batches. */
  async withdrawAll(session: Session, withdrawal?: Withdrawal): Promise<void> {
    const filters = session.subscriptions.keys();
    await forEachTimeSliced(this.#deps.clock, filters, (topicFilter) =>
      this.#withdraw(session, topicFilter, withdrawal),
    );
  }

  /**
   * Discards the queued messages of subscriptions that have lost their permission, and ends or suspends them. The caller
   * must persist the change, and deny the messages of the suspended ones.
   */
  revoke(session: Session, { ended, suspended }: Record<'ended' | 'suspended', readonly ActiveSubscription[]>): void {
    const { onEnding, logger, pendingStarts, sinceFor, index } = this.#deps;
    const { clientId } = session;
    onEnding(session, [...ended, ...suspended], 'revoked');
    for (const { topicFilter } of ended.map(({ record }) => record)) {
      this.#withdraw(session, topicFilter);
      logger.warn({ clientId, topicFilter }, 'a subscription is no longer allowed: ended');
    }
    for (const { record, target } of suspended) {
      const { topicFilter } = record;
      this.#suspended.set(session, (this.#suspended.get(session) ?? new Set<string>()).add(topicFilter));
      logger.warn({ clientId, topicFilter }, 'a subscription is no longer allowed: suspended until the rules allow it');
      const hasQueue = session.lifetime === 'durable' && (record.qos > 0 || record.earlier !== undefined);
      if (!hasQueue || pendingStarts.has(session, target.filter)) continue;
      if (record.earlier !== undefined) session.amend(record, { earlier: undefined });
      session.moveStart(record, highestOffsets(record.since, sinceFor(session, [record])));
      index.add(target.filter, indexEntryOf(session, record));
    }
  }

  /** Returns the filters of the suspended subscriptions, or undefined if there are none. */
  suspendedOf(session: Session): ReadonlySet<string> | undefined {
    return this.#suspended.get(session);
  }

  endSuspension(session: Session, topicFilter: string): void {
    const filters = this.#suspended.get(session);
    if (filters?.delete(topicFilter) && filters.size === 0) this.#suspended.delete(session);
  }

  /** Activates one subscription, unless it is rejected. */
  #grant(session: Session, request: IdentifiedRequest, ends: ReadonlyMap<number, number>): Granted | Refused {
    const { topicFilter, retainHandling } = request;
    const target = this.#parse(topicFilter);
    if (target.kind === 'invalid') {
      if (target.limit === 'reached')
        this.#deps.limitReporter.report('topic', { clientId: session.clientId, why: target.why });
      return target;
    }
    const before = subscriptionInEitherForm(session, topicFilter, target);
    const refusal = this.#refusalOf(session, target, before) ?? this.#deps.remoteWorkers.admit(session, target);
    if (refusal !== undefined) return refusal;
    const qos =
      target.kind === 'shared' ? this.#deps.queues.grantedQoS(target, session.clientId, request.qos) : request.qos;
    if (typeof qos === 'string') return { reasonCode: ReasonCode.implementationSpecificError, why: qos };
    const hasRetained = this.#getsRetained(target, { retainHandling, isNew: before === undefined });
    const record = this.#recordOf(session, request, { target, asked: qos, known: before?.record, ends, hasRetained });
    const replay = retainHandling === 0 || before === undefined ? 'restart' : 'resume';
    if (before === undefined && request.hasSuback) this.#deferStart(session, { target, record });
    if (before !== undefined) this.endSuspension(session, before.record.topicFilter);
    const kept = this.#activate(session, { target, record, replay });
    kept.catch(() => {}); // reported by #keep()
    return { kept, before, record, target, getsRetained: hasRetained };
  }

  /** Applies to a subscription that reads the log. A bridge's must start exactly where its previous one ends. */
  #deferStart(session: Session, { target, record }: ActiveSubscription): void {
    const { pendingStarts, sinceFor, index } = this.#deps;
    const isPlain = target.kind === 'plain' || target.kind === 'exclusive';
    if (!isPlain || record.qos === 0 || session.lifetime !== 'durable' || clientKind(session.clientId).movesOwnBacklog)
      return;
    pendingStarts.add(session, target.filter, (outcome) => {
      const current = subscriptionInEitherForm(session, record.topicFilter, target)?.record;
      assert(current !== undefined, 'a pending subscription must be held');
      if (outcome === 'timedOut') {
        this.#withdraw(session, current.topicFilter);
        // Clients reconnect after a closed connection, but they do not repeat a refused SUBSCRIBE.
        const why = `storage has not told within ${SUBACK_MS_MAX / 1000} s where a new subscription starts`;
        session.link?.port.disconnect(ReasonCode.implementationSpecificError, 'broker', why);
        return;
      }
      pendingStarts.remove(session, target.filter);
      session.moveStart(current, sinceFor(session, [current]));
      index.add(target.filter, indexEntryOf(session, current));
    });
  }

  #isLocalShare({ topicFilter, noLocal }: SubscriptionRequest): boolean {
    return noLocal && this.#parse(topicFilter).kind === 'shared';
  }

  #refusalOf(session: Session, target: SubscriptionTarget, before?: ActiveSubscription): Refused | undefined {
    const why =
      target.kind === 'replay' && before === undefined ? this.#deps.replays.whyInvalid(session, target) : undefined;
    if (why !== undefined) return { reasonCode: ReasonCode.topicFilterInvalid, why };
    if (target.kind === 'replay' && this.#deps.replays.shardOf(session, target) === undefined)
      return { reasonCode: ReasonCode.implementationSpecificError, why: 'no single stream covers it' };
    if (before === undefined && this.#isFull(session)) return refused(ReasonCode.quotaExceeded);
    const { clientId, lifetime, subscriptionCount, link } = session;
    const isNew = before === undefined && subscriptionCount >= (link?.replacedSubscriptions ?? 0);
    const kind = lifetime === 'durable' ? 'persistent subscription' : 'clean subscription';
    if (
      this.#deps.limitReporter.lacksMemory(isNew ? kind : 'replacement subscription', clientKind(clientId).name, {
        clientId,
      })
    )
      return { reasonCode: ReasonCode.quotaExceeded, why: 'the server is low on memory' };
    if (target.kind === 'exclusive' && this.#isHeldByAnother(target.filter, session))
      return { reasonCode: ReasonCode.quotaExceeded, why: 'another client holds it exclusively' };
    return undefined;
  }

  /** Shared subscriptions get no retained messages (MQTT5 §4.8.2), and a replay reads them from its stream. */
  #getsRetained(
    { kind }: SubscriptionTarget,
    { retainHandling, isNew }: Pick<SubscriptionRequest, 'retainHandling'> & { readonly isNew: boolean },
  ): boolean {
    const isWanted = retainHandling === 0 || (retainHandling === 1 && isNew);
    return isWanted && kind !== 'shared' && kind !== 'replay';
  }

  /**
   * Builds the subscription record. `known` is the previous subscription to this filter, and `ends` are the start
   * offsets of a new one.
   */
  #recordOf(
    session: Session,
    { topicFilter, noLocal, retainAsPublished, retainHandling, identifier, requestedFilter }: IdentifiedRequest,
    { target, asked, known, ends, hasRetained }: RecordInputs,
  ): SubscriptionRecord {
    const { options, retained: store, replays } = this.#deps;
    const isPinned = target.kind === 'replay' && clientKind(session.clientId).pinsReplays;
    const isPlain = target.kind !== 'shared' && target.kind !== 'replay';
    const qos = lowerQoS(asked, options.maximumQoS);
    // An upgrade from QoS 0 needs new start offsets, which exclude the messages already delivered.
    const wasStored = known !== undefined && (known.qos > 0 || qos === 0);
    const isPending = hasRetained && qos > 0 && session.lifetime === 'durable' && store.mayMatch(target.filter);
    // List every field, because an object created by spreading takes 50% more memory.
    return {
      number: known === undefined ? session.freeNumber() : known.number,
      topicFilter,
      qos,
      noLocal,
      retainAsPublished,
      retainHandling,
      identifier,
      since: wasStored ? known.since : (this.#sinceRaised(session, target, known) ?? ends),
      earlier: isPlain ? earlierOf(session, known, qos, replays.endsBefore(session, target.filter, ends)) : undefined,
      retained: isPending ? 'owed' : known?.retained,
      shard: isPinned ? replays.shardOf(session, target, retainHandling === 0 ? undefined : known) : undefined,
      requestedFilter,
    };
  }

  /**
   * For a subscription that is upgraded from QoS 0, returns the offsets from which it reads the messages that peers
   * have stored. Returns undefined for a new subscription, or for one that does not read the log.
   */
  #sinceRaised(
    session: Session,
    { kind, filter }: SubscriptionTarget,
    known: SubscriptionRecord | undefined,
  ): SubscriptionRecord['since'] | undefined {
    if (known === undefined || kind === 'shared' || session.lifetime === 'transient') return undefined;
    return this.#deps.changedSubscriptions.sinceRaised(session, known, filter);
  }

  /**
   * Returns whether the session has reached a subscription limit. The node-wide limit does not affect sessions with few
   * subscriptions.
   */
  #isFull({ clientId, subscriptionCount: held }: Session): boolean {
    const { subscriptionsMax, subscriptionsNodeMax } = this.#deps.options;
    if (held >= subscriptionsMax) {
      this.#deps.limitReporter.report('subscriptions', { clientId, held, bound: subscriptionsMax });
      return true;
    }
    if (held < OWN_SUBSCRIPTIONS || this.#beyondOwn < subscriptionsNodeMax) return false;
    this.#deps.limitReporter.report('node_subscriptions', { clientId, held, bound: subscriptionsNodeMax });
    return true;
  }

  /** Logs rejected automatic subscriptions, because the client receives no SUBACK for them. */
  #logRefusedAutomatic({ clientId }: Session, { subscriptions }: SubscribePacket, codes: readonly ReasonCode[]): void {
    const refused = subscriptions.flatMap(({ topicFilter }, i) => {
      const code = codes[i] ?? 0;
      return code < 0x80 ? [] : [{ topicFilter, reasonCode: `0x${code.toString(16)}` }];
    });
    this.#deps.logger.warn({ clientId, refused }, 'automatic subscriptions were refused');
  }

  #parse(topicFilter: string) {
    const { topicBytesMax: bytesMax, topicLevelsMax: levelsMax } = this.#deps.options;
    return parseTopicFilter(topicFilter, { bytesMax, levelsMax });
  }

  /** Activates a subscription immediately. Resolves when its state outside the session record is stored. */
  #activate(session: Session, { target, record, replay }: Activated): Promise<void> {
    assert(session.phase !== 'ended', 'an ended session must not subscribe');
    const before = subscriptionInEitherForm(session, record.topicFilter, target);
    const kindBefore = before && this.#kindOf(session, before);
    if (before !== undefined && before.record.topicFilter !== record.topicFilter) this.#dropOtherForm(session, before);
    session.hold({ record, target });
    if (record.requestedFilter !== undefined) this.#hasReplacedFilters = true;
    if (before === undefined && session.subscriptionCount > OWN_SUBSCRIPTIONS) this.#beyondOwn++;
    const subscription = indexEntryOf(session, record);
    if (target.kind === 'replay') {
      // A client that declines retained messages with Retain Handling gets no history either.
      const start = record.retainHandling === 2 ? { ...target.start, kind: 'latest' as const } : target.start;
      return this.#deps.replays.begin(session, { record, filter: target.filter, start }, replay);
    }
    if (target.kind === 'exclusive') this.#exclusive.set(target.filter, session);
    if (target.kind === 'shared') this.#deps.index.addShared(target, subscription);
    else if (!this.#deps.pendingStarts.has(session, target.filter)) this.#deps.index.add(target.filter, subscription);
    const { announcer, changedSubscriptions, groupCoordinator } = this.#deps;
    if (before !== undefined && kindBefore !== undefined)
      changedSubscriptions.replaced(session, before, { kind: kindBefore, qos: record.qos });
    const kind = this.#kindOf(session, { target, record });
    const isKnown = announcer.hold(target.filter, kind);
    // Release the old filter after announcing the new one, so that peers never see a gap.
    if (kindBefore === 'live' && kind === 'kept') changedSubscriptions.releaseLive(target.filter);
    else if (kindBefore !== undefined) announcer.release(target.filter, kindBefore);
    if (target.kind !== 'shared') return isKnown;
    return groupCoordinator.register(target, subscription, replay === 'resume' ? 'known' : 'new').then(() => isKnown);
  }

  /**
   * Removes the older subscription to this filter, with or without `$exclusive/`, because the newer one replaces it.
   * [MQTT-3.8.4-3] Messages from peers continue as for an ordinary resubscribe.
   */
  #dropOtherForm(session: Session, { record, target }: ActiveSubscription): void {
    session.drop(record.topicFilter);
    this.#dropExclusive(session, target);
    this.#deps.retainedReader.stop(session, target.filter);
  }

  #dropExclusive(session: Session, { kind, filter }: SubscriptionTarget, withdrawal?: Withdrawal): void {
    if (kind !== 'exclusive' || this.#exclusive.get(filter) !== session) return;
    this.#exclusive.delete(filter);
    if (withdrawal?.isHeldElsewhere) this.#deps.exclusive.leave(filter, session);
    else void this.#deps.exclusive.release(filter, session);
  }

  /** Returns whether the session had the subscription. */
  #withdraw(session: Session, topicFilter: string, withdrawal?: Withdrawal): boolean {
    const held = session.subscriptions.get(topicFilter);
    if (held === undefined) return false;
    session.drop(topicFilter);
    this.endSuspension(session, topicFilter);
    if (session.subscriptionCount >= OWN_SUBSCRIPTIONS) this.#beyondOwn--;
    assert(this.#beyondOwn >= 0, 'a subscription must be withdrawn only once');
    const { target } = held;
    if (target.kind === 'shared') {
      assert(this.#deps.index.removeShared(target, session), 'an active subscription must be in the index');
      this.#deps.groupCoordinator.left(target, session);
      this.#deps.announcer.release(target.filter, this.#kindOf(session, held));
    } else if (target.kind === 'replay') this.#deps.replays.end(session, topicFilter);
    else {
      this.#dropExclusive(session, target, withdrawal);
      if (!this.#deps.pendingStarts.remove(session, target.filter))
        assert(this.#deps.index.remove(target.filter, session), 'an active subscription must be in the index');
      const kind = this.#kindOf(session, held);
      this.#deps.announcer.release(target.filter, kind);
      if (session.lifetime === 'durable')
        this.#deps.changedSubscriptions.ended(session, held, kind === 'kept' ? 'log' : 'direct');
      this.#deps.retainedReader.stop(session, target.filter); // [MQTT-3.10.4-2]
    }
    if (session.subscriptionCount === 0) this.#deps.index.dismiss(session);
    return true;
  }

  /**
   * Rolls back to the previous subscription because the new one could not be stored. Does nothing if the new one has
   * since been removed or replaced.
   */
  async #rollBack(session: Session, { record: taken, before: replaced }: Granted): Promise<void> {
    let before = replaced;
    while (before !== undefined && this.#notStored.has(before.record)) before = this.#notStored.get(before.record);
    this.#notStored.set(taken, before);
    if (session.subscriptions.get(taken.topicFilter)?.record !== taken) return;
    const fields = { clientId: session.clientId, topicFilter: before?.record.topicFilter };
    const isLost = before?.target.kind === 'exclusive' && this.#isHeldByAnother(before.target.filter, session);
    if (isLost) this.#deps.logger.warn(fields, 'a subscription has ended: another client now holds it exclusively');
    const hasInherited = taken.earlier?.some(isInherited) && session.phase !== 'ended';
    if (before === undefined || isLost || session.phase === 'ended') {
      if (hasInherited) this.#beforeEnd(session, [taken.topicFilter], 'unsubscribed');
      this.#withdraw(session, taken.topicFilter);
      return;
    }
    const { record, target } = before;
    if (hasInherited) session.amend(record, { earlier: taken.earlier });
    try {
      const activated = this.#activate(session, { ...before, replay: 'resume' });
      if (target.kind === 'exclusive') void this.#reacquire(session, record.topicFilter, target.filter);
      await withSubackTimeout(this.#deps.clock, [activated]);
      const held = session.subscriptions.get(record.topicFilter);
      // The rolled-back subscription may have stopped the sending of retained messages, so restart it.
      if (held?.record.retained === 'owed') this.#deps.orders.resolve(session, undefined, { subscriptions: [held] });
    } catch (error) {
      this.#deps.logger.error(
        { ...fields, error: errorMessage(error) },
        'a subscription is active, but its cursor could not be stored',
      );
    }
  }

  /** Returns how messages from peers reach the subscription. */
  #kindOf(session: Session, { target, record: { qos } }: ActiveSubscription): FilterKind {
    if (target.kind === 'shared') return 'shared';
    const isRead = qos > 0 || this.#deps.changedSubscriptions.isLowered(session, target.filter);
    return session.lifetime === 'durable' && isRead ? 'kept' : 'live';
  }

  async #persist(
    session: Session,
    what: 'a subscription' | 'the end of a subscription',
    granted: readonly Granted[] = [],
  ): Promise<boolean> {
    try {
      if (session.lifetime === 'durable') await session.saveSubscriptions();
      await withSubackTimeout(
        this.#deps.clock,
        granted.map(({ kept }) => kept),
      );
      return true;
    } catch (error) {
      this.#deps.logger.error({ clientId: session.clientId, error: errorMessage(error) }, `${what} was not stored`);
      return false;
    }
  }
}

function indexEntryOf(session: Session, record: SubscriptionRecord): Subscription<Session> {
  const { qos, noLocal, retainAsPublished, identifier: subscriptionIdentifier, since, earlier } = record;
  return { session, qos, noLocal, retainAsPublished, subscriptionIdentifier, since, earlier };
}

function refused(reasonCode: ReasonCode): Refused {
  return { reasonCode, why: reasonText(reasonCode) ?? 'refused' };
}

interface IdentifiedRequest extends SubscriptionRequest {
  readonly identifier: number | undefined;
  /** Without a SUBACK, nobody could wait for a later start. */
  readonly hasSuback?: boolean;
}

/**
 * Merges an automatic subscription with the client's own subscription to the same filter. Both apply, as with
 * overlapping filters.
 */
function besideOwn(request: SubscriptionRequest, { subscriptions }: Session): IdentifiedRequest {
  const own = subscriptions.get(request.topicFilter)?.record;
  if (own === undefined) return { ...request, identifier: undefined };
  return {
    ...request,
    qos: Math.max(request.qos, own.qos) as QoS, // one of the two
    noLocal: request.noLocal && own.noLocal,
    retainAsPublished: request.retainAsPublished || own.retainAsPublished,
    identifier: own.identifier,
  };
}

/**
 * Returns the earlier grants of a subscription. Queued messages keep their QoS when the client downgrades to QoS 0.
 * [MQTT-3.8.4-4] `ends` are the log end offsets. They also cover messages from peers that this broker has not
 * dispatched yet.
 */
function earlierOf(
  { durable }: Session,
  known: SubscriptionRecord | undefined,
  qos: QoS,
  ends: ReadonlyMap<number, number>,
): SubscriptionRecord['earlier'] {
  const isLowered = known !== undefined && known.qos > 0 && qos === 0;
  if (durable === undefined || (!isLowered && known?.earlier === undefined)) return undefined;
  const until = durable.waitingBelow(ends);
  if (until.size === 0) return undefined;
  const all = known?.earlier ?? [];
  if (!isLowered) return all;
  const earlier = all.filter((grant) => !isInherited(grant));
  // At the limit, the last remembered grant is extended to the current log end. It then also covers a period in which
  // the subscription had QoS 0. Messages from that period may be delivered twice, but none is lost.
  const since = earlier.length < EARLIER_MAX ? known.since : at(earlier, EARLIER_MAX - 1).since;
  return [...all.filter(isInherited), ...earlier.slice(0, EARLIER_MAX - 1), { qos: known.qos, since, until }];
}

/** Sends an MQTT 3.1 SUBACK. It has no failure code, so it reports a QoS even for a rejected filter (§3.8). */
function sendMqtt31Suback(
  { port, profile }: LinkToClient,
  { packetId, subscriptions }: SubscribePacket,
  codes: readonly ReasonCode[],
): void {
  const reasonCodes = subscriptions.map(({ qos }, i) => {
    const code = at(codes, i);
    return isFailure(code) ? qos : code;
  });
  const suback = encodeSuback({ packetId, reasonCodes }, profile);
  if (suback) port.writeBuffer.write(suback);
}

function sendUnsuback(
  { port, profile }: LinkToClient,
  { packetId }: UnsubscribePacket,
  reasonCodes: readonly ReasonCode[],
): void {
  const unsuback = encodeUnsuback({ packetId, reasonCodes }, profile);
  if (unsuback) port.writeBuffer.write(unsuback);
}
