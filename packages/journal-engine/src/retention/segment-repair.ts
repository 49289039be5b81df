// Replaces corrupt segments with copies from other disks, whether the scrubber, a reader or startup found the
// corruption.
//
// Invariants:
//   - A corrupt range is cleared only after the whole file has been replaced and verified against the digest.
//   - An open segment is not repaired, because its writer closes it without this disk (replica/replica-store.ts).
//     Whether a segment is open is read from the metadata, because the local replica may have missed the close.
//   - A range that is corrupt on every reachable disk is reported as lost. Every round retries it, because an offline
//     disk may have it.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { PeriodicTask } from '@robustmq/stdx/periodic-task';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { RETRY_LOG_LIMITS } from '../model/warning-rate-limit.js';
import type { Segment } from '../segment/segment.js';

/**
 * `spared`: no repair is needed and nothing is lost, because the segment is in the object store or no longer part of
 * its shard.
 */
export type RepairOutcome = 'repaired' | 'lost' | 'spared';

export interface SegmentRepairDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Returns all segments on this node, including open ones. */
  readonly segments: () => Iterable<Segment>;
  /** Replaces the file with a verified copy from another disk. Returns `lost` if no disk can provide one. */
  readonly repair: (segment: Segment) => Promise<RepairOutcome>;
}

/** Interval between repair rounds. */
const INTERVAL_MS = 10_000;

export class SegmentRepair {
  readonly #deps: SegmentRepairDeps;
  /** The segments that were corrupt on every reachable disk at the last attempt. */
  readonly #lost = new WeakSet<Segment>();
  readonly #failures: RateLimitedLog;
  /** The periodic task that tries to repair all known corruption. */
  readonly rounds: PeriodicTask;
  repaired = 0;

  constructor(deps: SegmentRepairDeps) {
    this.#deps = deps;
    this.#failures = new RateLimitedLog(deps.clock, deps.logger, RETRY_LOG_LIMITS);
    this.rounds = new PeriodicTask(() => this.#runOnce(), { clock: deps.clock, intervalMs: INTERVAL_MS });
  }

  /** The number of known, unrepaired corrupt ranges. */
  get corruptRanges(): number {
    return countRanges(this.#damaged());
  }

  /** The number of corrupt ranges that no reachable disk has intact. */
  get lostRanges(): number {
    return countRanges(this.#damaged().filter((segment) => this.#lost.has(segment)));
  }

  async #runOnce(): Promise<void> {
    for (const segment of this.#damaged()) {
      if (this.rounds.isStopped) return;
      await this.#repair(segment);
    }
  }

  async #repair(segment: Segment): Promise<void> {
    const { logger, repair } = this.#deps;
    const { fileName: file, corrupt } = segment;
    try {
      const outcome = await repair(segment);
      if (outcome === 'repaired') {
        this.repaired++;
        logger.warn({ file, ranges: corrupt.slice(0, 10) }, 'a corrupt segment was replaced from another replica');
      }
      this.#recordLoss(segment, outcome);
    } catch (error) {
      // Retention or compaction deleted the file, or the metadata service is unavailable. The next round retries.
      this.#failures.log({ file }, `a corrupt segment could not be repaired: ${errorMessage(error)}`);
    }
  }

  #recordLoss(segment: Segment, outcome: RepairOutcome): void {
    if (outcome !== 'lost') {
      this.#lost.delete(segment);
      return;
    }
    if (this.#lost.has(segment)) return; // already logged
    this.#lost.add(segment);
    const { fileName: file, corrupt } = segment;
    const ranges = corrupt.slice(0, 10);
    this.#deps.logger.error({ file, ranges }, 'records are corrupt, and no reachable disk has them intact');
  }

  #damaged(): Segment[] {
    return [...this.#deps.segments()].filter(({ corrupt }) => corrupt.length > 0);
  }
}

function countRanges(segments: readonly Segment[]): number {
  return segments.reduce((sum, { corrupt }) => sum + corrupt.length, 0);
}
