// The MQTT 5.0 reason codes (§2.4) and their mapping to MQTT 3.1 and 3.1.1.
//
// The broker uses MQTT 5 codes internally and the encoder maps them, so other code can reject a request without
// checking the client's version.

import { assert } from '@robustmq/stdx/assert';

export const ReasonCode = {
  success: 0x00,
  normalDisconnection: 0x00,
  grantedQoS0: 0x00,
  grantedQoS1: 0x01,
  grantedQoS2: 0x02,
  disconnectWithWill: 0x04,
  noMatchingSubscribers: 0x10,
  noSubscriptionExisted: 0x11,
  continueAuthentication: 0x18,
  reAuthenticate: 0x19,
  unspecifiedError: 0x80,
  malformedPacket: 0x81,
  protocolError: 0x82,
  implementationSpecificError: 0x83,
  unsupportedProtocolVersion: 0x84,
  clientIdentifierNotValid: 0x85,
  badUserNameOrPassword: 0x86,
  notAuthorized: 0x87,
  serverUnavailable: 0x88,
  serverBusy: 0x89,
  banned: 0x8a,
  serverShuttingDown: 0x8b,
  badAuthenticationMethod: 0x8c,
  keepAliveTimeout: 0x8d,
  sessionTakenOver: 0x8e,
  topicFilterInvalid: 0x8f,
  topicNameInvalid: 0x90,
  packetIdentifierInUse: 0x91,
  packetIdentifierNotFound: 0x92,
  receiveMaximumExceeded: 0x93,
  topicAliasInvalid: 0x94,
  packetTooLarge: 0x95,
  messageRateTooHigh: 0x96,
  quotaExceeded: 0x97,
  administrativeAction: 0x98,
  payloadFormatInvalid: 0x99,
  retainNotSupported: 0x9a,
  qosNotSupported: 0x9b,
  useAnotherServer: 0x9c,
  serverMoved: 0x9d,
  sharedSubscriptionsNotSupported: 0x9e,
  connectionRateExceeded: 0x9f,
  maximumConnectTime: 0xa0,
  subscriptionIdentifiersNotSupported: 0xa1,
  wildcardSubscriptionsNotSupported: 0xa2,
} as const;

export type ReasonCode = (typeof ReasonCode)[keyof typeof ReasonCode];

/** Codes from this value up indicate a failure (MQTT5 §2.4). */
export const FIRST_FAILURE = 0x80;

export function isFailure(code: ReasonCode): boolean {
  return code >= FIRST_FAILURE;
}

/** A CONNACK return code of MQTT 3.1 and 3.1.1 (§3.2.2.3, table 3.1). */
export type ConnectReturnCode = 0 | 1 | 2 | 3 | 4 | 5;

/**
 * Maps a reason code to an MQTT 3 return code. A code without an equivalent becomes 3 (server unavailable) if a retry
 * may succeed, otherwise 5 (not authorized).
 */
export function connectReturnCode(code: ReasonCode): ConnectReturnCode {
  switch (code) {
    case ReasonCode.success:
      return 0;
    case ReasonCode.unsupportedProtocolVersion:
      return 1;
    case ReasonCode.clientIdentifierNotValid:
      return 2;
    case ReasonCode.badUserNameOrPassword:
      return 4;
    case ReasonCode.notAuthorized:
    case ReasonCode.banned:
    case ReasonCode.badAuthenticationMethod:
    case ReasonCode.topicNameInvalid:
    case ReasonCode.retainNotSupported:
    case ReasonCode.qosNotSupported:
      return 5;
    default:
      return 3;
  }
}

/**
 * Returns whether the client's packet was invalid. An MQTT 3 CONNACK has no code for that, and code 3 would blame the
 * server.
 */
export function isPacketError(code: ReasonCode): boolean {
  return code === ReasonCode.malformedPacket || code === ReasonCode.protocolError || code === ReasonCode.packetTooLarge;
}

type Listing = ReadonlySet<number>;
const codes = (...list: readonly ReasonCode[]): Listing => new Set<number>(list);
const R = ReasonCode;

