// Stores an upper bound of what a session will lose before the session is deleted, and removes it once the counted
// record is written. It is an ordinary record, so one that a crash leaves behind needs no recovery.
//
// The deletions of one cause and one second share a record, and those that wait at the same time share a write.

import { setMaxListeners } from 'node:events';
import type { Clock } from '@robustmq/stdx/clock';
import { retryUntilAborted } from '@robustmq/stdx/retry';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import { type Deletion, type DeletionStore, mergeDeletions } from './deletion-store.js';

interface ProvisionalRecordsDeps {
  readonly clock: Clock;
  readonly store: Pick<DeletionStore, 'replace' | 'remove'>;
  readonly epoch: number;
  /** Afterwards no record is removed, because its replacement may not be written. */
  readonly closed: AbortSignal;
}

interface SharedRecord {
  deletion: Deletion;
  readonly writer: string;
  readonly openUntilMs: number;
  /** The deletions that still need it. */
  users: number;
  readonly writes: SerialQueue;
  isWriteQueued: boolean;
}

const OPEN_MS = 1_000;
const RETRY_MS = 5_000;
/** Only an outage of the metadata, in which no session can be deleted either, reaches this. */
const RECORDS_MAX = 100;

export class ProvisionalRecords {
  readonly #deps: ProvisionalRecordsDeps;
  readonly #records = new Set<SharedRecord>();
  #sequence = 0;

  constructor(deps: ProvisionalRecordsDeps) {
    this.#deps = deps;
    setMaxListeners(0, deps.closed); // one for each removal that is retried
  }

  /** Returns the function that withdraws the deletion, which must be called once. */
  add(deletion: Deletion): () => void {
    const record = this.#recordFor(deletion);
    if (record === undefined) return () => {};
    record.users++;
    if (!record.isWriteQueued) void record.writes.run(() => this.#write(record));
    record.isWriteQueued = true;
    return () => {
      if (--record.users === 0) void record.writes.run(() => this.#remove(record));
    };
  }

  /** Resolves when the writes and removals so far have ended. Never rejects. */
  async settled(): Promise<void> {
    await Promise.all(Array.from(this.#records, ({ writes }) => writes.settled()));
  }

  #recordFor(deletion: Deletion): SharedRecord | undefined {
    const { clock, epoch } = this.#deps;
    for (const record of this.#records) {
      const isOpen = record.users > 0 && clock.now() < record.openUntilMs;
      if (!isOpen || record.deletion.cause !== deletion.cause || record.deletion.isRoutine !== deletion.isRoutine)
        continue;
      record.deletion = mergeDeletions(record.deletion, deletion);
      return record;
    }
    if (this.#records.size >= RECORDS_MAX) return undefined;
    const writer = `${epoch}-provisional-${this.#sequence++}`;
    const openUntilMs = clock.now() + OPEN_MS;
    const record = { deletion, writer, openUntilMs, users: 0, writes: new SerialQueue(), isWriteQueued: false };
    this.#records.add(record);
    return record;
  }

  /** A failure is ignored, because a deletion must also work when the metadata is full. */
  async #write(record: SharedRecord): Promise<void> {
    record.isWriteQueued = false;
    await this.#deps.store.replace(record.deletion, record.writer).catch(() => {});
  }

  async #remove(record: SharedRecord): Promise<void> {
    const { clock, store, closed: signal } = this.#deps;
    if (!signal.aborted)
      await retryUntilAborted(() => store.remove(record.deletion, record.writer), { clock, delays: RETRY_MS, signal });
    this.#records.delete(record);
  }
}
