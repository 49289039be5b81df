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

/** Each route is probed at this interval times the number of routes, so the cost does not grow with the cluster. */
const PROBE_MS_PER_PEER = 10_000;
const RETRY_MS = 1_000;
/** A route counts as blocked after this many failed probes in a row. One can fail because a machine is busy. */
const BLOCKED_AFTER_FAILURES = 2;

interface MonitoredRouteDeps {
  /** The peer's node id. */
  readonly node: number;
  readonly clock: Clock;
  readonly log: Logger;
  /** Whether a connection to the peer is open, and the peer is responding on it. */
  readonly isHeard: () => boolean;
  readonly kindOf: (transport: ClientTransport) => LinkKind;
  /** The open routes of this broker. A route adds and removes itself. */
  readonly routes: Set<PeerRoute>;
}

export class MonitoredRoute implements PeerRoute {
  readonly #selector: LinkSelector;
  readonly #deps: MonitoredRouteDeps;
  readonly #closing = new AbortController();
  /** The link of the last connection; undefined before the first. */
  #kind: LinkKind | undefined;
  /** The last connection that this broker opened, as opposed to one that it accepted. */
  #dialed: ClientTransport | undefined;
  #failedProbes = 0;

  constructor(selector: LinkSelector, deps: MonitoredRouteDeps) {
    this.#selector = selector;
    this.#deps = deps;
    deps.routes.add(this);
    void this.#monitor();
  }

  get status(): LinkStatus {
    const isFallback = this.#kind === 'direct' && this.#selector.links.length > 1;
    return { kind: this.#kind, isFallback, isBlocked: this.#failedProbes >= BLOCKED_AFTER_FAILURES };
  }

  /** Resolves with `refused` if the peer has stopped. Errors: NoLinkError. */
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
    const isFallbackNeedless = await this.#selector.reachesPreferred();
    if (this.#closing.signal.aborted) return;
    if (isFallbackNeedless) {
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
      waitMs = isHeard() && (await this.#probe()) ? PROBE_MS_PER_PEER * routes.size : RETRY_MS;
    }
  }

  /** Returns whether a new connection works. */
  async #probe(): Promise<boolean> {
    const { node, log, isHeard } = this.#deps;
    try {
      const transport = await this.#selector.dial();
      // The peer seems to have stopped. As in a NoLinkError, the message lists the addresses, for the warning below.
      if (transport === 'refused')
        throw new RuntimeError('NO_ANSWER', this.#selector.links.map(({ address }) => address).join(' or '));
      hangUp(transport);
    } catch (error) {
      this.#failedProbes = isHeard() ? this.#failedProbes + 1 : 0; // a peer that is down is reported elsewhere
      if (this.#failedProbes === BLOCKED_AFTER_FAILURES)
        log.warn(
          `this node cannot open a new connection to the broker of node ${node} at ${errorMessage(error)}, so it would stay on standby after a restart: check the firewall and the advertised address of node ${node}`,
        );
      return false;
    }
    if (this.status.isBlocked) log.info(`this node can connect to the broker of node ${node} again`);
    this.#failedProbes = 0;
    // Also learn whether the port of the other link is blocked, so that a failover need not wait for it.
    await this.#selector.probeUnusedLink();
    return true;
  }
}
