// Limits the SUBSCRIBE and UNSUBSCRIBE requests that are in progress, by connection and on the whole node. The memory
// alarm cannot do that: a fleet sends them all before the next garbage collection.

import { assert } from '@robustmq/stdx/assert';
import type { LimitViolationReporter } from '../../limits/limit-violation-reporter.js';
import type { Session } from '../../sessions/state/session.js';

/**
 * The requests of one connection. Those of a clean session write no metadata, but can wait for a silent peer for longer
 * than a keep alive, and its PINGREQ must be read meanwhile.
 */
const CONNECTION_REQUESTS_MAX = { durable: 64, transient: 1024 } as const;
/**
 * The filters of all requests, which keep the metadata busy for many transactions. With more, a large fleet would have
 * second requests, each of which waits twice for the writes of all others.
 */
export const NODE_FILTERS_MAX = 2048;

export class PendingRequests {
  readonly #limitReporter: Pick<LimitViolationReporter, 'report'>;
  #filters = 0;

  constructor(limitReporter: Pick<LimitViolationReporter, 'report'>) {
    this.#limitReporter = limitReporter;
  }

  /** A request counts until remove(), even if its connection has ended. */
  add(filters: number, { clientId }: Session): void {
    this.#filters += filters;
    if (this.#filters > NODE_FILTERS_MAX)
      this.#limitReporter.report('node_requests', () => ({ clientId, bound: NODE_FILTERS_MAX }));
  }

  remove(filters: number): void {
    this.#filters -= filters;
    assert(this.#filters >= 0, 'a request must end only once');
  }

  /** The requests that a connection may have now. It may always have one, so that it waits for no other client. */
  limitFor({ lifetime }: Session): number {
    return this.#filters > NODE_FILTERS_MAX ? 1 : CONNECTION_REQUESTS_MAX[lifetime];
  }
}
