// The handlers of aedes as the hooks and the authorizer that this broker asks.
//
// A PUBLISH and a SUBSCRIBE are shown to the hooks, which may change them. The authorizer is asked afterwards, and
// again where nobody sends a packet: for a will, and for the subscriptions of a client that is back.

import type { Subscription } from 'aedes';
import type { Authorizer, ClientIdentity, Verdict } from '../access/authorizer.js';
import { isThenable } from '../access/foreign-code.js';
import type { BrokerHooks, DeliveryAnswer, PublishAnswer, SubscribeAnswer } from '../connection/broker-hooks.js';
import type { DeliveredMessage } from '../delivery/local-message.js';
import type { PublishPacket, SubscriptionRequest } from '../protocol/packets.js';
import type { PeerAddress } from '../transport/transport.js';
import { calledBack } from './called-back.js';
import type { Client, ClientOwner } from './client.js';
import { asPublish, asSubscription, changeOf, ofSubscription } from './packets.js';
import type { PendingWills } from './pending-wills.js';

type FindClient = (peer: PeerAddress) => Client | undefined;

export function hooksFor(owner: ClientOwner, find: FindClient, wills: PendingWills): BrokerHooks {
  return {
    onPublish: (packet, { peer }) => {
      const client = find(peer);
      if (client === undefined) return 'deny';
      const { publishing } = client;
      return publishing === undefined
        ? judgePublish(owner, client, packet)
        : publishing.then(() => judgePublish(owner, client, packet));
    },
    onSubscribe: (request, { peer }) => {
      const client = find(peer);
      return client === undefined ? 'deny' : judgeSubscribe(owner, client, request);
    },
    onDeliver: (message, { peer }, delivery) => forwarded(owner, find(peer), message, delivery?.retain === true),
    authorizer: authorizerFor(owner, find, wills),
  };
}

function judgePublish(
  owner: ClientOwner,
  client: Client,
  packet: PublishPacket,
): PublishAnswer | Promise<PublishAnswer> {
  const given = asPublish(packet);
  return calledBack<[(Error | null)?], PublishAnswer>(
    (done) => owner.authorizePublish(client, given, done),
    (error) => {
      if (error) {
        client.fail(error);
        return 'deny';
      }
      if (given.qos !== 0 && given.qos !== 1 && given.qos !== 2) return 'deny';
      owner.onAllowed(client, packet);
      return changeOf(packet, given) ?? 'allow';
    },
  );
}

function judgeSubscribe(
  owner: ClientOwner,
  client: Client,
  request: SubscriptionRequest,
): SubscribeAnswer | Promise<SubscribeAnswer> {
  return askToSubscribe(owner, client, request, (error, allowed) => {
    if (error) {
      client.fail(error);
      return 'deny';
    }
    if (!isSubscription(allowed)) return 'deny';
    const { topicFilter, qos } = ofSubscription(allowed);
    return topicFilter === request.topicFilter && qos === request.qos ? 'allow' : { topicFilter, qos };
  });
}

function askToSubscribe<Answer>(
  owner: ClientOwner,
  client: Client,
  request: SubscriptionRequest,
  read: (error: Error | null | undefined, allowed?: Subscription | null) => Answer,
): Answer | Promise<Answer> {
  const asked = asSubscription(request, client.version);
  return calledBack<[Error | null, (Subscription | null)?], Answer>(
    (done) => owner.authorizeSubscribe(client, asked, done),
    read,
  );
}

/** A handler may call back with anything else to refuse. */
const isSubscription = (allowed: unknown): allowed is Subscription => typeof allowed === 'object' && allowed !== null;

/** As in aedes, the handler sees `retain` as the client receives it, not as the message was published. */
function forwarded(
  owner: ClientOwner,
  client: Client | undefined,
  message: DeliveredMessage,
  retain: boolean,
): DeliveryAnswer {
  if (client === undefined) return 'drop';
  const { publishedAtMs = 0, topicName, payload } = message;
  if (publishedAtMs > 0 && publishedAtMs < client.emptiedAtMs && !retain) return 'drop';
  if (!owner.seesDeliveries) return 'send';
  const allowed = owner.authorizeForward(client, { ...owner.numbered(message), retain });
  return allowed ? (changeOf({ topicName, payload, retain }, allowed) ?? 'send') : 'drop';
}

function authorizerFor(owner: ClientOwner, find: FindClient, wills: PendingWills): Authorizer {
  const isJudged = ({ peer }: ClientIdentity) => find(peer)?.connected === true;
  return {
    mayPublish: (identity, topicName, packet) => {
      if (isJudged(identity) || identity.due === 'delayed message') return 'allow';
      const { peer, clientId } = identity;
      const connecting = find(peer);
      const client = connecting ?? wills.clientOf(clientId) ?? owner.clients[clientId] ?? null;
      const verdict = judgeWill(owner, client, { ...packet, topicName });
      // A will is judged when it is due; but an answer that takes time then comes too late.
      return connecting === undefined || isThenable(verdict) ? verdict : 'allow';
    },
    maySubscribe: (identity, topicFilter, request) => {
      const client = find(identity.peer);
      if (client === undefined || isJudged(identity)) return 'allow';
      return askToSubscribe(owner, client, { ...request, topicFilter }, (error, allowed) =>
        error || !isSubscription(allowed) ? 'deny' : 'allow',
      );
    },
  };
}

/** A throw refuses: unlike other due messages, this will has not been allowed before. */
function judgeWill(owner: ClientOwner, client: Client | null, will: PublishPacket): Verdict | Promise<Verdict> {
  try {
    return calledBack<[(Error | null)?], Verdict>(
      (done) => owner.authorizePublish(client, asPublish(will), done),
      (error) => (error ? 'deny' : 'allow'),
    );
  } catch (error) {
    if (client?.connecting === true) throw error; // logged, and CONNECT is refused
    return 'deny';
  }
}
