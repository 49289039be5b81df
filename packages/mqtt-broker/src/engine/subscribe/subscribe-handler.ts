// Handles the packets SUBSCRIBE and UNSUBSCRIBE. The subscriptions themselves are in active-subscriptions.ts.
//
// A SUBSCRIBE takes these steps:
//   1. Add. Each filter is granted or refused (subscription-granter.ts). A granted subscription is active at once, before
//      it is stored, unless it is pending until storage has named the log ends. The client's next PUBLISH waits for that,
//      so a client that publishes right after its SUBSCRIBE receives its own message and any response.
//   2. Store. A persistent session's subscriptions are written to the metadata. For any session, the peers confirm the
//      filters, and share groups and replays store their cursors. The step also waits for the pending subscriptions,
//      and stores where they start.
//   3. Roll back, if step 2 has failed or timed out. The session gets its previous subscriptions back.
//   4. Acknowledge. SUBACK has a failure code for each filter that was refused or rolled back. The connection is closed
//      instead if step 2 has timed out, because clients reconnect, but many ignore a failure code. It is also closed in
//      MQTT 3.1, which has no failure code, for anything but a denial.
//   5. Deliver what must follow SUBACK: replays, the backlog of share groups, and the retained messages, which reflect
//      everything published before the subscription became active.
//
// A large packet takes steps 1 to 3 in parts, each of which is stored or rolled back by itself, and gets one SUBACK.
//
// An UNSUBSCRIBE removes the subscriptions, stores that, and then sends UNSUBACK. It discards their queues, so it cannot be
// rolled back, and is never refused. If it is not stored, the connection is closed, and the client must repeat it.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { nextTurn, waitAtMost } from '@robustmq/stdx/pause';
import { shortText } from '@robustmq/stdx/rate-limited-log';
import type { ExclusiveSubscriptionLocks } from '../../cluster/exclusive-subscription-locks.js';
import { encodeSuback, encodeUnsuback } from '../../protocol/encode.js';
import type { QoS, SubscribePacket, SubscriptionRequest, UnsubscribePacket } from '../../protocol/packets.js';
import { isFailure, ReasonCode } from '../../protocol/reason-codes.js';
import type { UndeliveredRetainedTracker } from '../../publishing/retained/delivery/undelivered-retained-tracker.js';
import type { RetainedStore } from '../../publishing/retained/store/retained-store.js';
import type { SessionPort } from '../../sessions/delivery/session-connection-interface.js';
import type { LinkToClient, Session } from '../../sessions/state/session.js';
import type { RemoteWorkers } from '../../share-groups/queues/remote-workers.js';
import { NO_PACKET } from '../contract/engine-contract.js';
import type { ResolvedEngineOptions } from '../contract/engine-options.js';
import { type ActiveSubscriptions, parseFilter } from './active-subscriptions.js';
import { isExclusive } from './exclusive-prefix.js';
import type { PendingStarts } from './pending-starts.js';
import type { Reservation, RetainedOnSubscribe } from './retained-on-subscribe.js';
import { SubackTimeout, withSubackTimeout } from './suback-timeout.js';
import type { Grant, IdentifiedRequest, SubscriptionGranter } from './subscription-granter.js';

/** The filters of a packet that take effect together, in about ten milliseconds. */
const PART_FILTERS = 512;
/** How long the next part waits for the peers to read the previous one. */
const PEER_WAIT_MS_MAX = 250;

export interface SubscribeHandlerDeps {
  readonly options: ResolvedEngineOptions;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly granter: SubscriptionGranter;
  readonly subscriptions: ActiveSubscriptions;
  readonly pendingStarts: Pick<PendingStarts, 'started'>;
  readonly retained: Pick<RetainedStore, 'beginCatchUp'>;
  readonly retainedOnSubscribe: RetainedOnSubscribe;
  readonly pendingRetained: Pick<UndeliveredRetainedTracker, 'inheritMark'>;
  readonly remoteWorkers: Pick<RemoteWorkers, 'subackProperties'>;
  /** The cluster-wide ownership of exclusive filters. */
  readonly exclusive: Pick<ExclusiveSubscriptionLocks, 'acquire' | 'settled'>;
  /** Returns the start offsets of a new subscription: the log ends of its streams and of lagging shards. */
  readonly sinceFor: (session: Session, requests: readonly SubscriptionRequest[]) => ReadonlyMap<number, number>;
  /** Called before new subscriptions are added. */
  readonly onGranting: (port: SessionPort) => void;
}

