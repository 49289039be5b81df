// Logs and counts the throttling of a broker's listeners. Each process that shares a port throttles by itself, so a
// listener counts as throttled while any of them does.

import { assert } from '@robustmq/stdx/assert';
import type { Logger } from '@robustmq/stdx/logger';
import type { OnThrottle } from './accept-throttle.js';
import { NODE_MAJOR_MAX } from './internal-binding.js';

const BEGAN =
  'throttling of new connections has begun: clients connect faster than this node admits them. TCP connects to this ' +
  'listener may be slow or be reset, so let load balancers check /health/ready';
const ENDED = 'throttling of new connections has ended';
const UNSUPPORTED =
  'clients connect faster than this node admits them, and this Node.js process cannot throttle new connections. ' +
  `Throttling needs Linux and Node.js ${NODE_MAJOR_MAX} or earlier, without node:cluster, --pending-deprecation or --permission`;

export class ThrottleReporter {
  readonly #logger: Logger;
  readonly #throttledSockets = new Map<string, number>();
  #hasLoggedUnsupported = false;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** The number of listening sockets that are throttled now, by the name of their listener. */
  get throttledSockets(): ReadonlyMap<string, number> {
    return this.#throttledSockets;
  }

  forListener(listener: string): OnThrottle {
    this.#count(listener, 0);
    return (event) => {
      switch (event) {
        case 'began':
          if (this.#count(listener, 1) === 1) this.#logger.warn({ listener }, BEGAN);
          return;
        case 'ended':
          if (this.#count(listener, -1) === 0) this.#logger.info({ listener }, ENDED);
          return;
        case 'unsupported':
          if (!this.#hasLoggedUnsupported) this.#logger.warn({ listener }, UNSUPPORTED);
          this.#hasLoggedUnsupported = true;
      }
    };
  }

  #count(listener: string, change: number): number {
    const sockets = (this.#throttledSockets.get(listener) ?? 0) + change;
    assert(sockets >= 0, 'a throttling must begin before it ends');
    this.#throttledSockets.set(listener, sockets);
    return sockets;
  }
}
