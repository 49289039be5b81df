// Validates the messages of an import source against the broker's limits, and converts them.

import { STORAGE_LIMITS } from '@robustmq/storage-adapter';
import { decodeProperties } from '../../protocol/decode-properties.js';
import { MqttError } from '../../protocol/errors.js';
import type { Message } from '../../protocol/message.js';
import { PacketReader } from '../../protocol/packet-reader.js';
import type { MessageProperties } from '../../protocol/packets.js';
import { PropertyScope } from '../../protocol/property-rules.js';
import { checkTopicName, type TopicLimits } from '../../protocol/topic-filter.js';
import type { ImportSource, SourceMessage } from './import-source.js';

export const EXPIRED = 'expired';
/** An upper bound of what stored-message.ts adds to the names and the body. */
const HEADER_BYTES = 32;

export interface MessageLimits {
  readonly topics: TopicLimits;
  readonly packetBytesMax: number;
}

export class SourceMessages {
  readonly #source: ImportSource;
  readonly #nowMs: number;
  /** The distinct problems. Index 0 means none. */
  readonly #problems: (string | undefined)[] = [undefined];
  readonly #problemOf: Uint8Array;
  readonly #bytes: Uint32Array;

  constructor(source: ImportSource, limits: MessageLimits, nowMs: number) {
    this.#source = source;
    this.#nowMs = nowMs;
    this.#problemOf = new Uint8Array(source.messageCount);
    this.#bytes = new Uint32Array(source.messageCount);
    for (let number = 0; number < source.messageCount; number++) {
      const message = source.message(number);
      const problem = findProblem(message, limits, nowMs);
      if (!this.#problems.includes(problem)) this.#problems.push(problem);
      this.#problemOf[number] = this.#problems.indexOf(problem);
      this.#bytes[number] = storedBytes(message);
    }
  }

  /** Returns why a message cannot be imported, or undefined if it can. */
  problem(number: number | undefined): string | undefined {
    return number === undefined ? 'missing from the file' : this.#problems[this.#problemOf[number] ?? 0];
  }

  /** Returns an upper bound of the stored size. */
  bytes(number: number): number {
    return this.#bytes[number] ?? 0;
  }

  /** The source has no publish times, so retention counts from the import. */
  read(number: number): Message {
    const message = this.#source.message(number);
    const { topicName, publisherId, qos, retain, expiresAtMs } = message;
    return {
      topicName,
      qos,
      retain,
      expiresAtMs,
      publishedAtMs: this.#nowMs,
      publisherId: publisherId.isWellFormed() ? publisherId : '',
      properties: propertiesOf(message),
      payload: message.payload(),
    };
  }
}

function storedBytes({ topicName, publisherId, bodyBytes }: SourceMessage): number {
  return HEADER_BYTES + Buffer.byteLength(topicName) + Buffer.byteLength(publisherId) + bodyBytes;
}

function findProblem(message: SourceMessage, limits: MessageLimits, nowMs: number): string | undefined {
  const { topicName, bodyBytes, expiresAtMs = Number.POSITIVE_INFINITY } = message;
  if (!topicName.isWellFormed()) return 'the topic is not valid UTF-8';
  const invalid = checkTopicName(topicName, limits.topics);
  if (invalid !== undefined) return invalid.why;
  if (Buffer.byteLength(topicName) + bodyBytes > limits.packetBytesMax)
    return `larger than ${limits.packetBytesMax} bytes (mqtt.limits.max_packet_size)`;
  if (storedBytes(message) > STORAGE_LIMITS.recordBytesMax)
    return `larger than the ${STORAGE_LIMITS.recordBytesMax} bytes that can be stored`;
  try {
    propertiesOf(message);
  } catch (error) {
    if (error instanceof MqttError) return 'the MQTT 5 properties are not valid';
    throw error;
  }
  return expiresAtMs <= nowMs ? EXPIRED : undefined;
}

function propertiesOf(message: SourceMessage): MessageProperties | undefined {
  const reader = new PacketReader();
  reader.buffer = message.properties();
  reader.at = 0;
  reader.end = reader.buffer.length;
  return reader.end === 0 ? undefined : decodeProperties(reader, PropertyScope.message, Number.POSITIVE_INFINITY);
}
