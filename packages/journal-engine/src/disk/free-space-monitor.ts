// Monitors free disk space. Makes the disk read-only before it is full, and writable again when space is freed.
//
// A burst can write more than the reserve between two periodic checks. So each append claims its space first, which
// brings the next check forward.
//
// Other processes can use up the disk reserve, but startup needs space to replay the WAL and write a checkpoint. Part
// of the reserve is therefore allocated as a ballast file, which is deleted when the node starts on a full disk.

import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { StorageError } from '@robustmq/storage-adapter';
import { type Disk, DiskSpaceReserve, nextSpaceLookMs } from '@robustmq/wal';
import type { DiskState } from '../model/disk-state.js';
import { RETRY_LOG_LIMITS } from '../model/warning-rate-limit.js';

/** Appends resume only at this multiple of the reserve, so that the state does not flap. */
const RESUME_FACTOR = 1.25;
/** Below this multiple of the reserve, retention cannot wait for a wrong clock to be corrected. */
const NEAR_FACTOR = 2;
/**
 * Maximum ballast size. Startup writes about this much after a crash. It is half of what the journal may leave
 * unflushed.
 */
const BALLAST_BYTES_MAX = 8 * MiB;

/** The share of the reserve that must remain after an append. */
const UNTOUCHED = { ordinary: 3 / 4, freesSpace: 1 / 2 } as const;

export interface FreeSpaceOptions {
  readonly directory: string;
  readonly diskReserveBytes: number;
  readonly diskCheckIntervalMs: number;
}

export class FreeSpaceMonitor {
  readonly #options: FreeSpaceOptions;
  readonly #deps: { readonly disk: Disk; readonly clock: Clock; readonly logger: Logger; readonly state: DiskState };
  readonly #failures: RateLimitedLog;
  #timer: Timer | undefined;
  /** Undefined if the reserve is zero. */
  readonly #ballast: DiskSpaceReserve | undefined;
  #stopped = false;
  #freeSpace: (() => Promise<void>) | undefined;
  /** The most recent periodic check. */
  #checking: Promise<void> = Promise.resolve();
  #earlyCheck: Promise<void> | undefined;
  /** The space that appends have claimed since the start, and how much of it the last check reflects. */
  readonly #claimed = { bytes: 0, checkedBytes: 0 };
  /** The error of a rejected claim, until its caller can have seen it. No append may overtake the rejected one. */
  #refusal: StorageError | undefined;
  /** The size of the last ordinary claim, if it was rejected. */
  #refusedBytes: number | undefined;
  /** Returns the claimed space that is not written yet. */
  pendingBytes = (): number => 0;
  /** The free bytes at the last check. */
  freeBytes = Number.MAX_SAFE_INTEGER;

  constructor(
    options: FreeSpaceOptions,
    deps: { readonly disk: Disk; readonly clock: Clock; readonly logger: Logger; readonly state: DiskState },
  ) {
    this.#options = options;
    this.#deps = deps;
    this.#failures = new RateLimitedLog(deps.clock, deps.logger, RETRY_LOG_LIMITS);
    const bytes = Math.min(BALLAST_BYTES_MAX, options.diskReserveBytes);
    this.#ballast = bytes > 0 ? new DiskSpaceReserve({ path: `${options.directory}/ballast`, bytes }, deps) : undefined;
  }

