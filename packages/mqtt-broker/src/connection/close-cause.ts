import type { DetachReason } from '../engine/contract/engine-contract.js';
import { MqttError } from '../protocol/errors.js';
import type { DisconnectPacket } from '../protocol/packets.js';
import { isFailure, ReasonCode } from '../protocol/reason-codes.js';
import type { CloseCause } from '../sessions/delivery/session-connection-interface.js';

/** Describes why a connection closed, for the metrics, the log and the session. */
export interface End {
  readonly kind: 'disconnect' | 'client-lost' | 'client-fault' | 'refused' | 'server';
  readonly by: CloseCause;
  readonly detach: DetachReason;
  readonly error?: Error;
  /** Whether the cause has already been logged. */
  readonly isLogged?: boolean;
  /** Whether the will and the session record may wait in the close queue, because a whole fleet may end together. */
  readonly mayDefer?: boolean;
}

/**
 * Returns the End for a client's DISCONNECT. `expiryInConnect` is the session expiry interval from CONNECT. Errors:
 * PROTOCOL_ERROR.
 */
export function endByDisconnect(packet: DisconnectPacket, expiryInConnect: number, expiryMax: number): End {
  const asked = packet.properties?.sessionExpiryInterval;
  if (asked !== undefined && asked > 0 && expiryInConnect === 0) {
    throw new MqttError('PROTOCOL_ERROR', 'DISCONNECT sets a session expiry, but CONNECT set it to 0', {
      clause: 'MQTT-3.14.2-2',
    });
  }
  const sessionExpirySeconds = asked === undefined ? undefined : Math.min(asked, expiryMax);
  const keepsWill = packet.reasonCode !== ReasonCode.normalDisconnection; // [MQTT-3.14.4-3]
  // 0x93 says that the client had no room for a message, which is no failure of that message.
  const isBusy = packet.reasonCode === ReasonCode.receiveMaximumExceeded;
  const by = isBusy ? 'broker' : isFailure(packet.reasonCode) ? 'client' : 'orderly';
  return { kind: 'disconnect', by, detach: { kind: 'disconnect', keepsWill, sessionExpirySeconds } };
}
