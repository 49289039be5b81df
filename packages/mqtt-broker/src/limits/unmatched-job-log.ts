import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { shortText } from '@robustmq/stdx/rate-limited-log';
import { idempotencyKeyOf } from '../protocol/idempotency-key.js';
import type { MessageProperties } from '../protocol/packets.js';

const WINDOW_MS = 600_000;
const LINES_MAX = 5;
const DELAY_PREFIX = /^\$delayed\/\d+\//;

interface Published {
  readonly topicName: string;
  readonly retain: boolean;
  readonly properties?: MessageProperties | undefined;
}

/**
 * Warns of jobs that nothing takes. Each kind of warning has its own lines, and each first topic level gets one per
 * window, so that frequent messages to absent devices neither fill the log nor hide a mistyped job.
 */
export class UnmatchedJobLog {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #levels = { keyed: new Set<string>(), unkeyed: new Set<string>(), qos0: new Set<string>() };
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
    this.#log(this.#levels[isKeyed ? 'keyed' : 'unkeyed'], topicName, `${text} the topic, or declare its queue first`);
  }

  /** Reports the message if it has a key, because no queue stores QoS 0. */
  onQoS0({ topicName, retain, properties }: Published): void {
    if (retain || idempotencyKeyOf(properties) === undefined) return;
    this.#log(
      this.#levels.qos0,
      topicName,
      'a job with an idempotencyKey has QoS 0, which no queue stores. Set qos: 1',
    );
  }

  #log(levels: Set<string>, topicName: string, text: string): void {
    if (this.#clock.now() >= this.#windowEndMs) {
      this.#windowEndMs = this.#clock.now() + WINDOW_MS;
      for (const one of Object.values(this.#levels)) one.clear();
    }
    const [level = ''] = topicName.replace(DELAY_PREFIX, '').split('/', 1);
    if (levels.size >= LINES_MAX || levels.has(level)) return;
    levels.add(level);
    this.#logger.warn({ topic: shortText(topicName) }, `publish(): ${text}`);
  }
}
