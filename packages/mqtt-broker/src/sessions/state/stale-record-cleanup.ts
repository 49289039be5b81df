// Deletes leftover session records, with retries. These belong to clean sessions that were stored only for their will,
// or were left by a refused CONNECT. All other sessions end only after their record is deleted (session-lifecycle.ts).
//
// A leftover record is harmful: startup would treat the session as live and publish a will that the client has
// discarded [MQTT-3.14.4-3]. A newer session of the same client may replace the record before a retry. The old writer
// reads the stored record first, and does not delete the newer one.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { isTransient, type SessionRecordWriter } from './session-record-writer.js';

/** The session store limits how many deletions run concurrently. */
const RETRY_MS = 5000;
/** Bounds the retry queue during a metadata outage. Further records remain until the next start. */
const PENDING_MAX = 100_000;

export class StaleRecordCleanup {
  readonly #clock: Clock;
  readonly #abandoned: RateLimitedLog;
  readonly #pending = new Set<SessionRecordWriter>();
  #retry: Timer | 'closed' | undefined;

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#abandoned = new RateLimitedLog(clock, logger, { level: 'warn', linesMax: 1 });
  }

  /** Deletes the record, and schedules a retry after a transient error. Errors: those of RecordWriter. */
  async remove(writer: SessionRecordWriter): Promise<void> {
    this.#pending.delete(writer);
    try {
      await writer.remove();
    } catch (error) {
      if (isTransient(error)) this.#removeLater(writer);
      throw error;
    }
  }

  /** Stops all retries, because a peer may own the sessions. */
  close(): void {
    if (this.#retry !== 'closed') this.#retry?.cancel();
    this.#retry = 'closed';
  }

  #removeLater(writer: SessionRecordWriter): void {
    if (this.#pending.size >= PENDING_MAX) {
      this.#abandoned.log(
        { bound: PENDING_MAX },
        'the metadata rejects writes: records of ended sessions remain, and the next startup publishes their wills',
      );
      return;
    }
    this.#pending.add(writer);
    this.#retry ??= this.#clock.setTimer(RETRY_MS, () => {
      this.#retry = undefined;
      for (const left of [...this.#pending]) this.remove(left).catch(() => {}); // the first failure was reported
    });
  }
}
