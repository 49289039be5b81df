// The connected clean sessions whose wills are only in memory, because the metadata had no space for their records.

import type { Clock } from '@robustmq/stdx/clock';
import { CodedError } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';
import type { Session } from '../../sessions/state/session.js';

const RETRY_MS = 5000;
const BATCH_MAX = 256;

export const isOutOfSpace = (error: unknown): boolean => error instanceof CodedError && error.code === 'NO_SPACE';

export class UnstoredWills {
  readonly #clock: Clock;
  readonly #closed: AbortSignal;
  readonly #sessions = new Set<Session>();
  #isRetrying = false;

  constructor(clock: Clock, closed: AbortSignal) {
    this.#clock = clock;
    this.#closed = closed;
  }

  get size(): number {
    return this.#sessions.size;
  }

  has(session: Session): boolean {
    return this.#sessions.has(session);
  }

  add(session: Session): void {
    this.#sessions.add(session);
    if (!this.#isRetrying) void this.#retry();
  }

  delete(session: Session): void {
    this.#sessions.delete(session);
  }

  /** Writes the session records again until all are stored. While writes fail, only one session is tried at a time. */
  async #retry(): Promise<void> {
    this.#isRetrying = true;
    for (let hasSpace = false; this.size > 0; ) {
      if (!hasSpace) await pause(this.#clock, RETRY_MS, this.#closed);
      if (this.#closed.aborted) return;
      const writes: Promise<void>[] = [];
      for (const session of this.#sessions) {
        writes.push(session.writer.save().then(() => this.delete(session)));
        if (writes.length >= (hasSpace ? BATCH_MAX : 1)) break;
      }
      hasSpace = (await Promise.allSettled(writes)).every(({ status }) => status === 'fulfilled');
    }
    this.#isRetrying = false;
  }
}
