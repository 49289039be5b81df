// A Kafka server on a TestBroker, with in-memory connections and a manual clock.

import {
  type AnyApi,
  decodeResponse,
  encodeRequest,
  FrameSplitter,
  type RequestInput,
  type ResponseOf,
} from '@robustmq/kafka-wire';
import { Fetch, SaslAuthenticate, SaslHandshake } from '@robustmq/kafka-wire/apis';
import { LeaseRenewer } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/memory';
import type { ClientTransport, PeerAddress, TransportReceiver } from '@robustmq/mqtt-broker';
import { DeletionStore } from '@robustmq/mqtt-broker/internal';
import { TestBroker, type TestBrokerOptions } from '@robustmq/mqtt-broker/testing';
import { ByteReader } from '@robustmq/stdx/byte-reader';
import { WrittenBytes } from '@robustmq/stdx/internal/payloads';
import { nullLogger } from '@robustmq/stdx/logger';
import { type MetricSample, nullMetrics } from '@robustmq/stdx/metrics';
import type { Limits } from '../src/api/runtime.js';
import { startKafkaNode } from '../src/index.js';

const LOCAL: PeerAddress = { address: '127.0.0.1', port: 1, scope: 'loopback' };
export const REMOTE: PeerAddress = { address: '192.0.2.7', port: 1, scope: 'remote' };

export class MemoryClient implements ClientTransport {
  readonly kind = 'tcp';
  readonly localAddress = '192.0.2.1';
  readonly peer: PeerAddress;
  clientId = 'test';
  pendingBytes = 0;
  isClosed = false;
  /** While false, responses stay in the server's memory. */
  isReading = true;
  readonly #frames = new FrameSplitter();
  #receiver: TransportReceiver | undefined;
  #wake = () => {};
  readonly #written = new WrittenBytes();

  constructor(peer: PeerAddress) {
    this.peer = peer;
  }

  get unsentBytes(): number {
    return this.pendingBytes;
  }

  open(receiver: TransportReceiver): void {
    this.#receiver = receiver;
  }

  write(bytes: Buffer): void {
    if (!this.isReading) this.pendingBytes += bytes.length;
    this.#written.add(bytes);
    this.#frames.push(bytes);
    this.#wake();
  }

  destroy(): void {
    this.isClosed = true;
    this.#written.close();
    this.#wake();
  }

  writeAll(chunks: readonly Buffer[]): void {
    for (const chunk of chunks) this.write(chunk);
  }

  pause = () => {};
  resume = () => {};
  end = () => this.destroy();

  send(bytes: Buffer): void {
    this.#receiver?.onBytes(bytes);
  }

  drain(): void {
    this.pendingBytes = 0;
    this.#receiver?.onDrain();
  }

