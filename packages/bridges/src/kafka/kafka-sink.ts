// The Kafka sink. Each message becomes a record whose key is its MQTT topic, so the messages of a topic stay in order
// in one partition.

import { type KafkaRecord, recordBytesMax } from '@robustmq/kafka-wire';
import { withoutBridgeProperties } from '@robustmq/mqtt-broker/client/internal';
import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import { plural } from '@robustmq/stdx/internal/wording';
import type { Reason } from '../contract/reason.js';
import {
  type Deferral,
  type Deferrals,
  type Sink,
  type SinkMessage,
  type SinkWork,
  timeOf,
} from '../contract/sink-interface.js';
import { BridgeError } from '../errors.js';
import { describeTopicError } from './error-codes.js';
import { KafkaCluster, type KafkaClusterDeps, type KafkaClusterOptions } from './kafka-cluster.js';
import { KafkaProducer, type Outgoing } from './kafka-producer.js';
import { TopicMetadata } from './topic-metadata.js';

export interface KafkaOptions extends KafkaClusterOptions {
  /**
   * The Kafka topics that the configuration names literally. If such a topic does not exist, its messages are deferred.
   * Other topic names are derived from MQTT topics. If one of those does not exist, the message is rejected.
   */
  readonly topics: readonly string[];
}

const BATCH = 2000;
const WINDOW = 16_384;

export class KafkaSink implements Sink {
  readonly batchMax: number = BATCH;
  readonly concurrency: number = 1;
  readonly window: number = WINDOW;
  readonly #configured: readonly string[];
  readonly #cluster: KafkaCluster;
  readonly #topics: TopicMetadata;
  readonly #producer: KafkaProducer;
  /** The records of deferred messages. The producer recognizes a retried record by object identity. */
  readonly #deferred = new Map<SinkMessage, Outgoing>();

  constructor({ topics, ...options }: KafkaOptions, deps: KafkaClusterDeps) {
    this.#configured = topics;
    this.#cluster = new KafkaCluster(options, deps);
    this.#topics = new TopicMetadata(this.#cluster, { configured: topics, clock: deps.clock });
    this.#producer = new KafkaProducer(this.#cluster, this.#topics, deps.clock);
  }

  /** Errors: UNREACHED, REFUSED. */
  async check(): Promise<string[]> {
    await this.connect();
    const missing = await this.#topics.find(this.#configured);
    if (missing.size > 0)
      throw new BridgeError(
        'UNREACHED',
        Array.from(missing, ([topic, code]) => describeTopicError(topic, code)).join(', '),
      );
    const found = this.#configured.map((topic) => {
      const count = this.#topics.leadersOf(topic)?.length ?? 0;
      return `${topic} has ${plural(count, 'partition')}`;
    });
    return ['connected to Kafka', ...new Set(found)];
  }

  /** Errors: UNREACHED, REFUSED. */
  async connect(): Promise<void> {
    await this.#cluster.topics([]);
    await this.#producer.producerId();
  }

  /** Errors: REFUSED. */
  async write(batch: readonly SinkMessage[], { signal, allowance, storeRejected }: SinkWork): Promise<Deferrals> {
    const end = (): void => this.#cluster.close('the bridge is stopping');
    signal.addEventListener('abort', end, { once: true });
    const records = batch.map((message) => this.#deferred.get(message) ?? outgoingOf(message));
    try {
      await this.#producer.write(records, { signal, allowance });
    } finally {
      signal.removeEventListener('abort', end);
    }
    const refused = new Map<number, Reason>();
    const deferrals = new Map<number, Deferral>();
    for (const [index, record] of records.entries()) {
      const { outcome } = record;
      assert(outcome !== undefined, 'each record that was written has an outcome');
      if (outcome.kind === 'refused') refused.set(index, { why: outcome.why });
      if (outcome.kind === 'deferred') {
        deferrals.set(index, outcome);
        this.#deferred.set(at(batch, index), record);
      } else this.#deferred.delete(at(batch, index));
    }
    await storeRejected(refused);
    return deferrals;
  }

  forget(messages: readonly SinkMessage[]): void {
    for (const message of messages) {
      const record = this.#deferred.get(message);
      if (record !== undefined) this.#producer.withdraw(record);
      this.#deferred.delete(message);
    }
  }

  async close(): Promise<void> {
    this.#cluster.close('the bridge is stopping');
  }
}

function outgoingOf(message: SinkMessage): Outgoing {
  const record = recordOf(message);
  return { topic: message.topic, record, bytes: recordBytesMax(record), isQueued: false, outcome: undefined };
}

/**
 * Builds a record. The bridge's headers come after the publisher's headers, because Kafka clients use the last header
 * with a given name. An empty retained message, which is a deletion in MQTT, becomes a tombstone. The timestamp
 * is the local time, because Kafka deletes records by it, and another site's clock may be wrong.
 */
function recordOf(message: SinkMessage): KafkaRecord {
  const { id, source, payload, retain, properties, publishedAtMs } = message;
  const { userProperties = [], contentType } = properties;
  const headers: (readonly [string, string])[] = withoutBridgeProperties(userProperties);
  if (contentType !== undefined) headers.push(['content-type', contentType]);
  if (retain || userProperties.some(([name]) => name === 'mqtt-retain')) headers.push(['mqtt-retain', String(retain)]);
  headers.push(['mqtt-topic', source], ['mqtt-time', timeOf(message)], ['idempotency-key', id]);
  const value = retain && payload.length === 0 ? null : payload;
  return { key: Buffer.from(source), value, headers, timeMs: publishedAtMs };
}
