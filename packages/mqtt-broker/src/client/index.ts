// connect(), the client of a server's queues, and the codec for other MQTT clients. It loads no part of the broker.

export type { Client, ClientWorkOptions, ConnectOptions } from '../api/client/client-types.js';
export { connect } from '../api/client/connect.js';
export { PermanentJobError } from '../api/workers/permanent-job-error.js';
export type { QueueWorker, WorkContext, WorkHandler, WorkMessage } from '../api/workers/worker-types.js';
export type { ApplicationMessage } from '../protocol/application-message.js';
export { BRIDGE_PATH, clusterNamedIn } from '../protocol/bridge-loop-detection.js';
export type {
  BridgeReplay,
  BridgeSessions,
  BridgeSubscription,
  RetainedState,
} from '../protocol/bridge-session-interface.js';
export { BRIDGE_QUEUES_PREFIX } from '../protocol/bridge-session-interface.js';
export { ClientFrameDecoder } from '../protocol/client-frame-decoder.js';
export {
  type EntrySyntax,
  type EntryTokens,
  type Quoting,
  quoteTopic,
  readEntry,
  type Warn,
  warnOfShadowed,
} from '../protocol/config-entry-parser.js';
export { deadLetterPrefix, splitRejection, withRejection } from '../protocol/dead-letter-format.js';
export type { TextRule } from '../protocol/decode-utf8.js';
export {
  ACK_BYTES,
  ackFirstByte,
  encodeAck,
  encodeConnect,
  encodeDisconnect,
  encodeSubscribe,
  encodeUnsubscribe,
  PINGREQ,
  PLAIN_PROFILE,
  type WireProfile,
  writeAck,
} from '../protocol/encode.js';
export { MqttError } from '../protocol/errors.js';
export { PROPERTY_COUNT_MAX } from '../protocol/frame-decoder.js';
export type { FrameLimits, FrameReader, FrameReaderState } from '../protocol/frame-reader.js';
export type { Message } from '../protocol/message.js';
export type { PacketReader } from '../protocol/packet-reader.js';
export {
  type AckHandler,
  type AckPacket,
  type AckType,
  type AuthPacket,
  type ClientPacketHandler,
  type ConnackPacket,
  type ConnectPacket,
  type DisconnectPacket,
  PacketType,
  type Properties,
  type ProtocolVersion,
  type PublishPacket,
  type QoS,
  type SubscribePacket,
  type SubscriptionAckPacket,
  type UnreadablePublish,
  type UnsubscribePacket,
} from '../protocol/packets.js';
export {
  DUP,
  encodePublish,
  encodePublishFrame,
  type FrameLocation,
  frameOfPacket,
  type PublishedMessage,
  type PublishFrame,
  type PublishShape,
} from '../protocol/publish-frame.js';
export { isFailure, ReasonCode } from '../protocol/reason-codes.js';
export { resumeOffset, type StreamCheckpoint } from '../protocol/stream-checkpoint.js';
export { covers, topicMatches } from '../protocol/topic-filter.js';
export {
  capturesOf,
  fillTemplate,
  parseTopicTemplate,
  type TemplateLevel,
  type TopicTemplate,
} from '../protocol/topic-template.js';
