import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { shortText } from '@robustmq/stdx/rate-limited-log';
import { idempotencyKeyOf } from '../protocol/idempotency-key.js';
import type { MessageProperties } from '../protocol/packets.js';

const WINDOW_MS = 600_000;
const LINES_MAX = { keyed: 20, unkeyed: 5, qos0: 5 } as const;
const DELAY_PREFIX = /^\$delayed\/\d+\//;

interface Published {
  readonly topicName: string;
  readonly retain: boolean;
  readonly properties?: MessageProperties | undefined;
}

/**
 * Warns of jobs that nothing takes. Each kind of warning has its own lines, and each topic prefix gets one per window,
 * so that frequent messages to absent devices neither fill the log nor hide a mistyped job.
 */
export class UnmatchedJobLog {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #prefixes = { keyed: new Set<string>(), unkeyed: new Set<string>(), qos0: new Set<string>() };
  #windowEndMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Reports a message that nothing stores if it has a key, and otherwise one that nothing receives. */
  warn({ topicName, properties }: Published): void {
    const isDelayed = DELAY_PREFIX.test(topicName);
    const isKeyed = idempotencyKeyOf(properties) !== undefined;
    const text = isKeyed
      ? `no queue or persistent session matches the topic, so the job ${isDelayed ? 'will not be stored unless one does when it is due' : 'is not stored'}. Correct`
      : `no queue or subscriber matches the topic, so the message ${isDelayed ? 'will be dropped unless one does when it is due' : 'was dropped'}. If it is a job, correct`;
    this.#log(isKeyed ? 'keyed' : 'unkeyed', topicName, `${text} the topic, or declare its queue first`);
  }

  /** Reports the message if it has a key, because no queue stores QoS 0. */
  onQoS0({ topicName, retain, properties }: Published): void {
    if (retain || idempotencyKeyOf(properties) === undefined) return;
    this.#log('qos0', topicName, 'a job with an idempotencyKey has QoS 0, which no queue stores. Set qos: 1');
  }

  #log(kind: keyof typeof LINES_MAX, topicName: string, text: string): void {
    if (this.#clock.now() >= this.#windowEndMs) {
      this.#windowEndMs = this.#clock.now() + WINDOW_MS;
      for (const one of Object.values(this.#prefixes)) one.clear();
    }
    const levels = topicName.replace(DELAY_PREFIX, '').split('/');
    // The last level of a job's topic is usually its id.
    const prefix = shortText(levels.slice(0, kind === 'keyed' && levels.length > 1 ? -1 : 1).join('/'));
    const prefixes = this.#prefixes[kind];
    if (prefixes.size >= LINES_MAX[kind] || prefixes.has(prefix)) return;
    prefixes.add(prefix);
    this.#logger.warn({ topic: shortText(topicName) }, `publish(): ${text}`);
  }
}
