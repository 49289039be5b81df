// An in-memory Kafka broker, for faults that librdkafka's mock cluster cannot produce.

import { Duplex } from 'node:stream';
import { ByteReader } from '@robustmq/stdx/byte-reader';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import { idsIn } from './payload-ids.js';

/** The leader has appended the records, but its replicas have not. */
export const AFTER_APPEND = 20;
const OUT_OF_ORDER = 45;

const writeText = (writer: ByteWriter, text: string) => writer.u16(text.length).raw(Buffer.from(text));
const readText = (reader: ByteReader) => String(reader.raw(reader.u16()));

export class MemoryKafka {
  /** The number of partitions. */
  readonly topics = new Map<string, number>();
  /** The error code for records. */
  readonly errors = new Map<string, number>();
  /** The ids of the records, by topic and partition. */
  readonly logs = new Map<string, string[]>();
  metadataVersion = 1;
  requestBytesMax = Number.POSITIVE_INFINITY;
  throttleMs = 0;
  /** The error codes of the next requests for a producer id. */
  readonly producerIdErrors: number[] = [];
  produced = 0;
  closed = 0;
  #producers = 0;
  readonly #lastBatches = new Map<string, { sequence: number; count: number }>();

  readonly dial = async (): Promise<Duplex> => {
    const stream: Duplex = new Duplex({
      read: () => {},
      writev: (chunks, done) => {
        const body = this.#respond(Buffer.concat(chunks.map(({ chunk }) => chunk)))?.finish();
        if (body === undefined) {
          this.closed++;
          stream.destroy();
        } else
          stream.push(
            new ByteWriter()
              .u32(body.length + 4)
              .u32(0)
              .raw(body)
              .finish(),
          );
        done();
      },
    });
    return stream;
  };

  #respond(bytes: Buffer): ByteWriter | undefined {
    if (bytes.length > this.requestBytesMax) return undefined;
    const request = new ByteReader(bytes, 4);
    const [api, version] = [request.u16(), request.u16(), request.u32(), readText(request)];
    if (api === 3) return version === this.metadataVersion ? this.#metadata(request) : undefined;
    if (api === 0) return this.#produce(request);
    return new ByteWriter()
      .u32(0)
      .u16(this.producerIdErrors.shift() ?? 0)
      .u64(++this.#producers)
      .u16(0);
  }

  #metadata(request: ByteReader): ByteWriter {
    const names = Array.from({ length: request.u32() }, () => readText(request));
    const response = new ByteWriter();
    if (this.metadataVersion === 4) response.u32(0);
    writeText(response.u32(1).u32(1), 'kafka').u32(9092).u16(0xffff);
    if (this.metadataVersion === 4) writeText(response, 'cluster');
    response.u32(1).u32(names.length);
    for (const name of names) {
      const count = this.topics.get(name) ?? 0;
      writeText(response.u16(count === 0 ? 3 : 0), name)
        .u8(0)
        .u32(count);
      for (let partition = 0; partition < count; partition++) response.u16(0).u32(partition).u32(1).u32(0).u32(0);
    }
    return response;
  }

  #produce(request: ByteReader): ByteWriter {
    this.produced++;
    request.raw(8);
    const topics = request.u32();
    const response = new ByteWriter().u32(topics);
    for (let left = topics; left > 0; left--) {
      const topic = readText(request);
      const partitions = request.u32();
      writeText(response, topic).u32(partitions);
      for (let more = partitions; more > 0; more--) {
        const partition = request.u32();
        const batch = Buffer.from(request.raw(request.u32()));
        const error = this.errors.get(topic) ?? 0;
        const code = error === 0 || error === AFTER_APPEND ? this.#append(`${topic} ${partition}`, batch) : 0;
        response
          .u32(partition)
          .u16(code || error)
          .u64(0)
          .u64(0);
      }
    }
    return response.u32(this.throttleMs);
  }

  #append(name: string, batch: Buffer): number {
    const key = `${batch.readBigUInt64BE(43)} ${name}`;
    const [sequence, count] = [batch.readUInt32BE(53), batch.readUInt32BE(57)];
    const last = this.#lastBatches.get(key) ?? { sequence: 0, count: 0 };
    if (last.sequence === sequence && last.count === count) return 0;
    if (last.sequence + last.count !== sequence) return OUT_OF_ORDER;
    this.#lastBatches.set(key, { sequence, count });
    const ids = idsIn(batch.toString('latin1'));
    this.logs.set(name, [...(this.logs.get(name) ?? []), ...ids]);
    return 0;
  }
}
