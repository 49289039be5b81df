// Reads a shard for a consumer group, and commits what the caller has finished.
//
// Invariants:
//   - A record or page is committed only once the caller has asked for the next one.
//   - A retry resumes after the last value that was yielded, whatever has been committed.
//   - No commit starts once the shard is known to be deleted. It would skip records of the next shard with that name.

import type { Clock } from '@robustmq/stdx/clock';
import { LinkedAbortController } from '@robustmq/stdx/internal/linked-abort';
import { ConsumerRetries } from './consumer-retries.js';
import { StorageError } from './errors.js';
import { OffsetCommitter } from './offset-committer.js';
import type { ReadResult } from './read-types.js';
import type { Offset, ShardId, StoredRecord } from './record.js';

/** What an iteration yields at a time. */
export interface Granularity<Value> {
  split(page: ReadResult): readonly Value[];
  offsetAfter(value: Value): Offset;
}

export const BY_RECORD: Granularity<StoredRecord> = {
  split: ({ records }) => records,
  offsetAfter: ({ offset }) => (offset + 1) as Offset, // at most the log end
};

export const BY_PAGE: Granularity<ReadResult> = {
  split: ({ records, next, end }) => (records.length > 0 ? [{ records, next, end }] : []),
  offsetAfter: ({ next }) => next,
};

/** Includes empty pages, which show that a gap has been passed. */
const EVERY_PAGE: Granularity<ReadResult> = { split: (page) => [page], offsetAfter: BY_PAGE.offsetAfter };

interface ConsumerOptions {
  readonly until: 'now' | undefined;
  readonly signal: AbortSignal | undefined;
  readonly onTrimmed: ((from: Offset, logStart: Offset) => void) | undefined;
  readonly retry: boolean;
  readonly onError: ((error: StorageError) => void) | undefined;
}

/** The storage's operations on one shard and group. */
interface ConsumerDeps<Value> {
  readonly granularity: Granularity<Value>;
  readonly clock: Clock;
  /** Aborts when the storage begins to close. */
  readonly closing: AbortSignal;
  /** The storage waits for these before it closes its driver. */
  readonly committers: Set<OffsetCommitter>;
  committed(): Promise<Offset | undefined>;
  describe(): Promise<{ readonly logStart: Offset; readonly end: Offset }>;
  incarnation(): Promise<string | undefined>;
  follow<Item>(
    by: Granularity<Item>,
    from: Offset,
    options: Pick<ConsumerOptions, 'signal' | 'onTrimmed'>,
  ): AsyncIterable<Item>;
  commit(offset: Offset): Promise<void>;
  /** Calls the listener with an error if the shard is deleted or taken over. Returns a function that unsubscribes. */
  subscribe(listener: (error?: StorageError) => void): () => void;
}

export async function* consumeShard<Value>(
  shard: ShardId,
  { until, signal, onTrimmed, retry, onError }: ConsumerOptions,
  deps: ConsumerDeps<Value>,
): AsyncGenerator<Value> {
  const { clock, closing, committers, incarnation, granularity } = deps;
  using stop = new LinkedAbortController(signal, closing);
  const retries = retry ? new ConsumerRetries(shard, { clock, stop: stop.signal, incarnation, onError }) : undefined;
  let gone: StorageError | undefined;
  let next: Offset | undefined;
  /** With `until`, the log end at the start, which a retry keeps. */
  let end: Offset | undefined;
  let unsubscribe: (() => void) | undefined;

  const committer = new OffsetCommitter(async (offset) => {
    if (!gone && (retry || !closing.aborted)) await deps.commit(offset);
  }, retries);
  committer.failed.addEventListener('abort', () => stop.abort());
  const advance = (offset: Offset): void => {
    next = offset;
    if (!closing.aborted) committer.advance(offset);
  };
  const skipTrimmed = (from: Offset, logStart: Offset): void => {
    onTrimmed?.(from, logStart);
    advance(logStart);
    if (end !== undefined && logStart >= end) stop.abort();
  };
  async function* read(): AsyncGenerator<Value> {
    next ??= await deps.committed();
    if (closing.aborted) return;
    unsubscribe ??= deps.subscribe((error) => {
      gone ??= error;
      stop.abort(error);
    });
    next ??= (await deps.describe()).logStart;
    const following = { signal: stop.signal, onTrimmed: onTrimmed && skipTrimmed };
    if (until === undefined) return yield* deps.follow(granularity, next, following);
    end ??= (await deps.describe()).end;
    if (next === end) return;
    if (next > end)
      throw new StorageError(
        'OFFSET_OUT_OF_RANGE',
        `the committed offset ${next} of shard ${shard} is beyond its end, ${end}`,
      );
    for await (const page of deps.follow(EVERY_PAGE, next, following)) {
      for (const value of granularity.split(below(page, end))) {
        if (stop.signal.aborted) return;
        yield value;
      }
      if (page.next >= end) return;
    }
  }

  if (retry) committers.add(committer);
  try {
    for await (const value of retries?.resuming(read) ?? read()) {
      const after = granularity.offsetAfter(value);
      yield value;
      advance(after);
    }
    if (gone && stop.signal.reason === gone) throw gone;
  } catch (error) {
    if (error instanceof StorageError && error.code === 'SHARD_NOT_FOUND') gone = error;
    throw error;
  } finally {
    stop.abort();
    await committer.settled();
    committers.delete(committer);
    unsubscribe?.();
    committer.failed.throwIfAborted();
  }
}

function below(page: ReadResult, end: Offset): ReadResult {
  return page.next <= end ? page : { ...page, records: page.records.filter(({ offset }) => offset < end), next: end };
}
