// Schedules all password hashing in the process. Hashes are computed on the Node.js thread pool, which also runs the
// journal's fsyncs. If authentication occupied every thread, no message could be acknowledged.
//
// Each entry point has its own bounded queue, and the queues are served round-robin, so a flood fills only one queue.

import { assert } from '@robustmq/stdx/assert';
import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import { MqttError } from '../protocol/errors.js';

/** Half of the default Node.js thread pool. */
export const HASH_CONCURRENCY = 2;

type Jobs = BoundedQueue<() => Promise<void>>;

/** The non-empty queues in round-robin order. This is module state because a process has one thread pool. */
const rotation = new Set<Jobs>();
let running = 0;

export class PasswordHashQueue {
  readonly #jobs: Jobs;

  constructor(queuedMax: number) {
    this.#jobs = new BoundedQueue(queuedMax);
  }

  get length(): number {
    return this.#jobs.length;
  }

  get isFull(): boolean {
    return this.#jobs.isFull;
  }

  /**
   * Queues `work`, which must compute one hash at a time and must not wait for another job in any queue. Errors:
   * QUOTA_EXCEEDED when the queue is full.
   */
  run<Result>(work: () => Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      if (!this.#jobs.push(() => Promise.resolve().then(work).then(resolve, reject)))
        throw new MqttError('QUOTA_EXCEEDED', `${this.#jobs.capacity} passwords are queued for hashing: try again`);
      rotation.add(this.#jobs);
      startNext();
    });
  }
}

/** Queue for hashing new passwords. It is large because an application may import a whole fleet at once. */
export const newPasswords = new PasswordHashQueue(1_000_000);

function startNext(): void {
  const [jobs] = rotation;
  if (jobs === undefined || running === HASH_CONCURRENCY) return;
  const job = jobs.shift();
  assert(job !== undefined, 'a scheduled queue must have a job');
  rotation.delete(jobs);
  if (jobs.length > 0) rotation.add(jobs);
  running++;
  // A job never rejects: it passes its failure to the caller of run().
  void job().then(() => {
    running--;
    startNext();
  });
}
