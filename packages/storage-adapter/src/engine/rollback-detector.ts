// Detects that an engine has lost confirmed records: after a failover to a lagging replica, a restore, or a restart
// without data.
//
// Offsets are stored in many places outside the engine: in sessions, in the databases behind bridges, by clients. They
// all stay valid because the offsets of lost records are never assigned again. The shard continues after a gap instead.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { Rounds } from '@robustmq/stdx/rounds';
import { StorageError } from '../contract/errors.js';
import type { ShardId } from '../contract/record.js';
import type { RollbackSupport, ShardProgress } from './external-engine.js';

/** Offsets that are skipped after the last known end: other processes may have seen later ones. */
export const ROLLBACK_MARGIN = 100_000;
const CHECK_EVERY_MS = 250;
/** Confirmed attempts per shard whose offsets are remembered, to tell where a loss begins. */
const RECENT_ATTEMPTS_MAX = 256;

/** The lost records of a shard: offsets from `from` up to, and without, `to`. */
export interface Rollback {
  readonly shard: ShardId;
  readonly from: number;
  readonly to: number;
}

/** Fences the holder of a claim after a rollback: its state in memory refers to records that no longer exist. */
export class RollbackError extends StorageError {
  readonly rollbacks: readonly Rollback[];

  constructor(engine: string, rollbacks: readonly Rollback[]) {
    const first = rollbacks.find(({ from, to }) => from < to); // empty shards may be missing too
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
  /** `missing`: the shards among them that do not exist any more. */
  readonly onRollback: (rollbacks: readonly Rollback[], missing: ReadonlySet<ShardId>) => Promise<void>;
}

interface TrackedShard {
  end: number;
  /** The latest confirmed attempts of this writer, oldest first. */
  readonly attempts: { readonly sequence: number; readonly firstOffset: number }[];
}

export class RollbackDetector {
  readonly #deps: RollbackDetectorDeps;
  readonly #shards = new Map<ShardId, TrackedShard>();
  readonly #rounds: Rounds;

  constructor(deps: RollbackDetectorDeps) {
    this.#deps = deps;
    this.#rounds = new Rounds(() => this.#check(), { clock: deps.clock, intervalMs: CHECK_EVERY_MS });
    this.#rounds.start();
  }

  /** By shard, the highest end that the engine has confirmed. */
  get ends(): ReadonlyMap<ShardId, number> {
    return new Map(Array.from(this.#shards, ([shard, { end }]) => [shard, end]));
  }

  /** The progress that the engine must have unless it has lost records. */
  expectedOf(shard: ShardId): ShardProgress {
    const tracked = this.#shards.get(shard);
    return { end: tracked?.end ?? 0, sequence: tracked?.attempts.at(-1)?.sequence ?? 0 };
  }

  noteEnd(shard: ShardId, end: number): void {
    const tracked = this.#shards.get(shard);
    if (tracked === undefined) this.#shards.set(shard, { end, attempts: [] });
    else tracked.end = Math.max(tracked.end, end);
  }

  noteAttempt(shard: ShardId, attempt: TrackedShard['attempts'][number] & { readonly end: number }): void {
    this.noteEnd(shard, attempt.end);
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
      await probe(); // a replica may lag without anything being lost
      const { rollbacks, missing } = await this.#compare();
      if (rollbacks.length > 0) await onRollback(rollbacks, missing);
    } catch (error) {
      logger.debug(`the check for lost records failed: ${errorMessage(error)}`);
    }
  }

  async #compare(): Promise<{ readonly rollbacks: readonly Rollback[]; readonly missing: ReadonlySet<ShardId> }> {
    const { engine, writer } = this.#deps;
    // Taken before the request: its response need not include appends that are confirmed meanwhile.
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
      // Other writers may have reused the offsets already, so the end alone does not tell where the loss begins.
      const firstLost = tracked.attempts.find((attempt) => attempt.sequence > (now?.sequence ?? 0));
      rollbacks.push({ shard, from: Math.min(now?.end ?? 0, firstLost?.firstOffset ?? end), to: end });
    }
    return { rollbacks, missing };
  }
}
