import type { WatchBatch } from './meta-client-interface.js';

export interface ResumableWatch extends AsyncIterableIterator<WatchBatch> {
  /** The first revision that next() has not returned. Undefined until the start of the watch is known. */
  readonly resumeRevision: number | undefined;
  /** Never rejects: it only marks the watch as ended. */
  return(): Promise<IteratorResult<WatchBatch, undefined>>;
}

interface MovableWatchInit {
  readonly reopen: (fromRevision: number | undefined) => ResumableWatch;
  readonly signal: AbortSignal | undefined;
  readonly onClose: (watch: MovableWatch) => void;
}

/** A watch that can continue on another client, without a missed or repeated event. */
export class MovableWatch implements AsyncIterableIterator<WatchBatch> {
  readonly #init: MovableWatchInit;
  #source: ResumableWatch;

  constructor(source: ResumableWatch, init: MovableWatchInit) {
    this.#source = source;
    this.#init = init;
    init.signal?.addEventListener('abort', this.#close);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  move(): void {
    const previous = this.#source;
    this.#source = this.#init.reopen(previous.resumeRevision);
    void previous.return();
  }

  async next(): Promise<IteratorResult<WatchBatch, undefined>> {
    for (;;) {
      const source = this.#source;
      try {
        const result = await source.next();
        if (!result.done || source === this.#source) return result;
      } catch (error) {
        if (source !== this.#source) continue;
        this.#close();
        throw error;
      }
    }
  }

  return(): Promise<IteratorResult<WatchBatch, undefined>> {
    this.#close();
    return this.#source.return();
  }

  readonly #close = (): void => {
    this.#init.signal?.removeEventListener('abort', this.#close);
    this.#init.onClose(this);
  };
}
