// An idempotent Kafka producer that preserves the order within each partition.
//
//   - A partition's next batch is sent after all in-sync replicas have the previous one (acks=all).
//   - An error defers only the records of its partition. They stay queued here, because Kafka recognizes a retried
//     batch only if it has the same producer id, sequence number and length.
//   - A rejected batch is bisected until the offending records are found.

import { encodeRecordBatch, isTopicName, type KafkaRecord, type ProducerId } from '@robustmq/kafka-wire';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { extraTransferMs, SMALL_TRANSFER_BYTES, type TransferAllowance } from '@robustmq/stdx/internal/transfer-time';
import { pause } from '@robustmq/stdx/pause';
import type { Deferral, SinkWork } from '../contract/sink-interface.js';
import { BridgeError } from '../errors.js';
import { DUPLICATE, describeTopicError, needsNewProducer, rejectionReason, UNKNOWN_TOPIC } from './error-codes.js';
import type { KafkaCluster } from './kafka-cluster.js';
import { ClosedByServer, TimedOut } from './kafka-connection.js';
import { partitionOf } from './partitioner.js';
import { PRODUCE_TIMEOUT_MS } from './requests.js';
import type { TopicMetadata } from './topic-metadata.js';

type Outcome =
  | { readonly kind: 'written' }
  | { readonly kind: 'refused'; readonly why: string }
  | ({ readonly kind: 'deferred' } & Deferral);

export interface Outgoing {
  readonly topic: string;
  readonly record: KafkaRecord;
  readonly bytes: number;
  isQueued: boolean;
  outcome: Outcome | undefined;
}

interface Batch {
  readonly records: Outgoing[];
  bytes: number;
  /** The number of send attempts. A batch is immutable after the first attempt. */
  attempts: number;
  /** How many times the broker closed the connection in response to this batch. */
  disconnects: number;
  /** Whether a request to its broker has timed out while the batch was queued. */
  hasTimedOut: boolean;
}

interface Partition {
  readonly topic: string;
  readonly partition: number;
  /** The sequence number of the next record. */
  sequence: number;
  readonly batches: Batch[];
}

const WRITTEN: Outcome = { kind: 'written' };
/** By default, a topic accepts batches of up to 1 MiB. */
const BATCH_BYTES_MAX = 900 * 1024;
/** Azure Event Hubs closes the connection for a request above 1,046,528 bytes. A larger record is sent alone. */
const REQUEST_BYTES_MAX = 1_000_000;
/** The size of the batch header, the partition header and the topic name. */
const BATCH_OVERHEAD_BYTES = 384;
/** A record above REQUEST_BYTES_MAX is rejected after it has caused this many disconnects. */
const DISCONNECTS_MAX = 5;
/**
 * If a broker throttles for longer than this, its records are deferred, so that requests to other brokers are not
 * delayed.
 */
const THROTTLE_WAIT_MS_MAX = 1000;
/**
 * The maximum number of partitions whose sequence numbers are tracked. Above it, the producer gets a new id and all
 * sequences restart.
 */
const TRACKED_PARTITIONS_MAX = 100_000;

export class KafkaProducer {
  readonly #cluster: KafkaCluster;
  readonly #topics: TopicMetadata;
  readonly #clock: Clock;
  readonly #partitions = new Map<string, Partition>();
  /** The partition of each record that an earlier write() left queued. */
  readonly #queuedIn = new WeakMap<Outgoing, Partition>();
  /** Partitions that have queued a record which must not be sent any more. */
  readonly #withdrawn = new Set<Partition>();
  #producer: ProducerId | undefined;

  constructor(cluster: KafkaCluster, topics: TopicMetadata, clock: Clock) {
    this.#cluster = cluster;
    this.#topics = topics;
    this.#clock = clock;
  }

