const ignore = (): void => {};

/** Runs asynchronous tasks one at a time, in order. A task that fails does not affect later tasks. */
export class SerialQueue {
  #tail: Promise<void> = Promise.resolve();

  /** Returns the task's result, whose handlers run before the next task. The task never starts synchronously. */
  run<Result>(task: () => Result | Promise<Result>): Promise<Result> {
    const running = this.#tail.then(task);
    // A separate promise, so that a failure that the caller ignores is still an unhandled rejection.
    const result = running.then();
    this.#tail = running.then(ignore, ignore);
    return result;
  }

  /** Resolves when the tasks queued so far have succeeded or failed. */
  settled(): Promise<void> {
    return this.#tail;
  }
}
