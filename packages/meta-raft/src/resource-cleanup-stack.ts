import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';

/** Closes resources in the reverse order of opening. A failure to close one resource does not affect the rest. */
export class ResourceCleanupStack {
  readonly #logger: Logger;
  readonly #closers: { readonly what: string; readonly close: () => Promise<void> | void }[] = [];

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  push(what: string, close: () => Promise<void> | void): void {
    this.#closers.push({ what, close });
  }

  /** Closes all resources. Idempotent; never rejects. */
  async close(): Promise<void> {
    for (let next = this.#closers.pop(); next; next = this.#closers.pop()) {
      try {
        await next.close();
      } catch (error) {
        this.#logger.warn({ what: next.what, error: errorMessage(error) }, 'could not be closed');
      }
    }
  }
}