  /** Errors: UNREACHED, REFUSED. */
  async producerId(): Promise<ProducerId> {
    if (this.#producer !== undefined && this.#partitions.size <= TRACKED_PARTITIONS_MAX) return this.#producer;
    this.#producer = await this.#cluster.producerId();
    for (const [name, partition] of this.#partitions) {
      partition.sequence = 0;
      if (partition.batches.length === 0) this.#partitions.delete(name);
    }
    return this.#producer;
  }

  /** Keeps later calls of write() from sending a deferred record. */
  withdraw(record: Outgoing): void {
    const partition = record.isQueued ? this.#queuedIn.get(record) : undefined;
    if (partition !== undefined) this.#withdrawn.add(partition);
  }

  /** A batch cannot change, so the partition's other records are queued again when they are next written. */
  #unqueueWithdrawn(): void {
    for (const { batches } of this.#withdrawn) {
      if ((batches[0]?.attempts ?? 0) > 0) this.#forgetProducer();
      settle(batches.splice(0), { kind: 'deferred', why: 'another record of its batch has expired' });
    }
    this.#withdrawn.clear();
  }

  /** Sets the outcome of each record. A deferred record may be written by a later call. Errors: REFUSED. */
  async write(
    records: readonly Outgoing[],
    { signal, allowance }: Pick<SinkWork, 'signal' | 'allowance'>,
  ): Promise<void> {
    this.#unqueueWithdrawn();
    const open = records.filter(isOpen);
    for (const record of open) record.outcome = undefined;
    try {
      const producer = await this.producerId();
      const missing = await this.#topics.find([...new Set(open.map(({ topic }) => topic))].filter(isTopicName), signal);
      const byLeader = new Map<number, Partition[]>();
      for (const partition of this.#enqueue(open, missing)) {
        const leader = this.#topics.leadersOf(partition.topic)?.[partition.partition];
        if (leader === undefined) this.#onError(partition, missing.get(partition.topic) ?? UNKNOWN_TOPIC);
        else if (byLeader.get(leader)?.push(partition) === undefined) byLeader.set(leader, [partition]);
      }
      const shared = { producer, signal, allowance, leaders: byLeader.size };
      await Promise.all([...byLeader].map(([leader, some]) => this.#drain(leader, some, shared)));
    } catch (error) {
      const why = unreachedMessage(error);
      for (const record of open) record.outcome ??= { kind: 'deferred', why };
    }
    signal.throwIfAborted();
  }

  /** Queues the records and returns their partitions. */
  #enqueue(records: readonly Outgoing[], missing: ReadonlyMap<string, number>): Set<Partition> {
    const partitions = new Set<Partition>();
    for (const record of records) {
      const partition = record.isQueued ? this.#queuedIn.get(record) : this.#partitionFor(record);
      if (partition === undefined) {
        record.outcome = this.#withoutTopic(record.topic, missing.get(record.topic));
        continue;
      }
      partitions.add(partition);
      if (record.isQueued) continue;
      record.isQueued = true;
      const last = partition.batches.at(-1);
      if (last?.attempts === 0 && last.bytes + record.bytes <= BATCH_BYTES_MAX) {
        last.records.push(record);
        last.bytes += record.bytes;
      } else partition.batches.push(batchOf([record]));
    }
    return partitions;
  }

  #partitionFor({ topic, record }: Outgoing): Partition | undefined {
    const count = this.#topics.leadersOf(topic)?.length;
    if (count === undefined) return undefined;
    const partition = partitionOf(record.key, count);
    const name = `${topic} ${partition}`;
    const known = this.#partitions.get(name) ?? { topic, partition, sequence: 0, batches: [] };
    this.#partitions.set(name, known);
    return known;
  }

