// Rolls the segments of unreplicated shards. The next segment is registered before the roll, and the previous segment
// is closed after it. Both metadata updates are off the append path.
//
// Invariants:
//   - A segment accepts batches only after the metadata lists its epoch as prepared or open.
//   - A segment is closed in the metadata only after all its batches are durable. Its end is then final.
//   - While the metadata service is unavailable, the update is retried and the current segment grows to at most four
//     times the configured segment size.
//   - A shard's segments are closed in order, so a closed segment never reopens in the metadata.

import { assert } from '@robustmq/stdx/assert';
import type { Backoff } from '@robustmq/stdx/backoff';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { retryUntilAborted } from '@robustmq/stdx/retry';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import { JournalError } from '../model/errors.js';
import type { Replica, SegmentRecord } from '../model/meta-records.js';
import { RETRY_LOG_LIMITS } from '../model/warning-rate-limit.js';
import { closedRecord } from '../segment/closed-segment-metadata.js';
import type { Segment } from '../segment/segment.js';
import type { OpenShardHandles, ShardHandle } from './open-shard-handles.js';
import type { ShardLog } from './shard-log.js';

export interface SegmentRollerDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly shards: OpenShardHandles;
  readonly newBackoff: () => Backoff;
  /** Called when a segment has been closed, to trigger compaction. */
  readonly onClosed: (handle: ShardHandle) => void;
  /** Rolls a replicated shard, which closes and opens a segment in one step. */
  readonly rollReplicated: (handle: ShardHandle) => Promise<void>;
}

export class SegmentRoller {
  readonly #deps: SegmentRollerDeps;
  readonly #preparing = new Set<ShardLog>();
  /** Each shard's most recent close, to serialize the closes. */
  readonly #closes = new WeakMap<ShardLog, SerialQueue>();
  readonly #ended = new AbortController();
  readonly #failures: RateLimitedLog;
  rolls = 0;

  constructor(deps: SegmentRollerDeps) {
    this.#deps = deps;
    this.#failures = new RateLimitedLog(deps.clock, deps.logger, RETRY_LOG_LIMITS);
  }

  /** Aborts the updates that wait for the metadata service. The next startup completes them. */
  stop(): void {
    this.#ended.abort();
  }

  /** Registers the shard's next segment. Resolves when that has succeeded or been abandoned. */
  async prepare(log: ShardLog): Promise<void> {
    const handle = this.#deps.shards.handleOf(log);
    if (handle && log.isReplicated) return await this.#deps.rollReplicated(handle);
    if (!handle || log.preparedEpoch !== undefined || this.#preparing.has(log)) return;
    this.#preparing.add(log);
    try {
      let epoch = 0;
      const outcome = await this.untilDone(handle, () =>
        handle.registration.change((record) => {
          if (record.epoch === epoch) return undefined; // already applied, but the response was lost
          epoch = record.epoch + 1;
          return { to: { ...record, epoch }, put: [prepared(epoch, handle.disk.replica)], drop: [], tombstones: [] };
        }),
      );
      if (outcome === 'done') log.notePrepared(epoch);
    } finally {
      this.#preparing.delete(log);
    }
  }

  /** Closes a sealed segment in the metadata and opens its successor. */
  async close(log: ShardLog, segment: Segment): Promise<void> {
    const closes = this.#closes.get(log) ?? new SerialQueue();
    this.#closes.set(log, closes);
    await closes.run(() => this.#close(log, segment));
  }

  async #close(log: ShardLog, segment: Segment): Promise<void> {
    const handle = this.#deps.shards.handleOf(log);
    const next = log.segments[log.segments.indexOf(segment) + 1];
    if (!handle || !next) return;
    assert(next.baseOffset === segment.endOffset, 'the segments of a shard are contiguous');
    const { replica } = handle.disk;
    const put = [closedRecord(segment, replica), openRecord(next, replica)];
    const outcome = await this.untilDone(handle, () =>
      handle.registration.change((record) => ({ to: record, put, drop: [], tombstones: [] })),
    );
    if (outcome === 'abandoned') return;
    segment.close();
    this.rolls++;
    this.#deps.onClosed(handle);
  }

  /** Retries a change until it succeeds, the shard is deleted or fenced, the disk fails, or the engine stops. */
  async untilDone({ log, disk }: ShardHandle, act: () => Promise<void>): Promise<'done' | 'abandoned'> {
    const { clock, logger } = this.#deps;
    const attempt = async (): Promise<boolean> => {
      if (log.isDeleted || log.isFenced || disk.state.failed) return false;
      try {
        await act();
        return true;
      } catch (error) {
        if (!(error instanceof JournalError && error.code === 'FENCED')) throw error;
        logger.error({ shard: log.id }, errorMessage(error));
        log.fence(error);
        return false;
      }
    };
    const onRetry = (error: unknown): void =>
      this.#failures.log(
        { shard: log.id },
        `a segment change is waiting for the metadata service: ${errorMessage(error)}`,
      );
    const options = { clock, delays: this.#deps.newBackoff(), signal: this.#ended.signal, onRetry };
    return (await retryUntilAborted(attempt, options)) ? 'done' : 'abandoned';
  }
}

function prepared(epoch: number, replica: Replica): SegmentRecord {
  return { epoch, state: 'prepared', base: 0, generation: 0, replicas: [replica] };
}

function openRecord({ epoch, baseOffset, generation }: Segment, replica: Replica): SegmentRecord {
  return { epoch, state: 'open', base: baseOffset, generation, replicas: [replica] };
}
