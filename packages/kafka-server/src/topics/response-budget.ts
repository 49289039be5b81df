// Limits the memory of the Fetch responses that have not left the process.

import type { KafkaStats } from '../api/metrics.js';

export class ResponseBudget {
  readonly #stats: Pick<KafkaStats, 'bufferedBytes'>;
  readonly #bytesMax: number;
  /** Each connection has at most one entry. */
  readonly #waiting = new Set<() => void>();

  constructor(stats: Pick<KafkaStats, 'bufferedBytes'>, bytesMax: number) {
    this.#stats = stats;
    this.#bytesMax = bytesMax;
  }

  get isExhausted(): boolean {
    return this.#stats.bufferedBytes >= this.#bytesMax;
  }

  take(bytes: number): void {
    this.#stats.bufferedBytes += bytes;
  }

  release(bytes: number): void {
    this.#stats.bufferedBytes -= bytes;
    if (!this.isExhausted) for (const wake of [...this.#waiting]) wake();
  }

  /** Resolves when the budget is not exhausted, or the signal aborts. */
  async waitForRoom(signal: AbortSignal): Promise<void> {
    if (!this.isExhausted || signal.aborted) return;
    await new Promise<void>((resolve) => {
      const wake = (): void => {
        this.#waiting.delete(wake);
        signal.removeEventListener('abort', wake);
        resolve();
      };
      this.#waiting.add(wake);
      signal.addEventListener('abort', wake);
    });
  }
}