  #withoutTopic(topic: string, errorCode: number | undefined): Outcome {
    if (errorCode === undefined)
      return { kind: 'refused', why: `${topic} is not a valid Kafka topic name: use a-z, A-Z, 0-9, . _ and -` };
    return {
      kind: this.#topics.isPermanentError(topic, errorCode) ? 'refused' : 'deferred',
      why: describeTopicError(topic, errorCode),
    };
  }

  /** Sends requests to one broker until each of its partitions is empty or deferred. */
  async #drain(
    leader: number,
    partitions: readonly Partition[],
    {
      producer,
      signal,
      allowance,
      leaders,
    }: {
      readonly producer: ProducerId;
      readonly signal: AbortSignal;
      readonly allowance: TransferAllowance;
      readonly leaders: number;
    },
  ): Promise<void> {
    let left = partitions;
    while (left.length > 0) {
      const afterMs = this.#cluster.throttleMsOf(leader);
      if (afterMs > THROTTLE_WAIT_MS_MAX || producer !== this.#producer) {
        const why = afterMs > 0 ? 'the bridge has exceeded its quota in Kafka' : 'the bridge needs a new producer id';
        for (const partition of left) this.#defer(partition, { why, afterMs });
        return;
      }
      if (afterMs > 0) await pause(this.#clock, afterMs, signal);
      const sent = inOneRequest(left);
      const largeBytes = largeRecordBytes(sent);
      const startedMs = this.#clock.now();
      try {
        const codes = await this.#cluster.send(
          leader,
          sent.map((partition) => encode(partition, producer)),
          extraMsFor(sent, { leaders, isAllowed: largeBytes > 0 && allowance.isGranted }),
        );
        if (largeBytes > 0 && this.#clock.now() - startedMs < PRODUCE_TIMEOUT_MS) allowance.onTimelyArrival(largeBytes);
        const again = sent.filter((partition, index) => this.#onResponse(partition, at(codes, index)) === 'continue');
        left = [...left.slice(sent.length), ...again.filter(({ batches }) => batches.length > 0)];
      } catch (error) {
        const why = unreachedMessage(error);
        if (error instanceof ClosedByServer) this.#onClosed(at(sent, 0));
        const cause = error instanceof TimedOut ? 'timeout' : undefined;
        if (largeBytes > 0 && cause === 'timeout') allowance.onTimeout(largeBytes);
        for (const partition of left) {
          for (const batch of partition.batches) batch.hasTimedOut ||= cause === 'timeout';
          this.#topics.expire(partition.topic);
          this.#defer(partition, { why, cause });
        }
        return;
      }
    }
  }

  #onResponse(partition: Partition, errorCode: number): 'continue' | 'stop' {
    const { batches } = partition;
    const { records, attempts } = at(batches, 0);
    const why = rejectionReason(errorCode);
    if (errorCode === 0 || errorCode === DUPLICATE) {
      partition.sequence = (partition.sequence + records.length) % 2 ** 31;
      settle(batches.splice(0, 1), WRITTEN);
    } else if (why === undefined) {
      this.#onError(partition, errorCode);
      return 'stop';
    } else {
      if (attempts > 1) this.#forgetProducer();
      const half = Math.ceil(records.length / 2);
      if (records.length === 1) settle(batches.splice(0, 1), refusal(why, errorCode));
      else batches.splice(0, 1, batchOf(records.slice(0, half)), batchOf(records.slice(half)));
    }
    return 'continue';
  }

  /** Handles an error that is not caused by the records. */
  #onError(partition: Partition, errorCode: number): void {
    const { topic, batches } = partition;
    const why = describeTopicError(topic, errorCode);
    const leaders = this.#topics.leadersOf(topic);
    // A broker also reports a moved partition as unknown. Only the metadata shows that it no longer exists.
    const isGone = errorCode === UNKNOWN_TOPIC && leaders !== undefined && partition.partition >= leaders.length;
    const isRefused =
      this.#topics.isPermanentError(topic, errorCode) && (errorCode !== UNKNOWN_TOPIC || leaders === undefined);
    if (needsNewProducer(errorCode)) this.#forgetProducer();
    if (isGone || isRefused) {
      if (at(batches, 0).attempts > (isGone || leaders === undefined ? 0 : 1)) this.#forgetProducer();
      settle(batches.splice(0), isGone ? { kind: 'deferred', why } : refusal(why, errorCode));
    } else {
      this.#defer(partition, { why });
      this.#topics.expire(topic);
    }
  }

  #onClosed({ batches }: Partition): void {
    const batch = at(batches, 0);
    if (batch.bytes <= REQUEST_BYTES_MAX || ++batch.disconnects < DISCONNECTS_MAX) return;
    this.#forgetProducer();
    const why = 'the message exceeds the request size limit: the broker closes the connection when it is sent';
    settle(batches.splice(0, 1), { kind: 'refused', why });
  }

  /**
   * Discards the producer id. This is also required after dropping a batch that Kafka may have stored. Otherwise the
   * next batch would reuse its sequence number, and Kafka would treat it as a duplicate.
   */
  #forgetProducer(): void {
    this.#producer = undefined;
  }

  #defer(partition: Partition, deferral: Deferral): void {
    const outcome = { kind: 'deferred', isBuffered: true, ...deferral } as const;
    for (const record of partition.batches.flatMap(({ records }) => records)) {
      record.outcome = outcome;
      this.#queuedIn.set(record, partition);
    }
  }
}

