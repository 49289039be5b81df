import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { Replication } from '../driver/raft-group-interface.js';
import type { CommandResult } from '../state/command.js';
import { encodeCommand } from '../state/command-codec.js';
import type { MvccStore } from '../state/mvcc-store.js';

export interface HistoryOptions {
  /** The retention period for revisions, in milliseconds. */
  readonly keepMs: number;
  /** The maximum number of retained revisions, regardless of age. */
  readonly revisionsMax: number;
  /**
   * The heap limit for the history, as estimated by MvccStore. It is needed because one revision may hold thousands
   * of versions.
   */
  readonly bytesMax: number;
}

export interface HistoryCompactorDeps {
  readonly replication: Replication<CommandResult>;
  /** Calls the listener after every applied batch. Returns an unsubscribe function. */
  readonly onApplied: (listener: () => void) => () => void;
  readonly versions: () => MvccStore;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The number of revision samples per keepMs, which determines the precision of age-based compaction. */
const SAMPLES = 10;
/** The amount of history that one command compacts. This is about 2,500 small versions, and takes 8 ms to apply. */
const BYTES_PER_COMMAND = 0.75 * MiB;
/**
 * When the history exceeds bytesMax, it is compacted to this fraction of bytesMax. The margin keeps the next writes
 * from each triggering a compaction.
 */
const RETAINED_FRACTION = 0.9;

interface Sample {
  readonly timeMs: number;
  readonly revision: number;
}

/** Bounds the key history. The leader periodically proposes compactions. */
export class HistoryCompactor {
  readonly #options: HistoryOptions;
  readonly #deps: HistoryCompactorDeps;
  readonly #unsubscribe: readonly (() => void)[];
  #samples: Sample[] = [];
  #timer: Timer | undefined;
  #term: number | undefined;
  #isCompacting = false;

  constructor(options: HistoryOptions, deps: HistoryCompactorDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#unsubscribe = [
      deps.replication.onLeadership((leadership) => {
        this.#term = leadership.role === 'leader' ? leadership.term : undefined;
      }),
      // A busy cluster can fill the heap between two timer runs.
      deps.onApplied(() => {
        if (deps.versions().historyBytes > options.bytesMax) void this.#compact();
      }),
    ];
    this.#arm();
  }

  close(): void {
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#timer?.cancel();
  }

  #arm(): void {
    this.#timer = this.#deps.clock.setTimer(this.#options.keepMs / SAMPLES, () => {
      this.#arm();
      this.#sample();
      void this.#compact();
    });
  }

  /** Samples the current revision. Followers sample too, so that a new leader knows the revisions' ages immediately. */
  #sample(): void {
    const { clock, versions } = this.#deps;
    this.#samples.push({ timeMs: clock.now(), revision: versions().revision });
    if (this.#samples.length > SAMPLES + 1) this.#samples.shift();
  }

  /** Returns the revision to compact to, according to the age and size limits. */
  #due(): number {
    const { keepMs, revisionsMax, bytesMax } = this.#options;
    const now = this.#deps.clock.now();
    const versions = this.#deps.versions();
    const old = this.#samples.findLast((sample) => sample.timeMs <= now - keepMs);
    const large = versions.historyBytes > bytesMax ? versions.revisionLeaving(bytesMax * RETAINED_FRACTION) : 0;
    return Math.max(old?.revision ?? 0, versions.revision - revisionsMax, large);
  }

  async #compact(): Promise<void> {
    if (this.#isCompacting || this.#term === undefined) return;
    this.#isCompacting = true;
    await this.#compactDue();
    this.#isCompacting = false;
  }

  /** Proposes compaction of what is due, split into several commands. Never rejects. */
  async #compactDue(): Promise<void> {
    const { replication, versions, logger } = this.#deps;
    let upTo = this.#due();
    let leftBytes = versions().historyBytes;
    while (this.#term !== undefined && versions().compactedRevision < upTo) {
      const { compactedRevision: from, historyBytes } = versions();
      // What was written during the last command is compacted in addition, or fast writers would outrun the commands.
      leftBytes = Math.min(leftBytes, historyBytes) - BYTES_PER_COMMAND;
      const next = versions().revisionLeaving(leftBytes);
      const body = { kind: 'compact', revision: Math.min(upTo, next) } as const;
      try {
        // time 0 leaves the state's time unchanged
        const command = encodeCommand({ timeMs: 0, identity: undefined, body });
        await replication.propose(command, { onlyInTerm: this.#term, effect: 'frees' });
      } catch (error) {
        logger.debug({ err: error }, 'history compaction failed; will retry');
        return;
      }
      if (versions().compactedRevision <= from) return; // rejected, so a retry would not help
      if (versions().historyBytes > this.#options.bytesMax) upTo = this.#due();
    }
  }
}
