// Moves the clients of a broker to its peers: all of them in a drain, or some in a rebalance.

import type { PendingCalls } from '@robustmq/stdx/pending-calls';
import { checkDrainOptions } from '../api/in-process/broker-arguments.js';
import type { Connection } from '../connection/connection.js';
import {
  type DrainOptions,
  drainBroker,
  type PeerAvailability,
  type RebalanceOptions,
  rebalanceClients,
} from '../connection/drain.js';
import type { BrokerClusterStatus } from '../engine/contract/engine-contract.js';
import { check } from '../protocol/errors.js';
import type { ClientConnections } from './client-connections.js';
import type { ClientListeners } from './client-listeners.js';

interface PeerHealth {
  readonly node: number;
  readonly isHeard: boolean;
  readonly isImpaired: boolean;
}

interface PeerView {
  readonly clusterNumbers: { readonly peers: readonly PeerHealth[] } | undefined;
  setClientAdmission(admission: 'serving' | 'drained'): void;
}

interface ClientMoverDeps {
  readonly connections: ClientConnections;
  readonly listeners: ClientListeners;
  readonly engine: PeerView;
  readonly cluster: () => BrokerClusterStatus | undefined;
  readonly calls: PendingCalls;
}

export class ClientMover {
  readonly #connections: ClientConnections;
  readonly #listeners: ClientListeners;
  readonly #engine: PeerView;
  readonly #cluster: ClientMoverDeps['cluster'];
  readonly #calls: PendingCalls;
  #drainAbort: AbortController | undefined;
  #drained: Promise<void> = Promise.resolve();

  constructor({ connections, listeners, engine, cluster, calls }: ClientMoverDeps) {
    this.#connections = connections;
    this.#listeners = listeners;
    this.#engine = engine;
    this.#cluster = cluster;
    this.#calls = calls;
  }

  async drain(options: DrainOptions = {}): Promise<void> {
    checkDrainOptions('drain()', options);
    if (this.#connections.state === 'open') this.#drained = this.#drain(options);
    else if (this.#connections.state === 'drained' && this.#connections.all.size > 0)
      this.#drained = this.#drain({ ...options, delayMs: 0 }); // the listeners are already closed
    await this.#drained;
  }

  async #drain(options: DrainOptions): Promise<void> {
    this.cancel();
    const leaving = new AbortController();
    this.#drainAbort = leaving;
    this.#engine.setClientAdmission('drained');
    const parts = {
      clock: this.#connections.deps.clock,
      connections: this.#connections.all,
      peerAvailability: () => this.#peerAvailability(),
      isCongested: () => this.#connections.deps.closeQueue.isCongested,
      watchWorkers: (watcher: (worker: Connection) => void) => this.#connections.watchWorkers(watcher),
      closeListeners: () => {
        this.#connections.state = 'drained';
        this.#listeners.closeForDrain();
      },
    };
    await this.#calls.track(drainBroker(parts, options, leaving.signal));
  }

  /** Stops the drain in progress. */
  cancel(): void {
    this.#drainAbort?.abort();
  }

  async serve(): Promise<void> {
    this.cancel();
    // drain() may be called while the listeners open.
    if (this.#connections.state === 'drained') await this.#listeners.reopen(() => this.cancel());
    if (this.#connections.state === 'open') this.#engine.setClientAdmission('serving');
  }

  /**
   * Disconnects `count` clients so that they move to less loaded peers. Resolves when they have been notified. Errors:
   * INVALID_ARGUMENT.
   */
  async rebalance(count: number, options: RebalanceOptions = {}): Promise<void> {
    if (typeof count !== 'number' || !(count >= 0)) throw check.error('count', count, 'a number of clients');
    checkDrainOptions('rebalance()', options);
    const peerAvailability = () => (this.#connections.state === 'open' ? this.#peerAvailability() : 'none');
    const { clock } = this.#connections.deps;
    await this.#calls.track(
      rebalanceClients({ clock, connections: this.#connections.all, peerAvailability }, { ...options, count }),
    );
  }

  /** Whether at least one reachable peer accepts clients. */
  get hasAvailablePeer(): boolean {
    return this.#peerAvailability() === 'available';
  }

  #peerAvailability(): PeerAvailability {
    const { here, nodes = [], silent = [], drained = [] } = this.#cluster() ?? {};
    const taking = nodes.filter((node) => node !== here && !drained.includes(node));
    if (taking.length === 0) return 'none';
    return taking.every((node) => silent.includes(node)) ? 'unreachable' : 'available';
  }

  /** Whether at least one healthy peer accepts clients. */
  get hasHealthyPeer(): boolean {
    const { drained = [] } = this.#cluster() ?? {};
    const { peers = [] } = this.#engine.clusterNumbers ?? {};
    return peers.some(({ node, isHeard, isImpaired }) => isHeard && !isImpaired && !drained.includes(node));
  }
}