const isOpen = ({ outcome }: Outgoing): boolean => outcome === undefined || outcome.kind === 'deferred';

function batchOf(records: Outgoing[]): Batch {
  const bytes = records.reduce((sum, record) => sum + record.bytes, BATCH_OVERHEAD_BYTES);
  return { records, bytes, attempts: 0, disconnects: 0, hasTimedOut: false };
}

function settle(batches: readonly Batch[], outcome: Outcome): void {
  for (const { records } of batches)
    for (const record of records) {
      record.outcome = outcome;
      record.isQueued = false;
    }
}

/** Returns as many partitions from the front of the list as fit in one request, counting the next batch of each. */
function inOneRequest(partitions: readonly Partition[]): readonly Partition[] {
  let bytes = 0;
  const count = partitions.findIndex(({ batches }) => {
    bytes += at(batches, 0).bytes;
    return bytes > REQUEST_BYTES_MAX;
  });
  return count < 0 ? partitions : partitions.slice(0, Math.max(1, count));
}

/** The size of the largest record in the next batches of the partitions, or 0 if all are small. */
function largeRecordBytes(partitions: readonly Partition[]): number {
  let largest = 0;
  for (const { batches } of partitions)
    for (const { bytes } of at(batches, 0).records) largest = Math.max(largest, bytes);
  return largest > SMALL_TRANSFER_BYTES ? largest : 0;
}

/**
 * The time for the size of a request that shares the link with those to other leaders. A batch that has timed out gets
 * it even if its records are small, because a batch that was sent cannot be split.
 */
function extraMsFor(
  partitions: readonly Partition[],
  { leaders, isAllowed }: { readonly leaders: number; readonly isAllowed: boolean },
): number {
  const sent = partitions.map(({ batches }) => at(batches, 0));
  const needsTime = isAllowed || sent.some(({ hasTimedOut }) => hasTimedOut);
  return needsTime ? extraTransferMs(leaders * sent.reduce((sum, { bytes }) => sum + bytes, 0)) : 0;
}

function encode({ topic, partition, sequence, batches }: Partition, producer: ProducerId) {
  const batch = at(batches, 0);
  batch.attempts++;
  const records = batch.records.map(({ record }) => record);
  return { topic, partition, records: encodeRecordBatch(records, { producer, sequence }) };
}

/** Returns the message of an UNREACHED error, and rethrows any other error. */
function unreachedMessage(error: unknown): string {
  if (error instanceof BridgeError && error.code === 'UNREACHED') return error.message;
  throw error;
}

const refusal = (why: string, errorCode: number) =>
  ({ kind: 'refused', why: `${why} (Kafka error ${errorCode})` }) as const;
