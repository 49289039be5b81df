// The connections of a broker: admits or refuses each new one, and disconnects all at a shutdown.

import { assert } from '@robustmq/stdx/assert';
import { ChurnSet } from '@robustmq/stdx/churn-map';
import { forEachTimeSliced, TimeSlicedLoop } from '@robustmq/stdx/time-sliced-loop';
import type { ClientIdentity } from '../access/authorizer.js';
import { type IsStale, LOGINS_CHANGED } from '../access/login-change.js';
import type { ResolvedBrokerOptions } from '../api/options/options.js';
import type { ClientReader } from '../connection/client-reader.js';
import { Connection } from '../connection/connection.js';
import type { ConnectionDeps } from '../connection/connection-deps.js';
import { isRedirect, type Redirect } from '../connection/server-redirect.js';
import { ConnectLimiter, type LimitRefusal, type ListenerLoad } from '../limits/connect-limiter.js';
import type { LimitName } from '../limits/limit-violation-reporter.js';
import { OpenSocketLimiter } from '../limits/open-socket-limiter.js';
import type { ClientTransport } from '../network/transport/transport.js';
import { check, MqttError } from '../protocol/errors.js';
import { ReasonCode } from '../protocol/reason-codes.js';

type Connects = ResolvedBrokerOptions['connects'];

/** The maximum number of refused connections awaiting a CONNACK. Further ones are closed without a response. */
const REFUSING_MAX = 64;

/** How long close() waits for storage to answer a publisher. A shutdown has further steps. */
export const CLOSE_ANSWERS_MS_MAX = 2_000;

function disconnectAtShutdown(connection: Connection): void {
  const disconnect = (): void => connection.disconnect(ReasonCode.serverShuttingDown, 'operator');
  if (connection.resendsUnstored) connection.afterAnswering(disconnect, CLOSE_ANSWERS_MS_MAX);
  else disconnect();
}

export class ClientConnections {
  /** `drained` means that the broker accepts no clients until serve() is called. */
  state: 'open' | 'drained' | 'closing' | 'closed' = 'open';
  /** Used for new connections. Open connections keep the object that they were created with. */
  deps: ConnectionDeps;
  /** The number of connections that a limit has refused. */
  rejected = 0;
  readonly all = new ChurnSet<Connection>();
  /** The clients of other protocols than MQTT. */
  readonly readers = new Set<ClientReader>();
  readonly sockets: OpenSocketLimiter;
  readonly #connectionsMax: number;
  /** The drains that wait for workers. */
  readonly #workerWatchers = new Set<(worker: Connection) => void>();
  readonly #stopFollowingClock: (() => void) | undefined;
  #connectLimiter: ConnectLimiter;
  /** Refused connections that have not sent CONNECT yet. They are included in `all`. */
  #refusing = 0;
  #onEmpty: (() => void) | undefined;

