// Gives the Sparkplug decoder a bridge's messages, and gives its metrics to conditions and columns.

import type { Properties } from '@robustmq/mqtt-broker/client';
import { covers } from '@robustmq/mqtt-broker/client/internal';
import { MiB } from '@robustmq/stdx/byte-size';
import { originPositionOf } from '../contract/message-origin.js';
import type { Metric, SinkMessage } from '../contract/sink-interface.js';
import { BIRTHS_BYTES_MAX } from '../sparkplug/bounds.js';
import { SparkplugDecoder, type StoredSparkplugMessage } from '../sparkplug/sparkplug-decoder.js';
import { type MetricValue, type SparkplugMetric, sparkplugJson } from '../sparkplug/sparkplug-metric.js';
import { PayloadError } from './message-fields.js';

export const CERTIFICATES_PREFIX = '$sparkplug/certificates/';

export interface Certificate {
  readonly topicName: string;
  readonly payload: Buffer;
  readonly properties: Properties | undefined;
  readonly publishedAtMs: number;
}

type Message = Pick<SinkMessage, 'source' | 'payload' | 'properties' | 'publishedAtMs' | 'originAtMs'>;

interface DecodedMessage {
  readonly metrics: readonly MetricContent[];
  readonly bytes: number;
  /** False for a birth or a death. */
  readonly isData: boolean;
}

/** Names the edge node or device of a topic, whatever the message's type. */
export const ownerOf = (topicName: string): string => topicName.replace(/^[^/]*\/([^/]*)\/[^/]*/, '$1');

/** A metric takes the place of the payload: its text and its bytes are its JSON. */
class MetricContent implements Metric {
  readonly json: SparkplugMetric;
  readonly index: number;

  constructor(json: SparkplugMetric, index: number) {
    this.json = json;
    this.index = index;
  }

  get text(): string {
    return sparkplugJson(this.json);
  }

  get bytes(): Buffer {
    return Buffer.from(this.text);
  }

  exactTextAt(find: (json: unknown) => unknown): string | undefined {
    const value = find(this.json);
    return value === undefined ? undefined : sparkplugJson(value as MetricValue);
  }
}

const storedOf = ({ topicName: topic, payload, properties, publishedAtMs }: Certificate): StoredSparkplugMessage => ({
  topic,
  payload,
  publishedAtMs,
  origin: originPositionOf(properties),
});

export class SparkplugReader {
  /** Each filter has its own cursor, and a decoder relies on the order of one. */
  readonly #decoders: readonly { readonly filter: string; readonly decoder: SparkplugDecoder }[];

  /** `filters` are those that the bridge reads. */
  constructor(filters: readonly string[]) {
    this.#decoders = filters.map((filter) => ({ filter, decoder: new SparkplugDecoder() }));
  }

  /** A health problem. Replaced births that were forgotten are none, because current data does not need them. */
  get problem(): string | undefined {
    if (this.#decoders.every(({ decoder }) => decoder.excess.dropped === 0)) return undefined;
    return `the Sparkplug births take more than ${BIRTHS_BYTES_MAX / MiB} MiB, so the data of some devices becomes dead letters: give each group its own filter in out`;
  }

  /** The certificates of a topic must come in their order, and only the last may come again. */
  addCertificate(certificate: Certificate): void {
    this.#decoderOf(certificate.topicName.slice(CERTIFICATES_PREFIX.length))?.addCertificate(storedOf(certificate));
  }

  /** Takes the messages of a filter from `sinceMs` up to the first one that is decoded; see SparkplugDecoder.recall(). */
  recall(filter: string, messages: readonly Certificate[], sinceMs: number): void {
    this.#decoders.find((one) => one.filter === filter)?.decoder.recall(messages.map(storedOf), sinceMs);
  }

  /** Returns undefined for a message without readings. Throws PayloadError. */
  decode(message: Message, isInOrder: boolean): DecodedMessage | undefined {
    const { source: topic, payload, publishedAtMs, originAtMs: timeMs = publishedAtMs } = message;
    const origin = originPositionOf(message.properties);
    const decoder = this.#decoderOf(topic) ?? new SparkplugDecoder();
    const decoded = decoder.decode({ topic, payload, publishedAtMs, origin, timeMs, outOfOrder: !isInOrder });
    if (decoded.kind === 'refuse') throw new PayloadError(decoded.reason);
    if (decoded.kind === 'skip') return undefined;
    const metrics = decoded.metrics.map((metric, index) => new MetricContent(metric, index));
    return { metrics, bytes: decoded.bytes, isData: metrics[0]?.json.event.endsWith('DATA') === true };
  }

  #decoderOf(topicName: string): SparkplugDecoder | undefined {
    return this.#decoders.find(({ filter }) => covers(filter, topicName))?.decoder;
  }
}
