// The five Kafka requests that a bridge sends. Each uses the oldest sufficient version that Kafka 4 accepts, and all
// these versions exist since Kafka 1.0. https://kafka.apache.org/protocol
//
// No client library fits: kafkajs has had no release since 2023, kafka-ts writes only text, @platformatic/kafka
// requires Node 22, and the librdkafka wrappers download or compile a binary at install time.

import {
  type AnyApi,
  decodeResponse,
  ErrorCode,
  encodeRequest,
  type ProducerId,
  type RequestInput,
  type ResponseOf,
} from '@robustmq/kafka-wire';
import { InitProducerId, Metadata, Produce, SaslAuthenticate, SaslHandshake } from '@robustmq/kafka-wire/apis';

export interface KafkaRequest<Answer> {
  readonly frame: Buffer;
  readonly read: (frame: Buffer) => Answer;
  readonly timeoutMs: number;
}

/** The timeout of a request, besides the time that it allows the broker to wait. */
const RESPONSE_MS_MAX = 10_000;

function requestOf<A extends AnyApi, Answer>(
  api: A,
  version: number,
  body: RequestInput<A>,
  read: (response: ResponseOf<A>) => Answer,
): KafkaRequest<Answer> {
  // A connection has one request in flight, so the correlation id is not needed.
  const frame = encodeRequest(api, { version, correlationId: 0, clientId: 'robustmq' }, body);
  const timeoutMs = api.key === Produce.key ? PRODUCE_TIMEOUT_MS : RESPONSE_MS_MAX;
  return { frame, timeoutMs, read: (response) => read(decodeResponse(api, version, response)) };
}

/** `acks=all`: Kafka responds when all in-sync replicas have the records. */
const ACKS_ALL = -1;
/** How long the leader waits for those replicas. */
const REPLICAS_MS_MAX = 20_000;
export const PRODUCE_TIMEOUT_MS: number = RESPONSE_MS_MAX + REPLICAS_MS_MAX;

export interface Address {
  readonly host: string;
  readonly port: number;
}

export interface Topic {
  readonly name: string;
  readonly errorCode: number;
  /** The leader of each partition, or -1 if it has none. */
  readonly leaders: readonly number[];
}

export interface ClusterView {
  readonly servers: ReadonlyMap<number, Address>;
  readonly topics: readonly Topic[];
}

/** A Metadata request. It auto-creates missing topics if the cluster allows that. */
export function metadataRequest(names: readonly string[], version: 1 | 4): KafkaRequest<ClusterView> {
  return requestOf(Metadata, version, { topics: names.map((name) => ({ name })) }, ({ brokers, topics }) => ({
    servers: new Map(brokers.map(({ nodeId, host, port }) => [nodeId, { host, port }])),
    topics: topics.map(({ errorCode, name, partitions }) => {
      const leaders: number[] = [];
      // The error of a partition also shows in its leader id.
      for (const { partitionIndex, leaderId } of partitions) leaders[partitionIndex] = leaderId;
      return { errorCode, name: name ?? '', leaders };
    }),
  }));
}

export interface PartitionBatch {
  readonly topic: string;
  readonly partition: number;
  readonly records: Buffer;
}

export interface Produced {
  /** An error code for each batch, in request order. */
  readonly codes: readonly number[];
  /** How long the broker throttles the connection because the client exceeded its quota (KIP-219). */
  readonly throttleMs: number;
}

export function produceRequest(batches: readonly PartitionBatch[]): KafkaRequest<Produced> {
  const topics = new Map<string, PartitionBatch[]>(); // Kafka ignores a topic that is listed twice
  for (const batch of batches) topics.set(batch.topic, [...(topics.get(batch.topic) ?? []), batch]);
  const topicData = Array.from(topics, ([name, some]) => ({
    name,
    partitionData: some.map(({ partition: index, records }) => ({ index, records })),
  }));
  return requestOf(Produce, 3, { acks: ACKS_ALL, timeoutMs: REPLICAS_MS_MAX, topicData }, (response) => {
    const codes = new Map<string, number>();
    for (const { name, partitionResponses } of response.responses)
      for (const { index, errorCode } of partitionResponses) codes.set(`${name} ${index}`, errorCode);
    return {
      codes: batches.map(
        ({ topic, partition }) => codes.get(`${topic} ${partition}`) ?? ErrorCode.UNKNOWN_SERVER_ERROR,
      ),
      throttleMs: Math.max(0, response.throttleTimeMs),
    };
  });
}

export const initProducerIdRequest = (): KafkaRequest<{ readonly errorCode: number; readonly producer: ProducerId }> =>
  requestOf(
    InitProducerId,
    0,
    { transactionalId: null, transactionTimeoutMs: 0 },
    ({ errorCode, producerId: id, producerEpoch: epoch }) => ({ errorCode, producer: { id, epoch } }),
  );

export const saslHandshakeRequest = (mechanism: string): KafkaRequest<{ readonly errorCode: number }> =>
  requestOf(SaslHandshake, 1, { mechanism }, ({ errorCode }) => ({ errorCode }));

export const saslAuthenticateRequest = (
  message: string,
): KafkaRequest<{ readonly errorCode: number; readonly why: string; readonly authBytes: string }> =>
  requestOf(SaslAuthenticate, 0, { authBytes: Buffer.from(message) }, ({ errorCode, errorMessage, authBytes }) => ({
    errorCode,
    why: errorMessage ?? '',
    authBytes: String(authBytes),
  }));
