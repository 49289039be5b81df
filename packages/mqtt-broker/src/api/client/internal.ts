// The connection code that the bridges share with connect(). It is not a public API.

export { INBOUND_REASON_PREFIX } from '../../protocol/dead-letter-format.js';
export { intersectionOf, overlaps } from '../../protocol/topic-filter.js';
export { tryEachAddress } from './address-failover.js';
export { ClientConnection, type ConnectionDeps, type ConnectionEvents, describeReason } from './client-connection.js';
export { type DialOptions, dialSocket, dialUrl, isMqttUrl } from './dial-socket.js';
