// Commits a consumer's position in the background. One commit is in flight at a time, so that commits keep their
// order, and a fast consumer does not wait for a disk sync after each record.

export class OffsetCommitter {
  readonly #commit: (offset: number) => Promise<void>;
  readonly #failure = new AbortController();
  #pending: number | undefined;
  #running: Promise<void> | undefined;

  constructor(commit: (offset: number) => Promise<void>) {
    this.#commit = commit;
  }

  /** Aborts when a commit has failed. */
  get failed(): AbortSignal {
    return this.#failure.signal;
  }

  advance(offset: number): void {
    if (this.failed.aborted) return;
    this.#pending = offset;
    this.#running ??= this.#run();
  }

  /** Resolves when the latest position is committed. Rejects with the error of a failed commit. */
  async flush(): Promise<void> {
    await this.#running;
    this.failed.throwIfAborted();
  }

  async #run(): Promise<void> {
    while (this.#pending !== undefined && !this.failed.aborted) {
      const offset = this.#pending;
      this.#pending = undefined;
      await this.#commit(offset).catch((error: unknown) => this.#failure.abort(error));
    }
    this.#running = undefined;
  }
}
