// Monitors free disk space, so that writes are rejected before the disk is full. The reserve is left for operations
// that free space (deletes, compaction), membership changes and writes in flight.
//
// Other processes can consume the reserve. Part of it is therefore preallocated as a ballast file, which is deleted
// when the disk is full.

import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { type Disk, DiskSpaceReserve, nextSpaceLookMs } from '@robustmq/wal';

export interface DiskSpaceGuardOptions {
  readonly directory: string;
  /**
   * The node counts as low on disk if it has this many free bytes or fewer. Values below 1 MiB are treated as 1 MiB.
   */
  readonly reserveBytes: number;
  /** The size of the ballast file. */
  readonly ballastBytes: number;
  /** The check interval while space is tight. */
  readonly checkMs: number;
}

/** The minimum free space with which the log can append and the state database can reopen. */
const NEEDED_BYTES = MiB;
/** Hysteresis: the disk counts as recovered only when the free space reaches this multiple of the reserve. */
const RESUME_FACTOR = 1.25;

export class DiskSpaceGuard {
  readonly #options: DiskSpaceGuardOptions;
  readonly #deps: { readonly disk: Disk; readonly clock: Clock; readonly logger: Logger };
  readonly #ballast: DiskSpaceReserve;
  #timer: Timer | undefined;
  #isStopped = false;
  #space: 'enough' | 'short' = 'enough';
  #freeBytes: number | undefined;
  /** The latest periodic check. */
  #checking: Promise<void> = Promise.resolve();

  constructor(
    options: DiskSpaceGuardOptions,
    deps: { readonly disk: Disk; readonly clock: Clock; readonly logger: Logger },
  ) {
    this.#options = options;
    this.#deps = deps;
    this.#ballast = new DiskSpaceReserve({ path: `${options.directory}/ballast`, bytes: options.ballastBytes }, deps);
  }

  get space(): 'enough' | 'short' {
    return this.#space;
  }

  /** The free bytes at the last check; undefined if the file system does not report them. */
  get freeBytes(): number | undefined {
    return this.#freeBytes;
  }

  /** Releases the ballast if there is too little space to open the log and the state. */
  async freeSpaceForStartup(): Promise<void> {
    const freeBytes = await this.#readFreeBytes();
    if (freeBytes === undefined || freeBytes >= this.#ballast.bytes) return;
    await this.#releaseBallast(); // also removes a partly written ballast file
  }

  async start(): Promise<void> {
    await this.check();
    this.#arm(this.#options.checkMs);
  }

  /** Resolves when the guard has stopped writing. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    await this.#checking;
  }

  /** Checks the free space immediately. Never rejects, and keeps the previous result if the free space is unknown. */
  async check(): Promise<'enough' | 'short'> {
    const { logger } = this.#deps;
    const { directory } = this.#options;
    const reserveBytes = this.#reserveBytes;
    const freeBytes = await this.#readFreeBytes();
    if (freeBytes === undefined) return this.#space;
    if (freeBytes <= reserveBytes) {
      if (this.#space === 'enough')
        logger.error(
          { directory, freeBytes, reserveBytes },
          'the disk is low on space: free some, or writes will be rejected',
        );
      this.#space = 'short';
    } else if (this.#space === 'short' && freeBytes > (await this.#resumeBytes())) {
      logger.info({ directory, freeBytes }, 'the disk has space again');
      this.#space = 'enough';
    }
    // Release the ballast only after the checks above, so that the freed bytes do not count as recovered space.
    if (freeBytes < NEEDED_BYTES && (await this.#ballast.isHeld())) await this.#releaseBallast();
    return this.#space;
  }

  get #reserveBytes(): number {
    return Math.max(this.#options.reserveBytes, NEEDED_BYTES);
  }

  /** Resolves with the free bytes needed to resume writes, including space to recreate the ballast. */
  async #resumeBytes(): Promise<number> {
    return this.#reserveBytes * RESUME_FACTOR + ((await this.#ballast.isHeld()) ? 0 : this.#ballast.bytes);
  }

  async #readFreeBytes(): Promise<number | undefined> {
    const { disk, logger } = this.#deps;
    const { directory } = this.#options;
    try {
      this.#freeBytes = await disk.freeBytes(directory);
    } catch (error) {
      this.#freeBytes = undefined;
      logger.debug({ directory, error: errorMessage(error) }, 'the free space cannot be determined');
    }
    return this.#freeBytes;
  }

  async #releaseBallast(): Promise<void> {
    const { directory } = this.#options;
    this.#deps.logger.warn({ directory, bytes: this.#ballast.bytes }, 'the disk is full: releasing the ballast file');
    await this.#ballast.giveUp();
    await this.#readFreeBytes();
  }

  async #checkAndHold(): Promise<void> {
    const space = await this.check();
    if (space === 'short' || this.#isStopped || (await this.#ballast.isHeld())) return;
    if ((this.#freeBytes ?? 0) > (await this.#resumeBytes())) await this.#ballast.hold();
  }

  #arm(delayMs: number): void {
    if (this.#isStopped) return;
    const check = (): void => {
      this.#checking = this.#checkAndHold().then(async () => this.#arm(await this.#nextCheckMs()));
    };
    this.#timer = this.#deps.clock.setTimer(delayMs, check, 'aligned');
  }

  async #nextCheckMs(): Promise<number> {
    const { checkMs } = this.#options;
    if (!(await this.#ballast.isHeld())) return checkMs;
    return nextSpaceLookMs({ freeBytes: this.#freeBytes ?? 0, reserveBytes: this.#reserveBytes }, checkMs);
  }
}
