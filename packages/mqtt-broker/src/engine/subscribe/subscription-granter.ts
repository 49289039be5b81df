// Decides whether one filter of a SUBSCRIBE is granted, and with which record. Changes no subscription.

import { at } from '@robustmq/stdx/at';
import { shortText } from '@robustmq/stdx/rate-limited-log';
import { clientKind } from '../../access/client-kinds.js';
import type { ChangedSubscriptions } from '../../cluster/changed-subscriptions.js';
import type { LimitViolationReporter } from '../../limits/limit-violation-reporter.js';
import type { QoS, SubscriptionRequest } from '../../protocol/packets.js';
import { ReasonCode } from '../../protocol/reason-codes.js';
import { reasonText } from '../../protocol/reason-text.js';
import type { SubscriptionTarget } from '../../protocol/topic-filter.js';
import type { RetainedStore } from '../../publishing/retained/store/retained-store.js';
import type { ReplaySubscriptions } from '../../publishing/streams/replay-subscriptions.js';
import { lowerQoS } from '../../sessions/delivery/effective-qos.js';
import type { SessionPort } from '../../sessions/delivery/session-connection-interface.js';
import type { ActiveSubscription, Session } from '../../sessions/state/session.js';
import type { SubscriptionRecord } from '../../sessions/state/subscription-record.js';
import type { DeclaredQueues } from '../../share-groups/queues/declared-queues.js';
import type { RemoteWorkers } from '../../share-groups/queues/remote-workers.js';
import type { ResolvedEngineOptions } from '../contract/engine-options.js';
import { type ActiveSubscriptions, type NewSubscription, parseFilter } from './active-subscriptions.js';
import { otherFormOf } from './exclusive-prefix.js';
import { isInherited } from './inherited-grants.js';

/** Limit on the downgrades remembered per subscription. */
const EARLIER_MAX = 8;

interface SubscriptionGranterDeps {
  readonly options: ResolvedEngineOptions;
  readonly limitReporter: LimitViolationReporter;
  readonly subscriptions: Pick<ActiveSubscriptions, 'limits' | 'isHeldByAnother'>;
  readonly retained: Pick<RetainedStore, 'mayMatch'>;
  readonly queues: Pick<DeclaredQueues, 'grantedQoS'>;
  readonly remoteWorkers: Pick<RemoteWorkers, 'admit'>;
  readonly replays: Pick<ReplaySubscriptions, 'whyInvalid' | 'shardOf' | 'backlogEndsOnDowngrade'>;
  readonly changedSubscriptions: Pick<ChangedSubscriptions, 'sinceRaised'>;
  /** Returns why the client may not join a share group. Unlike the access rules, that is disclosed to it. */
  readonly whyNotMember: (port: SessionPort, topicFilter: string) => string | undefined;
}

/** A filter with the Subscription Identifier of its packet. */
export interface IdentifiedRequest extends SubscriptionRequest {
  readonly identifier: number | undefined;
}

export interface Grant extends NewSubscription {
  readonly getsRetained: boolean;
}

interface Refused {
  readonly reasonCode: ReasonCode;
  /** A human-readable reason. */
  readonly why: string;
}

/** The inputs to a subscription record that do not come from the client. */
interface RecordInputs {
  readonly target: SubscriptionTarget;
  /** The requested QoS, or that of a declared queue. */
  readonly asked: QoS;
  readonly known: SubscriptionRecord | undefined;
  readonly ends: ReadonlyMap<number, number>;
  readonly getsRetained: boolean;
}

export class SubscriptionGranter {
  readonly #deps: SubscriptionGranterDeps;

  constructor(deps: SubscriptionGranterDeps) {
    this.#deps = deps;
  }

