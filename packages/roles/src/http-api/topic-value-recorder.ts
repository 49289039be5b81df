// Records the numeric values of recently viewed topics, so that a chart has a day of history even without a stream.

import type { RunningBroker } from '@robustmq/mqtt-broker';
import type { Clock } from '@robustmq/stdx/clock';
import type { RecordTime } from '@robustmq/stdx/record-time';
import { numberIn } from './payload-number.js';
import type { Answer } from './query-schemas.js';
import { NumberOverTime } from './time-series.js';

/** With the node's own four metrics this makes 40 series, or 1 MB. */
const NUMBERS_MAX = 36;
/**
 * Any message may be a peak, so all are parsed, up to this byte budget per period. A small message counts as
 * `bytesMin`.
 */
const BUDGET = { periodMs: 1000, bytes: 65_536, bytesMin: 256 } as const;
/** Larger payloads are skipped, because parsing them would delay other work. */
const PAYLOAD_BYTES_MAX = 16_384;

type Message = Parameters<Parameters<RunningBroker['insight']['follow']>[1]>[0];

interface Remembered {
  readonly topic: string;
  readonly field: readonly string[];
  readonly sinceMs: number;
  readonly number: NumberOverTime;
  periodMs: number;
  readBytes: number;
  skippedMs?: number;
}

/** Records numeric values from the messages published to one broker. */
export class TopicNumbers {
  readonly #clock: Clock;
  readonly #time: RecordTime;
  /** The series in LRU order, most recently requested last. */
  readonly #numbers = new Map<string, Remembered>();

  constructor(clock: Clock, time: RecordTime) {
    this.#clock = clock;
    this.#time = time;
  }

  /** Returns up to one day of a series. Recording starts with the first request. */
  of(
    { insight }: Pick<RunningBroker, 'insight'>,
    { topic, field }: Pick<Remembered, 'topic' | 'field'>,
  ): Answer<'numbers'> {
    const key = JSON.stringify([topic, ...field]);
    const nowMs = this.#time.now();
    const behindMs = this.#time.behindMs();
    const known: Remembered = this.#numbers.get(key) ?? {
      ...{ topic, field, sinceMs: nowMs, number: new NumberOverTime() },
      ...{ periodMs: Number.NEGATIVE_INFINITY, readBytes: 0 },
    };
    this.#numbers.delete(key);
    this.#numbers.set(key, known);
    for (const oldest of this.#numbers.keys()) if (this.#numbers.size > NUMBERS_MAX) this.#numbers.delete(oldest);
    const topics = new Set(Array.from(this.#numbers.values(), (one) => one.topic));
    insight.follow(topics, (message) => this.#read(message));
    const steps = known.number.allSteps(nowMs).map((step) => ({ ...step, atMs: step.atMs - behindMs }));
    const skippedMs = known.skippedMs === undefined ? undefined : known.skippedMs - behindMs;
    return { sinceMs: known.sinceMs - behindMs, nowMs: nowMs - behindMs, skippedMs, steps };
  }

  #read({ topicName, payload }: Message): void {
    const nowMs = this.#clock.now();
    for (const one of this.#numbers.values()) {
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
