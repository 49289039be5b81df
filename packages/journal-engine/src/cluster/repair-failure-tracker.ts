// Tracks failed copies of closed segments, so that each failure is logged once and does not block other copies.

import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { Replica } from '../model/meta-records.js';
import { isSameDisk } from '../model/replica-placement.js';

/** A segment file that needs another replica. */
export interface WantedCopy {
  readonly file: string;
  readonly shard: string;
  /** The reachable disks that have the file. */
  readonly sources: readonly Replica[];
}

interface Failure {
  /** `damaged`: the file is corrupt on every source disk. */
  readonly reason: string;
  readonly atMs: number;
  readonly sources: readonly Replica[];
}

/**
 * Retry delay for a file that is still corrupt on the same disks. It is long, because a retry may copy hundreds of
 * megabytes before it hits the corruption. The source disks also need time to repair their files from each other.
 */
const DAMAGED_PAUSE_MS = 60_000;

const ADVICE = 'start the nodes that are down, or stop one of these nodes and restore the file from a backup';

export class RepairFailureTracker {
  readonly #deps: { readonly clock: Clock; readonly logger: Logger };
  /** Failures by file name, oldest first. */
  readonly #failures = new Map<string, Failure>();

  constructor(deps: { readonly clock: Clock; readonly logger: Logger }) {
    this.#deps = deps;
  }

  has({ file }: WantedCopy): boolean {
    return this.#failures.has(file);
  }

  /** Returns the copies to try now: untried copies first, then failed copies, oldest failure first. */
  due<T extends WantedCopy>(wanted: readonly T[]): T[] {
    const files = new Set(wanted.map(({ file }) => file));
    for (const file of this.#failures.keys()) if (!files.has(file)) this.#failures.delete(file);
    const ranks = new Map([...this.#failures.keys()].map((file, at) => [file, at + 1]));
    const rankOf = ({ file }: T) => ranks.get(file) ?? 0;
    return wanted.filter((copy) => !this.#isBackingOff(copy)).sort((a, b) => rankOf(a) - rankOf(b));
  }

  record({ file, shard, sources }: WantedCopy, reason: string): void {
    const isLogged = this.#failures.get(file)?.reason === reason;
    this.#failures.delete(file); // moves the entry to the end
    this.#failures.set(file, { reason, atMs: this.#deps.clock.now(), sources });
    if (isLogged) return;
    const { logger } = this.#deps;
    const where = { shard, file, nodes: sources.map(({ node }) => node) };
    if (reason === 'damaged') logger.error(where, `a segment is corrupt on every reachable disk; ${ADVICE}`);
    else logger.warn({ ...where, answer: reason }, 'a segment could not be copied');
  }

  #isBackingOff({ file, sources }: WantedCopy): boolean {
    const failure = this.#failures.get(file);
    if (failure?.reason !== 'damaged' || this.#deps.clock.now() - failure.atMs >= DAMAGED_PAUSE_MS) return false;
    return sources.every((source) => failure.sources.some((asked) => isSameDisk(asked, source)));
  }
}
