// The connection code that the bridges share with connect(). It is not a public API.

export { isRefusedMessage } from '../access/reserved-topics.js';
export { tryEachAddress } from '../api/client/address-failover.js';
export {
  ClientConnection,
  type ConnectionDeps,
  type ConnectionEvents,
  describeReason,
} from '../api/client/client-connection.js';
export { type DialOptions, dialSocket, dialUrl, isMqttUrl } from '../api/client/dial-socket.js';
export {
  BRIDGE_CHECK,
  bridgeChecksumOf,
  type Content,
  type UserProperty,
  withoutBridgePath,
} from '../protocol/bridge-loop-detection.js';
export type { BridgeSources, BridgeStreamPart } from '../protocol/bridge-source-interface.js';
export { INBOUND_REASON_PREFIX } from '../protocol/dead-letter-format.js';
export { idempotencyKeyOf } from '../protocol/idempotency-key.js';
export { intersectionOf, overlaps } from '../protocol/topic-filter.js';
