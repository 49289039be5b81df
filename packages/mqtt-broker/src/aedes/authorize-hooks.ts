// Calls authorizePublish, authorizeSubscribe and authorizeForward. They run as hooks (connection/hook-runner.ts), so
// they have a timeout, and a failing handler cannot cause the loss of an acknowledged message.

import type { Subscription } from 'aedes';
import type { Authorizer, ClientIdentity, Verdict } from '../access/authorizer.js';
import { isBridge } from '../access/bridge-client-id.js';
import { withoutPrefix } from '../access/fail-closed-authorizer.js';
import { isThenable, notify } from '../access/safe-callbacks.js';
import type { Authorize, Checked } from '../connection/aedes-extension-point.js';
import type { BrokerHooks, DeliveryAnswer, PublishAnswer, SubscribeAnswer } from '../connection/broker-hooks.js';
import { changedDelivery, changedPacket } from '../connection/hook-result-validation.js';
import type { DeliveredMessage } from '../delivery/in-process-message-types.js';
import type { PublishPacket, SubscriptionRequest } from '../protocol/packets.js';
import type { Client, ClientOwner } from './client.js';
import { asError, callHandler, DEFAULT_HANDLERS, resumed } from './default-handlers.js';
import { asPublish, asSubscription, changeOf, fromAedesSubscription } from './packet-conversion.js';
import type { WillClientTracker } from './will-client-tracker.js';

type FindClient = (identity: ClientIdentity) => Client | undefined;

/** Like access rules, the handlers of a host broker do not apply to its bridges. */
export const isExempt = (owner: ClientOwner, clientId: string): boolean => !owner.isStandalone && isBridge(clientId);

/** Passes the request to `next`, unless it was refused. */
export function andThen<Request extends object>(checked: Checked<Request>, next: Authorize<Request>): Checked<Request> {
  if (checked instanceof Promise) return checked.then((settled) => andThen(settled, next));
  return typeof checked === 'string' ? checked : next(checked);
}

/** Authorizes the request and then calls the handler. If the handler modifies the request, authorizes it again. */
export function betweenRules<Request extends object>(
  request: Request,
  authorize: Authorize<Request>,
  handler: Authorize<Request>,
): Checked<Request> {
  const isSame = (result: Request) =>
    Object.entries(result).every(([key, value]) => Reflect.get(request, key) === value);
  const recheck = (result: Request) => (isSame(result) ? result : authorize(result));
  return andThen(andThen(authorize(request), handler), recheck);
}

export function hooksFor(owner: ClientOwner, find: FindClient): BrokerHooks {
  return {
    onPublish: (packet, identity) => {
      const client = find(identity);
      if (client === undefined) return 'deny';
      return client.publishing?.then(() => checkPublish(client, packet)) ?? checkPublish(client, packet);
    },
    onSubscribe: (request, identity) => {
      const client = find(identity);
      return client === undefined ? 'deny' : checkSubscribe(client, request);
    },
    onDeliver: (message, identity, delivery) => checkForward(owner, find(identity), message, delivery?.retain === true),
  };
}

/**
 * A standalone instance closes the connection, as aedes does. A host broker refuses only this request, as it does when
 * an access rule denies it.
 */
function refuse(client: Client, error: unknown): 'deny' {
  if (client.broker.isStandalone) client.fail(asError(error));
  return 'deny';
}

function checkPublish(client: Client, packet: PublishPacket): PublishAnswer | Promise<PublishAnswer> {
  const given = asPublish(packet);
  return callHandler<[(Error | null)?], PublishAnswer>(
    (done) => client.broker.authorizePublish(client, given, done),
    (error) => {
      if (error) return refuse(client, error);
      if (given.qos !== 0 && given.qos !== 1 && given.qos !== 2) return 'deny';
      const change = changeOf(packet, given);
      // Throw instead of refusing, because a refused message is acknowledged and dropped.
      if (change && !changedPacket(packet, change)) throw new TypeError(`authorizePublish ${INVALID_CHANGE}`);
      return change ?? 'allow';
    },
  );
}

const INVALID_CHANGE = 'must leave a valid topic name, a string or Buffer as payload, and a boolean as retain';

