// Calls authorizePublish, authorizeSubscribe and authorizeForward. They run as hooks (connection/hook-runner.ts), so
// they have a timeout, and a failing handler cannot cause the loss of an acknowledged message.

import { isDeepStrictEqual } from 'node:util';
import { ageOf, systemClock } from '@robustmq/stdx/clock';
import { STEP_MS_MIN } from '@robustmq/stdx/clock-steps';
import type { Moment } from '@robustmq/stdx/dual-clock-timestamp';
import type { Subscription } from 'aedes';
import { type Authorizer, type ClientIdentity, transferred, type Verdict } from '../../access/authorizer.js';
import { clientKind } from '../../access/client-kinds.js';
import type { DeniedRequest, Explanation } from '../../access/denial-cause.js';
import { withoutPrefix } from '../../access/fail-closed-authorizer.js';
import { isThenable, notify } from '../../access/safe-callbacks.js';
import type { DeliverHookResult, PublishHookResult, SubscribeHookResult } from '../../connection/broker-hooks.js';
import type { PublishPacket, SubscriptionRequest } from '../../protocol/packets.js';
import type { DeliveredMessage } from '../../sessions/delivery/in-process-message-types.js';
import type { Client, ClientOwner } from './client.js';
import { asError, callHandler, DEFAULT_HANDLERS, type Handlers, resumed } from './default-handlers.js';
import { forwardChange, grantedRequest, type Ignore, publishChange } from './handler-changes.js';
import { asPublish, asSubscription, REFUSED, setPayloadCopy } from './packet-conversion.js';
import { explanationOf } from './plugin-bindings.js';
import { pluginOf, reactingTo } from './plugin-context.js';

type FindClient = (identity: ClientIdentity) => Client | undefined;

/** Like access rules, the handlers of a host broker do not apply to its bridges. */
export const isExempt = (owner: ClientOwner, clientId: string): boolean =>
  !owner.isStandalone && !clientKind(clientId).needsAuthorization;

/** Returns a function that warns about a change that has no effect. */
export const ignoring =
  (owner: ClientOwner, handler: keyof Handlers): Ignore =>
  (change) =>
    owner.warn(pluginOf.get(owner[handler]), `${handler} cannot ${change}: this change is ignored`);

/** Returns the error for a handler's invalid result, and records it as the reason why the request is undecided. */
export function invalidResult(client: Client, handler: keyof Handlers, error: unknown): TypeError {
  const plugin = pluginOf.get(client.broker[handler]);
  const failure = explanationOf({ plugin, handler }, 'left an invalid result', asError(error).message);
  if (plugin !== undefined) client.lastCall = { plugin, failure };
  return new TypeError(failure.unredacted ?? failure.why);
}

/** Explains a refusal by the handler that has just called back. */
function whyRefused(client: Client, handler: keyof Handlers, error: unknown): Explanation {
  const plugin = pluginOf.has(client.broker[handler]) ? client.lastCall?.plugin : undefined;
  return explanationOf({ plugin, handler }, 'refused it', error ? asError(error).message : undefined);
}

/**
 * A standalone instance closes the connection for an error, as aedes does. A host broker refuses only this request, as
 * it does when an access rule denies it.
 */
function refuse(client: Client, request: DeniedRequest, error: unknown): 'deny' {
  const handler = request.action === 'publish' ? 'authorizePublish' : 'authorizeSubscribe';
  client.explainDenial(request, whyRefused(client, handler, error));
  if (error && client.broker.isStandalone) client.fail(asError(error));
  return 'deny';
}

export function checkPublish(
  client: Client,
  packet: PublishPacket,
  handlers: Handlers,
): PublishHookResult | Promise<PublishHookResult> {
  const given = asPublish(packet);
  return callHandler<[(Error | null)?], PublishHookResult>(
    (done) => handlers.authorizePublish.call(client.broker, client, given, done),
    (error) => {
      if (error) return refuse(client, { action: 'publish', topic: packet.topicName }, error);
      try {
        const change = publishChange(packet, given, ignoring(client.broker, 'authorizePublish'));
        const isQoS = given.qos === 0 || given.qos === 1 || given.qos === 2;
        return isQoS || !client.broker.isStandalone ? (change ?? 'allow') : 'deny';
      } catch (invalid) {
        // Throw instead of refusing, because a refused message is acknowledged and dropped.
        throw invalidResult(client, 'authorizePublish', invalid);
      }
    },
  );
}

