// Carries the requests and replies of an embedded broker.

import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { Access } from '../../access/access.js';
import { workerClientId } from '../../access/bridge-client-id.js';
import { NO_LOGIN_RULES } from '../../access/login-permissions.js';
import { identityOf } from '../../access/policy-permissions.js';
import type { ConnectionDeps } from '../../connection/connection-deps.js';
import { mayReply } from '../../connection/packet-authorization.js';
import { shown } from '../../protocol/application-message.js';
import { MqttError } from '../../protocol/errors.js';
import type { LocalMessage } from '../../sessions/delivery/in-process-message-types.js';
import { type LinkEvents, Requester, type RequestLink } from '../requests/requester.js';
import { Responder } from '../requests/responder.js';
import type { InProcessPubSub } from './in-process-pubsub.js';

/**
 * The application may publish anywhere, but a requester must not gain that right by naming a response topic. So replies
 * are checked as those of a client without a login. No client can take its id.
 */
const REPLIER = { clientId: workerClientId('reply'), username: undefined } as const;

interface InProcessRequestsDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly access: Pick<Access, 'hasLoginRules'>;
  readonly connections: Pick<ConnectionDeps, 'authorizer' | 'denialCause' | 'extension' | 'hooks' | 'topics'>;
}

export interface InProcessRequests {
  readonly requester: Requester;
  readonly responder: Responder;
}

export function inProcessRequests(pubSub: InProcessPubSub, deps: InProcessRequestsDeps): InProcessRequests {
  const { clock, logger } = deps;
  const publishReply = async (reply: LocalMessage): Promise<void> =>
    await publish(pubSub, await authorizedReply(reply, deps));
  return {
    requester: new Requester({ clock, limits: pubSub.limits, open: async (events) => linkTo(pubSub, events) }),
    responder: new Responder({ clock, logger, publish: publishReply }),
  };
}

const publish = async (pubSub: InProcessPubSub, message: LocalMessage): Promise<void> =>
  await pubSub.publishAndShare(message, () => {}, 'application');

function linkTo(pubSub: InProcessPubSub, { onMessage }: LinkEvents): RequestLink {
  const removers = new Map<string, () => void>();
  const unsubscribe = async (topics: readonly string[]): Promise<void> => {
    for (const topic of topics) {
      removers.get(topic)?.();
      removers.delete(topic);
    }
  };
  return {
    mustWait: () => false,
    subscribe: async (topics) => {
      for (const topic of topics) removers.set(topic, pubSub.subscribe(topic, onMessage));
      // A request can reach a peer through the log, and so overtake the announcement of its response topic.
      await Promise.all(topics.map((topic) => pubSub.knownToPeers(topic)));
      return new Map();
    },
    unsubscribe,
    publish: (message) => publish(pubSub, message),
    close: () => unsubscribe([...removers.keys()]),
  };
}

/** Returns the reply as the rewrite rules and the hooks have changed it. */
async function authorizedReply(
  reply: LocalMessage,
  { access, connections }: InProcessRequestsDeps,
): Promise<LocalMessage> {
  const what = `reply() to ${shown(reply.topicName)}`;
  // Where logins supply the rules, the default allows everything to a client that has none.
  const client = identityOf({ ...REPLIER, loginPermissions: access.hasLoginRules ? NO_LOGIN_RULES : undefined });
  const address = connections.topics.addressOf(reply.topicName, client);
  if ('why' in address) throw new MqttError('TOPIC_NAME_INVALID', `${what}: ${address.why}`);
  const { topicName: topic } = address;
  const packet = { ...reply, topicName: topic, properties: reply.properties, dup: false, packetId: 0 };
  const verdict = await mayReply(connections, client, packet);
  if (verdict === 'undecided') throw new MqttError('REQUEST_REFUSED', `${what}: a hook or the authorizer has failed`);
  if (verdict !== 'deny') {
    const { topicName, payload, retain, properties } = verdict;
    return { topicName, payload, qos: reply.qos, retain, properties };
  }
  const why = connections.denialCause.of(client, { action: 'publish', topic }) ?? 'a hook or the authorizer denies it';
  const remedy = `If replies belong there, let the client ${REPLIER.clientId} publish to it, as in the rule "allow publish client=${REPLIER.clientId} replies/#"`;
  throw new MqttError('NOT_AUTHORIZED', `${what} is denied: ${why}. ${remedy}`);
}
