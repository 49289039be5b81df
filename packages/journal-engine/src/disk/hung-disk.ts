// Marks a disk as hung while a write of its log is stalled. Otherwise clients would wait until the node is restarted.
// A slow disk is tolerated, because syncs of one or two seconds are common on cloud volumes and busy machines.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { PendingWrites, type WriteWatch } from '@robustmq/wal';
import type { DiskState } from '../model/disk-state.js';

/**
 * After a hang, peers avoid the disk because it may hang again. They avoid it for this multiple of the write timeout.
 */
const STEADY_AFTER = 6;

export class HungDiskWatch implements WriteWatch {
  readonly #hangMs: number;
  readonly #clock: Clock;
  readonly #state: DiskState;
  readonly #writes: PendingWrites;
  #write: ReturnType<PendingWrites['begin']> | undefined;
  #steadyFromMs = Number.NEGATIVE_INFINITY;

  constructor(
    { diskHangMs }: { readonly diskHangMs: number },
    deps: { readonly clock: Clock; readonly state: DiskState },
  ) {
    this.#hangMs = diskHangMs;
    this.#clock = deps.clock;
    this.#state = deps.state;
    this.#writes = new PendingWrites(diskHangMs, deps.clock, () => this.#state.hang(this.#reason()));
  }

  /** Whether the disk is hung or was hung recently. */
  get isUnstable(): boolean {
    return this.#state.hangs || this.#clock.now() < this.#steadyFromMs;
  }

  began(): void {
    assert(this.#write === undefined, 'the log writes one group at a time');
    this.#write = this.#writes.begin();
  }

  ended(): void {
    assert(this.#write !== undefined, 'a write ends once');
    if (this.#state.hangs) {
      this.#state.endHang(this.#writes.pendingMs);
      this.#steadyFromMs = this.#clock.now() + STEADY_AFTER * this.#hangMs;
    }
    this.#writes.end(this.#write);
    this.#write = undefined;
  }

  #reason(): string {
    const at = new Date(this.#clock.wallTime() - this.#writes.pendingMs).toISOString();
    return `a write that started at ${at} has not completed; check the disk, or the volume and its network`;
  }
}
