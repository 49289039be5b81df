// Maintains a connection to every peer on the broker list and detects unreachable peers.

import { assert } from '@robustmq/stdx/assert';
import type { Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Moment } from '@robustmq/stdx/dual-clock-timestamp';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { ClientTransport } from '../network/transport/transport.js';
import { MqttError } from '../protocol/errors.js';
import { acceptHandshake, HANDSHAKE_MS_MAX, type HandshakePeer } from './broker-handshake.js';
import type { ListedBroker, Unreachability } from './broker-list.js';
import type { BrokerFrame } from './inter-broker-wire-format.js';
import { IDLE_MS_MAX, PeerConnection, type PeerConnectionDeps } from './peer-connection.js';
import { hangUp } from './peer-route.js';

/** If two brokers cannot reach each other for this long, one of them is evicted. */
export const SILENCE_MS = 15_000;
/**
 * Silence allowed for a joining broker. It does not respond until it has loaded its state, which is slow on a busy
 * machine.
 */
const JOINING_MS_MAX = 60_000;
/** How long the state received from a peer remains valid after its last heartbeat. */
const CERTAIN_MS = 14_000;
/** A change of a peer's reachability, or a closed port, triggers a check at once. */
const CHECK_MS = 500;
/** Maximum number of incoming connections that have not completed the handshake. */
const HANDSHAKES_MAX = 64;

assert(CERTAIN_MS < SILENCE_MS, 'ownership certainty must end before a peer can be evicted');
assert(IDLE_MS_MAX + HANDSHAKE_MS_MAX < SILENCE_MS, 'a broken connection must be replaced before eviction');

export interface PeerConnectionPoolDeps extends Omit<PeerConnectionDeps, 'failures' | 'onReachabilityChange'> {
  /** Called for a new peer, so that the caller can send its initial state first. */
  readonly onPeerJoined: (peer: PeerConnection) => void;
  /** Called when a peer has left the list. */
  readonly onPeerLeft: (peer: PeerConnection) => void;
  /** Called at every periodic check with the unreachable peers, by epoch. */
  readonly onCheck: (unreachable: ReadonlyMap<number, Unreachability>) => void;
}

export class PeerConnectionPool {
  readonly #deps: PeerConnectionPoolDeps;
  readonly #failures: RateLimitedLog;
  readonly #frameFailures: RateLimitedLog;
  readonly #peers = new Map<number, PeerConnection>();
  /** The time from which each peer's silence is measured, by epoch. */
  readonly #silenceFromMs = new Map<number, number>();
  #handshakes = 0;
  /** Whether any peer has been on the list since this broker started. */
  #hasHadPeers = false;
  #timer: Timer | undefined;
  #state: 'open' | 'closed' = 'open';

  constructor(deps: PeerConnectionPoolDeps) {
    this.#deps = deps;
    this.#failures = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn', linesMax: 2 });
    this.#frameFailures = new RateLimitedLog(deps.clock, deps.logger, { level: 'error', linesMax: 2 });
  }

  values(): IterableIterator<PeerConnection> {
    return this.#peers.values();
  }

  get(epoch: number): PeerConnection | undefined {
    return this.#peers.get(epoch);
  }

  get size(): number {
    return this.#peers.size;
  }

