// Tests the connection to a remote broker and reports its limits and permissions. It publishes nothing, and has no will,
// which the remote broker would publish if the connection were lost. So it also reports what it has not tried.

import { ReasonCode } from '@robustmq/mqtt-broker/client';
import { type Clock, keepProcessAliveFor } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';
import { maskUrl } from '@robustmq/stdx/url-secrets';
import { describeReason } from '../client/client-connection.js';
import { tryEachAddress } from '../contract/address-failover.js';
import { unshared } from '../contract/topic-routes.js';
import { BridgeError } from '../errors.js';
import { IGNORED } from '../queue/local-session.js';
import { connectRemote, type RemoteConnection, type RemoteOptions } from './connect-remote.js';
import type { Dial } from './dial-socket.js';
import { QOS_ADVICE } from './disconnect-diagnosis.js';
import { type BridgeRoutes, echoWarning } from './echo-warning.js';
import { requestFor } from './remote-subscriptions.js';

interface CheckDeps {
  readonly clock: Clock;
  readonly dial: Dial;
}

const COMPLETE = 'the check is complete';
/** A service may limit how often one client id connects. */
const CLEANUP = { attempts: 3, pauseMs: 1500 } as const;

/**
 * Connects with a separate client id, so that a running bridge is not disturbed. Returns one line per finding.
 * Errors: UNREACHED, REFUSED, INVALID_URL.
 */
export async function checkConnection(options: RemoteOptions & BridgeRoutes, deps: CheckDeps): Promise<string[]> {
  const urls = options.urls.map((url) => [maskUrl(url), url] as const);
  const own = { ...options, clientId: `${options.clientId}-check`, stateTopic: undefined };
  const remote = await tryEachAddress(urls, (url) => openCleanSession({ ...own, urls: [url] }, deps)).catch(
    (error: unknown) => {
      if (!(error instanceof BridgeError)) throw error;
      const advice =
        error.code === 'REFUSED' ? ': a service that admits only registered ids may still accept the bridge' : '';
      throw new BridgeError(error.code, `${error.message}. The check used the client id ${own.clientId}${advice}`, {
        cause: error,
      });
    },
  );
  try {
    return [...(await findingsOf(remote, own)), ...untriedOf(remote, options)];
  } finally {
    remote.connection.close(COMPLETE);
  }
}

/** First tries a persistent session if the bridge uses one. The clean session then deletes it. [MQTT-3.1.2-4] */
async function openCleanSession(options: RemoteOptions, deps: CheckDeps): Promise<RemoteConnection> {
  const events = { ...IGNORED, onUnreadable: () => {} };
  const connectClean = () => connectRemote({ ...options, isCleanSession: true }, { ...deps, events });
  if (options.isCleanSession) return await connectClean();
  const persistent = await connectRemote(options, { ...deps, events }).catch(() => undefined);
  if (persistent === undefined) {
    (await connectClean()).connection.close(COMPLETE); // throws if the failure has another cause
    throw new BridgeError(
      'REFUSED',
      'the remote broker accepted a clean session, but not a persistent one: set clean_session = true. It then queues no inbound messages while the bridge is disconnected',
    );
  }
  persistent.connection.close(COMPLETE);
  for (let attempt = 1; ; attempt++) {
    try {
      return await connectClean();
    } catch (error) {
      if (attempt === CLEANUP.attempts)
        throw new BridgeError(
          'UNREACHED',
          `the check connected, but could not delete its empty session ${options.clientId}; repeat it: ${errorMessage(error)}`,
        );
      await keepProcessAliveFor(deps.clock, pause(deps.clock, CLEANUP.pauseMs));
    }
  }
}

async function findingsOf(remote: RemoteConnection, options: RemoteOptions & BridgeRoutes): Promise<string[]> {
  const { connection, connack } = remote;
  const { maximumQoS = 2, maximumPacketSize, receiveMaximum, retainAvailable } = connack.properties ?? {};
  const found = [
    `connected to the remote broker with MQTT ${connection.version === 5 ? '5' : '3.1.1'} and the client id ${options.clientId}`,
  ];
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
    const { reasonCodes } = await connection
      .subscribe([requestFor(topicFilter, 'none', options.maximumQoS)])
      .catch((error: unknown) => {
        const advice = `check that it allows this filter${options.maximumQoS > 0 ? `; ${QOS_ADVICE}` : ''}`;
        throw new BridgeError(
          'UNREACHED',
          `${errorMessage(error)}, at the subscription of ${options.clientId} to ${topicFilter}: ${advice}`,
        );
      });
    const [code = ReasonCode.unspecifiedError] = reasonCodes;
    const isAllowed = code < ReasonCode.unspecifiedError;
    found.push(
      `it ${isAllowed ? 'allows' : 'rejects'} the subscription to ${topicFilter}${isAllowed ? '' : `: ${describeReason(code)}`}`,
    );
  }
  const echo = echoWarning(options, remote);
  return echo === undefined ? found : [...found, echo];
}

function untriedOf({ connection }: RemoteConnection, options: RemoteOptions & BridgeRoutes): string[] {
  const { out, stateTopic, maximumQoS, sendsRetained } = options;
  const hasOut = out.filters.length > 0;
  const publishes = hasOut || stateTopic !== undefined;
  // An MQTT 5 broker announces its limits for the QoS and the retain flag.
  const mayHaveLimits = publishes && connection.version !== 5;
  const untried: string[] = [];
  if (hasOut) untried.push('publishing to the topics of "out", which the remote broker may forbid');
  if (stateTopic !== undefined)
    untried.push(
      'the will and the state message; if the remote broker forbids their topic, set notify_topic or notify = false',
    );
  if (mayHaveLimits && sendsRetained)
    untried.push('the retain flag; if the remote broker has no retained messages, set retain = false');
  if (mayHaveLimits && maximumQoS > 0)
    untried.push(
      'publishing at QoS 1; if the remote broker supports only QoS 0, set max_qos = 0, which can lose messages',
    );
  return untried.map((what) => `not tried: ${what}`);
}
