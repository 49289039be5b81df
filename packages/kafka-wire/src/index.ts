export {
  ApiVersions,
  DescribeConfigs,
  DescribeLogDirs,
  Fetch,
  InitProducerId,
  ListOffsets,
  Metadata,
  Produce,
  SaslAuthenticate,
  SaslHandshake,
} from './apis.js';
export {
  type AnyApi,
  decodeRequest,
  decodeRequestHeader,
  decodeResponse,
  encodeRequest,
  encodeResponse,
  encodeResponseChunks,
  FrameSplitter,
  type RequestHeader,
  type RequestInput,
  type RequestOf,
  type ResponseInput,
  type ResponseOf,
} from './codec.js';
export { ErrorCode, errorName } from './error-codes.js';
export { KAFKA_WIRE_ERRORS, KafkaWireError } from './errors.js';
export {
  DeleteGroups,
  DescribeGroups,
  FindCoordinator,
  Heartbeat,
  JoinGroup,
  LeaveGroup,
  ListGroups,
  OffsetCommit,
  OffsetFetch,
  SyncGroup,
} from './group-apis.js';
export {
  encodeRecordBatch,
  type KafkaRecord,
  type PackedRecord,
  type ProducerId,
  RecordSetWriter,
  recordBytesMax,
} from './record-batch.js';
