// Publishes the connection state of a bridge on both brokers as a retained 1 or 0, like Mosquitto.

import type { ConnectPacket, PublishPacket } from '@robustmq/mqtt-broker/client';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { ClientConnection } from '../client/client-connection.js';
import type { LocalBroker } from '../queue/local-session.js';

/** The state is published again after this delay, because the will of the previous connection may overwrite it. */
const REPUBLISH_MS = 5_000;

const messageOf = (clientId: string, state: '0' | '1') => ({
  topicName: `$SYS/broker/connection/${clientId}/state`,
  payload: Buffer.from(state),
  retain: true,
  properties: undefined,
});

/** The will that the remote broker publishes if the connection is lost. */
export const stateWill = (clientId: string): ConnectPacket['will'] => ({ ...messageOf(clientId, '0'), qos: 1 });

export function publishConnected(remote: ClientConnection, clientId: string, clock: Clock): void {
  publishState(remote, clientId, '1');
  clock.setTimer(REPUBLISH_MS, () => publishState(remote, clientId, '1'));
}

/** Must be called before the connection is closed. */
export const publishDisconnected = (remote: ClientConnection, clientId: string): void =>
  publishState(remote, clientId, '0');

/** Publishes at QoS 1, so that the retained state is stored. A failure does not affect the bridge. */
export function publishLocalState(
  clientId: string,
  state: '0' | '1',
  { broker, logger }: { readonly broker: LocalBroker; readonly logger: Logger },
): void {
  const { topicName, payload } = messageOf(clientId, state);
  broker
    .publish({ topicName, payload, qos: 1, retain: true })
    .catch((error: unknown) => logger.warn(`the state of a bridge could not be published: ${errorMessage(error)}`));
}

function publishState(remote: ClientConnection, clientId: string, state: '0' | '1'): void {
  const packet: PublishPacket = { ...messageOf(clientId, state), qos: 0, packetId: 0, dup: false };
  if (remote.isOpen) remote.publish(packet);
}
