// The gRPC stream between two brokers (proto/robustmq/node/v1/broker_link.proto).

export { dialBrokerStream } from './rpc-stream-client.js';
export { BROKER_LINK_SERVICE, BrokerStreamServer } from './rpc-stream-server.js';
export { type BrokerStream, STREAM_CHUNK_BYTES_MAX } from './stream-messages.js';
