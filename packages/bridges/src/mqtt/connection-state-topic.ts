// Publishes the connection state of a bridge on the remote broker as a retained 1 or 0, like Mosquitto.

import type { ConnectPacket, PublishPacket } from '@robustmq/mqtt-broker/client';
import type { Clock } from '@robustmq/stdx/clock';
import type { ClientConnection } from '../client/client-connection.js';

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

function publishState(remote: ClientConnection, clientId: string, state: '0' | '1'): void {
  const packet: PublishPacket = { ...messageOf(clientId, state), qos: 0, packetId: 0, dup: false };
  if (remote.isOpen) remote.publish(packet);
}
