// Tests the connection to a remote broker and reports its limits and permissions, without publishing.

import { ReasonCode } from '@robustmq/mqtt-broker/client';
import type { Clock } from '@robustmq/stdx/clock';
import { describeReason } from '../client/client-connection.js';
import { type TopicRoutes, unshared } from '../contract/topic-routes.js';
import { IGNORED } from '../queue/local-session.js';
import { connectRemote, type RemoteOptions } from './connect-remote.js';
import type { Dial } from './dial-socket.js';
import { requestFor } from './remote-subscriptions.js';

/**
 * Connects with a clean session and a separate client id, so that a running bridge is not disturbed. Returns one line
 * per finding. Errors: UNREACHED, REFUSED, INVALID_URL.
 */
export async function checkConnection(
  options: RemoteOptions & { readonly in: TopicRoutes },
  { clock, dial }: { readonly clock: Clock; readonly dial: Dial },
): Promise<string[]> {
  const events = { ...IGNORED, onUnreadable: () => {} };
  const { connection, connack } = await connectRemote(
    { ...options, clientId: `${options.clientId}-check`, isCleanSession: true, notify: false },
    { clock, dial, events },
  );
  const { maximumQoS = 2, maximumPacketSize, receiveMaximum, retainAvailable } = connack.properties ?? {};
  const found = [`connected to the remote broker with MQTT ${connection.version === 5 ? '5' : '3.1.1'}`];
  if (maximumPacketSize !== undefined) found.push(`it accepts messages of up to ${maximumPacketSize} bytes`);
  if (receiveMaximum !== undefined && receiveMaximum < 100)
    found.push(
      `it allows only ${receiveMaximum} messages in flight: raise that limit for a high-latency connection (Mosquitto: max_inflight_messages)`,
    );
  if (maximumQoS === 0) found.push('it supports only QoS 0: messages in flight are lost if the connection drops');
  if (retainAvailable === 0)
    found.push('it does not support retained messages: they are delivered without the retain flag');
  for (const filter of options.in.filters) {
    // Do not join the share group, which would take messages away from running bridges.
    const topicFilter = unshared(filter);
    const { reasonCodes } = await connection.subscribe([requestFor(topicFilter, 'none')]);
    const [code = ReasonCode.unspecifiedError] = reasonCodes;
    const isAllowed = code < ReasonCode.unspecifiedError;
    found.push(
      `it ${isAllowed ? 'allows' : 'rejects'} the subscription to ${topicFilter}${isAllowed ? '' : `: ${describeReason(code)}`}`,
    );
  }
  connection.close('the check is complete');
  return found;
}
