// Creates the replies of one client or embedded broker.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { checkedMessage, shown, WIRE_LIMITS } from '../../protocol/application-message.js';
import { check, MqttError } from '../../protocol/errors.js';
import type { LocalMessage } from '../../sessions/delivery/in-process-message-types.js';
import { whyNoResponseTopic } from './checked-request.js';
import type { ReceivedRequest } from './request-types.js';

interface ResponderDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Must apply access rules, because the requester has chosen the topic. */
  readonly publish: (reply: LocalMessage) => Promise<void>;
}

export class Responder {
  readonly #publish: ResponderDeps['publish'];
  readonly #failures: RateLimitedLog;

  constructor({ clock, logger, publish }: ResponderDeps) {
    this.#publish = publish;
    this.#failures = new RateLimitedLog(clock, logger, { level: 'error' });
  }

  /** Any requester can make this fail, so a failure that nobody awaits must not end the process. */
  reply(request: ReceivedRequest, payload: string | Uint8Array): Promise<void> {
    const replied = (async () => await this.#publish(replyTo(request, payload)))();
    replied.catch((error: unknown) => this.#failures.log({ error: errorMessage(error) }, 'reply() failed'));
    return replied;
  }
}

/** Copies no other property: a user property may name the request's key, origin or path through bridges. */
function replyTo(request: ReceivedRequest, payload: string | Uint8Array): LocalMessage {
  const { responseTopic: topicName, correlationData } = check.object('request', request).properties ?? {};
  if (topicName === undefined)
    throw new MqttError(
      'INVALID_ARGUMENT',
      'reply(): the request has no response topic. Send it with request(), or reply only if it has properties.responseTopic',
    );
  const why = whyNoResponseTopic(topicName, WIRE_LIMITS);
  if (why !== undefined) throw new MqttError('TOPIC_NAME_INVALID', `reply() to ${shown(topicName)}: ${why}`);
  const properties = correlationData && { correlationData };
  return checkedMessage({ topicName, payload, qos: 1, properties }, WIRE_LIMITS, 'reply()');
}
