// The route to one peer. It tracks which link is in use, and periodically checks that a new connection would work. Only
// the broker that started later opens the connection, and a new firewall rule does not affect open connections. Without
// the check, a blocked port would therefore be noticed only at the next restart.

import type { ClientTransport } from '@robustmq/mqtt-broker';
import { hangUp, type LinkKind, type LinkStatus, type PeerRoute } from '@robustmq/mqtt-broker/internal';
import { RuntimeError } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import type { LinkSelector } from './link-selector.js';

/** A broker probes one peer in this time on average, so the cost does not grow with the cluster. */
const PROBE_MS = 10_000;
const RETRY_MS = 1_000;
/** One probe can fail because a machine is busy. */
const FAILURES_MIN = 2;

interface MonitoredRouteDeps {
  readonly node: number;
  readonly clock: Clock;
  readonly log: Logger;
  readonly isHeard: () => boolean;
  readonly kindOf: (transport: ClientTransport) => LinkKind;
  /** The open routes of this broker. A route adds and removes itself. */
  readonly routes: Set<PeerRoute>;
}

export class MonitoredRoute implements PeerRoute {
  readonly #selector: LinkSelector;
  readonly #deps: MonitoredRouteDeps;
  readonly #closing = new AbortController();
  #kind: LinkKind | undefined;
  #dialed: ClientTransport | undefined;
  #failures = 0;

  constructor(selector: LinkSelector, deps: MonitoredRouteDeps) {
    this.#selector = selector;
    this.#deps = deps;
    deps.routes.add(this);
    void this.#monitor();
  }

  get status(): LinkStatus {
    const isFallback = this.#kind === 'direct' && this.#selector.links.length > 1;
    return { kind: this.#kind, isFallback, isBlocked: this.#failures >= FAILURES_MIN };
  }

  async dial(): Promise<ClientTransport | 'refused'> {
    const result = await this.#selector.dial();
    if (result !== 'refused') this.#dialed = result;
    return result;
  }

  onConnected(transport: ClientTransport): void {
    const wasFallback = this.status.isFallback;
    this.#kind = this.#deps.kindOf(transport);
    if (this.status.isFallback && !wasFallback && transport === this.#dialed) void this.#confirmFallback(transport);
  }

  /**
   * The process that accepted the connection may not be the peer, so the next dial starts with the preferred link
   * again.
   */
  onHandshakeFailed(): void {
    this.#selector.reset();
  }

  close(): void {
    this.#closing.abort();
    this.#deps.routes.delete(this);
  }

  /**
   * Checks that the fallback to the direct link is needed. gRPC may have failed only because of an outage that ended
   * before the direct link was tried.
   */
  async #confirmFallback(transport: ClientTransport): Promise<void> {
    const { node, log } = this.#deps;
    const isNeedless = await this.#selector.reachesPreferred();
    if (this.#closing.signal.aborted) return;
    if (isNeedless) {
      this.#selector.reset();
      transport.destroy();
    } else log.info(`the broker of node ${node} cannot be reached over gRPC, so this node uses the direct link`);
  }

  async #monitor(): Promise<void> {
    const { clock, isHeard, routes } = this.#deps;
    const { signal } = this.#closing;
    for (let waitMs = RETRY_MS; ; ) {
      await pause(clock, waitMs, signal, 'aligned');
      if (signal.aborted) return;
      waitMs = isHeard() && (await this.#probe()) ? PROBE_MS * routes.size : RETRY_MS;
    }
  }

  /** Returns whether a new connection works. */
  async #probe(): Promise<boolean> {
    const { node, log, isHeard } = this.#deps;
    try {
      const transport = await this.#selector.dial();
      if (transport === 'refused')
        throw new RuntimeError('NO_ANSWER', this.#selector.links.map(({ address }) => address).join(' or '));
      hangUp(transport);
    } catch (error) {
      this.#failures = isHeard() ? this.#failures + 1 : 0; // a peer that is down is reported elsewhere
      if (this.#failures === FAILURES_MIN)
        log.warn(
          `this node cannot open a new connection to the broker of node ${node} at ${errorMessage(error)}, so it would stay on standby after a restart: check the firewall and the advertised address of node ${node}`,
        );
      return false;
    }
    if (this.status.isBlocked) log.info(`this node can connect to the broker of node ${node} again`);
    this.#failures = 0;
    await this.#selector.checkUnusedPort();
    return true;
  }
}
