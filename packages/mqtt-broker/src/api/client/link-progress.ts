// Tells a slow link from a dead one. A response cannot overtake a large message in either direction. A download shows
// its progress, but an upload disappears into socket buffers, so it is allowed the time of the minimum transfer rate.

import type { Clock } from '@robustmq/stdx/clock';
import { extraTransferMs } from '@robustmq/stdx/internal/transfer-time';

/** Fewer received bytes may be only pings. */
const DOWNLOAD_BYTES_MIN = 1024;
/** Reached only if the broker ignores PINGREQ. Further uploads get no extra time. */
const UPLOADS_MAX = 4096;

interface Upload {
  /** 0 at QoS 0. */
  readonly packetId: number;
  readonly bytes: number;
  /** The number of PINGREQs that precede it. */
  readonly pings: number;
}

export class LinkProgress {
  readonly #clock: Clock;
  readonly #bytesRead: () => number;
  /** The large messages that the broker is not known to have read, oldest first. */
  readonly #uploads: Upload[] = [];
  /** The time from which the oldest upload has had the link to itself. */
  #uploadSinceMs = 0;
  #pings = 0;
  #answeredPings = 0;
  #confirmations = 0;

  constructor(clock: Clock, bytesRead: () => number) {
    this.#clock = clock;
    this.#bytesRead = bytesRead;
  }

  /** The size of the oldest upload. */
  get uploadBytes(): number | undefined {
    return this.#uploads[0]?.bytes;
  }

  /** Returns whether the message is tracked as an upload. */
  onPublish(packetId: number, bytes: number): boolean {
    if (extraTransferMs(bytes) === 0 || this.#uploads.length >= UPLOADS_MAX) return false;
    if (this.#uploads.push({ packetId, bytes, pings: this.#pings }) === 1) this.#uploadSinceMs = this.#clock.now();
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
    this.#confirmations += this.#uploads.splice(0, uploads).length;
    this.#uploadSinceMs = this.#clock.now();
  }

  /** Call it when a timeout starts. The result tells whether the link has made progress since, or may still do so. */
  observe(timeoutMs: number): () => boolean {
    const bytesRead = this.#bytesRead();
    const confirmations = this.#confirmations;
    return () => {
      if (this.#confirmations > confirmations || this.#bytesRead() - bytesRead >= DOWNLOAD_BYTES_MIN) return true;
      const bytes = this.uploadBytes;
      return bytes !== undefined && this.#clock.now() < this.#uploadSinceMs + timeoutMs + extraTransferMs(bytes);
    };
  }
}
