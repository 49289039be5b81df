import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { shortText } from '@robustmq/stdx/rate-limited-log';

const WINDOW_MS = 600_000;
const LINES_MAX = 5;

/**
 * Warns of jobs that nothing takes. Each first topic level gets one line per window, so that frequent messages to absent
 * devices neither fill the log nor hide a mistyped job.
 */
export class UnmatchedJobLog {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #levels = new Set<string>();
  #windowEndMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  warn(topicName: string): void {
    if (this.#clock.now() >= this.#windowEndMs) {
      this.#windowEndMs = this.#clock.now() + WINDOW_MS;
      this.#levels.clear();
    }
    const target = topicName.replace(/^\$delayed\/\d+\//, '');
    const [level = ''] = target.split('/', 1);
    if (this.#levels.size >= LINES_MAX || this.#levels.has(level)) return;
    this.#levels.add(level);
    const fate = target === topicName ? 'was dropped' : 'will be dropped unless one does when it is due';
    this.#logger.warn(
      { topic: shortText(topicName) },
      `publish(): no queue or subscriber matches the topic, so the message ${fate}. If it is a job, correct the topic, or declare its queue first`,
    );
  }
}