  /** Deletes the ballast if there is not enough space for startup. Must be called before the first write. */
  async makeRoom(): Promise<void> {
    assert(this.#timer === undefined, 'the ballast is released before the first write');
    await this.check();
    const ballast = this.#ballast;
    if (!ballast || this.freeBytes >= ballast.bytes) return;
    const { directory } = this.#options;
    this.#deps.logger.warn({ directory, bytes: ballast.bytes }, 'the disk is full; deleting the ballast file');
    await ballast.giveUp(); // also deletes a partially written ballast
  }

  /** Starts the periodic checks. Calls `onChecked` after each, and `freeSpace` while the disk is full. */
  async start(onChecked?: () => void, freeSpace?: () => Promise<void>): Promise<void> {
    this.#freeSpace = freeSpace;
    await this.check();
    this.#arm(onChecked);
  }

  /** Resolves when the running check, which may write the ballast, has finished. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    await this.#checking;
    await this.#earlyCheck;
  }

  /** Claims the space for an append, or returns the error if it would take too much of the reserve. */
  claim(bytes: number, kind: keyof typeof UNTOUCHED): StorageError | undefined {
    if (this.#refusal) return this.#refusal;
    const fits = this.#fits(bytes, this.#expectedFreeBytes, kind);
    if (kind === 'ordinary') this.#refusedBytes = fits ? undefined : bytes;
    this.noteAccepted(fits ? bytes : 0);
    if (fits) return undefined;
    const leftMiB = Math.max(0, Math.floor(this.#expectedFreeBytes / MiB));
    const why = `${this.#options.directory} has ${leftMiB} MiB left after the pending writes, and must keep its reserve`;
    this.#refusal = new StorageError('DISK_FULL', `${why}. Retry later, or free space there`);
    queueMicrotask(() => {
      this.#refusal = undefined;
    });
    return this.#refusal;
  }

  /** Whether the last append was too large for the free space. Such a disk is writable, but is cleaned like a full one. */
  get isShort(): boolean {
    return this.#refusedBytes !== undefined && !this.#fits(this.#refusedBytes, this.freeBytes, 'ordinary');
  }

  #fits(bytes: number, freeBytes: number, kind: keyof typeof UNTOUCHED): boolean {
    const { diskReserveBytes } = this.#options;
    return diskReserveBytes === 0 || freeBytes - 2 * bytes >= diskReserveBytes * UNTOUCHED[kind];
  }

  /** Counts bytes that go to the WAL and then to a segment. */
  noteAccepted(bytes: number): void {
    const { diskReserveBytes } = this.#options;
    this.#claimed.bytes += 2 * bytes;
    if (diskReserveBytes === 0 || this.#stopped || this.#expectedFreeBytes >= (this.freeBytes + diskReserveBytes) / 2)
      return;
    this.#earlyCheck ??= this.check().finally(() => {
      this.#earlyCheck = undefined;
    });
  }

  get #expectedFreeBytes(): number {
    return this.freeBytes - (this.#claimed.bytes - this.#claimed.checkedBytes);
  }

  async check(): Promise<void> {
    const { disk, state } = this.#deps;
    const { directory, diskReserveBytes } = this.#options;
    const writtenBytes = this.#claimed.bytes - this.pendingBytes();
    try {
      this.freeBytes = Math.min(await disk.freeBytes(directory), Number.MAX_SAFE_INTEGER);
    } catch (error) {
      this.#failures.log({}, `cannot determine the free space of ${directory}: ${errorMessage(error)}`);
      return;
    }
    this.#claimed.checkedBytes = writtenBytes;
    if (this.freeBytes < diskReserveBytes * NEAR_FACTOR) this.#deps.clock.steps?.endGrace();
    const hasReserve = diskReserveBytes > 0 && this.freeBytes >= diskReserveBytes * UNTOUCHED.freesSpace;
    const lackingBytes = diskReserveBytes * RESUME_FACTOR - this.freeBytes;
    if (lackingBytes <= 0) state.becomeWritable();
    else if (this.freeBytes < diskReserveBytes || state.refusal())
      state.becomeReadOnly(this.#shortage(lackingBytes), { hasReserve });
  }

  #shortage(lackingBytes: number): string {
    const { directory, diskReserveBytes } = this.#options;
    const leftMiB = Math.floor(this.freeBytes / MiB);
    const left = `${leftMiB} MiB left, and ${Math.ceil(diskReserveBytes / MiB)} MiB are kept in reserve`;
    return `${directory} has ${left}. Free ${Math.ceil(lackingBytes / MiB)} MiB there`;
  }

  #arm(onChecked: (() => void) | undefined): void {
    const { diskCheckIntervalMs, diskReserveBytes: reserveBytes } = this.#options;
    const { freeBytes } = this;
    const isCalm = onChecked === undefined && this.#deps.state.status.kind === 'writable';
    const delayMs = isCalm ? nextSpaceLookMs({ freeBytes, reserveBytes }, diskCheckIntervalMs) : diskCheckIntervalMs;
    const check = (): void => {
      this.#checking = this.#periodicCheck(onChecked);
    };
    this.#timer = this.#deps.clock.setTimer(delayMs, check, 'aligned');
  }

  async #periodicCheck(onChecked: (() => void) | undefined): Promise<void> {
    await this.check();
    if (this.#stopped) return;
    onChecked?.();
    if (this.isShort || this.#deps.state.refusal()?.code === 'DISK_FULL') await this.#freeSpace?.();
    await this.#allocateBallast();
    if (!this.#stopped) this.#arm(onChecked);
  }

  /** Allocates the ballast only if that does not make the disk read-only. */
  async #allocateBallast(): Promise<void> {
    const ballast = this.#ballast;
    if (!ballast) return;
    const neededBytes = this.#options.diskReserveBytes * RESUME_FACTOR + ballast.bytes;
    if (this.freeBytes >= neededBytes) await ballast.hold();
  }
}
