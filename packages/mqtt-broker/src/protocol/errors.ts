import { assert } from '@robustmq/stdx/assert';
import { CodedError, type CodedErrorOptions, type ErrorKind } from '@robustmq/stdx/coded-error';
import { isFailure, ReasonCode } from './reason-codes.js';

interface MqttErrorKind extends ErrorKind {
  /**
   * The reason code sent to the peer in an MQTT 5 CONNACK, ack or DISCONNECT. For MQTT 3 it is mapped to a return code.
   */
  readonly reasonCode: ReasonCode;
}

export const MQTT_ERRORS = {
  MALFORMED_PACKET: {
    next: 'never',
    when: 'bytes of a packet cannot be parsed by the rules of its protocol version',
    reasonCode: ReasonCode.malformedPacket,
  },
  PROTOCOL_ERROR: {
    next: 'never',
    when: 'a packet parses but is not allowed here: a property, value, or packet out of place',
    reasonCode: ReasonCode.protocolError,
  },
  PACKET_TOO_LARGE: {
    next: 'never',
    when: 'the fixed header declares more bytes than the limit in force',
    reasonCode: ReasonCode.packetTooLarge,
  },
  UNSUPPORTED_PROTOCOL_VERSION: {
    next: 'never',
    when: 'CONNECT names a protocol or a version other than MQTT 3.1, 3.1.1 and 5.0',
    reasonCode: ReasonCode.unsupportedProtocolVersion,
  },
  CLIENT_IDENTIFIER_NOT_VALID: {
    next: 'never',
    when: 'a client identifier is empty where the protocol version or cleanStart demands one, or too long for a session that is kept',
    reasonCode: ReasonCode.clientIdentifierNotValid,
  },
  TOPIC_NAME_INVALID: {
    next: 'never',
    when: 'a topic name is empty, holds a wildcard, or is over the limits of length or levels',
    reasonCode: ReasonCode.topicNameInvalid,
  },
  TOPIC_FILTER_INVALID: {
    next: 'never',
    when: 'a topic filter is ill-formed or over the limits of length or levels',
    reasonCode: ReasonCode.topicFilterInvalid,
  },
  TOPIC_ALIAS_INVALID: {
    next: 'never',
    when: 'a topic alias is 0, above the maximum, or was never bound to a topic name',
    reasonCode: ReasonCode.topicAliasInvalid,
  },
  RECEIVE_BUFFER_FULL: {
    next: 'later',
    when: 'a paused connection went on delivering bytes beyond the limit of its receive buffer',
    reasonCode: ReasonCode.quotaExceeded,
  },
  CORRUPT_STORED_MESSAGE: {
    next: 'never',
    when: 'bytes read from storage are not a message of a known layout',
    reasonCode: ReasonCode.unspecifiedError,
  },
  CORRUPT_SESSION_RECORD: {
    next: 'never',
    when: 'what the meta service holds of a session is not a session record of a known format',
    reasonCode: ReasonCode.unspecifiedError,
  },
  SESSION_FENCED: {
    next: 'elsewhere',
    when: 'another node has taken the client identifier over; this one may not write its session any more',
    reasonCode: ReasonCode.sessionTakenOver,
  },
  SESSION_ELSEWHERE: {
    next: 'later',
    when: 'another broker of the cluster has the session of a client, and does not give it away at the moment',
    reasonCode: ReasonCode.serverUnavailable,
  },
  STREAM_NOT_KEPT: {
    next: 'never',
    when: 'a replay is asked for of topics that no stream keeps, or that not one stream keeps all of',
    reasonCode: ReasonCode.implementationSpecificError,
  },
  INVALID_OPTION: {
    next: 'never',
    when: 'an option of the broker is outside its legal range, or does not fit the data that exists',
    reasonCode: ReasonCode.implementationSpecificError,
  },
  QUOTA_EXCEEDED: {
    next: 'later',
    when: 'a limit on retained messages, subscriptions or waiting bytes is reached',
    reasonCode: ReasonCode.quotaExceeded,
  },
  RATE_EXCEEDED: {
    next: 'later',
    when: 'a client sends more messages or bytes in a second than it may, and is to be disconnected for it',
    reasonCode: ReasonCode.messageRateTooHigh,
  },
  ENGINE_CLOSED: {
    next: 'elsewhere',
    when: 'the broker is closing and takes nothing new',
    reasonCode: ReasonCode.serverShuttingDown,
  },
  CONNECTION_CLOSED: {
    next: 'later',
    when: 'the connection ended: by a timeout, by the network, or because the client did not read',
    reasonCode: ReasonCode.unspecifiedError,
  },
  ADDRESS_IN_USE: {
    next: 'never',
    when: 'a listener cannot bind its address because another process holds it, or it is not ours',
    reasonCode: ReasonCode.serverUnavailable,
  },
  DIRECTORY_IN_USE: {
    next: 'later',
    reasonCode: ReasonCode.unspecifiedError,
    when: 'another broker has the `directory` of createBroker(); `cause` is the DIRECTORY_MISMATCH of the metadata',
  },
  STORAGE_IN_USE: {
    next: 'never',
    when: 'another broker of the same process works on the storage that this one is given',
    reasonCode: ReasonCode.serverUnavailable,
  },
  PACKAGE_MISSING: {
    next: 'never',
    when: 'an optional package that the configuration needs is not installed, or does not run on this platform',
    reasonCode: ReasonCode.serverUnavailable,
  },
  NOT_AUTHORIZED: {
    next: 'never',
    when: 'a client asks for what the authenticators or the authorizer forbid',
    reasonCode: ReasonCode.notAuthorized,
  },
  CLIENT_REDIRECTED: {
    next: 'elsewhere',
    when: 'a client is told to connect to another server',
    reasonCode: ReasonCode.useAnotherServer,
  },
  CONTROL_PLANE_UNFIT: {
    next: 'never',
    when: 'not raised; the code remains for programs that name it',
    reasonCode: ReasonCode.serverUnavailable,
  },
} as const satisfies Readonly<Record<string, MqttErrorKind>>;
for (const [code, { reasonCode }] of Object.entries(MQTT_ERRORS))
  assert(isFailure(reasonCode), 'a peer that is told of an error takes it for one', code);

export type MqttErrorCode = keyof typeof MQTT_ERRORS;

export interface MqttErrorOptions extends CodedErrorOptions {
  /** The violated normative statement, such as `MQTT-3.1.2-22`, or a section, such as `MQTT5 §3.1.2.11`. */
  readonly clause?: string;
  /** Overrides the default reason code of the error code. */
  readonly reasonCode?: ReasonCode;
}

/** The error class of this package. `reasonCode` is sent to the peer, and `clause` identifies the violated rule. */
export class MqttError extends CodedError<MqttErrorCode> {
  readonly reasonCode: ReasonCode;
  readonly clause: string | undefined;
  /** Set if a CONNECT is invalid after its client identifier, because the connection has no client id yet. */
  declare clientId?: string;

  constructor(code: MqttErrorCode, message: string, options: MqttErrorOptions = {}) {
    const { clause } = options;
    super({ code, kind: MQTT_ERRORS[code] }, clause === undefined ? message : `${message} [${clause}]`, options);
    this.reasonCode = options.reasonCode ?? MQTT_ERRORS[code].reasonCode;
    this.clause = clause;
  }
}