/** For each filter, the code with which the access rules or a hook have refused it. */
type Refusals = readonly (ReasonCode | undefined)[];

/** The filters of a part after step 1. */
interface AddedPart {
  /** One per filter, in order. */
  readonly codes: readonly ReasonCode[];
  /** Explains the first refusal. */
  readonly reasonString: string | undefined;
  readonly granted: readonly Grant[];
  /** One per grant. See ActiveSubscriptions.add(). */
  readonly confirmations: readonly Promise<void>[];
}

type StoreOutcome = 'stored' | 'failed' | 'timedOut';

/** The filters of a part after step 3. Unless it is `stored`, it has only failure codes and no grants. */
interface AppliedPart extends Omit<AddedPart, 'confirmations'> {
  /** `timedOut` has closed the connection. */
  readonly outcome: StoreOutcome;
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

/** Handles SUBSCRIBE and UNSUBSCRIBE for all sessions of one broker. */
export class SubscribeHandler {
  readonly #deps: SubscribeHandlerDeps;

  constructor(deps: SubscribeHandlerDeps) {
    this.#deps = deps;
  }

  // SUBSCRIBE.

  /** Without `slicing`, all subscriptions are added before this returns. */
  async subscribe(
    link: LinkToClient,
    packet: SubscribePacket,
    refusals: Refusals | undefined,
    { slicing, onAnswered }: { readonly slicing?: SubscribeSlicing | undefined; readonly onAnswered: () => void },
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
    // A part that was skipped or has timed out means that the connection has ended.
    const parts = applied.filter((part): part is AppliedPart => part !== undefined && part.outcome !== 'timedOut');
    if (parts.length === applied.length) this.#acknowledge(link, packet, parts);
    onAnswered();
    await this.#deliver(session, parts);
  }

  #isLocalShare({ topicFilter, noLocal }: SubscriptionRequest): boolean {
    return noLocal && parseFilter(topicFilter, this.#deps.options).kind === 'shared';
  }

  /** Steps 1 to 3, for a packet or one part of it. */
  async #apply(link: LinkToClient, packet: SubscribePacket, refusals: Refusals | undefined): Promise<AppliedPart> {
    const { subscriptions, pendingStarts, retainedOnSubscribe } = this.#deps;
    const { session } = link;

    // 1. Add.
    this.#deps.onGranting(link.port);
    const hasQueue = session.lifetime === 'durable' && session.subscriptionCount > 0;
    const wasSaved = hasQueue && session.areSubscriptionsSaved;
    const { codes, reasonString, granted, confirmations } = this.#add(session, packet, refusals);
    const started = pendingStarts.started(session); // undefined if no subscription is pending
    // The barrier for retained messages follows the new filters on each peer connection, so it need not wait for step 2.
    const added = granted.filter(({ before }) => before === undefined);
    const reservation = retainedOnSubscribe.reserve(session, withRetained(granted), { started, hasQueue, added });

    // 2. Store.
    let outcome = granted.length === 0 ? 'stored' : await this.#store(session, 'a subscription', confirmations);
    if (outcome === 'timedOut' && granted.every(({ record }) => record.qos === 0)) outcome = 'failed'; // nothing is owed
    if (started !== undefined && (await started) === 'timedOut') outcome = 'timedOut';
    // The start offsets may have moved. After a crash, the first ones would add messages from before the SUBSCRIBE.
    if (outcome === 'stored' && started !== undefined && isOwned(session))
      outcome = await this.#store(session, 'a subscription');
    if (outcome === 'stored') return { outcome, codes, reasonString, granted, reservation };

    // 3. Roll back.
    if (outcome === 'timedOut')
      link.port.disconnect(ReasonCode.implementationSpecificError, 'broker', new SubackTimeout().message);
    for (const grant of [...granted].reverse()) await subscriptions.rollBack(session, grant, { wasSaved });
    // Step 2 may have stored what is now rolled back. No packet waits for this write.
    if ((outcome === 'timedOut' || started !== undefined) && isOwned(session))
      void session.writeChanges(this.#deps.logger, 'subscriptions');
    void retainedOnSubscribe.send(session, [], reservation); // ends the reservation
    const failures = codes.map((code) => (isFailure(code) ? code : ReasonCode.unspecifiedError));
    return { outcome, codes: failures, reasonString, granted: [] };
  }

