// The memory of the payloads above SMALL_BYTES_MAX that are on their way to clients. Each counts once, however many
// sockets and queues hold it.
//
//   - A stored payload can be read again, so its download starts only with a reservation. Its publisher is never paused.
//   - A volatile payload exists only in memory. Near the limit, the next upload of its publisher waits until it has
//     been sent, for as long as some download makes progress. At the limit, new volatile payloads are dropped.
//   - Only sockets keep a reservation. A queue may never move, so a payload that only queues hold counts as volatile.
//   - A download is ended only if it has stalled, and others need its memory.
//   - While slow downloads hold the budget, a payload of either kind may pass them (download-reserve.ts).

import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import {
  BackpressureGate,
  type BackpressureKind,
  NO_LIMITS,
  type PausablePublisher,
} from '../../limits/backpressure-gate.js';
import { ReservationQueue } from '../../limits/reservation-queue.js';
import { SLOW_TRANSFER_MS, type Transfer, TransferProgress } from '../../limits/transfer-progress.js';
import { SMALL_BYTES_MAX } from '../../protocol/frame-reader.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { DownloadReserve } from './download-reserve.js';

/** Stored payloads may take this part of the limit. No single payload counts as more, so that it blocks no others. */
const STORED_SHARE = 1 / 2;
const PAUSE_SHARE = 3 / 4;
/** A full socket accepts more when a third of its buffer is free. That is up to 1.4 MB, or 85 seconds at 16 KiB/s. */
const STALL_MS = 120_000;
/** How long a reservation waits for its message to be read again. */
const CLAIM_MS = 10_000;
const CHECK_INTERVAL_MS = 2000;

export interface Downloader extends Transfer {
  /** 0 once everything has been written. */
  readonly pendingBytes: number;
  /** Whether the client has shown that it can receive this many bytes at once. */
  isFastFor(bytes: number): boolean;
  /** Called when the message that admits() refused may be offered again. */
  onDownloadAdmitted(): void;
  onDownloadStalled(): void;
}

/** A message that has a reservation or waits for one. While it uses the reserve, it keeps its place in the line. */
interface Download {
  /** Its position in the log, or the memory of a retained message. A volatile message has a symbol. */
  readonly key: string | ArrayBufferLike | symbol;
  readonly bytes: number;
  readonly waiting: Set<Downloader>;
  grantedMs: number;
  /** The copy that all receivers share, from the first one on. */
  payload: Buffer | undefined;
}

const newDownload = (key: Download['key'], bytes: number): Download => ({
  key,
  bytes,
  waiting: new Set(),
  grantedMs: 0,
  payload: undefined,
});

export type PayloadHolder = 'socket' | 'queue';

interface HeldPayload {
  readonly bytes: number;
  readonly sinceMs: number;
  readonly holders: Record<PayloadHolder, number>;
  lastSlice?: Buffer;
}

export class DownloadBudget {
  readonly #clock: Clock;
  readonly #bytesMax: number;
  readonly #reservations: ReservationQueue<Download>;
  readonly #reserve: DownloadReserve;
  readonly #downloads = new Map<Download['key'], Download>();
  readonly #awaited = new Map<Downloader, Download>();
  /** By memory, because each receiver may have its own view. Oldest first. */
  readonly #held = new Map<ArrayBufferLike, HeldPayload>();
  readonly #stored = new Map<ArrayBufferLike, Download>();
  readonly #progress = new Map<Downloader, TransferProgress>();
  readonly #dropped = new WeakSet<ArrayBufferLike>();
  /** Paused publishers, by the payload for which they wait. */
  readonly #publishers = new Map<ArrayBufferLike | 'dropped', BackpressureGate>();
  #timer: Timer | undefined;
  /** The size of all held payloads. */
  bytes = 0;
  /** The part of the limit that volatile payloads take. */
  volatileBytes = 0;

  constructor(clock: Clock, bytesMax: number, reserveBytes: number) {
    this.#reserve = new DownloadReserve(reserveBytes);
    this.#clock = clock;
    this.#bytesMax = bytesMax;
    const limits = { bytesMax: bytesMax * STORED_SHARE, largeBytesMax: bytesMax * STORED_SHARE };
    this.#reservations = new ReservationQueue(clock, limits, (download) => this.#onGranted(download));
  }

  /** The part of the limit that stored payloads take. */
  get storedBytes(): number {
    return this.#capped(this.#reservations.bytes);
  }

  get isCrowded(): boolean {
    return this.volatileBytes > 0 && this.volatileBytes + this.storedBytes > this.#bytesMax * PAUSE_SHARE;
  }

  /** Returns whether a volatile payload fits into a queue. The limit is exceeded by one payload at most. */
  accepts({ buffer }: Buffer): boolean {
    const fits = this.#fits(buffer);
    if (!fits) this.#dropped.add(buffer);
    return fits;
  }