/** On a host broker, the handler sees the filter without a prefix such as `$share/NAME/`, as access rules do. */
export function checkSubscribe(
  client: Client,
  request: SubscriptionRequest,
): SubscribeHookResult | Promise<SubscribeHookResult> {
  const filter = client.broker.isStandalone ? request.topicFilter : withoutPrefix(request.topicFilter);
  const prefix = request.topicFilter.slice(0, request.topicFilter.length - filter.length);
  const asked = asSubscription({ ...request, topicFilter: filter }, client.version);
  const denied = { action: 'subscribe', topic: request.topicFilter } as const;
  return callSubscribe<SubscribeHookResult>(client, asked, (error, granted) => {
    if (error || !isSubscription(granted) || Number(granted.qos) === REFUSED) return refuse(client, denied, error);
    if (isDeepStrictEqual(granted, asSubscription({ ...request, topicFilter: filter }, client.version))) return 'allow';
    try {
      const topic = typeof granted.topic === 'string' ? prefix + granted.topic : granted.topic;
      return grantedRequest(request, { ...granted, topic }, ignoring(client.broker, 'authorizeSubscribe'));
    } catch (invalid) {
      client.explainDenial(denied, { why: invalidResult(client, 'authorizeSubscribe', invalid).message });
      return 'deny';
    }
  });
}

function callSubscribe<Answer>(
  client: Client,
  asked: Subscription,
  read: (error: Error | null, granted?: Subscription | null) => Answer,
): Answer | Promise<Answer> {
  return callHandler((done) => client.broker.authorizeSubscribe(client, asked, done), read);
}

const isSubscription = (granted: unknown): granted is Subscription => typeof granted === 'object' && granted !== null;

/** After the clock is set back, a lower timestamp may be a later one, so its age must agree. */
const precedes = (stampMs: number, { wallMs, nowMs }: Moment): boolean =>
  stampMs < wallMs && ageOf(systemClock, stampMs) > systemClock.now() - nowMs - STEP_MS_MIN / 2;

/** As in aedes, the handler sees `retain` as the client receives it, not as the message was published. */
export function checkForward(
  owner: ClientOwner,
  client: Client | undefined,
  message: DeliveredMessage,
  retain: boolean,
): DeliverHookResult {
  if (client === undefined) return 'drop';
  const { publishedAtMs = 0 } = message;
  if (publishedAtMs > 0 && !retain && precedes(publishedAtMs, client.emptiedAt)) return 'drop';
  if (owner.authorizeForward === DEFAULT_HANDLERS.authorizeForward || isExempt(owner, client.id)) return 'send';
  const packet = owner.numbered(message);
  packet.retain = retain;
  setPayloadCopy(packet, message.payload);
  const given = reactingTo(message, () => owner.authorizeForward(client, packet));
  if (!given) {
    if (pluginOf.has(owner.authorizeForward))
      client.reportWithheld(message.topicName, whyRefused(client, 'authorizeForward', undefined).why);
    return 'drop';
  }
  // Throw on an invalid result instead of dropping the message, so that a persistent session keeps it.
  try {
    if (typeof given === 'object' && !isThenable(given))
      return forwardChange(message, { given, retain }, ignoring(owner, 'authorizeForward')) ?? 'send';
    notify(() => given, Boolean); // ignores a rejection
    throw new TypeError('it must return a packet or null, and cannot be async');
  } catch (invalid) {
    throw invalidResult(client, 'authorizeForward', invalid);
  }
}

/** Calls authorizeSubscribe for resumed subscriptions, which do not arrive in a packet. */
export function authorizerFor(owner: ClientOwner, find: FindClient): Authorizer {
  return {
    mayPublish: () => 'allow',
    maySubscribe: (identity, topicFilter, request) => {
      const client = find(identity);
      if (client?.connecting !== true || isExempt(owner, client.id)) return 'allow';
      const asked = asSubscription({ ...request, topicFilter }, client.version);
      resumed.add(asked);
      let isAsync = false;
      const verdict = callSubscribe<Verdict>(client, asked, (error, granted) => {
        // The error of a failed lookup looks like a refusal, and must not delete the session's queue.
        if (error && isAsync) throw error;
        if (error || !isSubscription(granted)) return 'deny';
        // The owner's filter is the handler's own result, which it may change again. For another user, a change grants
        // other topics than the session gets.
        return transferred.has(request) && granted.topic !== topicFilter ? 'deny' : 'allow';
      });
      isAsync = true;
      return verdict;
    },
  };
}
