// Carries the requests and replies of an embedded broker.

import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { workerClientId } from '../../access/bridge-client-id.js';
import type { DryRunRequest, DryRunResult } from '../../connection/authorization-dry-run.js';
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
  readonly checkAccess: (request: DryRunRequest) => Promise<DryRunResult>;
}

export interface InProcessRequests {
  readonly requester: Requester;
  readonly responder: Responder;
}

export function inProcessRequests(pubSub: InProcessPubSub, deps: InProcessRequestsDeps): InProcessRequests {
  const { clock, logger, checkAccess } = deps;
  const publishReply = async (reply: LocalMessage): Promise<void> => {
    const result = await checkAccess({ ...REPLIER, action: 'publish', topic: reply.topicName });
    if (result.decision !== 'allow') throw refusalOf(reply.topicName, result);
    await publish(pubSub, { ...reply, topicName: result.topic });
  };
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

function refusalOf(topicName: string, { decision, why }: DryRunResult): MqttError {
  const what = `reply() to ${shown(topicName)}`;
  if (decision === 'invalid') return new MqttError('TOPIC_NAME_INVALID', `${what}: ${why}`);
  if (decision === 'undecided') return new MqttError('REQUEST_REFUSED', `${what}: the authorizer has failed`);
  const remedy = `If replies belong there, let the client ${REPLIER.clientId} publish to it, as in the rule "allow publish client=${REPLIER.clientId} replies/#"`;
  return new MqttError('NOT_AUTHORIZED', `${what} is denied: ${why ?? 'the authorizer denies it'}. ${remedy}`);
}
