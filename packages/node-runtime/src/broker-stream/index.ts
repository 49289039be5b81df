// The gRPC stream between two brokers (proto/robustmq/node/v1/broker_link.proto).

export { hasWriteDeadlock } from './read-ahead.js';
export { dialBrokerStream } from './rpc-stream-client.js';
export { BrokerStreamServer } from './rpc-stream-server.js';
export { type BrokerStream, decodeFrames, encodeFrames, STREAM_CHUNK_BYTES_MAX } from './stream-messages.js';