/** The codes each packet may carry: [MQTT-3.2.2-8], [MQTT-3.4.2-1], [MQTT-3.5.2-1], [MQTT-3.6.2-1], [MQTT-3.7.2-1]… */
export const ALLOWED_REASON_CODES = {
  connack: codes(
    R.success,
    R.unspecifiedError,
    R.malformedPacket,
    R.protocolError,
    R.implementationSpecificError,
    R.unsupportedProtocolVersion,
    R.clientIdentifierNotValid,
    R.badUserNameOrPassword,
    R.notAuthorized,
    R.serverUnavailable,
    R.serverBusy,
    R.banned,
    R.badAuthenticationMethod,
    R.topicNameInvalid,
    R.packetTooLarge,
    R.quotaExceeded,
    R.payloadFormatInvalid,
    R.retainNotSupported,
    R.qosNotSupported,
    R.useAnotherServer,
    R.serverMoved,
    R.connectionRateExceeded,
  ),
  puback: codes(
    R.success,
    R.noMatchingSubscribers,
    R.unspecifiedError,
    R.implementationSpecificError,
    R.notAuthorized,
    R.topicNameInvalid,
    R.packetIdentifierInUse,
    R.quotaExceeded,
    R.payloadFormatInvalid,
  ),
  pubrel: codes(R.success, R.packetIdentifierNotFound),
  suback: codes(
    R.grantedQoS0,
    R.grantedQoS1,
    R.grantedQoS2,
    R.unspecifiedError,
    R.implementationSpecificError,
    R.notAuthorized,
    R.topicFilterInvalid,
    R.packetIdentifierInUse,
    R.quotaExceeded,
    R.sharedSubscriptionsNotSupported,
    R.subscriptionIdentifiersNotSupported,
    R.wildcardSubscriptionsNotSupported,
  ),
  unsuback: codes(
    R.success,
    R.noSubscriptionExisted,
    R.unspecifiedError,
    R.implementationSpecificError,
    R.notAuthorized,
    R.topicFilterInvalid,
    R.packetIdentifierInUse,
  ),
  /** The codes that a client may send in DISCONNECT (§3.14.2.1). */
  disconnectFromClient: codes(
    R.normalDisconnection,
    R.disconnectWithWill,
    R.unspecifiedError,
    R.malformedPacket,
    R.protocolError,
    R.implementationSpecificError,
    R.topicNameInvalid,
    R.receiveMaximumExceeded,
    R.topicAliasInvalid,
    R.packetTooLarge,
    R.messageRateTooHigh,
    R.quotaExceeded,
    R.administrativeAction,
    R.payloadFormatInvalid,
  ),
  disconnectFromServer: codes(
    R.normalDisconnection,
    R.unspecifiedError,
    R.malformedPacket,
    R.protocolError,
    R.implementationSpecificError,
    R.notAuthorized,
    R.serverBusy,
    R.serverShuttingDown,
    R.keepAliveTimeout,
    R.sessionTakenOver,
    R.topicFilterInvalid,
    R.topicNameInvalid,
    R.receiveMaximumExceeded,
    R.topicAliasInvalid,
    R.packetTooLarge,
    R.messageRateTooHigh,
    R.quotaExceeded,
    R.administrativeAction,
    R.payloadFormatInvalid,
    R.retainNotSupported,
    R.qosNotSupported,
    R.useAnotherServer,
    R.serverMoved,
    R.sharedSubscriptionsNotSupported,
    R.connectionRateExceeded,
    R.maximumConnectTime,
    R.subscriptionIdentifiersNotSupported,
    R.wildcardSubscriptionsNotSupported,
  ),
  authFromClient: codes(R.continueAuthentication, R.reAuthenticate),
  authFromServer: codes(R.success, R.continueAuthentication),
} as const satisfies Readonly<Record<string, Listing>>;

/**
 * Maps a reason to a failure code that is valid in CONNACK. The reason may be valid only in DISCONNECT, or be an
 * arbitrary code from an authenticator. [MQTT-3.2.2-8]
 */
export function reasonForConnack(reason: ReasonCode): ReasonCode {
  if (isFailure(reason) && ALLOWED_REASON_CODES.connack.has(reason)) return reason;
  return CONNACK_EQUIVALENTS[reason] ?? R.unspecifiedError;
}

const CONNACK_EQUIVALENTS: Readonly<Partial<Record<ReasonCode, ReasonCode>>> = {
  [R.serverShuttingDown]: R.serverUnavailable,
  [R.sessionTakenOver]: R.serverUnavailable,
  [R.keepAliveTimeout]: R.serverUnavailable,
  [R.maximumConnectTime]: R.notAuthorized,
};

/**
 * Maps a reason to a code that is valid in DISCONNECT. A session or an application hook may close a connection with any
 * reason. [MQTT-3.14.2-1]
 */
export function reasonForDisconnect(reason: ReasonCode): ReasonCode {
  if (ALLOWED_REASON_CODES.disconnectFromServer.has(reason)) return reason;
  return reason === R.serverUnavailable ? R.serverBusy : R.unspecifiedError;
}

/**
 * Returns whether a refusal is transient. The broker then closes the connection without a CONNACK, which MQTT5 §3.1.4
 * allows. MQTT.js and other clients treat a CONNACK error as final, but reconnect after a plain close.
 */
export function isTransientRefusal(reason: ReasonCode): boolean {
  return reason === R.serverUnavailable || reason === R.serverBusy;
}

const BY_RETURN_CODE: readonly ReasonCode[] = [
  R.success,
  R.unsupportedProtocolVersion,
  R.clientIdentifierNotValid,
  R.serverUnavailable,
  R.badUserNameOrPassword,
  R.notAuthorized,
];

/** Maps an MQTT 3 return code to an MQTT 5 reason code. Unknown codes become an unspecified error. */
export function reasonOfReturnCode(returnCode: number): ReasonCode {
  return BY_RETURN_CODE[returnCode] ?? R.unspecifiedError;
}

for (const [returnCode, reason] of BY_RETURN_CODE.entries())
  assert(connectReturnCode(reason) === returnCode, 'the return code mapping must round-trip', returnCode);