  /** Like accepts(), for a message that is written in this event-loop iteration. */
  admitsVolatile(downloader: Downloader, message: OutgoingMessage): boolean {
    const { buffer, length } = message.payload;
    if (this.#fits(buffer)) return true;
    const download = this.#stored.get(buffer) ?? newDownload(Symbol(), length);
    if (!this.#useReserve(download, downloader)) return this.accepts(message.payload);
    this.#downloads.set(download.key, download);
    this.#claim(download, message);
    return true;
  }

  /**
   * Returns whether a stored or retained message may be written now, which must happen in this event-loop iteration.
   * Otherwise, onDownloadAdmitted() follows. A client waits for one message at a time.
   */
  admits(downloader: Downloader, message: OutgoingMessage, at: StoredAt | undefined): boolean {
    const key = at === undefined ? message.payload.buffer : `${at.shard} ${at.offset}`;
    const isWaiting = this.#awaited.has(downloader);
    const download = this.#downloads.get(key) ?? (isWaiting ? undefined : this.#request(key, message.payload.length));
    if (download === undefined) return false;
    if (this.#reservations.isGranted(download) || this.#useReserve(download, downloader)) {
      this.#claim(download, message);
      return true;
    }
    if (isWaiting) return false;
    download.waiting.add(downloader);
    this.#awaited.set(downloader, download);
    this.#scheduleCheck();
    return false;
  }

  hold({ buffer, length }: Buffer, holder: PayloadHolder): void {
    const held = this.#held.get(buffer) ?? {
      bytes: length,
      sinceMs: this.#clock.now(),
      holders: { socket: 0, queue: 0 },
    };
    held.holders[holder]++;
    if (this.#held.has(buffer)) return;
    this.#held.set(buffer, held);
    this.bytes += length;
    if (!this.#stored.has(buffer)) this.#countVolatile(this.#capped(length));
  }

  /** Sockets that advance together get the same object, which a listener process then receives only once. */
  slice(payload: Buffer, from: number, length: number): Buffer {
    const held = this.#held.get(payload.buffer);
    assert(held !== undefined, 'a sliced payload must have a holder');
    if (held.lastSlice?.byteOffset !== payload.byteOffset + from || held.lastSlice.length !== length)
      held.lastSlice = payload.subarray(from, from + length);
    return held.lastSlice;
  }

  /** Returns the bytes that have become free. */
  release({ buffer }: Buffer, holder: PayloadHolder): number {
    const held = this.#held.get(buffer);
    assert(held !== undefined, 'a released payload must have a holder');
    held.holders[holder]--;
    if (held.holders.socket > 0) return 0;
    const download = this.#stored.get(buffer);
    if (download !== undefined) this.#end(download);
    if (held.holders.queue > 0) return 0;
    this.#held.delete(buffer);
    this.bytes -= held.bytes;
    this.#countVolatile(-this.#capped(held.bytes));
    this.#publishers.get(buffer)?.releaseAll();
    this.#publishers.delete(buffer);
    if (!this.isCrowded) this.#resumePublishers();
    return held.bytes;
  }

  /** Must be called after a volatile message has been dispatched. */
  pauseIfCrowded(publisher: PausablePublisher, { buffer }: Buffer, kind: BackpressureKind): void {
    if (!this.isCrowded || this.#progress.size === 0) return;
    const key = this.#dropped.has(buffer) ? 'dropped' : buffer;
    if (key !== 'dropped' && !this.#held.has(buffer)) return; // it has left already
    const publishers = this.#publishers.get(key) ?? new BackpressureGate(kind, NO_LIMITS);
    this.#publishers.set(key, publishers);
    publishers.hold(publisher);
  }

  /** Follows the progress of a client until it has no pending bytes. */
  watch(downloader: Downloader): void {
    if (this.#progress.has(downloader)) return;
    this.#progress.set(downloader, new TransferProgress(downloader, this.#clock.now()));
    this.#scheduleCheck();
  }

  forget(downloader: Downloader): void {
    this.#progress.delete(downloader);
    const download = this.#awaited.get(downloader);
    this.#awaited.delete(downloader);
    if (download?.waiting.delete(downloader) && download.waiting.size === 0 && !this.#reserve.has(download))
      this.#end(download);
  }

  close(): void {
    this.#timer?.cancel();
  }

  #fits(buffer: ArrayBufferLike): boolean {
    if (this.volatileBytes + this.storedBytes < this.#bytesMax) return true;
    const download = this.#stored.get(buffer);
    return download === undefined ? this.#held.has(buffer) : !this.#reserve.has(download);
  }

  #useReserve(download: Download, downloader: Downloader): boolean {
    const [oldest] = this.#held.values();
    const isOpen = oldest !== undefined && this.#clock.now() - oldest.sinceMs >= SLOW_TRANSFER_MS;
    if (!isOpen && !this.#reserve.has(download)) return false;
    const isFast = downloader.isFastFor(download.bytes);
    // A client that is still busy with another large message would waste the trial.
    return (isFast || downloader.pendingBytes <= SMALL_BYTES_MAX) && this.#reserve.admit(download, { isFast });
  }

  #offerReserve(): void {
    for (const [downloader, download] of [...this.#awaited]) {
      if (!download.waiting.has(downloader) || !this.#useReserve(download, downloader)) continue;
      this.#wake(download, [downloader]);
    }
  }

  #resumePublishers(): void {
    for (const publishers of this.#publishers.values()) publishers.releaseAll();
    this.#publishers.clear();
  }

  #capped(bytes: number): number {
    return Math.min(bytes, Math.floor(this.#bytesMax * STORED_SHARE));
  }

  #countVolatile(bytes: number): void {
    this.volatileBytes += bytes;
    assert(this.volatileBytes >= 0, 'volatile bytes must not be negative');
    this.#reservations.unreservedBytes = Math.max(0, this.volatileBytes - this.#bytesMax * (1 - STORED_SHARE));
  }

  #request(key: Download['key'], bytes: number): Download {
    const download = newDownload(key, bytes);
    this.#downloads.set(key, download);
    this.#reservations.request(download, bytes);
    return download;
  }

  #onGranted(download: Download): void {
    this.#releaseReserve(download);
    this.#wake(download, [...download.waiting]);
  }

  #releaseReserve(download: Download): void {
    if (this.#reserve.release(download)) this.#clock.setImmediate(() => this.#offerReserve());
  }

  #wake(download: Download, waiting: readonly Downloader[]): void {
    download.grantedMs = this.#clock.now();
    for (const downloader of waiting) {
      download.waiting.delete(downloader);
      this.#awaited.delete(downloader);
    }
    for (const downloader of waiting) downloader.onDownloadAdmitted();
  }

  #claim(download: Download, message: OutgoingMessage): void {
    if (download.payload !== undefined) {
      message.sharePayload(download.payload); // each read from the log returns another copy
      return;
    }
    message.own();
    const { buffer } = message.payload;
    if (this.#stored.has(buffer)) {
      this.#end(download); // it has a reservation under another key
      return;
    }
    download.payload = message.payload;
    this.#stored.set(buffer, download);
    this.#countVolatile(-this.#capped(this.#held.get(buffer)?.bytes ?? 0));
    this.#clock.setImmediate(() => {
      const isUnused = this.#stored.get(buffer) === download && !this.#held.get(buffer)?.holders.socket;
      if (isUnused) this.#end(download); // a hook may have withheld it
    });
  }

  #end(download: Download): void {
    if (this.#downloads.get(download.key) !== download) return;
    if (download.payload !== undefined) {
      const { buffer } = download.payload;
      this.#stored.delete(buffer);
      this.#countVolatile(this.#capped(this.#held.get(buffer)?.bytes ?? 0));
      download.payload = undefined;
    }
    this.#releaseReserve(download);
    if (download.waiting.size > 0) return; // faster clients have passed these
    this.#downloads.delete(download.key);
    this.#reservations.release(download);
  }

  #scheduleCheck(): void {
    this.#timer ??= this.#clock.setTimer(CHECK_INTERVAL_MS, () => {
      this.#timer = undefined;
      const nowMs = this.#clock.now();
      for (const download of this.#downloads.values()) {
        const hasMemory = this.#reservations.isGranted(download) || this.#reserve.has(download);
        if (hasMemory && download.payload === undefined && nowMs - download.grantedMs > CLAIM_MS) this.#end(download);
      }
      this.#reservations.grantWaiting();
      this.#offerReserve();
      this.#checkProgress(nowMs);
      if (this.#progress.size + this.#downloads.size > 0) this.#scheduleCheck();
    });
  }

  #checkProgress(nowMs: number): void {
    const isNeeded = this.isCrowded || this.#awaited.size > 0;
    let isProgressing = false;
    for (const [downloader, progress] of this.#progress) {
      if (downloader.pendingBytes === 0) this.#progress.delete(downloader);
      else if (downloader.isPaused) progress.restart(nowMs);
      else if (progress.stalledMs(nowMs) <= STALL_MS) isProgressing = true;
      else if (isNeeded) {
        progress.restart(nowMs);
        downloader.onDownloadStalled();
      }
    }
    // Without progress, the paused publishers may be the clients that have to read or acknowledge.
    if (!isProgressing || !this.isCrowded) this.#resumePublishers();
  }
}
