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
import type { ExclusiveSubscriptionLocks } from '../../cluster/exclusive-subscription-locks.js';
import { encodeSuback, encodeUnsuback } from '../../protocol/encode.js';
import type { QoS, SubscribePacket, SubscriptionRequest, UnsubscribePacket } from '../../protocol/packets.js';
import { isFailure, ReasonCode } from '../../protocol/reason-codes.js';
import type { RetainedStore } from '../../publishing/retained/retained-store.js';
import type { SessionPort } from '../../sessions/delivery/session-connection-interface.js';
import type { LinkToClient, Session } from '../../sessions/state/session.js';
import type { RemoteWorkers } from '../../share-groups/queues/remote-workers.js';
import { NO_PACKET } from '../contract/engine-contract.js';
import type { ResolvedEngineOptions } from '../contract/engine-options.js';
import { type ActiveSubscriptions, parseFilter } from './active-subscriptions.js';
import { isExclusive } from './exclusive-prefix.js';
import type { PendingStarts } from './pending-starts.js';
import type { Reservation, RetainedOnSubscribe } from './retained-on-subscribe.js';
import { withSubackTimeout } from './suback-timeout.js';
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
  readonly remoteWorkers: Pick<RemoteWorkers, 'subackProperties'>;
  /** The cluster-wide ownership of exclusive filters. */
  readonly exclusive: Pick<ExclusiveSubscriptionLocks, 'acquire' | 'settled'>;
  /** Returns the start offsets of a new subscription: the log ends of its streams and of lagging shards. */
  readonly sinceFor: (session: Session, requests: readonly SubscriptionRequest[]) => ReadonlyMap<number, number>;
  /** Called before new subscriptions are added. */
  readonly onGranting: (port: SessionPort) => void;
}

const getsRetained = (grant: Grant): boolean => grant.getsRetained;

/** The result for consecutive filters of a SUBSCRIBE. */
interface AppliedPart {
  readonly outcome: 'kept' | 'failed' | 'timedOut';
  readonly codes: readonly ReasonCode[];
  readonly reasonString?: string | undefined;
  /** Empty unless they were kept. */
  readonly granted: readonly Grant[];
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
    const { codes, granted, confirmations, reasonString } = this.#grantAll(session, packet, refusals);
    // The barrier follows the new filters on each peer connection, so it need not wait for their confirmation.
    const started = this.#deps.pendingStarts.started(session);
    const added = granted.filter(({ before }) => before === undefined);
    const reservation = retainedOnSubscribe.reserve(session, granted.filter(getsRetained), {
      started,
      hasQueue,
      added,
    });
    const kept = granted.length === 0 || (await this.#persist(session, 'a subscription', confirmations));
    const isTimedOut = started !== undefined && (await started) === 'timedOut';
    if (!kept || isTimedOut) for (const one of granted.reverse()) await this.#deps.subscriptions.rollBack(session, one);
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
      for (const one of granted) this.#deps.subscriptions.startDelivery(session, one);
      return this.#deps.retainedOnSubscribe.send(session, granted.filter(getsRetained), reservation);
    });
    await Promise.all(sending);
  }

  /** Activates all subscriptions that are not rejected. Returns one code per filter, in order. [MQTT-3.8.4-6] */
  #grantAll(
    session: Session,
    { packetId, subscriptions, properties }: SubscribePacket,
    refusals: readonly (ReasonCode | undefined)[] | undefined,
  ): {
    readonly codes: readonly ReasonCode[];
    readonly granted: Grant[];
    readonly confirmations: Promise<void>[];
    readonly reasonString: string | undefined;
  } {
    const codes: ReasonCode[] = [];
    const granted: Grant[] = [];
    const confirmations: Promise<void>[] = [];
    const since = this.#deps.sinceFor(session, subscriptions);
    let reasonString: string | undefined;
    const identifier = properties?.subscriptionIdentifiers?.[0];
    for (const [i, asked] of subscriptions.entries()) {
      const request = packetId === NO_PACKET ? besideOwn(asked, session) : { identifier, ...asked };
      const refusal = refusals?.[i];
      const outcome =
        refusal === undefined
          ? this.#deps.granter.decide(session, request, since)
          : this.#deps.granter.explain(refusal, session, asked);
      if ('why' in outcome) {
        codes.push(outcome.reasonCode);
        reasonString ??= `${JSON.stringify(shortText(asked.topicFilter))}: ${outcome.why}`;
      } else {
        const confirmed = this.#deps.subscriptions.add(session, outcome, { mayWait: packetId !== NO_PACKET });
        confirmed.catch(() => {}); // reported by #persist()
        confirmations.push(confirmed);
        granted.push(outcome);
        codes.push(outcome.record.qos);
      }
    }
    assert(codes.length === subscriptions.length, 'each filter needs a reason code [MQTT-3.8.4-6]');
    return { codes, granted, confirmations, reasonString };
  }

  /** Without `slicing`, all subscriptions have ended when this returns. */
  async unsubscribe(link: LinkToClient, packet: UnsubscribePacket, slicing?: Slicing): Promise<void> {
    const { session } = link;
    assert(session.link === link, 'the unsubscriber must own the session');
    const topicFilters = this.#effectiveFilters(session, packet);
    const reasonCodes: ReasonCode[] = [];
    const end = (some: readonly string[]) => {
      for (const existed of this.#deps.subscriptions.remove(session, some))
        reasonCodes.push(existed ? ReasonCode.success : ReasonCode.noSubscriptionExisted);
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

  /** Maps the filters that the client has sent to the replacements from a hook or plug-in. */
  #effectiveFilters(session: Session, { packetId, topicFilters }: UnsubscribePacket): readonly string[] {
    if (!this.#deps.subscriptions.hasReplacedFilters) return topicFilters;
    // A plug-in's own call names the effective filter, which it sees in `client.subscriptions`.
    const isEffective = (filter: string) => packetId === NO_PACKET && session.subscriptions.has(filter);
    return topicFilters.map((filter) =>
      isEffective(filter) ? filter : (session.requestedAs(filter)?.record.topicFilter ?? filter),
    );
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
        if (this.#deps.subscriptions.isHeldByAnother(filter, session)) return undefined; // subscribe() rejects it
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

  #isLocalShare({ topicFilter, noLocal }: SubscriptionRequest): boolean {
    return noLocal && parseFilter(topicFilter, this.#deps.options).kind === 'shared';
  }

  /** Logs rejected automatic subscriptions, because the client receives no SUBACK for them. */
  #logRefusedAutomatic({ clientId }: Session, { subscriptions }: SubscribePacket, codes: readonly ReasonCode[]): void {
    const refused = subscriptions.flatMap(({ topicFilter }, i) => {
      const code = codes[i] ?? 0;
      return code < 0x80 ? [] : [{ topicFilter, reasonCode: `0x${code.toString(16)}` }];
    });
    this.#deps.logger.warn({ clientId, refused }, 'automatic subscriptions were refused');
  }

  async #persist(
    session: Session,
    what: 'a subscription' | 'the end of a subscription',
    confirmations: readonly Promise<void>[] = [],
  ): Promise<boolean> {
    try {
      if (session.lifetime === 'durable') await session.saveSubscriptions();
      await withSubackTimeout(this.#deps.clock, confirmations);
      return true;
    } catch (error) {
      this.#deps.logger.error({ clientId: session.clientId, error: errorMessage(error) }, `${what} was not stored`);
      return false;
    }
  }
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
