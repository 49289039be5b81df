// Coalesces concurrent reads of one message shard, and limits their concurrency.
//
// A reconnecting fleet requests thousands of offsets at once. One read per request would occupy the I/O threads for
// minutes and delay every CONNECT that needs a write. So requests for the same page share one read, and pages are read
// in the order of their first request.

import { assert } from '@robustmq/stdx/assert';
import type { MessagePage, MessageRange } from './message-page.js';

/** Number of offsets per page. */
const PAGE_RECORDS = 256;
/** Maximum concurrent reads. Node has four I/O threads by default, and one slow read must not block the others. */
const READS_MAX = 3;

interface Request {
  readonly range: MessageRange;
  readonly resolve: (page: MessagePage) => void;
  readonly reject: (error: unknown) => void;
}

export class ReadCoalescer {
  readonly #readPage: (range: MessageRange) => Promise<MessagePage>;
  /** Pending requests by page, in order of each page's first request. A reader has at most one request. */
  readonly #waiting = new Map<number, Request[]>();
  #inFlight = 0;

  constructor(readPage: (range: MessageRange) => Promise<MessagePage>) {
    this.#readPage = readPage;
  }

  read(range: MessageRange): Promise<MessagePage> {
    return new Promise((resolve, reject) => {
      this.#enqueue({ range, resolve, reject });
      this.#readNext();
    });
  }

  #enqueue(request: Request): void {
    const page = Math.floor(request.range.from / PAGE_RECORDS);
    const coalesced = this.#waiting.get(page);
    if (coalesced === undefined) this.#waiting.set(page, [request]);
    else coalesced.push(request);
  }

  #readNext(): void {
    while (this.#inFlight < READS_MAX) {
      const [next] = this.#waiting;
      if (next === undefined) return;
      const [page, requests] = next;
      this.#waiting.delete(page);
      this.#inFlight++;
      void this.#serve(page, requests).finally(() => {
        this.#inFlight--;
        assert(this.#inFlight >= 0, 'the in-flight count must not be negative');
        this.#readNext();
      });
    }
  }

  /** Never rejects. Errors are passed to the requests. */
  async #serve(page: number, requests: readonly Request[]): Promise<void> {
    const [first, ...coalesced] = requests.toSorted((a, b) => a.range.from - b.range.from);
    assert(first !== undefined, 'a page read requires a request');
    const { from } = first.range;
    const maxRecords = coalesced.length === 0 ? first.range.maxRecords : (page + 1) * PAGE_RECORDS - from;
    assert(maxRecords > 0, 'a page must have at least one record');
    try {
      const found = await this.#readPage({ ...first.range, maxRecords });
      first.resolve(found);
      for (const request of coalesced) {
        if (request.range.from < found.next) request.resolve(found);
        else this.#enqueue(request); // beyond the size limit of this read
      }
    } catch (error) {
      first.reject(error);
      for (const request of coalesced) this.#enqueue(request); // the error may affect only earlier offsets
    }
  }
}
