// Moves watches away from a member that has fallen behind. Its streams stay open and silent, just as if nothing changed.
// But it cannot complete a linearizable read, and that test also works with etcd.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import { MetaError } from '../errors.js';
import type { KeyBytes } from '../state/key-range.js';
import type { Endpoint, EndpointConnections } from './endpoint-connections.js';
import { progressProbe } from './etcd-request-codec.js';
import type { GrpcWatch } from './grpc-watch.js';
import { fromRpcFailure } from './rpc-status.js';

const CHECK_INTERVAL_MS = 5_000;

interface WatchMonitorDeps {
  readonly endpoints: EndpointConnections;
  readonly attemptTimeoutMs: number;
  readonly clock: Clock;
}

/** The open watches of one client. */
export class WatchMonitor {
  readonly #deps: WatchMonitorDeps;
  readonly #watches = new Set<GrpcWatch>();
  #timer: Timer | undefined;

  constructor(deps: WatchMonitorDeps) {
    this.#deps = deps;
  }

  add(watch: GrpcWatch): void {
    this.#watches.add(watch);
    this.#schedule();
  }

  delete(watch: GrpcWatch): void {
    this.#watches.delete(watch);
  }

  close(error: MetaError): void {
    this.#timer?.cancel();
    for (const watch of [...this.#watches]) watch.fail(error);
  }

  #schedule(): void {
    this.#timer ??= this.#deps.clock.setTimer(CHECK_INTERVAL_MS, () => this.#checkAll(), 'coarse');
  }

  #checkAll(): void {
    this.#timer = undefined;
    if (this.#watches.size === 0) return;
    this.#schedule();
    const { endpoints } = this.#deps;
    // A stream outlives its channel, which is closed when its member leaves the list.
    for (const watch of this.#watches)
      if (watch.endpoint && !endpoints.includes(watch.endpoint))
        watch.reconnect(new MetaError('UNAVAILABLE', `${watch.endpoint.address} is no longer a member.`));
    if (endpoints.size === 1) return; // there is nowhere to move
    // The user may lack the permission for any key but a watched one.
    const keys = new Map(Array.from(this.#watches, ({ endpoint, range }) => [endpoint, range.key]));
    for (const [endpoint, key] of keys) if (endpoint) this.#check(endpoint, key);
  }

  #check(endpoint: Endpoint, key: KeyBytes): void {
    const { endpoints, clock, attemptTimeoutMs } = this.#deps;
    const deadline = clock.wallTime() + attemptTimeoutMs;
    const token = endpoints.login?.token;
    endpoint.kv.range(progressProbe(key), endpoints.metadata(), { deadline }, (failure) => {
      if (!failure) return;
      const cause = fromRpcFailure(failure, endpoint.address, endpoints.backend);
      const error = endpoints.login?.expired(cause, token) ?? endpoints.retryableElsewhere(cause);
      if (error.next === 'never') return;
      for (const watch of this.#watches) if (watch.endpoint === endpoint) watch.reconnect(error);
    });
  }
}
