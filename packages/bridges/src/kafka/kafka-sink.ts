// Apache Kafka as a target: a message is a record, whose key is the topic that the message has here. So the messages of
// a topic are in one partition, in their order.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Deferral, Deferrals, Sink, SinkMessage, SinkWork } from '../contract/sink.js';
import { BridgeError } from '../errors.js';
import { whyFailed } from './answers.js';
import { KafkaCluster, type KafkaClusterDeps, type KafkaClusterOptions } from './kafka-cluster.js';
import { KafkaTopics } from './kafka-topics.js';
import { KafkaWriter, type Outgoing } from './kafka-writer.js';
import { type KafkaRecord, recordBytesMax } from './record-batch.js';

export interface KafkaOptions extends KafkaClusterOptions {
  /**
   * The topics that the configuration names. Where one is missing its messages wait for it. Every other name is made of
   * the topic of a message, and that message is refused.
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
  readonly #topics: KafkaTopics;
  readonly #writer: KafkaWriter;
  /** The records of deferred messages: the writer knows a record that comes again by its identity. */
  readonly #deferred = new Map<SinkMessage, Outgoing>();

  constructor({ topics, ...options }: KafkaOptions, deps: KafkaClusterDeps) {
    this.#configured = topics;
    this.#cluster = new KafkaCluster(options, deps);
    this.#topics = new KafkaTopics(this.#cluster, { configured: topics, clock: deps.clock });
    this.#writer = new KafkaWriter(this.#cluster, this.#topics, deps.clock);
  }

  /** Errors: UNREACHED, REFUSED. */
  async check(): Promise<string[]> {
    await this.connect();
    const missing = await this.#topics.find(this.#configured);
    if (missing.size > 0)
      throw new BridgeError('UNREACHED', Array.from(missing, ([topic, code]) => whyFailed(topic, code)).join(', '));
    const found = this.#configured.map((topic) => `${topic} has ${this.#topics.leadersOf(topic)?.length} partitions`);
    return ['Kafka lets the bridge in', ...new Set(found)];
  }

  /** Errors: UNREACHED, REFUSED. */
  async connect(): Promise<void> {
    await this.#cluster.topics([]);
    await this.#writer.producerId();
  }

  /** Errors: REFUSED. */
  async write(batch: readonly SinkMessage[], { signal, keepRefused }: SinkWork): Promise<Deferrals> {
    const end = (): void => this.#cluster.close('the bridge ends');
    signal.addEventListener('abort', end, { once: true });
    const records = batch.map((message) => this.#deferred.get(message) ?? outgoingOf(message));
    try {
      await this.#writer.write(records, signal);
    } finally {
      signal.removeEventListener('abort', end);
    }
    const refused = new Map<number, string>();
    const deferrals = new Map<number, Deferral>();
    for (const [index, record] of records.entries()) {
      const { outcome } = record;
      assert(outcome !== undefined, 'each record that was written has an outcome');
      if (outcome.kind === 'refused') refused.set(index, outcome.why);
      if (outcome.kind === 'deferred') {
        deferrals.set(index, outcome);
        this.#deferred.set(at(batch, index), record);
      } else this.#deferred.delete(at(batch, index));
    }
    await keepRefused(refused);
    return deferrals;
  }

  async close(): Promise<void> {
    this.#cluster.close('the bridge ends');
  }
}

function outgoingOf(message: SinkMessage): Outgoing {
  const record = recordOf(message);
  return { topic: message.topic, record, bytes: recordBytesMax(record), isQueued: false, outcome: undefined };
}

/**
 * Clients of Kafka take the last header of a name, so the headers of the bridge stand behind those of the publisher. An
 * empty retained message deletes the one before, as a record without a value does in a topic that Kafka compacts.
 */
function recordOf({ id, source, payload, retain, properties, publishedAtMs }: SinkMessage): KafkaRecord {
  const { userProperties = [], contentType } = properties;
  const headers: (readonly [string, string])[] = [...userProperties];
  if (contentType !== undefined) headers.push(['content-type', contentType]);
  if (retain) headers.push(['mqtt-retain', 'true']);
  headers.push(['mqtt-topic', source], ['idempotency-key', id]);
  const value = retain && payload.length === 0 ? null : payload;
  return { key: Buffer.from(source), value, headers, timeMs: publishedAtMs };
}