  readonly #forget = (connection: Connection): void => {
    this.all.delete(connection);
    if (this.all.size === 0) this.#onEmpty?.();
  };

  readonly #onWorker = (worker: Connection): void => {
    for (const watcher of this.#workerWatchers) watcher(worker);
  };

  constructor(connects: Connects, deps: ConnectionDeps, socketCapacity: (() => number) | undefined) {
    this.deps = deps;
    this.#connectionsMax = connects.connectionsMax;
    this.#connectLimiter = new ConnectLimiter(connects, deps.clock);
    this.sockets = new OpenSocketLimiter(
      connects.connectionsMax + REFUSING_MAX,
      (address, limit) => this.#countRejected(limit, address),
      socketCapacity,
    );
    const pass = new TimeSlicedLoop<Connection>(deps.clock, {
      items: () => this.all,
      visit: (connection) => connection.followClock(),
    });
    this.#stopFollowingClock = deps.clock.steps?.onChange(() => {
      for (const reader of this.readers) reader.followClock();
      pass.begin();
    });
  }

  get isClosing(): boolean {
    return this.state === 'closing' || this.state === 'closed';
  }

  get count(): number {
    assert(this.#refusing <= this.all.size, 'refused clients must be counted as connections');
    return this.all.size - this.#refusing;
  }

  /** Serves a client of the application's own server or transport. */
  accept(transport: ClientTransport): void {
    this.#accept(transport, undefined, { onClosed: this.#forget });
  }

  /** Returns the function that serves the clients of a listener. `listener` is its name, if it has its own `auth`. */
  acceptorFor(load: ListenerLoad, listener: string | undefined): (transport: ClientTransport) => void {
    const onClosed = (connection: Connection): void => {
      load.open--;
      assert(load.open >= 0, 'the connection count must not be negative');
      this.#forget(connection);
    };
    const origin = { onClosed, listener };
    return (transport) => this.#accept(transport, load, origin);
  }

  /** Serves a bridge, to which no connection limit applies. */
  acceptBridge(transport: ClientTransport, deps: ConnectionDeps): void {
    this.#start(new Connection(transport, deps, { onClosed: this.#forget }));
  }

  /** Calls `watcher` with each client that becomes a worker, until the returned function is called. */
  watchWorkers(watcher: (worker: Connection) => void): () => void {
    this.#workerWatchers.add(watcher);
    return () => void this.#workerWatchers.delete(watcher);
  }

  /** The maximum number of connections stays. */
  limitConnects(limits: Omit<Connects, 'connectionsMax'>): void {
    this.#connectLimiter = new ConnectLimiter({ ...limits, connectionsMax: this.#connectionsMax }, this.deps.clock);
  }

  /** Resolves when the last connection closes. */
  emptied(): Promise<void> {
    return new Promise((resolve) => {
      this.#onEmpty = resolve;
    });
  }

  onClosed(): void {
    assert(this.all.size === 0, 'a closed broker must have no connections');
    assert(this.#refusing === 0, 'a closed broker must have no refused clients');
    this.#stopFollowingClock?.();
    this.state = 'closed';
  }

  #accept(
    transport: ClientTransport,
    load: ListenerLoad | undefined,
    origin: { readonly onClosed: (connection: Connection) => void; readonly listener?: string | undefined },
  ): void {
    if (this.state !== 'open') {
      transport.destroy();
      return;
    }
    const refusal = this.#connectLimiter.check({
      address: transport.peer.address,
      open: this.count,
      load,
    });
    if (refusal !== undefined) {
      this.#refuse(transport, refusal);
      return;
    }
    if (load !== undefined) load.open++;
    assert(load === undefined || load.open <= load.connectionsMax, 'a listener must stay within its connection limit');
    this.#start(new Connection(transport, this.deps, { ...origin, onWorker: this.#onWorker }));
  }

  #start(connection: Connection): void {
    this.all.add(connection);
    connection.start();
  }

  redirect(choose: (client: ClientIdentity) => Redirect | undefined): number {
    check.function('choose', choose);
    let sent = 0;
    for (const connection of this.all) {
      const redirect = connection.phase === 'attached' ? choose(connection) : undefined;
      if (redirect === undefined) continue;
      if (!isRedirect(redirect))
        throw new MqttError(
          'INVALID_OPTION',
          `redirectClients() got an invalid redirect for ${connection.clientId}: return undefined to keep the client, or { kind: 'now', serverReference: 'broker-2:8883' } to redirect it`,
        );
      connection.redirect(redirect);
      sent++;
    }
    return sent;
  }

  visit(visit: (connection: Connection) => void): Promise<void> {
    return forEachTimeSliced(this.deps.clock, this.all, visit);
  }

  /** Disconnects the clients that must log in again. A login in progress is checked when it ends. */
  async disconnectStale(isStale: IsStale): Promise<void> {
    for (const reader of this.readers) reader.closeIfStale(isStale);
    await this.visit((connection) => {
      if (!connection.isAuthenticated || !isStale(connection)) return;
      if (connection.phase === 'attached') connection.evict(ReasonCode.serverBusy, 'operator', LOGINS_CHANGED);
      else connection.closeWithoutConnack(LOGINS_CHANGED);
    });
  }

  /** Without time left, nothing yields: a broker that has been replaced must not answer any client. */
  async disconnectAll(untilMs: number): Promise<void> {
    if (this.deps.clock.now() < untilMs) await this.visit(disconnectAtShutdown);
    else for (const connection of this.all) disconnectAtShutdown(connection);
  }

  #countRejected(limit: LimitName, address: string): void {
    this.rejected++;
    this.deps.limitReporter.report(limit, { address });
  }

  /** Refuses a connection. The client receives the reason unless too many refusals are already in progress. */
  #refuse(transport: ClientTransport, refusal: LimitRefusal): void {
    this.#countRejected(refusal.limit, transport.peer.address);
    if (this.#refusing >= REFUSING_MAX) {
      transport.destroy();
      return;
    }
    this.#refusing++;
    const onClosed = (connection: Connection): void => {
      this.#refusing--;
      assert(this.#refusing >= 0, 'the refusal count must not be negative');
      this.#forget(connection);
    };
    this.#start(new Connection(transport, this.deps, { onClosed, limitRefusal: refusal }));
  }
}
