// Schedules all password hashing of a process. Hashes are derived on the thread pool of Node, which also syncs the
// journal: if logins took all of its threads, no message would be acknowledged.
//
// Each entry point has a bounded queue, and the queues take turns: a flood fills its own queue and no other.

import { assert } from '@robustmq/stdx/assert';
import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import { MqttError } from '../protocol/errors.js';

/** Half of the pool that Node has by default. */
export const HASHES_AT_ONCE = 2;

type Jobs = BoundedQueue<() => Promise<void>>;

/** The queues that have jobs, in the order of their turns. Module state, because a process has one thread pool. */
const turns = new Set<Jobs>();
let running = 0;

export class HashQueue {
  readonly #jobs: Jobs;

  constructor(queuedMax: number) {
    this.#jobs = new BoundedQueue(queuedMax);
  }

  get isFull(): boolean {
    return this.#jobs.isFull;
  }

  /**
   * Runs `work` in its turn. It derives one hash at a time, and must not wait for another job of any queue. Errors:
   * QUOTA_EXCEEDED when the queue is full.
   */
  run<Result>(work: () => Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      if (!this.#jobs.push(() => Promise.resolve().then(work).then(resolve, reject)))
        throw new MqttError('QUOTA_EXCEEDED', `${this.#jobs.capacity} passwords are queued for hashing: try again`);
      turns.add(this.#jobs);
      startNext();
    });
  }
}

/** Passwords that are being set. A program may import a whole fleet in one go. */
export const newPasswords = new HashQueue(1_000_000);

function startNext(): void {
  const [jobs] = turns;
  if (jobs === undefined || running === HASHES_AT_ONCE) return;
  const job = jobs.shift();
  assert(job !== undefined, 'a queue has a turn only while it has a job');
  turns.delete(jobs);
  if (jobs.length > 0) turns.add(jobs);
  running++;
  void job().then(() => {
    running--;
    startNext();
  });
}
