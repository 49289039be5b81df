// Bounds the tasks in progress, for work that becomes due for a whole fleet at once.

import type { Clock } from '@robustmq/stdx/clock';

/** A CONNECT waits behind the record writes of this many tasks, which fill a few metadata transactions. */
const TASKS_MAX = 256;

/** Must not reject. It keeps its slot until it settles. */
type Task = () => Promise<void>;

/** Starts tasks in order. A key has at most one waiting task, which bounds their number. */
export class BoundedTasks<Key> {
  readonly #clock: Pick<Clock, 'setImmediate'>;
  readonly #waiting = new Map<Key, Task>();
  /** Never runs to its end. A new iterator would have to skip every deleted entry again. */
  readonly #oldest = this.#waiting.entries();
  #inProgress = 0;

  constructor(clock: Pick<Clock, 'setImmediate'>) {
    this.#clock = clock;
  }

  /** Whether another task would have to wait. */
  get isFull(): boolean {
    return this.#inProgress === TASKS_MAX;
  }

  run(key: Key, task: Task): void {
    if (this.isFull) {
      this.#waiting.set(key, task);
      return;
    }
    this.#inProgress++;
    // The next one starts in a later event-loop iteration, because a task may need no I/O.
    void task().finally(() => this.#clock.setImmediate(() => this.#onEnded()));
  }

  /** Removes and returns the key's task, unless it has started. */
  withdraw(key: Key): Task | undefined {
    const task = this.#waiting.get(key);
    this.#waiting.delete(key);
    return task;
  }

  /** Removes the tasks that have not started. */
  clear(): void {
    this.#waiting.clear();
  }

  #onEnded(): void {
    this.#inProgress--;
    const next = this.#waiting.size > 0 ? this.#oldest.next().value : undefined;
    if (next === undefined) return;
    this.#waiting.delete(next[0]);
    this.run(...next);
  }
}
