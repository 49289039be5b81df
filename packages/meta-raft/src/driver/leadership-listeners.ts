import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { Leadership } from './raft-group-interface.js';

/** Notifies listeners of each leadership change once, in order. */
export class LeadershipListeners {
  readonly #logger: Logger;
  readonly #listeners = new Set<(leadership: Leadership) => void>();
  #current: Leadership = { role: 'follower', term: 0, leader: undefined };

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  get current(): Leadership {
    return this.#current;
  }

  listen(listener: (leadership: Leadership) => void): () => void {
    this.#listeners.add(listener);
    this.#notify(listener);
    return () => this.#listeners.delete(listener);
  }

  update(leadership: Leadership): void {
    if (same(this.#current, leadership)) return;
    this.#current = leadership;
    for (const listener of [...this.#listeners]) this.#notify(listener);
  }

  /** Calls one listener. A thrown error is logged and does not affect other listeners. */
  #notify(listener: (leadership: Leadership) => void): void {
    try {
      listener(this.#current);
    } catch (error) {
      this.#logger.error({ error: errorMessage(error) }, 'a leadership listener threw');
    }
  }
}

function same(a: Leadership, b: Leadership): boolean {
  if (a.term !== b.term || a.role !== b.role) return false;
  return a.role === 'leader' || b.role === 'leader' || a.leader === b.leader;
}
