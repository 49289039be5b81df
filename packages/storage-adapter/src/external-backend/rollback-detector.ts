// Detects that a backend has lost acknowledged records, after a failover to a lagging replica, a restore, or a restart
// without data.
//
// Offsets are also stored outside the backend: in sessions, in bridge targets and by clients. Those offsets stay valid,
// because the offsets of lost records are never reassigned. The shard continues after a gap instead.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { PeriodicTask } from '@robustmq/stdx/periodic-task';
import { StorageError } from '../contract/errors.js';
import type { ShardId } from '../contract/record.js';
import type { RollbackSupport, ShardProgress } from './backend-interface.js';

/** The number of offsets skipped after the last known log end, because other processes may have seen later ones. */
export const ROLLBACK_MARGIN = 100_000;
const CHECK_EVERY_MS = 250;
/** The number of acknowledged attempts tracked per shard, to find where a loss starts. */
const RECENT_ATTEMPTS_MAX = 256;

/** A shard's lost offsets, in the range [from, to). */
export interface Rollback {
  readonly shard: ShardId;
  readonly from: number;
  readonly to: number;
}

/**
 * The error that fences the holder of a claim after a rollback. The holder's in-memory state refers to records that no
 * longer exist.
 */
export class RollbackError extends StorageError {
  readonly rollbacks: readonly Rollback[];

  constructor(engine: string, rollbacks: readonly Rollback[]) {
    // Name the first shard that lost records. The list can also contain missing shards that were empty.
    const first = rollbacks.find(({ from, to }) => from < to);
    const where = first && ` of shard ${first.shard}, which ended at ${first.to} and then at ${first.from}`;
    super('CLAIM_FENCED', `${engine} has lost the newest records${where ?? ''}`);
    this.rollbacks = rollbacks;
  }
}

export interface RollbackDetectorDeps {
  readonly engine: Pick<RollbackSupport, 'progressOf'>;
  /** Rejects unless the server is the primary. */
  readonly probe: () => Promise<void>;
  readonly writer: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /** `missing` lists the affected shards that no longer exist. */
  readonly onRollback: (rollbacks: readonly Rollback[], missing: ReadonlySet<ShardId>) => Promise<void>;
}

interface TrackedShard {
  end: number;
  /** This writer's latest acknowledged attempts, oldest first. */
  readonly attempts: { readonly sequence: number; readonly firstOffset: number }[];
}

export class RollbackDetector {
  readonly #deps: RollbackDetectorDeps;
  readonly #shards = new Map<ShardId, TrackedShard>();
  readonly #rounds: PeriodicTask;

  constructor(deps: RollbackDetectorDeps) {
    this.#deps = deps;
    this.#rounds = new PeriodicTask(() => this.#check(), { clock: deps.clock, intervalMs: CHECK_EVERY_MS });
    this.#rounds.start();
  }

  /** The highest acknowledged log end of each shard. */
  get ends(): ReadonlyMap<ShardId, number> {
    return new Map(Array.from(this.#shards, ([shard, { end }]) => [shard, end]));
  }

  /** Returns the progress that the backend must have unless it has lost records. */
  expectedOf(shard: ShardId): ShardProgress {
    const tracked = this.#shards.get(shard);
    return { end: tracked?.end ?? 0, sequence: tracked?.attempts.at(-1)?.sequence ?? 0 };
  }

  recordEnd(shard: ShardId, end: number): void {
    const tracked = this.#shards.get(shard);
    if (tracked === undefined) this.#shards.set(shard, { end, attempts: [] });
    else tracked.end = Math.max(tracked.end, end);
  }

  recordAttempt(shard: ShardId, attempt: TrackedShard['attempts'][number] & { readonly end: number }): void {
    this.recordEnd(shard, attempt.end);
    const attempts = this.#shards.get(shard)?.attempts ?? [];
    if (attempts.push(attempt) > RECENT_ATTEMPTS_MAX) attempts.shift();
  }

  forget(shard: ShardId): void {
    this.#shards.delete(shard);
  }

  stop(): Promise<void> {
    return this.#rounds.stop();
  }

  async #check(): Promise<void> {
    const { probe, onRollback, logger } = this.#deps;
    try {
      if ((await this.#compare()).rollbacks.length === 0) return;
      await probe(); // Confirm that this server is the primary, and compare again. A replica may only be lagging.
      const { rollbacks, missing } = await this.#compare();
      if (rollbacks.length > 0) await onRollback(rollbacks, missing);
    } catch (error) {
      logger.debug(`the check for lost records failed: ${errorMessage(error)}`);
    }
  }

  async #compare(): Promise<{ readonly rollbacks: readonly Rollback[]; readonly missing: ReadonlySet<ShardId> }> {
    const { engine, writer } = this.#deps;
    // Captured before the request, because the response may not include appends acknowledged in the meantime.
    const before = Array.from(this.#shards, ([shard, tracked]) => ({ shard, tracked, ...this.expectedOf(shard) }));
    const shards = before.map(({ shard }) => shard);
    const found = shards.length === 0 ? [] : await engine.progressOf(shards, writer);
    const rollbacks: Rollback[] = [];
    const missing = new Set<ShardId>();
    for (const [i, { shard, tracked, end, sequence }] of before.entries()) {
      if (this.#shards.get(shard) !== tracked) continue; // deleted by this process
      const now = found[i];
      if (now !== undefined && now.end >= end && now.sequence >= sequence) continue;
      if (now === undefined) missing.add(shard);
      // Other writers may already have reused the offsets, so the log end does not show where the loss starts.
      const firstLost = tracked.attempts.find((attempt) => attempt.sequence > (now?.sequence ?? 0));
      rollbacks.push({ shard, from: Math.min(now?.end ?? 0, firstLost?.firstOffset ?? end), to: end });
    }
    return { rollbacks, missing };
  }
}
