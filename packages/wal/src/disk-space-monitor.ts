import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { Disk } from './disk/disk.js';

/** Minimum interval between two checks of a full disk. */
const CHECK_INTERVAL_MS = 1000;

/** Detects that a full disk has space again. Rejected appends drive the checks, so it needs no timer. */
export class DiskSpaceMonitor {
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #want: { readonly directory: string; readonly bytes: number };
  #checkedAtMs: number;

  constructor(disk: Disk, clock: Clock, want: { readonly directory: string; readonly bytes: number }) {
    assert(want.bytes > 0, 'the required space is positive');
    this.#disk = disk;
    this.#clock = clock;
    this.#want = want;
    this.#checkedAtMs = clock.now();
  }

  /**
   * Checks the free space unless it did so recently, and calls `onSpace` if there is enough. A failed check counts as
   * no space.
   */
  check(onSpace: (freeBytes: number) => void): void {
    if (this.#clock.now() - this.#checkedAtMs < CHECK_INTERVAL_MS) return;
    this.#checkedAtMs = this.#clock.now();
    this.#disk.freeBytes(this.#want.directory).then(
      (freeBytes) => {
        if (freeBytes >= this.#want.bytes) onSpace(freeBytes);
      },
      () => {},
    );
  }
}
