// Encodes the final packet, which reports to a client why its connection is being closed.

import { encodeConnack, encodeDisconnect, type WireProfile } from '../protocol/encode.js';
import type { Properties, ProtocolVersion } from '../protocol/packets.js';
import {
  isPacketError,
  isTransientRefusal,
  type ReasonCode,
  reasonForConnack,
  reasonForDisconnect,
} from '../protocol/reason-codes.js';
import { type ConnectionCounters, countUp } from './connection-deps.js';
import type { ConnectionState } from './connection-state.js';

interface Ending {
  readonly reason: ReasonCode;
  readonly reasonString: string | undefined;
  readonly serverReference: string | undefined;
}

interface Receiver {
  readonly phase: ConnectionState['phase'];
  /** Undefined before CONNECT. */
  readonly version: ProtocolVersion | undefined;
  readonly profile: WireProfile;
}

/** Returns DISCONNECT for an admitted client and CONNACK for any other, or undefined if no packet should be sent. */
export function lastPacket(
  { reason, ...said }: Ending,
  { phase, version, profile }: Receiver,
  counters: ConnectionCounters,
): Buffer | undefined {
  const properties = propertiesOf(said);
  if (phase === 'attached')
    return encodeDisconnect({ reasonCode: reasonForDisconnect(reason), properties }, profile, 'server');
  if (version === undefined) return undefined;
  const reasonCode = reasonForConnack(reason);
  countUp(counters.connectRefused, reasonCode);
  if (isTransientRefusal(reasonCode)) return undefined;
  if (version !== 5 && isPacketError(reason)) return undefined; // [MQTT311-3.1.4-1]
  return encodeConnack({ reasonCode, properties, sessionPresent: false }, profile); // [MQTT-3.2.2-6]
}

function propertiesOf({ reasonString, serverReference }: Omit<Ending, 'reason'>): Properties | undefined {
  if (reasonString === undefined && serverReference === undefined) return undefined;
  return {
    ...(reasonString === undefined ? {} : { reasonString }),
    ...(serverReference === undefined ? {} : { serverReference }), // MQTT5 §3.2.2.3.16, §3.14.2.2.5
  };
}
