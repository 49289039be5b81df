// Collects the records of one partition for one Fetch.

import { type KafkaRecord, RecordSetWriter } from '@robustmq/kafka-wire';
import type { DeliveredMessage, StreamRecord } from '@robustmq/mqtt-broker';

const NO_HEADERS: KafkaRecord['headers'] = [];
/** The writer needs room beyond the last record, or it doubles its buffer. */
const SPARE_BYTES = 1024;
/** Some clients crash on a null record set. */
const NO_RECORDS = Buffer.alloc(0);

/** The server's headers come last, because Kafka clients use the last header with a given name. */
function headersOf({ properties, retain }: DeliveredMessage): KafkaRecord['headers'] {
  if (properties === undefined && !retain) return NO_HEADERS;
  const { userProperties = [], contentType, responseTopic, correlationData } = properties ?? {};
  const headers: KafkaRecord['headers'][number][] = [...userProperties];
  if (contentType !== undefined) headers.push(['content-type', contentType]);
  if (retain) headers.push(['mqtt-retain', 'true']);
  if (responseTopic !== undefined) headers.push(['mqtt-response-topic', responseTopic]);
  if (correlationData !== undefined) headers.push(['mqtt-correlation-data', correlationData]);
  return headers;
}

/** An empty retained message, which is a deletion in MQTT, becomes a tombstone. */
function recordOf(message: DeliveredMessage, timeMs: number): KafkaRecord {
  const { payload, retain } = message;
  return {
    key: Buffer.from(message.topicName),
    value: retain && payload.length === 0 ? null : payload,
    headers: headersOf(message),
    timeMs,
  };
}

export class PartitionCursor {
  readonly partition: number;
  readonly fetchOffset: number;
  readonly bytesMax: number;
  errorCode = 0;
  /** The next offset to examine. */
  position: number;
  /** The offset after the last collected record. */
  collectedTo: number;
  records = 0;
  isFull = false;
  #writer: RecordSetWriter | undefined;

  constructor({ partition, fetchOffset, bytesMax }: Pick<PartitionCursor, 'partition' | 'fetchOffset' | 'bytesMax'>) {
    this.partition = partition;
    this.fetchOffset = fetchOffset;
    this.bytesMax = bytesMax;
    this.position = fetchOffset;
    this.collectedTo = fetchOffset;
  }

  get bytes(): number {
    return this.#writer?.length ?? 0;
  }

  /** Allocates the buffer for the expected size, unless there is one. */
  expect(bytes: number): void {
    this.#writer ??= new RecordSetWriter(Math.ceil(Math.max(0, Math.min(bytes, this.bytesMax))) + SPARE_BYTES);
  }

  /** `message` is what the client receives of `stored`. Returns false if the partition would exceed `bytesMax`. */
  add(stored: StreamRecord, message: DeliveredMessage, bytesMax: number): boolean {
    this.#writer ??= new RecordSetWriter(0);
    const { offset } = stored;
    const isPlain = message === stored && stored.payloadStart >= 0 && !stored.retain;
    this.isFull = isPlain
      ? !this.#writer.addPacked(stored, bytesMax)
      : !this.#writer.add(offset, recordOf(message, stored.appendedAtMs), bytesMax);
    if (this.isFull) return false;
    this.records++;
    this.collectedTo = offset + 1;
    return true;
  }

  /** Moves the client past the skipped offsets at the end. It would otherwise never reach the end of the partition. */
  markSkipped(form: 'marker' | 'compacted batch', timeMs: number): void {
    if (this.position <= this.collectedTo) return;
    this.#writer ??= new RecordSetWriter(0);
    if (form === 'marker') this.#writer.addMarker(this.position - 1, timeMs);
    else if (this.records === 0) this.#writer.addCompacted(this.fetchOffset, this.position - 1, timeMs);
  }

  finish(): Buffer {
    return this.errorCode === 0 ? (this.#writer?.finish() ?? NO_RECORDS) : NO_RECORDS;
  }
}
