// The broker-wide memory budget for inbound packets.
//
//   - A packet above SMALL_BYTES_MAX (frame-reader.ts) is read only after its full size is reserved. A connection with a
//     reservation can always finish, so there is no deadlock. Other connections are paused and lose no data.
//   - Smaller packets are counted, but never wait: a pause would only leave their bytes in the kernel.
//   - A reservation lasts until the packet is processed, and storage has capacity for more.
//   - While other connections are waiting, a client whose upload stalls is disconnected.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import { type ReservationLimits, ReservationQueue } from '../limits/reservation-queue.js';
import { type Transfer, TransferProgress } from '../limits/transfer-progress.js';

/** An upload at 1 KiB/s makes progress twice in this time. */
const STALL_MS = 30_000;
const CHECK_INTERVAL_MS = 5000;
/** Unreserved input displaces only this part of the limit, because much of it belongs to the uploads that wait. */
const UNRESERVED_SHARE = 1 / 2;

/** The reading side of a connection. */
export interface Uploader extends Transfer {
  /** Called when memory has been reserved for the packet. */
  onReserved(): void;
  onTooSlow(): void;
}

export class InboundMemoryBudget {
  readonly limits: ReservationLimits;
  readonly #clock: Clock;
  readonly #reservations: ReservationQueue<Uploader>;
  /** Kept only while connections are waiting. */
  readonly #progress = new Map<Uploader, TransferProgress>();
  #timer: Timer | undefined;
  /** Buffered input that has no reservation. */
  unreservedBytes = 0;

  constructor(clock: Clock, limits: ReservationLimits) {
    this.limits = limits;
    this.#clock = clock;
    this.#reservations = new ReservationQueue(clock, limits, (uploader) => uploader.onReserved());
  }

  get bytes(): number {
    return this.#reservations.bytes + this.unreservedBytes;
  }

  /** If the result is `waiting`, onReserved() is called later. */
  request(uploader: Uploader, bytes: number): 'granted' | 'waiting' {
    this.#countUnreserved();
    const outcome = this.#reservations.request(uploader, bytes);
    if (outcome === 'waiting') this.#timer ??= this.#clock.setTimer(CHECK_INTERVAL_MS, () => this.#endStalled());
    return outcome;
  }

  /** Releases the reservation of a packet that was processed or aborted. */
  release(uploader: Uploader): void {
    this.#countUnreserved();
    this.#progress.delete(uploader);
    this.#reservations.release(uploader);
  }

  close(): void {
    this.#timer?.cancel();
  }

  #countUnreserved(): void {
    this.#reservations.unreservedBytes = Math.min(this.unreservedBytes, this.limits.bytesMax * UNRESERVED_SHARE);
  }

  #endStalled(): void {
    this.#timer = undefined;
    if (this.#reservations.waiting === 0) {
      this.#progress.clear();
      return;
    }
    this.#timer = this.#clock.setTimer(CHECK_INTERVAL_MS, () => this.#endStalled());
    const nowMs = this.#clock.now();
    for (const uploader of this.#reservations.owners) {
      const progress = this.#progress.get(uploader);
      if (progress === undefined || uploader.isPaused)
        this.#progress.set(uploader, new TransferProgress(uploader, nowMs));
      else if (progress.stalledMs(nowMs) >= STALL_MS) uploader.onTooSlow();
    }
  }
}
