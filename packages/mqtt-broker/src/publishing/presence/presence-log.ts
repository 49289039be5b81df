// The presence log, to which all brokers append their events.
//
//   mqtt/<tenant>/presence     payload: presence-event.ts; trimmed once the events are published
//
// One broker's events are stored in order. A retried append may store them twice, which the publisher detects.

import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import { retryUntilAborted } from '@robustmq/stdx/retry';
import type { ShardId, ShardStorage } from '@robustmq/storage-adapter';
import { encodeEvent, type PresenceEvent } from './presence-event.js';

export interface PresenceLogDeps {
  /** For the events that wait for storage. Each takes about 170 bytes. */
  readonly bytesMax: number;
  readonly storage: ShardStorage;
  readonly clock: Clock;
  readonly tenant: string;
  readonly signal: AbortSignal;
  readonly onError: (error: unknown) => void;
}

/** Events that are stored with one append. */
export interface Batch {
  /** The offset after the last event. Infinity until they are stored. */
  end: number;
}

export const RETRY_MS = 1000;
const BATCH_BYTES = 256 * 1024;
/** Bounds the log while nothing is published, because the oldest broker has presence turned off. */
const RETENTION_BYTES = 1024 ** 3;

export class PresenceLog {
  readonly #deps: PresenceLogDeps;
  readonly #queue: { readonly batch: Batch; readonly records: { payload: Buffer }[]; bytes: number }[] = [];
  #id: ShardId | undefined;
  #written: Promise<void> = Promise.resolve();

  constructor(deps: PresenceLogDeps) {
    this.#deps = deps;
  }

  /** Creates the shard if necessary. Errors: StorageError. */
  async shard(): Promise<ShardId> {
    const { storage, tenant } = this.#deps;
    this.#id ??= await storage.createShard(`mqtt/${tenant}/presence`, { retentionBytes: RETENTION_BYTES });
    return this.#id;
  }

  /** Whether so many events wait for storage that no further connection should be reported. */
  get isFull(): boolean {
    return this.#queue.length * BATCH_BYTES >= this.#deps.bytesMax;
  }

  append(event: PresenceEvent): Batch {
    let last = this.#queue.at(-1);
    if (last === undefined || last.bytes >= BATCH_BYTES) {
      last = { batch: { end: Number.POSITIVE_INFINITY }, records: [], bytes: 0 };
      this.#queue.push(last);
      this.#written = this.#written.then(() => this.#writeNext());
    }
    const payload = encodeEvent(event);
    last.records.push({ payload });
    last.bytes += payload.length;
    return last.batch;
  }

  /** Resolves when the events appended so far are stored, or the broker has closed. */
  flushed(): Promise<void> {
    return this.#written;
  }

  async #writeNext(): Promise<void> {
    const { storage, clock, signal, onError } = this.#deps;
    await nextTurn(clock);
    const next = this.#queue.shift();
    if (next === undefined) return;
    const append = async () => {
      next.batch.end = (await storage.append(await this.shard(), next.records)).lastOffset + 1;
    };
    await retryUntilAborted(append, { clock, signal, delays: RETRY_MS, onRetry: onError });
  }
}
