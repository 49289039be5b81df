// Where the clients of a broker arrive: its own listeners, and the servers and transports of the application.

import cluster from 'node:cluster';
import { assert } from '@robustmq/stdx/assert';
import type { ListenerRevocations } from '../access/revocation-tracker.js';
import { checkTransport } from '../api/in-process/broker-arguments.js';
import type { ResolvedBrokerOptions } from '../api/options/options.js';
import type { ListenerLoad } from '../limits/connect-limiter.js';
import type { LoginBackpressure } from '../limits/login-backpressure.js';
import { LoginAllowance } from '../limits/login-pacer.js';
import { refusalLog } from '../limits/refused-connection-log.js';
import { type AttachOptions, attachTo, type WebServer } from '../network/transport/attach-websocket.js';
import type { Listener, OpenListener, OpenListenerDeps } from '../network/transport/listener-interface.js';
import type { ResolvedListener } from '../network/transport/listener-options.js';
import { SharedPortDetector } from '../network/transport/shared-port-detector.js';
import { StreamTransport } from '../network/transport/stream-transport.js';
import { ThrottleReporter } from '../network/transport/throttle-reporter.js';
import type { ClientTransport } from '../network/transport/transport.js';
import { MqttError } from '../protocol/errors.js';
import type { ClientConnections } from './client-connections.js';

interface ClientListenersDeps {
  readonly openListener: OpenListener;
  readonly backpressure: LoginBackpressure | undefined;
  readonly hasPeers: boolean;
}

export class ClientListeners {
  /** The connection count of each listener, which continues when serve() reopens the listener. */
  readonly loads: ListenerLoad[] = [];
  readonly throttling: ThrottleReporter;
  readonly #options: ResolvedBrokerOptions;
  readonly #connections: ClientConnections;
  readonly #deps: ClientListenersDeps;
  readonly #listeners: Listener[] = [];
  /** The revocation lists of each listener, which also apply to its clients from before a drain. */
  readonly #revocationLists: (ListenerRevocations | undefined)[] = [];
  /** Detach functions returned by attachWebSocket(). */
  readonly #attached = new Set<() => void>();
  readonly #allowance: LoginAllowance;
  readonly #sharedPorts: SharedPortDetector;
  /** worker.disconnect() closes only shared ports, and an exclusive one would keep the worker alive. */
  readonly #onWorkerDisconnect = (): void => this.closeForDrain();

  constructor(options: ResolvedBrokerOptions, connections: ClientConnections, deps: ClientListenersDeps) {
    const { logger, loginPacer } = connections.deps;
    this.#options = options;
    this.#connections = connections;
    this.#deps = deps;
    this.throttling = new ThrottleReporter(logger);
    this.#allowance = new LoginAllowance(loginPacer.request);
    this.#sharedPorts = new SharedPortDetector(logger, deps);
  }

  /** In the order of the options. */
  get all(): readonly Listener[] {
    return this.#listeners;
  }

  /** If it fails, the caller closes those that are open. Errors: ADDRESS_IN_USE, INVALID_OPTION, PACKAGE_MISSING. */
  async open(): Promise<void> {
    for (const [i, listener] of this.#options.listeners.entries())
      this.#listeners.push(await this.#listen(listener, i));
    for (const listener of this.#listeners) if (listener.kind === 'quic') await this.#sharedPorts.checkQuic(listener);
    if (!this.#deps.hasPeers) cluster.worker?.once('disconnect', this.#onWorkerDisconnect);
  }

  /** QUIC connections share the listening socket, so it stays open and new clients are refused individually. */
  closeForDrain(): void {
    for (const listener of this.#listeners) if (listener.kind !== 'quic') void listener.close();
  }

  /** Detaches the application's servers. Each promise resolves when the address of a listener is free. */
  close(): Promise<void>[] {
    for (const detach of this.#attached) detach();
    this.#sharedPorts.close();
    cluster.worker?.off('disconnect', this.#onWorkerDisconnect);
    return this.#listeners.map((listener) => listener.close());
  }

  accept(transport: ClientTransport): void {
    checkTransport(transport);
    if (transport instanceof StreamTransport) this.#sharedPorts.checkServer(transport.server);
    this.#connections.accept(transport);
  }

  attachWebSocket(server: WebServer, options: AttachOptions = {}): () => void {
    if (this.#connections.isClosing)
      throw new MqttError('ENGINE_CLOSED', 'attachWebSocket() after close(): this broker is closed');
    const { limitReporter, clock } = this.#connections.deps;
    const refusals = refusalLog(this.#connections.deps.refusals, limitReporter);
    const accept = (transport: ClientTransport): void => {
      this.#sharedPorts.checkServer(server);
      this.accept(transport);
    };
    const detach = attachTo(server, options, {
      refusals,
      limitReporter,
      clock,
      packetBytes: this.#packetBytes(),
      accept,
    });
    const forget = () => {
      this.#attached.delete(forget);
      detach();
    };
    this.#attached.add(forget);
    return forget;
  }

  /** Opens the listeners that a drain has closed, on the same ports, and then calls `onOpen`. Errors: ADDRESS_IN_USE. */
  async reopen(onOpen: () => void): Promise<void> {
    const opened = new Map<number, Listener>();
    assert(this.#listeners.length === this.#options.listeners.length, 'each listener option must have one listener');
    try {
      for (const [i, listener] of this.#options.listeners.entries()) {
        const before = this.#listeners[i];
        if (before !== undefined && before.kind !== 'quic')
          opened.set(i, await this.#listen({ ...listener, port: before.port }, i));
      }
    } catch (error) {
      for (const listener of opened.values()) void listener.close();
      throw error;
    }
    for (const [i, listener] of opened) this.#listeners[i] = listener;
    onOpen();
    if (this.#connections.state === 'drained') this.#connections.state = 'open';
    else for (const listener of opened.values()) void listener.close(); // closed in the meantime
  }

  #listen(listener: ResolvedListener, index: number): Promise<Listener> {
    const { connectionsMax } = this.#options.connects;
    const load = this.loads[index] ?? {
      name: listener.name ?? listener.kind,
      connectionsMax: listener.connectionsMax ?? connectionsMax,
      open: 0,
    };
    this.loads[index] = load;
    const { clock, logger, refusals, limits, limitReporter } = this.#connections.deps;
    const accept = this.#connections.acceptorFor(load, listener.auth && listener.name);
    const lists = this.#revocationLists[index] ?? this.#connections.deps.revocations?.forListener();
    this.#revocationLists[index] = lists;
    return this.#deps.openListener(listener, {
      accept: (transport) => {
        lists?.add(transport.peer);
        accept(transport);
      },
      onRevocationList: lists?.replace,
      exclusive: !this.#deps.hasPeers, // workers of node:cluster that share a port must share their messages
      clock,
      logger,
      refusals: refusalLog(refusals, limitReporter),
      connectTimeoutMs: limits.connectTimeoutMs,
      sockets: this.#connections.sockets,
      allowance: this.#allowance,
      onThrottle: this.throttling.forListener(load.name),
      requestCredits: this.#connections.deps.loginPacer.request,
      backpressure: this.#deps.backpressure,
      limitReporter,
      packetBytes: this.#packetBytes(),
    });
  }

  #packetBytes(): OpenListenerDeps['packetBytes'] {
    const { packetBytesMax: afterConnect, packetBytesMaxBeforeConnect: beforeConnect } =
      this.#connections.deps.limits.decoder;
    return { afterConnect, beforeConnect };
  }
}
