// Holds publications while the brokers switch to new message shards (cluster/shard-count-plan.ts, stream-plan.ts).

import { StorageError } from '@robustmq/storage-adapter';

/** Continues a held publication, or fails it with the error. */
type Resume = (error?: StorageError) => void;

export class AppendGate {
  isPaused = false;
  /** In order of arrival. The storage backlog bounds their number. */
  #held: Resume[] = [];
  #error: StorageError | undefined;

  pause(): void {
    this.isPaused = true;
  }

  /** Requires `isPaused`. */
  hold(resume: Resume): void {
    if (this.#error === undefined) this.#held.push(resume);
    else resume(this.#error);
  }

  open(): void {
    for (const resume of this.#held) resume(); // includes those that a subscriber publishes meanwhile
    this.#held = [];
    this.isPaused = false;
  }

  /** A paused gate fails all publications from now on, because the broker does not learn which shards are current. */
  close(): void {
    this.#error = new StorageError('UNAVAILABLE', 'the broker stopped while the message shards were changing');
    for (const resume of this.#held.splice(0)) resume(this.#error);
  }
}
