// Tells a slow link from a dead one. A response cannot overtake a large message in either direction. A download shows
// its progress, but an upload disappears into socket buffers, so it is allowed the time of the minimum transfer rate.
// That requires an earlier timeout, or messages at QoS 0, which would not be resent.

import type { Clock } from '@robustmq/stdx/clock';
import { extraTransferMs, type TransferAllowance } from '@robustmq/stdx/internal/transfer-time';
import type { PublishPacket } from '../../protocol/packets.js';

/** Fewer received bytes may be only pings. */
const DOWNLOAD_BYTES_MIN = 1024;
/** Reached only if the broker ignores PINGREQ. Further uploads get no extra time. */
const UPLOADS_MAX = 4096;

interface Upload {
  /** 0 at QoS 0. */
  readonly packetId: number;
  readonly bytes: number;
  /** Unlike `bytes`, it is the same for every broker and protocol version. */
  readonly payloadBytes: number;
  readonly writtenMs: number;
  /** The number of PINGREQs that precede it. */
  readonly pings: number;
}

export class LinkProgress {
  /** Whether a timeout has ended an upload that had no extra time. */
  hasCutUploadShort = false;
  readonly #clock: Clock;
  readonly #allowance: TransferAllowance;
  readonly #bytesRead: () => number;
  /** The large messages that the broker is not known to have read, oldest first. */
  readonly #uploads: Upload[] = [];
  /** The time from which the oldest upload has had the link to itself. */
  #uploadSinceMs = 0;
  #pings = 0;
  #answeredPings = 0;
  #confirmations = 0;
  /** An upload that takes no longer than this needs no extra time for any deadline. */
  #shortestTimeoutMs = Number.POSITIVE_INFINITY;

  constructor(clock: Clock, allowance: TransferAllowance, bytesRead: () => number) {
    this.#allowance = allowance;
    this.#clock = clock;
    this.#bytesRead = bytesRead;
  }

  /** The size of the oldest upload. */
  get uploadBytes(): number | undefined {
    return this.#uploads[0]?.bytes;
  }

  /** Returns whether the message is tracked as an upload. */
  onPublish({ packetId, payload }: PublishPacket, bytes: number): boolean {
    if (extraTransferMs(bytes) === 0 || this.#uploads.length >= UPLOADS_MAX) return false;
    const upload = { packetId, bytes, payloadBytes: payload.length, writtenMs: this.#clock.now(), pings: this.#pings };
    if (this.#uploads.push(upload) === 1) this.#uploadSinceMs = upload.writtenMs;
    return true;
  }

  onPuback(packetId: number): void {
    this.#confirmations++;
    if (this.#uploads.length > 0) this.#confirm(this.#uploads.findIndex((one) => one.packetId === packetId) + 1);
  }

  onPingreq(): void {
    this.#pings++;
  }

  onPingresp(): void {
    this.#answeredPings++;
    this.#confirm(this.#uploads.findLastIndex(({ pings }) => pings < this.#answeredPings) + 1);
  }

  #confirm(uploads: number): void {
    const nowMs = this.#clock.now();
    // The time counts from the write, because confirmations can arrive in a burst.
    for (const { payloadBytes, writtenMs } of this.#uploads.splice(0, uploads))
      if (nowMs - writtenMs < this.#shortestTimeoutMs) this.#allowance.onTimelyArrival(payloadBytes);
    this.#confirmations += uploads;
    this.#uploadSinceMs = nowMs;
  }

  /**
   * Call it when a timeout starts, and call the result when it expires. That returns whether to keep waiting, because
   * the link has made progress or may still do so. An upload is awaited for `uploadMs` plus its extra time.
   */
  observe(timeoutMs: number, uploadMs: number = timeoutMs): () => boolean {
    const bytesRead = this.#bytesRead();
    const confirmations = this.#confirmations;
    this.#shortestTimeoutMs = Math.min(this.#shortestTimeoutMs, timeoutMs);
    return () => {
      if (this.#confirmations > confirmations || this.#bytesRead() - bytesRead >= DOWNLOAD_BYTES_MIN) return true;
      const [oldest] = this.#uploads;
      if (oldest === undefined) return false;
      const { isGranted, carriesQos0 } = this.#allowance;
      if (isGranted || carriesQos0 || this.#uploads.some(({ packetId }) => packetId === 0))
        return this.#clock.now() < this.#uploadSinceMs + uploadMs + extraTransferMs(oldest.bytes);
      this.#allowance.onTimeout(oldest.payloadBytes);
      this.hasCutUploadShort = true;
      return false;
    };
  }
}
