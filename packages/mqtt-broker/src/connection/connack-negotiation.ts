// Negotiates the connection parameters for CONNACK from a CONNECT and the server's limits. Has no side effects.

import type { ConnectPacket, Properties } from '../protocol/packets.js';

export interface ConnackLimits {
  /** The maximum time that a session may outlive its connection, in seconds. */
  readonly sessionExpirySecondsMax: number;
  /**
   * The maximum keep-alive of an MQTT 5 client, in seconds. It also applies to clients that disable the keep-alive.
   * Undefined means no limit.
   */
  readonly keepAliveSecondsMax: number | undefined;
  readonly receiveMaximum: number;
  /** Whether the client gets no QoS 1 or 2 messages. They stay queued in its session. */
  readonly isPaused?: boolean;
  readonly packetBytesMax: number;
  readonly topicAliasMaximum: number;
  /** The maximum number of outbound topic aliases per client. 0 disables them. */
  readonly outboundTopicAliasMaximum: number;
  readonly maximumQoS: 0 | 1 | 2;
}

export interface NegotiatedConnack {
  readonly sessionExpirySeconds: number;
  /** 0 disables the keep-alive check. */
  readonly keepAliveSeconds: number;
  /** The client's limits, which apply to outbound messages. */
  readonly receiveMaximum: number;
  readonly topicAliasMaximum: number;
  /** The highest alias that the client may bind. */
  readonly inboundAliasMaximum: number;
  /** The MQTT 5 CONNACK properties, except for those that depend on the session. */
  readonly properties: Properties;
}

/** MQTT 3 has no properties. */
const NONE: Properties = {};
/** Paho for Python rejects a CONNACK that announces a larger size. */
const ANNOUNCED_PACKET_BYTES_MAX = 268_435_455;
const RECEIVE_MAXIMUM_DEFAULT = 65_535; // [MQTT5 §3.1.2.11.3]
/**
 * Paho for Java 1.2.5 resends messages with the aliases of its previous connection, and can then never publish again.
 * It reads the offer as a signed 16-bit number, so it takes this one, and any higher one, for none.
 */
const RESUMED_ALIASES_MIN = 32_768;

/** `clientId` is the effective id. If the server assigned it, CONNACK reports it to the client. [MQTT-3.1.3-7] */
export function negotiateConnack(
  connect: ConnectPacket,
  { limits, clientId }: { readonly limits: ConnackLimits; readonly clientId: string },
): NegotiatedConnack {
  const requested = connect.properties;
  const sessionExpirySeconds = Math.min(requestedExpiry(connect), limits.sessionExpirySecondsMax);
  const keepAliveSeconds = grantedKeepAlive(connect, limits);
  const inboundAliasMaximum = offeredAliases(connect, limits);
  return {
    inboundAliasMaximum,
    sessionExpirySeconds,
    keepAliveSeconds,
    receiveMaximum: limits.isPaused ? 0 : (requested?.receiveMaximum ?? RECEIVE_MAXIMUM_DEFAULT),
    // [MQTT-3.1.2-26] [MQTT-3.1.2-27]
    topicAliasMaximum: Math.min(requested?.topicAliasMaximum ?? 0, limits.outboundTopicAliasMaximum),
    properties:
      connect.protocolVersion !== 5
        ? NONE
        : {
            ...(sessionExpirySeconds === requestedExpiry(connect)
              ? {}
              : { sessionExpiryInterval: sessionExpirySeconds }),
            ...(keepAliveSeconds === connect.keepAlive ? {} : { serverKeepAlive: keepAliveSeconds }), // [MQTT-3.2.2-21]
            ...(limits.receiveMaximum === RECEIVE_MAXIMUM_DEFAULT ? {} : { receiveMaximum: limits.receiveMaximum }),
            ...(limits.maximumQoS === 2 ? {} : { maximumQoS: limits.maximumQoS }), // [MQTT-3.2.2-9]
            ...(connect.clientId === clientId ? {} : { assignedClientIdentifier: clientId }),
            maximumPacketSize: Math.min(limits.packetBytesMax, ANNOUNCED_PACKET_BYTES_MAX),
            topicAliasMaximum: inboundAliasMaximum, // also 0, because Paho keeps an earlier offer if it is absent
          },
  };
}

/** Returns the requested session expiry. MQTT 3 has no such field, so a persistent session gets the maximum. */
export function requestedExpiry(connect: ConnectPacket): number {
  if (connect.protocolVersion === 5) return connect.properties?.sessionExpiryInterval ?? 0;
  return connect.cleanStart ? 0 : Number.POSITIVE_INFINITY;
}

function offeredAliases({ cleanStart }: ConnectPacket, { topicAliasMaximum }: ConnackLimits): number {
  return cleanStart || topicAliasMaximum === 0 ? topicAliasMaximum : Math.max(topicAliasMaximum, RESUMED_ALIASES_MIN);
}

/** Returns the granted keep-alive. Only MQTT 5 lets the server override the client's value. */
function grantedKeepAlive(connect: ConnectPacket, limits: ConnackLimits): number {
  const longest = limits.keepAliveSecondsMax;
  if (longest === undefined || connect.protocolVersion !== 5) return connect.keepAlive;
  return connect.keepAlive === 0 ? longest : Math.min(connect.keepAlive, longest);
}
