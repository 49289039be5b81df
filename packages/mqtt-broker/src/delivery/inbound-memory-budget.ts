// The broker-wide memory budget for large inbound packets.
//
//   - A packet above LARGE_BYTES (frame-reader.ts) is read only after its full size is reserved. A connection with a
//     reservation can always finish, so there is no deadlock. Other connections are paused and lose no data.
//   - Reservations are granted in FIFO order. A single packet is admitted regardless of its size.
//   - A reservation lasts until the packet is processed and stored, because pending writes also use memory.
//   - While other connections are waiting, a client must send its packet within TIME_MS plus one second per MiB, or it
//     is disconnected.

import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { CONNECTION_OPTIONS } from '../limits/option-tables.js';
import { LARGE_BYTES } from '../protocol/frame-reader.js';

const TIME_MS = 30_000;
const TIME_MS_FOR_BYTE = 1000 / MiB;
const CHECK_INTERVAL_MS = 5000;
assert(CONNECTION_OPTIONS.connectPacketBytesMax.standard < LARGE_BYTES, 'a CONNECT must not need a reservation');
assert(CHECK_INTERVAL_MS < TIME_MS, 'the check interval must be below the timeout');

/** The reading side of a connection. */
export interface LargeReader {
  /** Called when memory has been reserved for the packet. */
  onReserved(): void;
  /** Called when the packet arrives too slowly. Not called once the packet is being processed. */
  onTooSlow(): void;
  /** Whether the whole packet has been received. */
  readonly hasRead: boolean;
}

interface Reservation {
  readonly bytes: number;
  readonly sinceMs: number;
}

export class InboundMemoryBudget {
  readonly #clock: Clock;
  readonly #bytesMax: number;
  readonly #reservations = new Map<LargeReader, Reservation>();
  readonly #waiting = new Map<LargeReader, number>();
  /** The time since which connections have been waiting for memory. */
  #tightSinceMs = 0;
  #timer: Timer | undefined;
  bytes = 0;

  constructor(clock: Clock, bytesMax: number) {
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  get waiting(): number {
    return this.#waiting.size;
  }

  /**
   * Requests a reservation. If the result is `waits`, onReserved() is called later. If the reader already has a
   * reservation, that reservation stays valid.
   */
  request(reader: LargeReader, bytes: number): 'has-place' | 'waits' {
    assert(bytes > 0, 'a packet must not be empty');
    if (this.#reservations.has(reader)) return 'has-place';
    if (this.#waiting.size === 0 && this.#hasCapacityFor(bytes)) {
      this.#reserve(reader, bytes);
      return 'has-place';
    }
    if (this.#waiting.size === 0) this.#tightSinceMs = this.#clock.now();
    this.#waiting.set(reader, bytes);
    this.#timer ??= this.#clock.setTimer(CHECK_INTERVAL_MS, () => this.#endSlowReaders());
    return 'waits';
  }

  /** Releases the reservation of a packet that was processed or aborted. */
  release(reader: LargeReader): void {
    const wasWaiting = this.#waiting.delete(reader); // it may have blocked smaller packets behind it
    const reservation = this.#reservations.get(reader);
    if (reservation === undefined && !wasWaiting) return;
    this.#reservations.delete(reader);
    this.bytes -= reservation?.bytes ?? 0;
    assert(this.bytes >= 0, 'reserved bytes must not be negative');
    assert(this.#reservations.size > 0 || this.bytes === 0, 'reserved bytes require a reservation');
    this.#clock.setImmediate(() => this.#admit());
  }

  close(): void {
    this.#timer?.cancel();
  }

  #hasCapacityFor(bytes: number): boolean {
    return this.bytes === 0 || this.bytes + bytes <= this.#bytesMax; // a single packet always fits
  }

  #reserve(reader: LargeReader, bytes: number): void {
    assert(!this.#reservations.has(reader), 'a connection can have only one reservation');
    this.#reservations.set(reader, { bytes, sinceMs: this.#clock.now() });
    this.bytes += bytes;
  }

  #admit(): void {
    for (const [reader, bytes] of this.#waiting) {
      if (!this.#hasCapacityFor(bytes)) return;
      this.#waiting.delete(reader);
      this.#reserve(reader, bytes);
      reader.onReserved();
    }
  }

  /** Closes connections that send their packets too slowly while other connections are waiting. */
  #endSlowReaders(): void {
    this.#timer = undefined;
    if (this.#waiting.size === 0) return;
    this.#timer = this.#clock.setTimer(CHECK_INTERVAL_MS, () => this.#endSlowReaders());
    const nowMs = this.#clock.now();
    for (const [reader, { bytes, sinceMs }] of [...this.#reservations]) {
      const tookMs = nowMs - Math.max(sinceMs, this.#tightSinceMs);
      if (!reader.hasRead && tookMs > TIME_MS + bytes * TIME_MS_FOR_BYTE) reader.onTooSlow();
    }
  }
}
