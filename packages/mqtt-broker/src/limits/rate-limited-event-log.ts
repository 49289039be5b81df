import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { withShortTexts } from '@robustmq/stdx/rate-limited-log';

const LOG_INTERVAL_MS = 10_000;

interface Counted {
  count: number;
  countAtLine: number;
  lineAtMs: number;
}

/**
 * Counts events by name, and logs at most one line per name every ten seconds, with the count since the previous line.
 * Suits a small set of known causes, where a frequent cause must not hide a rare one. To log individual events, use
 * RateLimitedLog.
 */
export class RateLimitedEventLog<Name extends string> {
  readonly #clock: Clock;
  readonly #write: (name: Name, fields: object) => void;
  readonly #counted = new Map<Name, Counted>();

  constructor(clock: Clock, write: (name: Name, fields: object) => void) {
    this.#clock = clock;
    this.#write = write;
  }

  /** `who` supplies additional log fields, such as the client id, address and topic. */
  count(name: Name, who: object | (() => object)): void {
    const nowMs = this.#clock.now();
    let known = this.#counted.get(name);
    if (known === undefined) {
      known = { count: 0, countAtLine: 0, lineAtMs: Number.NEGATIVE_INFINITY };
      this.#counted.set(name, known);
    }
    known.count++;
    if (nowMs - known.lineAtMs < LOG_INTERVAL_MS) return; // rate limit
    const times = known.count - known.countAtLine;
    assert(times > 0, 'a log line must report at least one event');
    known.lineAtMs = nowMs;
    known.countAtLine = known.count;
    this.#write(name, { ...withShortTexts(typeof who === 'function' ? who() : who), times });
  }

  countOf(name: Name): number {
    return this.#counted.get(name)?.count ?? 0;
  }
}
