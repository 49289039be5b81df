import type { Backoff } from '@robustmq/stdx/backoff';
import { type Clock, keepProcessAlive } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { lastFailureOf, withUnknownOutcome } from '@robustmq/stdx/internal/unknown-outcome';
import { retry } from '@robustmq/stdx/retry';
import { StorageError } from '../contract/errors.js';
import type { ShardId } from '../contract/record.js';
import type { AppendResult } from '../contract/shard-storage.js';
import type { AppendOutcome, ExternalEngine, GroupedAppend, ShardProgress } from './backend-interface.js';

/** The size limit for a group of appends, which the backend holds in memory. A larger append is sent by itself. */
const GROUP_BYTES_MAX = 4 * 1024 * 1024;
const GROUP_RECORDS_MAX = 65_536;

interface WaitingAppend extends GroupedAppend {
  readonly bytes: number;
  resolve(result: AppendResult): void;
  reject(error: unknown): void;
}

export interface AppendBatcherDeps {
  readonly engine: ExternalEngine;
  readonly clock: Clock;
  /** Identifies this instance among the backend's writers. */
  readonly writer: string;
  readonly appendTimeoutMs: number;
  readonly newBackoff: () => Backoff;
  /** Returns the progress that the backend has acknowledged. Throws if no more appends may be sent. */
  readonly expected: () => ShardProgress;
  /** Called with the offsets that an attempt appended. */
  readonly onAppended: (attempt: {
    readonly sequence: number;
    readonly firstOffset: number;
    readonly end: number;
  }) => void;
  /** Called when this many pending bytes are released. */
  readonly onSettled: (bytes: number) => void;
}

/**
 * Batches one shard's appends to an external backend. One group of appends is in flight at a time, and later appends
 * form the next group. Appends settle in submission order.
 */
export class AppendBatcher {
  readonly #shard: ShardId;
  readonly #deps: AppendBatcherDeps;
  #waiting: WaitingAppend[] = [];
  #sequence = 0;
  #running: Promise<void> | undefined;

  constructor(shard: ShardId, deps: AppendBatcherDeps) {
    this.#shard = shard;
    this.#deps = deps;
  }

