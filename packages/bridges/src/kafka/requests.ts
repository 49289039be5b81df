// The five requests that a bridge sends to Kafka, each in the oldest version that Kafka 4 takes, or the first that is
// enough: so they work with every server since Kafka 1.0. https://kafka.apache.org/protocol
//
// No client library fits: kafkajs has had no release since 2023, kafka-ts writes text only, @platformatic/kafka wants
// Node 22, and those that wrap librdkafka download or compile a binary when they are installed.

import type { ByteReader } from '@robustmq/stdx/byte-reader';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import type { ProducerId } from './record-batch.js';

export interface KafkaRequest<Answer> {
  readonly api: number;
  readonly version: number;
  readonly body: Buffer;
  readonly read: (answer: ByteReader) => Answer;
}

const NULL_TEXT = 0xffff;
/** Kafka answers when all replicas that are in sync have the records: `acks=all`. */
const ACKS_ALL = 0xffff;
/** How long these replicas may take, in milliseconds. */
const REPLICAS_MS_MAX = 20_000;

export interface Address {
  readonly host: string;
  readonly port: number;
}

export interface Topic {
  readonly name: string;
  readonly errorCode: number;
  /** The server that leads each partition; -1 where none does. */
  readonly leaders: readonly number[];
}

export interface ClusterView {
  readonly servers: ReadonlyMap<number, Address>;
  readonly topics: readonly Topic[];
}

/** Creates missing topics where the cluster allows it to clients. */
export function askForTopics(names: readonly string[], version: 1 | 4): KafkaRequest<ClusterView> {
  const body = new ByteWriter().u32(names.length);
  for (const name of names) writeText(body, name);
  if (version === 4) body.u8(1); // allow_auto_topic_creation
  return {
    ...{ api: 3, version, body: body.finish() },
    read: (answer) => {
      if (version === 4) answer.u32(); // throttle_time_ms
      const servers = new Map(
        readList(answer, () => {
          const server = [answer.u32(), { host: readText(answer), port: answer.u32() }] as const;
          readText(answer); // its rack
          return server;
        }),
      );
      if (version === 4) readText(answer); // the id of the cluster
      answer.u32(); // who controls the cluster
      return { servers, topics: readList(answer, () => readTopic(answer)) };
    },
  };
}

function readTopic(answer: ByteReader): Topic {
  const errorCode = answer.u16();
  const name = readText(answer);
  answer.u8(); // whether it is a topic of Kafka's own
  const leaders: number[] = [];
  for (const [partition, leader] of readList(answer, () => readPartition(answer))) leaders[partition] = leader;
  return { errorCode, name, leaders };
}

function readPartition(answer: ByteReader): readonly [partition: number, leader: number] {
  answer.u16(); // an error that shows in its leader
  const partition = answer.u32();
  const leader = answer.u32() | 0;
  readList(answer, () => answer.u32()); // its replicas
  readList(answer, () => answer.u32()); // those in sync
  return [partition, leader];
}

export interface PartitionBatch {
  readonly topic: string;
  readonly partition: number;
  readonly records: Buffer;
}

export interface Produced {
  /** An error code for each batch, in their order. */
  readonly codes: readonly number[];
  /** For how long the server reads no further request, because the client has exceeded its quota (KIP-219). */
  readonly throttleMs: number;
}

export function sendBatches(batches: readonly PartitionBatch[]): KafkaRequest<Produced> {
  const topics = new Map<string, PartitionBatch[]>(); // Kafka passes over a topic that is named a second time
  for (const batch of batches) topics.set(batch.topic, [...(topics.get(batch.topic) ?? []), batch]);
  const bytes = batches.reduce((sum, { records }) => sum + records.length + 256, 64);
  const body = new ByteWriter(bytes).u16(NULL_TEXT).u16(ACKS_ALL).u32(REPLICAS_MS_MAX).u32(topics.size);
  for (const [topic, some] of topics) {
    writeText(body, topic).u32(some.length);
    for (const { partition, records } of some) body.u32(partition).bytes(records);
  }
  return {
    ...{ api: 0, version: 3, body: body.finish() },
    read: (answer) => {
      const codes = new Map<string, number>();
      readList(answer, () => {
        const topic = readText(answer);
        readList(answer, () => {
          codes.set(`${topic} ${answer.u32()}`, answer.u16());
          answer.raw(16); // the offset of the first record, and when it was written
        });
      });
      return {
        codes: batches.map(({ topic, partition }) => codes.get(`${topic} ${partition}`) ?? UNKNOWN_ERROR),
        throttleMs: Math.max(0, answer.u32() | 0),
      };
    },
  };
}

const UNKNOWN_ERROR = 0xffff;

export const askForProducerId = (): KafkaRequest<{ readonly errorCode: number; readonly producer: ProducerId }> => ({
  ...{ api: 22, version: 0, body: new ByteWriter().u16(NULL_TEXT).u32(0).finish() },
  read: (answer) => {
    answer.u32(); // how long the server has held its answer back
    return { errorCode: answer.u16(), producer: { id: Buffer.from(answer.raw(8)), epoch: answer.u16() } };
  },
});

export const beginLogin = (mechanism: string): KafkaRequest<{ readonly errorCode: number }> => ({
  ...{ api: 17, version: 1, body: writeText(new ByteWriter(), mechanism).finish() },
  read: (answer) => ({ errorCode: answer.u16() }),
});

export const sendLogin = (
  words: string,
): KafkaRequest<{ readonly errorCode: number; readonly why: string; readonly words: string }> => ({
  ...{ api: 36, version: 0, body: new ByteWriter().string(words).finish() },
  read: (answer) => ({ errorCode: answer.u16(), why: readText(answer), words: answer.string() }),
});

export function writeText(writer: ByteWriter, text: string): ByteWriter {
  const bytes = Buffer.from(text);
  return writer.u16(bytes.length).raw(bytes);
}

/** Empty where the server says nothing. */
function readText(reader: ByteReader): string {
  const bytes = reader.u16();
  return bytes === NULL_TEXT ? '' : String(reader.raw(bytes));
}

function readList<Item>(reader: ByteReader, read: () => Item): Item[] {
  return Array.from({ length: reader.count(1) }, read);
}