  /** `ends` are the offsets at which a new subscription starts. */
  decide(session: Session, request: IdentifiedRequest, ends: ReadonlyMap<number, number>): Grant | Refused {
    const { topicFilter, retainHandling } = request;
    const target = parseFilter(topicFilter, this.#deps.options);
    if (target.kind === 'invalid') {
      if (target.exceedsLimit)
        this.#deps.limitReporter.report('topic', { clientId: session.clientId, why: target.why });
      return target;
    }
    const before = session.subscriptionTo(topicFilter);
    const refusal =
      this.#refusalOf(session, { topicFilter, target }, before) ?? this.#deps.remoteWorkers.admit(session, target);
    if (refusal !== undefined) return refusal;
    const qos =
      target.kind === 'shared' ? this.#deps.queues.grantedQoS(target, session.clientId, request.qos) : request.qos;
    if (typeof qos === 'string') return { reasonCode: ReasonCode.implementationSpecificError, why: qos };
    const getsRetained = this.#getsRetained(target, { retainHandling, isNew: before === undefined });
    const record = this.#recordOf(session, request, { target, asked: qos, known: before?.record, ends, getsRetained });
    return { before, record, target, getsRetained };
  }

  #refusalOf(
    session: Session,
    { topicFilter, target }: { readonly topicFilter: string; readonly target: SubscriptionTarget },
    before?: ActiveSubscription,
  ): Refused | undefined {
    const why =
      target.kind === 'replay' && before === undefined ? this.#deps.replays.whyInvalid(session, target) : undefined;
    if (why !== undefined) return { reasonCode: ReasonCode.topicFilterInvalid, why };
    if (target.kind === 'replay' && this.#deps.replays.shardOf(session, target) === undefined)
      return { reasonCode: ReasonCode.implementationSpecificError, why: 'no single stream covers it' };
    const otherForm = otherFormOf(session, target)?.record.topicFilter;
    if (otherForm !== undefined)
      return {
        reasonCode: ReasonCode.implementationSpecificError,
        why: `unsubscribe from ${shortText(otherForm)} first`,
      };
    if (before === undefined && !this.#deps.subscriptions.limits.admits(session, topicFilter))
      return refused(ReasonCode.quotaExceeded);
    const { clientId, lifetime, subscriptionCount, link } = session;
    const isNew = before === undefined && subscriptionCount >= (link?.replacedSubscriptions ?? 0);
    const kind = lifetime === 'durable' ? 'persistent subscription' : 'clean subscription';
    if (
      this.#deps.limitReporter.lacksMemory(isNew ? kind : 'replacement subscription', clientKind(clientId).name, {
        clientId,
      })
    )
      return { reasonCode: ReasonCode.quotaExceeded, why: 'the server is low on memory' };
    if (target.kind === 'exclusive' && this.#deps.subscriptions.isHeldByAnother(target.filter, session))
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
    { target, asked, known, ends, getsRetained }: RecordInputs,
  ): SubscriptionRecord {
    const { options, retained: store, replays } = this.#deps;
    const isPinned = target.kind === 'replay' && clientKind(session.clientId).pinsReplays;
    const isPlain = target.kind !== 'shared' && target.kind !== 'replay';
    const qos = lowerQoS(asked, options.maximumQoS);
    // An upgrade from QoS 0 needs new start offsets, which exclude the messages already delivered.
    const wasStored = known !== undefined && (known.qos > 0 || qos === 0);
    const owesRetained = getsRetained && qos > 0 && session.lifetime === 'durable' && store.mayMatch(target.filter);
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
      earlier: isPlain
        ? earlierOf(session, known, qos, replays.backlogEndsOnDowngrade(session, target.filter, ends))
        : undefined,
      isRetainedOwed: owesRetained || known?.isRetainedOwed === true,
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

  /** Adds the reason to a refusal by the access rules or a hook. */
  explain(reasonCode: ReasonCode, { link }: Session, { topicFilter, reasonString }: SubscriptionRequest): Refused {
    const isDenied = reasonCode === ReasonCode.notAuthorized;
    const why = reasonString ?? (link && isDenied && this.#deps.whyNotMember(link.port, topicFilter));
    return why ? { reasonCode, why } : refused(reasonCode);
  }
}

function refused(reasonCode: ReasonCode): Refused {
  return { reasonCode, why: reasonText(reasonCode) ?? 'refused' };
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
