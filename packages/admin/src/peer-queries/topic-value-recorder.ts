// Records the numeric values of recently viewed topics, so that a chart has a day of history even without a stream.

import { topicMatches } from '@robustmq/mqtt-broker/client/internal';
import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import type { Clock } from '@robustmq/stdx/clock';
import type { NonDecreasingClock } from '@robustmq/stdx/non-decreasing-clock';
import { LRUCache } from 'lru-cache';
import { numberIn } from './extract-payload-number.js';
import type { QueryResult } from './peer-query-schemas.js';
import { TimeSeries } from './time-series.js';

/** Together with the node's own four metrics, this gives 40 series, which take 1 MB. */
const SERIES_MAX = 36;
/**
 * Every message is parsed, because any value may be a peak. This budget limits the bytes parsed per period. A small
 * message counts as `bytesMin`.
 */
const BUDGET = { periodMs: 1000, bytes: 65_536, bytesMin: 256 } as const;
/** Larger payloads are skipped, because parsing them would delay other work. */
const PAYLOAD_BYTES_MAX = 16_384;

type Message = Parameters<Parameters<RunningBroker['admin']['follow']>[1]>[0];

interface RecordedSeries {
  readonly topic: string;
  readonly field: readonly string[];
  readonly sinceMs: number;
  readonly number: TimeSeries;
  periodMs: number;
  readBytes: number;
  skippedMs?: number;
}

/** Records numeric values from the messages published to one broker. */
export class TopicValueRecorder {
  readonly #clock: Clock;
  readonly #time: NonDecreasingClock;
  readonly #series = new LRUCache<string, RecordedSeries>({ max: SERIES_MAX });

  constructor(clock: Clock, time: NonDecreasingClock) {
    this.#clock = clock;
    this.#time = time;
  }

  /** Returns up to one day of a series. Recording starts with the first request. */
  of(
    { admin }: Pick<RunningBroker, 'admin'>,
    { topic, field }: Pick<RecordedSeries, 'topic' | 'field'>,
  ): QueryResult<'numbers'> {
    const key = JSON.stringify([topic, ...field]);
    const nowMs = this.#time.now();
    const lagMs = this.#time.behindMs();
    const known: RecordedSeries = this.#series.get(key) ?? {
      topic,
      field,
      sinceMs: nowMs,
      number: new TimeSeries(),
      periodMs: Number.NEGATIVE_INFINITY,
      readBytes: 0,
    };
    this.#series.set(key, known);
    const topics = new Set(Array.from(this.#series.values(), (one) => one.topic));
    admin.follow(topics, (message) => this.#read(message));
    const steps = known.number.allSteps(nowMs).map((step) => ({ ...step, atMs: step.atMs - lagMs }));
    const skippedMs = known.skippedMs === undefined ? undefined : known.skippedMs - lagMs;
    return { sinceMs: known.sinceMs - lagMs, nowMs: nowMs - lagMs, skippedMs, steps };
  }

  /** Drops the series of the matching topics, whose values come from erased messages. */
  forget(topicFilter: string): void {
    for (const [key, { topic }] of [...this.#series]) if (topicMatches(topicFilter, topic)) this.#series.delete(key);
  }

  #read({ topicName, payload }: Message): void {
    const nowMs = this.#clock.now();
    for (const one of this.#series.values()) {
      if (one.topic !== topicName) continue;
      if (nowMs - one.periodMs >= BUDGET.periodMs) {
        one.periodMs = nowMs;
        one.readBytes = 0;
      }
      if (one.readBytes >= BUDGET.bytes || payload.length > PAYLOAD_BYTES_MAX) {
        one.skippedMs = this.#time.now();
        continue;
      }
      one.readBytes += Math.max(payload.length, BUDGET.bytesMin);
      const value = numberIn(payload, one.field);
      if (value !== undefined) one.number.add(value, this.#time.now());
    }
  }
}
