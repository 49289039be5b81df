// Memory that lets a fast upload pass while slow ones hold the budget.
//
// Each waiting upload gets one trial, the newest first, so that a crowd of slow clients does not delay it. An upload that
// turns out to be slow is suspended until its regular turn. It keeps only the bytes that it has sent.

import type { Clock } from '@robustmq/stdx/clock';

/** A trial ends after SLOW_CHECKS_MAX consecutive checks that each found less than this part of the packet added. */
const PROGRESS_SHARE = 1 / 16;
const SLOW_CHECKS_MAX = 3;
/** An older upload has filled its socket buffers, so its trial keeps more. It must leave half of the reserve free. */
const RECENT_MS = 5000;

export interface SuspendableUpload {
  readonly takenBytes: number;
  /** Whether reading is paused for a reason that says nothing about the client's speed. */
  readonly isDelayedByServer: boolean;
  /** Called when memory has been reserved for the packet. */
  onReserved(): void;
  /** Pauses the upload until onReserved(), and frees the unfilled part of its buffer. Returns false if it cannot. */
  suspend(packetBytes: number): boolean;
}

interface Trial {
  readonly bytes: number;
  readonly initialBytes: number;
  checkedBytes: number;
  slowChecks: number;
}

export class UploadReserve<Upload extends SuspendableUpload> {
  readonly #clock: Clock;
  readonly #bytesMax: number;
  readonly #untried = new Map<Upload, { readonly bytes: number; readonly sinceMs: number }>();
  readonly #trials = new Map<Upload, Trial>();
  /** The bytes that each suspended upload added during its trial. */
  readonly #suspended = new Map<Upload, number>();
  #suspendedBytes = 0;
  /** The size of the packets on trial. */
  bytes = 0;

  constructor(clock: Clock, bytesMax: number) {
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  get running(): Upload[] {
    return [...this.#trials.keys()];
  }

  add(upload: Upload, bytes: number): void {
    this.#untried.set(upload, { bytes, sinceMs: this.#clock.now() });
  }

  /** Returns whether the upload was running. */
  remove(upload: Upload): boolean {
    this.#untried.delete(upload);
    this.#suspendedBytes -= this.#suspended.get(upload) ?? 0;
    this.#suspended.delete(upload);
    this.bytes -= this.#trials.get(upload)?.bytes ?? 0;
    return this.#trials.delete(upload);
  }

  startTrials(): void {
    const nowMs = this.#clock.now();
    for (const [upload, { bytes, sinceMs }] of [...this.#untried].reverse()) {
      const bytesMax = nowMs - sinceMs <= RECENT_MS ? this.#bytesMax : this.#bytesMax / 2;
      if (this.bytes + this.#suspendedBytes + bytes > bytesMax || !this.#untried.delete(upload)) continue;
      const { takenBytes } = upload;
      this.#trials.set(upload, { bytes, initialBytes: takenBytes, checkedBytes: takenBytes, slowChecks: 0 });
      this.bytes += bytes;
      upload.onReserved();
    }
  }

  /** Counts checks rather than time, so that a stall of the event loop makes no client look slow. */
  suspendSlow(): void {
    for (const [upload, trial] of this.#trials) {
      const { takenBytes, isDelayedByServer } = upload;
      const isSlow = !isDelayedByServer && takenBytes - trial.checkedBytes < trial.bytes * PROGRESS_SHARE;
      trial.checkedBytes = takenBytes;
      trial.slowChecks = isSlow ? trial.slowChecks + 1 : 0;
      if (trial.slowChecks < SLOW_CHECKS_MAX || !upload.suspend(trial.bytes)) continue;
      this.remove(upload);
      const keptBytes = Math.max(0, takenBytes - trial.initialBytes);
      this.#suspended.set(upload, keptBytes);
      this.#suspendedBytes += keptBytes;
    }
  }
}
