import type { Clock } from '@robustmq/stdx/clock';

/** A fast client receives and acknowledges a message within this time. */
const FAST_MS = 2000;

/** Measures a client's speed by its acks of large messages. Writes prove nothing, because kernels buffer megabytes. */
export class DownloadSpeed {
  readonly #clock: Clock;
  #sample: { readonly packetId: number; readonly bytes: number; readonly sentMs: number } | undefined;
  #bytesPerMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  sent(packetId: number, bytes: number): void {
    this.#sample ??= { packetId, bytes, sentMs: this.#clock.now() };
  }

  acknowledged(packetId: number): void {
    if (this.#sample?.packetId !== packetId) return;
    this.#bytesPerMs = this.#sample.bytes / Math.max(1, this.#clock.now() - this.#sample.sentMs);
    this.#sample = undefined;
  }

  isFastFor(bytes: number): boolean {
    const isOverdue = this.#sample !== undefined && this.#clock.now() - this.#sample.sentMs > FAST_MS;
    return !isOverdue && bytes <= this.#bytesPerMs * FAST_MS;
  }
}
