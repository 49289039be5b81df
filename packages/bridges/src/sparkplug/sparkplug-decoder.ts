// Decodes Sparkplug B messages into flat metrics. docs/reference/sparkplug-metrics.md states the rules.

import type { Payload } from '../gen/sparkplug/v1/payload.js';
import type { Moment, OriginPosition } from './birth.js';
import { type BirthExcess, BirthHistory } from './birth-history.js';
import { BirthTable } from './birth-table.js';
import { CERTIFICATE_LAG_MS } from './birth-timeline.js';
import { BIRTHS_BYTES_MAX, Budget, Refusal } from './bounds.js';
import { MetricRefusal } from './data-types.js';
import { MetricReader } from './metric-reader.js';
import { readPayload } from './read-payload.js';
import type { SparkplugMetric } from './sparkplug-metric.js';
import { parseTopic, type SparkplugTopic } from './sparkplug-topic.js';

/** How much of the stream before its first message a decoder needs to be certain of every birth. See recall(). */
export const RECALL_MS = 2 * CERTIFICATE_LAG_MS;

export interface StoredSparkplugMessage {
  /** The local topic, before any routing. */
  readonly topic: string;
  readonly payload: Buffer;
  /** When the local broker first accepted the message. */
  readonly publishedAtMs: number;
  /** Needs no trust: it only selects among the births of the edge node for which the publisher may publish. */
  readonly origin?: OriginPosition | undefined;
}

export interface SparkplugMessage extends StoredSparkplugMessage {
  /** The time of metrics that have none. */
  readonly timeMs: number;
  /** Whether it is outside the stream's order, as a resent dead letter is. Such a birth defines nothing. */
  readonly outOfOrder?: boolean | undefined;
}

export type Decoded =
  /** `metrics` is never empty. `bytes` is at least the length of their JSON. */
  | { readonly kind: 'metrics'; readonly metrics: readonly SparkplugMetric[]; readonly bytes: number }
  | { readonly kind: 'skip' }
  | { readonly kind: 'refuse'; readonly reason: string };

const SKIP = { kind: 'skip' } as const;

/** Serves one connection of a bridge. It must see every message in the stream's order, from wherever it starts. */
export class SparkplugDecoder {
  readonly #births: BirthHistory;
  /** The decoder has seen every birth since this time. */
  #flowSinceMs: number | undefined;

  constructor({ birthsBytesMax = BIRTHS_BYTES_MAX }: { readonly birthsBytesMax?: number } = {}) {
    this.#births = new BirthHistory(birthsBytesMax);
  }

  get excess(): BirthExcess {
    return this.#births.excess;
  }

  /**
   * Adds a message from `$sparkplug/certificates/#`. The certificates of a topic must come in their order, and only the
   * last may come again. Deletions and other topics are ignored.
   */
  addCertificate(certificate: StoredSparkplugMessage): void {
    const topic = certificate.topic.replace(/^\$sparkplug\/certificates\//, '');
    if (certificate.payload.length > 0) this.#addIfBirth({ ...certificate, topic }, 'certificate');
  }

  /**
   * Shows the decoder the stream from `sinceMs` up to its first message; only the births matter. Without RECALL_MS of
   * it, an alias is refused if a rebirth has changed it in the message's millisecond, by both clocks.
   */
  recall(messages: Iterable<StoredSparkplugMessage>, sinceMs: number): void {
    this.#flowSinceMs = sinceMs;
    for (const message of messages) this.#addIfBirth(message, 'flow');
  }

  /** The same message always gives its metrics in the same order. No input makes it throw. */
  decode(message: SparkplugMessage): Decoded {
    const isInFlow = message.outOfOrder !== true;
    if (isInFlow) this.#flowSinceMs ??= message.publishedAtMs;
    try {
      const topic = parseTopic(message.topic);
      if (topic === undefined) return SKIP;
      const budget = new Budget();
      const payload =
        topic.kind === 'BIRTH' && isInFlow
          ? this.#addBirth(topic, message, { budget, source: 'flow' })
          : readPayload(message.payload, budget);
      const tables =
        topic.kind === 'DATA'
          ? this.#births.tablesFor(topic, momentOf(message, payload), isInFlow ? this.#flowSinceMs : undefined)
          : undefined;
      const metrics = new MetricReader(topic, message.timeMs, budget).read(payload, tables);
      return metrics.length === 0 ? SKIP : { kind: 'metrics', metrics, bytes: budget.bytes };
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      return { kind: 'refuse', reason: `${error instanceof MetricRefusal ? 'the payload ' : ''}${error.message}` };
    }
  }

  #addIfBirth(message: StoredSparkplugMessage, source: 'certificate' | 'flow'): void {
    try {
      const topic = parseTopic(message.topic);
      if (topic?.kind === 'BIRTH') this.#addBirth(topic, message, { budget: new Budget(), source });
    } catch (error) {
      if (!(error instanceof Refusal)) throw error; // the data that needs this birth is refused
    }
  }

  /** An unreadable birth still ends the one before it. Throws a Refusal. */
  #addBirth(
    topic: SparkplugTopic,
    message: StoredSparkplugMessage,
    { budget, source }: { readonly budget: Budget; readonly source: 'certificate' | 'flow' },
  ): Payload {
    let payload: Payload | undefined;
    let table: BirthTable | undefined;
    try {
      payload = readPayload(message.payload, budget);
      table = new BirthTable(payload.metrics);
      return payload;
    } finally {
      this.#births.add(topic, momentOf(message, payload), table ?? 'unreadable', source);
    }
  }
}

function momentOf({ publishedAtMs, origin }: StoredSparkplugMessage, payload: Payload | undefined): Moment {
  return { atMs: publishedAtMs, sentAtMs: Number(payload?.timestamp), origin };
}
