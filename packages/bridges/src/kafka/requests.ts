// The five Kafka requests that a bridge sends. Each uses the oldest sufficient version that Kafka 4 accepts, and all
// these versions exist since Kafka 1.0. https://kafka.apache.org/protocol
//
// No client library fits: kafkajs has had no release since 2023, kafka-ts writes only text, @platformatic/kafka
// requires Node 22, and the librdkafka wrappers download or compile a binary at install time.

import type { ByteReader } from '@robustmq/stdx/byte-reader';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import type { ProducerId } from './record-batch.js';

export interface KafkaRequest<Answer> {
  readonly api: number;
  readonly version: number;
  readonly body: Buffer;
  readonly read: (response: ByteReader) => Answer;
}

const NULL_TEXT = 0xffff;
/** `acks=all`: Kafka responds when all in-sync replicas have the records. */
const ACKS_ALL = 0xffff;
/** How long the leader waits for those replicas. */
const REPLICAS_MS_MAX = 20_000;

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
  const body = new ByteWriter().u32(names.length);
  for (const name of names) writeText(body, name);
  if (version === 4) body.u8(1); // allow_auto_topic_creation
  return {
    api: 3,
    version,
    body: body.finish(),
    read: (response) => {
      if (version === 4) response.u32(); // throttle_time_ms
      const servers = new Map(
        readList(response, () => {
          const server = [response.u32(), { host: readText(response), port: response.u32() }] as const;
          readText(response); // rack
          return server;
        }),
      );
      if (version === 4) readText(response); // cluster_id
      response.u32(); // controller_id
      return { servers, topics: readList(response, () => readTopic(response)) };
    },
  };
}

function readTopic(response: ByteReader): Topic {
  const errorCode = response.u16();
  const name = readText(response);
  response.u8(); // is_internal
  const leaders: number[] = [];
  for (const [partition, leader] of readList(response, () => readPartition(response))) leaders[partition] = leader;
  return { errorCode, name, leaders };
}

function readPartition(response: ByteReader): readonly [partition: number, leader: number] {
  response.u16(); // error_code; an error also shows in the leader id
  const partition = response.u32();
  const leader = response.u32() | 0;
  readList(response, () => response.u32()); // replica_nodes
  readList(response, () => response.u32()); // isr_nodes
  return [partition, leader];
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
  const bytes = batches.reduce((sum, { records }) => sum + records.length + 256, 64);
  const body = new ByteWriter(bytes).u16(NULL_TEXT).u16(ACKS_ALL).u32(REPLICAS_MS_MAX).u32(topics.size);
  for (const [topic, some] of topics) {
    writeText(body, topic).u32(some.length);
    for (const { partition, records } of some) body.u32(partition).bytes(records);
  }
  return {
    api: 0,
    version: 3,
    body: body.finish(),
    read: (response) => {
      const codes = new Map<string, number>();
      readList(response, () => {
        const topic = readText(response);
        readList(response, () => {
          codes.set(`${topic} ${response.u32()}`, response.u16());
          response.raw(16); // base_offset, log_append_time_ms
        });
      });
      return {
        codes: batches.map(({ topic, partition }) => codes.get(`${topic} ${partition}`) ?? UNKNOWN_ERROR),
        throttleMs: Math.max(0, response.u32() | 0),
      };
    },
  };
}

const UNKNOWN_ERROR = 0xffff;

export const initProducerIdRequest = (): KafkaRequest<{
  readonly errorCode: number;
  readonly producer: ProducerId;
}> => ({
  api: 22,
  version: 0,
  body: new ByteWriter().u16(NULL_TEXT).u32(0).finish(),
  read: (response) => {
    response.u32(); // throttle_time_ms
    return { errorCode: response.u16(), producer: { id: Buffer.from(response.raw(8)), epoch: response.u16() } };
  },
});

export const saslHandshakeRequest = (mechanism: string): KafkaRequest<{ readonly errorCode: number }> => ({
  api: 17,
  version: 1,
  body: writeText(new ByteWriter(), mechanism).finish(),
  read: (response) => ({ errorCode: response.u16() }),
});

export const saslAuthenticateRequest = (
  authBytes: string,
): KafkaRequest<{ readonly errorCode: number; readonly why: string; readonly authBytes: string }> => ({
  api: 36,
  version: 0,
  body: new ByteWriter().string(authBytes).finish(),
  read: (response) => ({ errorCode: response.u16(), why: readText(response), authBytes: response.string() }),
});

export function writeText(writer: ByteWriter, text: string): ByteWriter {
  const bytes = Buffer.from(text);
  return writer.u16(bytes.length).raw(bytes);
}

/** Reads a nullable string. Null becomes the empty string. */
function readText(reader: ByteReader): string {
  const bytes = reader.u16();
  return bytes === NULL_TEXT ? '' : String(reader.raw(bytes));
}

function readList<Item>(reader: ByteReader, read: () => Item): Item[] {
  return Array.from({ length: reader.count(1) }, read);
}