  /** Connects to newly listed peers and disconnects from peers that have left the list. */
  follow(peers: readonly ListedBroker[]): void {
    if (this.#state === 'closed') return;
    const listed = new Set(peers.map(({ epoch }) => epoch));
    for (const [epoch, peer] of this.#peers) {
      if (listed.has(epoch)) continue;
      this.#peers.delete(epoch);
      this.#silenceFromMs.delete(epoch);
      peer.dismiss();
      this.#deps.onPeerLeft(peer);
    }
    if (peers.length > 0) this.#hasHadPeers = true;
    const nowMs = this.#deps.clock.now();
    for (const broker of peers) {
      assert(broker.epoch !== this.#deps.self.epoch, 'a broker must not be its own peer');
      const silenceFromMs = this.#silenceFromMs.get(broker.epoch) ?? nowMs + JOINING_MS_MAX - SILENCE_MS;
      this.#silenceFromMs.set(
        broker.epoch,
        broker.state === 'joining' ? silenceFromMs : Math.min(nowMs, silenceFromMs),
      );
      if (this.#peers.has(broker.epoch)) continue;
      const { clock, logger, network, self, secret, unconfirmedBytesMax, backlogs, tickets } = this.#deps;
      const { localSessions, isImpaired, onDropped } = this.#deps;
      const peer = new PeerConnection(broker, {
        clock,
        logger,
        network,
        self,
        secret,
        additionalSecret: this.#deps.additionalSecret,
        unconfirmedBytesMax,
        backlogs,
        tickets,
        localSessions,
        isImpaired,
        onDropped,
        onFrame: (frame, from) => this.#onFrame(frame, from),
        failures: this.#failures,
        onReachabilityChange: () => this.#check(),
      });
      this.#peers.set(broker.epoch, peer);
      this.#deps.onPeerJoined(peer);
    }
    assert(this.#peers.size === listed.size, 'each listed peer must have one connection');
  }

  /** Accepts an incoming connection on either link. */
  accept(transport: ClientTransport): void {
    if (this.#state === 'closed' || this.#handshakes >= HANDSHAKES_MAX) {
      hangUp(transport);
      return;
    }
    this.#handshakes++;
    const inForceOf = ({ epoch }: HandshakePeer) => this.#peers.get(epoch)?.inForce;
    acceptHandshake(transport, inForceOf, this.#deps)
      .then((handshake) => this.#peers.get(handshake.peer.epoch)?.attach(handshake))
      .catch((error: unknown) => this.#logFailure(transport, error))
      .finally(() => {
        this.#handshakes--;
        assert(this.#handshakes >= 0, 'the handshake count must not be negative');
      });
  }

  #onFrame(frame: BrokerFrame, from: PeerConnection): void {
    try {
      this.#deps.onFrame(frame, from);
    } catch (err) {
      this.#frameFailures.log(
        { node: from.node, type: frame.type, err },
        'a frame from a peer broker could not be handled, so its connection is replaced; its message, and QoS 0 messages behind it, may be lost',
      );
      throw err;
    }
  }

  /**
   * Whether no peer is reachable, so that this broker may be partitioned. Also true if all peers have shut down
   * gracefully, because they may have restarted without being able to reach this broker.
   */
  get isIsolated(): boolean {
    const silentFromMs = this.#deps.clock.now() - SILENCE_MS;
    for (const { isRefused, lastActivityMs } of this.#peers.values())
      if (!isRefused && lastActivityMs >= silentFromMs) return false;
    return this.#hasHadPeers;
  }

  /** Returns the time, on the given local clock, until which the state received from all peers is valid. */
  certainUntil(clock: keyof Moment): number {
    let untilMs = Number.POSITIVE_INFINITY;
    for (const { lastHeard } of this.#peers.values()) untilMs = Math.min(untilMs, lastHeard[clock] + CERTAIN_MS);
    return untilMs;
  }

  close(): void {
    this.#state = 'closed';
    this.#timer?.cancel();
    for (const peer of this.#peers.values()) peer.close();
    this.#peers.clear();
  }

  #logFailure({ peer: { address } }: ClientTransport, error: unknown): void {
    const needsHelp = error instanceof MqttError && error.code === 'NOT_AUTHORIZED';
    const fields = { address, error: errorMessage(error) };
    if (needsHelp) this.#failures.log(fields, 'a broker was refused as a cluster member');
    else this.#deps.logger.debug(fields, 'a handshake between brokers failed');
  }

  /** Starts checking for unreachable peers every CHECK_MS. */
  monitor(): void {
    const check = (): void => {
      this.monitor();
      this.#check();
    };
    this.#timer = this.#deps.clock.setTimer(CHECK_MS, check, 'aligned');
  }

  #check(): void {
    const nowMs = this.#deps.clock.now();
    const unreachable = new Map<number, Unreachability>();
    for (const [epoch, peer] of this.#peers) {
      const sinceMs = Math.max(peer.lastActivityMs, this.#silenceFromMs.get(epoch) ?? 0);
      const isSilent = nowMs - sinceMs > SILENCE_MS;
      if (peer.isRefused) unreachable.set(epoch, isSilent ? 'gone' : 'refused');
      else if (isSilent) unreachable.set(epoch, 'silent');
    }
    this.#deps.onCheck(unreachable);
  }
}