  append(append: GroupedAppend, bytes: number): Promise<AppendResult> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ bytes, resolve, reject, ...append });
      this.#running ??= this.#run();
    });
  }

  /** Resolves when all accepted appends are settled. */
  async drain(): Promise<void> {
    while (this.#running) await this.#running;
  }

  async #run(): Promise<void> {
    // Wait one event-loop iteration, so that the group includes all appends of the current one.
    await new Promise<void>((resolve) => this.#deps.clock.setImmediate(resolve));
    while (this.#waiting.length > 0) {
      const group = this.#takeGroup();
      try {
        this.#settle(group, await this.#send(group));
      } catch (error) {
        this.#reject(group, error);
        const last = lastFailureOf(error);
        if (isTransient(last)) this.#reject(this.#takeDependents(), asNotDone(last));
      }
    }
    this.#running = undefined;
  }

  #takeGroup(): WaitingAppend[] {
    const group: WaitingAppend[] = [];
    let bytes = 0;
    let records = 0;
    for (const append of this.#waiting) {
      bytes += append.bytes;
      records += append.records.length;
      if (group.length > 0 && (bytes > GROUP_BYTES_MAX || records > GROUP_RECORDS_MAX)) break;
      group.push(append);
    }
    this.#waiting.splice(0, group.length);
    return group;
  }

  /**
   * Sends a group, retrying until the backend responds or `appendTimeoutMs` has passed. Retries use the same attempt id, and
   * the backend deduplicates by that id. A lost response therefore neither loses nor duplicates records.
   */
  async #send(group: readonly WaitingAppend[]): Promise<readonly AppendOutcome[]> {
    const { engine, clock, writer, appendTimeoutMs, newBackoff, expected } = this.#deps;
    const attempt = { writer, sequence: ++this.#sequence };
    const giveUpAtMs = clock.now() + appendTimeoutMs;
    let isUnknown = false;
    let mayBeStored = false;
    const isRetryable = (error: unknown): boolean => {
      isUnknown ||= error instanceof StorageError && error.code === 'UNKNOWN_OUTCOME';
      mayBeStored ||= error instanceof StorageError && error.next === 'unknown';
      return isNoResponse(error) && clock.now() < giveUpAtMs;
    };
    const release = keepProcessAlive(clock); // between two attempts, there is only a timer
    try {
      return await retry(async () => engine.appendGroup(this.#shard, group, attempt, expected()), {
        clock,
        delays: newBackoff(),
        isRetryable,
      });
    } catch (error) {
      let failure = lastFailureOf(error);
      if (isNoResponse(failure)) failure = timedOut({ engine, error: failure, appendTimeoutMs, isUnknown });
      else if (isUnknown && failure instanceof StorageError) failure = stillUnknown(failure);
      throw mayBeStored ? withUnknownOutcome(failure) : failure;
    } finally {
      release();
    }
  }

  #settle(group: readonly WaitingAppend[], outcomes: readonly AppendOutcome[]): void {
    this.#releaseBytes(group);
    let end = -1;
    let firstOffset = Number.POSITIVE_INFINITY;
    group.forEach(({ resolve, reject }, i) => {
      const outcome = outcomes[i];
      if (outcome?.kind === 'appended') {
        end = Math.max(end, outcome.result.lastOffset + 1);
        firstOffset = Math.min(firstOffset, outcome.result.firstOffset);
        resolve(outcome.result);
      } else
        reject(
          outcome?.error ?? new StorageError('FAILED', `${this.#deps.engine.name} returned no result for an append`),
        );
    });
    if (end >= 0) this.#deps.onAppended({ sequence: this.#sequence, firstOffset, end });
  }

  #reject(group: readonly WaitingAppend[], error: unknown): void {
    this.#releaseBytes(group);
    for (const { reject } of group) reject(error);
  }

  /** Removes the queued appends that must fail with the preceding group to preserve order (see shard-storage.ts). */
  #takeDependents(): readonly WaitingAppend[] {
    const dependents = this.#waiting.filter((append) => !isIndependent(append));
    this.#waiting = this.#waiting.filter(isIndependent);
    return dependents;
  }

  /**
   * Releases the bytes of settled appends. Call it before notifying the callers, which may append again immediately.
   */
  #releaseBytes(group: readonly WaitingAppend[]): void {
    this.#deps.onSettled(group.reduce((sum, { bytes }) => sum + bytes, 0));
  }
}

const isIndependent = ({ producer, ifEnd }: GroupedAppend) => producer !== undefined || ifEnd !== undefined;

function isTransient(error: unknown): boolean {
  return error instanceof StorageError && error.next !== 'never';
}

/**
 * Returns the error for appends that were never sent, because they were queued behind an append with an unknown
 * outcome.
 */
function asNotDone(error: unknown): unknown {
  if (!(error instanceof StorageError) || error.next !== 'unknown') return error;
  return new StorageError('UNAVAILABLE', `the preceding append got no response: ${error.message}`, { cause: error });
}

/** Returns whether the backend did not respond, so that the attempt can be retried. */
function isNoResponse(error: unknown): error is StorageError {
  return error instanceof StorageError && (error.code === 'UNAVAILABLE' || error.code === 'UNKNOWN_OUTCOME');
}

/** Returns the error for a rejected retry whose earlier attempt may have succeeded. */
function stillUnknown(error: StorageError): StorageError {
  return new StorageError(
    'UNKNOWN_OUTCOME',
    `an earlier attempt of this rejected append may have succeeded: ${error.message}`,
    {
      cause: error,
    },
  );
}

function timedOut(last: {
  readonly engine: ExternalEngine;
  readonly error: StorageError;
  readonly appendTimeoutMs: number;
  readonly isUnknown: boolean;
}): StorageError {
  const { engine, error, appendTimeoutMs, isUnknown } = last;
  const text = `${engine.name} has not responded for ${appendTimeoutMs} ms: ${errorMessage(error)}`;
  return isUnknown
    ? new StorageError('UNKNOWN_OUTCOME', `${text}; the append may have succeeded`, { cause: error })
    : new StorageError('UNAVAILABLE', text, { cause: error });
}
