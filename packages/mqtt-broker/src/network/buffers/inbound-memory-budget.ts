// The broker-wide memory budget for inbound packets.
//
//   - A packet above SMALL_BYTES_MAX (frame-reader.ts) is read only after its full size is reserved. A connection with a
//     reservation can always finish, so there is no deadlock. Other connections are paused and lose no data.
//   - Smaller packets are counted, but never wait: a pause would only leave their bytes in the kernel.
//   - A reservation lasts until the packet is processed, and storage has capacity for more.
//   - While other connections are waiting, a client whose upload stalls is disconnected.
//   - While slow uploads hold the budget, a waiting upload may pass them (upload-reserve.ts).

import type { Clock, Timer } from '@robustmq/stdx/clock';
import { type ReservationLimits, ReservationQueue } from '../../limits/reservation-queue.js';
import { SLOW_TRANSFER_MS, type Transfer, TransferProgress } from '../../limits/transfer-progress.js';
import { type SuspendableUpload, UploadReserve } from './upload-reserve.js';

/** An upload at 1 KiB/s makes progress twice in this time. */
const STALL_MS = 30_000;
const CHECK_INTERVAL_MS = 500;
/** Unreserved input displaces only this part of the limit, because much of it belongs to the uploads that wait. */
const UNRESERVED_SHARE = 1 / 2;

/** The reading side of a connection. */
export interface Uploader extends Transfer, SuspendableUpload {
  onTooSlow(): void;
}

export interface InboundLimits extends ReservationLimits {
  /** Additional memory for fast uploads. Default: 0. */
  readonly reserveBytes?: number;
}

export class InboundMemoryBudget {
  readonly limits: ReservationLimits;
  readonly #clock: Clock;
  readonly #reservations: ReservationQueue<Uploader>;
  readonly #reserve: UploadReserve<Uploader>;
  /** When each reservation was granted, oldest first. */
  readonly #grantedMs = new Map<Uploader, number>();
  /** Kept only while connections are waiting. */
  readonly #progress = new Map<Uploader, TransferProgress>();
  #timer: Timer | undefined;
  #areTrialsScheduled = false;
  /** Buffered input that has no reservation. */
  unreservedBytes = 0;

  constructor(clock: Clock, limits: InboundLimits) {
    this.limits = limits;
    this.#clock = clock;
    this.#reservations = new ReservationQueue(clock, limits, (uploader) => {
      this.#grantedMs.set(uploader, clock.now());
      this.#progress.delete(uploader); // a suspension is not a stall
      if (!this.#reserve.remove(uploader)) uploader.onReserved();
    });
    this.#reserve = new UploadReserve(clock, limits.reserveBytes ?? 0);
  }

  get bytes(): number {
    return this.#reservations.bytes + this.#reserve.bytes + this.unreservedBytes;
  }

  /** If the result is `waiting`, onReserved() is called later. */
  request(uploader: Uploader, bytes: number): 'granted' | 'waiting' {
    this.#countUnreserved();
    const outcome = this.#reservations.request(uploader, bytes);
    if (outcome === 'granted') this.#grantedMs.set(uploader, this.#clock.now());
    else {
      this.#reserve.add(uploader, bytes);
      this.#scheduleTrials();
      this.#timer ??= this.#clock.setTimer(CHECK_INTERVAL_MS, () => this.#check());
    }
    return outcome;
  }

  /** Releases the reservation of a packet that was processed or aborted. */
  release(uploader: Uploader): void {
    this.#countUnreserved();
    this.#progress.delete(uploader);
    this.#grantedMs.delete(uploader);
    this.#reservations.release(uploader);
    if (this.#reserve.remove(uploader)) this.#scheduleTrials();
  }

  close(): void {
    this.#timer?.cancel();
  }

  #countUnreserved(): void {
    this.#reservations.unreservedBytes = Math.min(this.unreservedBytes, this.limits.bytesMax * UNRESERVED_SHARE);
  }

  #scheduleTrials(): void {
    if (this.#areTrialsScheduled) return;
    this.#areTrialsScheduled = true;
    this.#clock.setImmediate(() => {
      this.#areTrialsScheduled = false;
      if (this.#hasSlowUpload()) this.#reserve.startTrials();
    });
  }

  /** Uploads that wait for storage do not count, because another one would only wait too. */
  #hasSlowUpload(): boolean {
    for (const [uploader, grantedMs] of this.#grantedMs)
      if (!uploader.isDelayedByServer) return this.#clock.now() - grantedMs >= SLOW_TRANSFER_MS;
    return false;
  }

  #check(): void {
    this.#timer = undefined;
    if (this.#reservations.waiting === 0) {
      this.#progress.clear();
      return;
    }
    this.#timer = this.#clock.setTimer(CHECK_INTERVAL_MS, () => this.#check());
    this.#reserve.suspendSlow();
    this.#scheduleTrials();
    this.#endStalled();
  }

  #endStalled(): void {
    const nowMs = this.#clock.now();
    for (const uploader of [...this.#grantedMs.keys(), ...this.#reserve.running]) {
      const progress = this.#progress.get(uploader);
      if (progress === undefined || uploader.isPaused)
        this.#progress.set(uploader, new TransferProgress(uploader, nowMs));
      else if (progress.stalledMs(nowMs) >= STALL_MS) uploader.onTooSlow();
    }
  }
}