  /** Rejects with `closed` if the server closes the connection instead. */
  async nextFrame(): Promise<Buffer> {
    for (;;) {
      const frame = this.#frames.next(Number.POSITIVE_INFINITY);
      if (frame !== undefined) return frame;
      if (this.isClosed) throw new Error('closed');
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  async request<A extends AnyApi>(api: A, body: RequestInput<A>, version = api.versions[1]): Promise<ResponseOf<A>> {
    this.send(encodeRequest(api, { version, correlationId: 7, clientId: this.clientId }, body));
    return decodeResponse(api, version, await this.nextFrame());
  }

  /** Returns the error code. */
  async logIn(username: string, password: string): Promise<number> {
    await this.request(SaslHandshake, { mechanism: 'PLAIN' });
    return (await this.request(SaslAuthenticate, { authBytes: Buffer.from(`\0${username}\0${password}`) })).errorCode;
  }

  /** `offsets` has an entry for each partition to fetch. */
  async fetchAll(offsets: Readonly<Record<number, number>>, options: FetchOptions = {}) {
    const { topic = 'sensors', version = 12, maxWaitMs = 0, maxBytes = 2 ** 30, partitionMaxBytes = 2 ** 30 } = options;
    const partitions = Object.entries(offsets).map(([partition, fetchOffset]) => ({
      partition: Number(partition),
      fetchOffset,
      partitionMaxBytes,
    }));
    const { responses } = await this.request(
      Fetch,
      {
        maxWaitMs,
        minBytes: options.minBytes ?? 1,
        maxBytes,
        topics: [{ topic, topicId: options.topicId, partitions }],
      },
      version,
    );
    return responses
      .flatMap((one) => one.partitions)
      .map((partition) => {
        const batches = decodeBatches(partition.records);
        const records = batches
          .filter(({ isControl }) => !isControl)
          .flatMap((batch) => batch.records)
          .filter(({ offset }) => offset >= (offsets[partition.partitionIndex] ?? 0));
        const marker = batches.find(({ isControl }) => isControl)?.records[0]?.offset;
        const { partitionIndex, errorCode, highWatermark, lastStableOffset, logStartOffset } = partition;
        return {
          partitionIndex,
          errorCode,
          highWatermark,
          lastStableOffset,
          logStartOffset,
          batches,
          records,
          marker,
          offsets: records.map(({ offset }) => offset),
        };
      });
  }

  async fetch(offset: number, options: FetchOptions = {}) {
    const [partition] = await this.fetchAll({ 0: offset }, options);
    if (partition === undefined) throw new Error('no partition');
    return partition;
  }
}

interface FetchOptions {
  readonly topic?: string;
  readonly topicId?: string | undefined;
  readonly version?: number;
  readonly maxWaitMs?: number;
  readonly minBytes?: number;
  readonly maxBytes?: number;
  readonly partitionMaxBytes?: number;
}

/** Rejects the two things that crash clients: a null record set and one that starts with an empty batch. */
function decodeBatches(bytes: Buffer | null) {
  if (bytes === null) throw new Error('a null record set');
  const reader = new ByteReader(bytes);
  const varint = (): number => {
    let value = 0;
    for (let scale = 1, byte = 0x80; byte >= 0x80; scale *= 0x80) {
      byte = reader.u8();
      value += (byte & 0x7f) * scale;
    }
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
  };
  const text = (): string | null => {
    const length = varint();
    return length < 0 ? null : String(reader.raw(length));
  };
  const batches = [];
  while (reader.left > 0) {
    const head = reader.raw(61);
    if (batches.length === 0 && head.readInt32BE(57) === 0 && head.readInt16BE(21) === 0)
      throw new Error('an empty data batch');
    const records = Array.from({ length: head.readInt32BE(57) }, () => {
      varint();
      reader.u8();
      const timeMs = Number(head.readBigInt64BE(27)) + varint();
      const offset = Number(head.readBigInt64BE(0)) + varint();
      return {
        offset,
        timeMs,
        key: text(),
        value: text(),
        headers: Array.from({ length: varint() }, () => [text(), text()]),
      };
    });
    batches.push({
      last: Number(head.readBigInt64BE(0)) + head.readInt32BE(23),
      isControl: (head.readInt16BE(21) & 0x20) !== 0,
      records,
    });
  }
  return batches;
}

interface ServerOptions extends TestBrokerOptions {
  readonly partitions?: number;
  /** Whether the Kafka server can reach its metadata at the start. */
  readonly hasMetadata?: boolean;
  readonly restoredMs?: number;
  readonly restoredOffsets?: Record<string, number>;
  readonly kafkaLimits?: Partial<Limits>;
}

export async function startMemoryServer({
  partitions = 1,
  kafkaLimits = {},
  hasMetadata,
  restoredMs = 0,
  restoredOffsets,
  ...options
}: ServerOptions = {}) {
  const mqtt = await TestBroker.start({
    engine: { streams: ['sensors keep=1d sensors/#', 'secret secret/#'] },
    ...options,
  });
  const { running: broker, clock } = mqtt;
  const meta = createMemoryMeta({ clock });
  let accept = (_: ClientTransport) => {};
  const values = new Map<string, () => number | readonly MetricSample[]>();
  const register = ({ name }: { name: string }, read: () => number | readonly MetricSample[]) =>
    void values.set(name, read);
  if (hasMetadata === false) meta.setReachability('unreachable');
  const server = await startKafkaNode(
    {
      listeners: [],
      limits: kafkaLimits,
      node: 1,
      rpc: '',
      advertise: {},
      defaultHost: '',
      partitions: new Map([['sensors', partitions]]),
      restoredMs,
      restoredOffsets,
    },
    {
      broker: {
        clusterId: () => broker.clusterId(),
        readers: {
          ...broker.readers,
          listen: async (listening) => {
            accept = listening.accept;
            const close = async () => {};
            return { all: [{ kind: 'tcp', host: '::', port: 9092, close }], close };
          },
        },
      },
      deletions: new DeletionStore(meta),
      lease: new LeaseRenewer({ ttlMs: 10_000, renewEveryMs: 3000 }, { meta, clock }),
      meta,
      forward: () => Promise.reject(new Error('no peers')),
      randomId: () => 'id',
      clock,
      logger: nullLogger,
      metrics: { ...nullMetrics, counter: register, gauge: register },
    },
  );
  return {
    mqtt,
    meta,
    metric: (name: string) => values.get(name)?.(),
    connect(peer = LOCAL): MemoryClient {
      const client = new MemoryClient(peer);
      accept(client);
      return client;
    },
    async publish(topics: readonly string[], payload = 'x'): Promise<void> {
      await Promise.all(
        topics.map((topicName) => broker.publish({ topicName, payload: Buffer.from(payload), qos: 1 })),
      );
    },
    async [Symbol.asyncDispose](): Promise<void> {
      await server[Symbol.asyncDispose]();
      await meta.close();
      await mqtt.close();
    },
  };
}
