const ignore = (): void => {};

/** Runs asynchronous tasks one at a time, in order. A task that fails does not affect later tasks. */
export class SerialQueue {
  #tail: Promise<void> = Promise.resolve();

  /** Returns the task's result. The task never starts synchronously. */
  async run<Result>(task: () => Result | Promise<Result>): Promise<Result> {
    const result = this.#tail.then(task);
    this.#tail = result.then(ignore, ignore);
    // The caller gets a separate promise, so that a failure that it ignores is still an unhandled rejection.
    return await result;
  }

  /** Resolves when the tasks queued so far have succeeded or failed. */
  settled(): Promise<void> {
    return this.#tail;
  }
}
