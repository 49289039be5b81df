export {
  type AnyApi,
  decodeRequest,
  decodeRequestHeader,
  decodeResponse,
  encodeRequest,
  encodeResponse,
  FrameSplitter,
  type RequestHeader,
  type RequestInput,
  type RequestOf,
  type ResponseInput,
  type ResponseOf,
} from './codec.js';
export { assignedPartitions, subscribedTopics } from './consumer-protocol.js';
export { ErrorCode, type ErrorName, errorName } from './error-codes.js';
export { KAFKA_WIRE_ERRORS, KafkaWireError } from './errors.js';
export {
  encodeRecordBatch,
  type KafkaRecord,
  type ProducerId,
  RecordSetWriter,
  recordBytesMax,
} from './record-batch.js';
export { isTopicName } from './topic-name.js';