  /** Step 1: adds a subscription for each filter that is granted. */
  #add(session: Session, packet: SubscribePacket, refusals: Refusals | undefined): AddedPart {
    const { granter, subscriptions, pendingRetained, sinceFor } = this.#deps;
    const isAutomatic = packet.packetId === NO_PACKET;
    const identifier = packet.properties?.subscriptionIdentifiers?.[0];
    const since = sinceFor(session, packet.subscriptions);
    const codes: ReasonCode[] = [];
    const granted: Grant[] = [];
    const confirmations: Promise<void>[] = [];
    let reasonString: string | undefined;
    for (const [i, asked] of packet.subscriptions.entries()) {
      const request = isAutomatic ? besideOwn(asked, session) : { identifier, ...asked };
      const refusal = refusals?.[i];
      const decision =
        refusal === undefined ? granter.decide(session, request, since) : granter.explain(refusal, session, asked);
      if ('why' in decision) {
        codes.push(decision.reasonCode);
        reasonString ??= `${JSON.stringify(shortText(asked.topicFilter))}: ${decision.why}`;
        continue;
      }
      if (decision.before && !decision.getsRetained)
        pendingRetained.inheritMark(decision.record, decision.before.record);
      // Without a SUBACK, nobody could wait for a pending subscription.
      const confirmation = subscriptions.add(session, decision, { mayBePending: !isAutomatic });
      confirmation.catch(() => {}); // reported by #store()
      codes.push(decision.record.qos);
      granted.push(decision);
      confirmations.push(confirmation);
    }
    assert(codes.length === packet.subscriptions.length, 'each filter needs a reason code [MQTT-3.8.4-6]');
    return { codes, reasonString, granted, confirmations };
  }

