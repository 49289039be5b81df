// The memory of the payloads above SMALL_BYTES_MAX that are on their way to clients. Each counts once, however many
// sockets and queues hold it.
//
//   - A stored payload can be read again, so its download starts only with a reservation. Its publisher is never paused.
//   - A volatile payload exists only in memory. Near the limit, the next upload of its publisher waits for as long as
//     some download makes progress. At the limit, new volatile payloads are dropped.
//   - Only sockets keep a reservation. A queue may never move, so a payload that only queues hold counts as volatile.
//   - A download is ended only if it has stalled, and others need its memory.

import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { Backlog, type BacklogKind, NO_LIMITS, type PausablePublisher } from '../limits/backlog.js';
import { ReservationQueue } from '../limits/reservation-queue.js';
import { type Transfer, TransferProgress } from '../limits/transfer-progress.js';
import type { StoredAt } from '../log/message-position.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';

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
  /** Called when the message that admits() refused may be offered again. */
  onDownloadAdmitted(): void;
  onDownloadStalled(): void;
}

/** A stored message that has a reservation or waits for one. */
interface Download {
  /** Its position in the log, or the memory of a retained message. */
  readonly key: string | ArrayBufferLike;
  readonly waiting: Set<Downloader>;
  grantedMs: number;
  /** The copy that all receivers share, from the first one on. */
  payload: Buffer | undefined;
}

export type PayloadHolder = 'socket' | 'queue';

interface HeldPayload {
  readonly bytes: number;
  readonly holders: Record<PayloadHolder, number>;
  lastSlice?: Buffer;
}

export class DownloadBudget {
  readonly #clock: Clock;
  readonly #bytesMax: number;
  readonly #reservations: ReservationQueue<Download>;
  readonly #downloads = new Map<Download['key'], Download>();
  readonly #awaited = new Map<Downloader, Download>();
  /** By memory, because each receiver may have its own view. */
  readonly #held = new Map<ArrayBufferLike, HeldPayload>();
  readonly #stored = new Map<ArrayBufferLike, Download>();
  readonly #progress = new Map<Downloader, TransferProgress>();
  #publishers: Backlog | undefined;
  #timer: Timer | undefined;
  /** The size of all held payloads. */
  bytes = 0;
  /** The part of the limit that volatile payloads take. */
  volatileBytes = 0;

  constructor(clock: Clock, bytesMax: number) {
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

  /** Returns whether a volatile payload fits. The limit is exceeded by one payload at most. */
  accepts({ buffer }: Buffer): boolean {
    return this.volatileBytes + this.storedBytes < this.#bytesMax || this.#held.has(buffer) || this.#stored.has(buffer);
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
    if (this.#reservations.isGranted(download)) {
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
    const held = this.#held.get(buffer) ?? { bytes: length, holders: { socket: 0, queue: 0 } };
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
    if (!this.isCrowded) this.#publishers?.releaseAll();
    return held.bytes;
  }

  /** Must be called after a volatile message has been dispatched. */
  pauseIfCrowded(publisher: PausablePublisher, { buffer }: Buffer, kind: BacklogKind): void {
    if (!this.isCrowded || this.#progress.size === 0) return;
    if (!this.#held.has(buffer) && this.volatileBytes + this.storedBytes < this.#bytesMax) return; // it has left already
    this.#publishers ??= new Backlog(kind, NO_LIMITS);
    this.#publishers.hold(publisher);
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
    if (download?.waiting.delete(downloader) && download.waiting.size === 0) this.#end(download);
  }

  close(): void {
    this.#timer?.cancel();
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
    const download: Download = { key, waiting: new Set(), grantedMs: 0, payload: undefined };
    this.#downloads.set(key, download);
    this.#reservations.request(download, bytes);
    return download;
  }

  #onGranted(download: Download): void {
    download.grantedMs = this.#clock.now();
    const waiting = [...download.waiting];
    download.waiting.clear();
    for (const downloader of waiting) this.#awaited.delete(downloader);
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
      if (!this.#held.get(buffer)?.holders.socket) this.#end(download); // a hook may have withheld it
    });
  }

  #end(download: Download): void {
    if (this.#downloads.get(download.key) !== download) return;
    this.#downloads.delete(download.key);
    if (download.payload !== undefined) {
      const { buffer } = download.payload;
      this.#stored.delete(buffer);
      this.#countVolatile(this.#capped(this.#held.get(buffer)?.bytes ?? 0));
    }
    this.#reservations.release(download);
  }

  #scheduleCheck(): void {
    this.#timer ??= this.#clock.setTimer(CHECK_INTERVAL_MS, () => {
      this.#timer = undefined;
      const nowMs = this.#clock.now();
      for (const download of this.#reservations.owners)
        if (download.payload === undefined && nowMs - download.grantedMs > CLAIM_MS) this.#end(download);
      this.#reservations.grantWaiting();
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
    if (!isProgressing || !this.isCrowded) this.#publishers?.releaseAll();
  }
}