/** On a host broker, the handler sees the filter without a prefix such as `$share/NAME/`, as access rules do. */
function checkSubscribe(client: Client, request: SubscriptionRequest): SubscribeAnswer | Promise<SubscribeAnswer> {
  const filter = client.broker.isStandalone ? request.topicFilter : withoutPrefix(request.topicFilter);
  const prefix = request.topicFilter.slice(0, request.topicFilter.length - filter.length);
  const asked = asSubscription({ ...request, topicFilter: filter }, client.version);
  return callSubscribe<SubscribeAnswer>(client, asked, (error, granted) => {
    if (error) return refuse(client, error);
    if (!isSubscription(granted)) return 'deny';
    const { topicFilter, qos } = fromAedesSubscription(granted);
    if (topicFilter === filter && qos === request.qos) return 'allow';
    return { topicFilter: typeof topicFilter === 'string' ? prefix + topicFilter : topicFilter, qos };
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

/** As in aedes, the handler sees `retain` as the client receives it, not as the message was published. */
function checkForward(
  owner: ClientOwner,
  client: Client | undefined,
  message: DeliveredMessage,
  retain: boolean,
): DeliveryAnswer {
  if (client === undefined) return 'drop';
  const { publishedAtMs = 0, topicName, payload } = message;
  if (publishedAtMs > 0 && publishedAtMs < client.emptiedAtMs && !retain) return 'drop';
  if (owner.authorizeForward === DEFAULT_HANDLERS.authorizeForward || isExempt(owner, client.id)) return 'send';
  const result = owner.authorizeForward(client, { ...owner.numbered(message), retain });
  if (!result) return 'drop';
  // Throw on an invalid result instead of dropping the message, so that a persistent session keeps it.
  if (typeof result !== 'object' || isThenable(result)) {
    notify(() => result, Boolean); // ignores a rejection
    throw new TypeError('authorizeForward must return a packet or null, and cannot be async');
  }
  const change = changeOf({ topicName, payload, retain }, result);
  if (change && !changedDelivery(message, change)) throw new TypeError(`authorizeForward ${INVALID_CHANGE}`);
  return change ?? 'send';
}

/**
 * Calls the handlers for requests that do not arrive in a packet: resumed subscriptions, and the wills of a standalone
 * instance.
 */
export function authorizerFor(owner: ClientOwner, find: FindClient, wills: WillClientTracker): Authorizer {
  return {
    mayPublish: (identity, topicName, packet) => {
      const { clientId, due } = identity;
      const connecting = find(identity);
      if (!owner.isStandalone || (due !== 'will' && connecting?.connecting !== true)) return 'allow';
      const client = connecting ?? wills.clientOf(clientId) ?? owner.clients[clientId] ?? null;
      const verdict = checkWill(owner, client, { ...packet, topicName });
      // aedes checks a will when it is due, but this broker cannot wait for an asynchronous handler at that point. So
      // the handler is also called at CONNECT. An asynchronous verdict applies at CONNECT, and a synchronous verdict
      // applies when the will is due.
      return connecting === undefined || isThenable(verdict) ? verdict : 'allow';
    },
    maySubscribe: (identity, topicFilter, request) => {
      const client = find(identity);
      if (client?.connecting !== true || isExempt(owner, client.id)) return 'allow';
      const asked = asSubscription({ ...request, topicFilter }, client.version);
      resumed.add(asked);
      return callSubscribe(client, asked, (error, granted) => (error || !isSubscription(granted) ? 'deny' : 'allow'));
    },
  };
}

/**
 * Calls authorizePublish for a will. If the handler throws, the will is refused, because a synchronous verdict was not
 * applied at CONNECT.
 */
function checkWill(owner: ClientOwner, client: Client | null, will: PublishPacket): Verdict | Promise<Verdict> {
  try {
    return callHandler<[(Error | null)?], Verdict>(
      (done) => owner.authorizePublish(client, asPublish(will), done),
      (error) => (error ? 'deny' : 'allow'),
    );
  } catch (error) {
    if (client?.connecting === true) throw error; // logged, and CONNECT is refused
    return 'deny';
  }
}