  /** Step 2: stores the changes, and waits for their confirmations. Logs a failure. */
  async #store(
    session: Session,
    what: 'a subscription' | 'the end of a subscription',
    confirmations: readonly Promise<void>[] = [],
  ): Promise<StoreOutcome> {
    const confirmed = withSubackTimeout(this.#deps.clock, confirmations); // the write counts toward its time
    confirmed.catch(() => {}); // reported below, unless the write fails
    try {
      if (session.lifetime === 'durable') await session.saveSubscriptions();
      await confirmed;
      return 'stored';
    } catch (error) {
      this.#deps.logger.error({ clientId: session.clientId, error: errorMessage(error) }, `${what} was not stored`);
      return error instanceof SubackTimeout ? 'timedOut' : 'failed';
    }
  }

  /** Step 4: sends SUBACK. */
  #acknowledge(link: LinkToClient, packet: SubscribePacket, parts: readonly AppliedPart[]): void {
    const { session, port, profile } = link;
    const reasonCodes = parts.flatMap(({ codes }) => codes);
    const reasonString = parts.find((part) => part.reasonString !== undefined)?.reasonString;
    if (packet.packetId === NO_PACKET) {
      if (reasonCodes.some(isFailure)) this.#logRefusedAutomatic(session, packet, reasonCodes);
    } else if (port.version === 3) {
      const failure = reasonCodes.find((code) => isFailure(code) && code !== ReasonCode.notAuthorized);
      if (failure === undefined) sendMqtt31Suback(link, packet, reasonCodes);
      else
        port.disconnect(
          ReasonCode.unspecifiedError,
          'broker',
          `MQTT 3.1 cannot report a failed SUBSCRIBE: ${reasonString ?? 'it was not stored'}`,
        );
    } else {
      const properties =
        reasonString === undefined ? this.#deps.remoteWorkers.subackProperties(port) : { reasonString };
      const suback = encodeSuback({ packetId: packet.packetId, reasonCodes, properties }, profile);
      if (suback) port.writeBuffer.write(suback);
    }
    port.observer?.onSubscribed(packet.subscriptions, reasonCodes);
  }

  /** Logs rejected automatic subscriptions, because the client receives no SUBACK for them. */
  #logRefusedAutomatic({ clientId }: Session, { subscriptions }: SubscribePacket, codes: readonly ReasonCode[]): void {
    const refused = subscriptions.flatMap(({ topicFilter }, i) => {
      const code = codes[i] ?? 0;
      return code < 0x80 ? [] : [{ topicFilter, reasonCode: `0x${code.toString(16)}` }];
    });
    this.#deps.logger.warn({ clientId, refused }, 'automatic subscriptions were refused');
  }

  /** Step 5: starts the deliveries that follow SUBACK. */
  async #deliver(session: Session, parts: readonly AppliedPart[]): Promise<void> {
    const { subscriptions, retainedOnSubscribe } = this.#deps;
    const sending = parts.map(({ granted, reservation }) => {
      for (const grant of granted) subscriptions.startDelivery(session, grant);
      return retainedOnSubscribe.send(session, withRetained(granted), reservation);
    });
    await Promise.all(sending);
  }

  // The locks of exclusive filters, which are acquired before step 1.

  /** Returns whether acquireExclusive() must be called before subscribe(). */
  needsPeers({ subscriptions }: SubscribePacket): boolean {
    return subscriptions.some(({ topicFilter }) => isExclusive(topicFilter));
  }

  /**
   * Acquires the packet's exclusive filters for the session. Returns the refusals to pass to subscribe().
   * leaveUnused() releases the filters that were not subscribed to. Never rejects.
   */
  async acquireExclusive(
    session: Session,
    { subscriptions }: SubscribePacket,
    refusals: Refusals = [],
  ): Promise<Refusals> {
    const { exclusive, logger } = this.#deps;
    return await Promise.all(
      subscriptions.map(async (one, i) => {
        const filter = this.#exclusiveOf(one);
        if (refusals[i] !== undefined || filter === undefined) return refusals[i];
        if (this.#deps.subscriptions.isHeldByAnother(filter, session)) return undefined; // subscribe() refuses it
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
      if (filter !== undefined) this.#deps.subscriptions.releaseIfUnused(filter, session);
    }
  }

  #exclusiveOf({ topicFilter }: SubscriptionRequest): string | undefined {
    const target = parseFilter(topicFilter, this.#deps.options);
    return target.kind === 'exclusive' ? target.filter : undefined;
  }

  // UNSUBSCRIBE.

  /** Without `slicing`, all subscriptions have ended when this returns. */
  async unsubscribe(link: LinkToClient, packet: UnsubscribePacket, slicing?: Slicing): Promise<void> {
    const { session } = link;
    assert(session.link === link, 'the unsubscriber must own the session');
    const topicFilters = this.#effectiveFilters(session, packet);
    const reasonCodes: ReasonCode[] = [];
    const removeAndStore = (part: readonly string[]) => {
      for (const existed of this.#deps.subscriptions.remove(session, part))
        reasonCodes.push(existed ? ReasonCode.success : ReasonCode.noSubscriptionExisted);
      // If the broker crashes before this write, the subscription is restored. That is safe, because the client has
      // received no UNSUBACK and retries. The write includes earlier changes that could not be stored.
      return this.#store(session, 'the end of a subscription');
    };
    const outcomes =
      slicing === undefined || topicFilters.length <= PART_FILTERS
        ? [await removeAndStore(topicFilters)]
        : await this.#inParts(link, topicFilters, slicing, removeAndStore);
    if (topicFilters.some(isExclusive)) await this.#deps.exclusive.settled();

    if (outcomes.some((outcome) => outcome !== 'stored')) {
      link.port.disconnect(ReasonCode.unspecifiedError, 'broker', 'an UNSUBSCRIBE could not be stored');
      return;
    }
    if (packet.packetId !== NO_PACKET) sendUnsuback(link, packet, reasonCodes);
    link.port.observer?.onUnsubscribed(topicFilters);
  }

  /** Maps the filters that the client has sent to the replacements from a hook or plug-in. */
  #effectiveFilters(session: Session, { packetId, topicFilters }: UnsubscribePacket): readonly string[] {
    if (!this.#deps.subscriptions.hasReplacedFilters) return topicFilters;
    // A plug-in's own call names the effective filter, which it sees in `client.subscriptions`.
    const isEffective = (filter: string) => packetId === NO_PACKET && session.subscriptions.has(filter);
    return topicFilters.map((filter) =>
      isEffective(filter) ? filter : (session.requestedAs(filter)?.record.topicFilter ?? filter),
    );
  }

  // Large packets of both kinds.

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
}

/** False once the session ends or migrates. A migration stores the changes itself (session-sender.ts). */
const isOwned = ({ phase }: Session): boolean => phase === 'connected' || phase === 'offline';

const withRetained = (granted: readonly Grant[]): Grant[] => granted.filter(({ getsRetained }) => getsRetained);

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

/** Sends an MQTT 3.1 SUBACK. It has no failure code, so it reports a QoS even for a denied filter (§3.8). */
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
