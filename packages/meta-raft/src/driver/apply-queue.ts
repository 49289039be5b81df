import { SerialQueue } from '@robustmq/stdx/serial-queue';

/**
 * Serializes the jobs of one group's state machine: applying entries, installing snapshots and flushing. The first
 * failure stops the queue.
 */
export class ApplyQueue {
  readonly #onFailure: (error: unknown) => void;
  readonly #jobs = new SerialQueue();
  #hasEnded = false;

  constructor(onFailure: (error: unknown) => void) {
    this.#onFailure = onFailure;
  }

  /** Adds a job. The job is dropped if the queue has stopped. */
  add(job: () => Promise<void>): void {
    void this.#jobs.run(async () => {
      if (this.#hasEnded) return;
      try {
        await job();
      } catch (error) {
        this.#hasEnded = true;
        this.#onFailure(error);
      }
    });
  }

  /** Resolves when all jobs added so far have finished or been dropped. Never rejects. */
  drained(): Promise<void> {
    return this.#jobs.settled();
  }

  end(): void {
    this.#hasEnded = true;
  }
}
