// Connects this broker to all others on the list, and notes which of them it does not hear.

import { assert } from '@robustmq/stdx/assert';
import type { Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { LimitedLog } from '@robustmq/stdx/limited-log';
import type { Moment } from '@robustmq/stdx/moment';
import { MqttError } from '../protocol/errors.js';
import type { ClientTransport } from '../transport/transport.js';
import { answerGreeting, GREETING_MS_MAX, type GreetedPeer } from './broker-greeting.js';
import type { ListedBroker, Unheard } from './broker-list.js';
import { MUTE_MS_MAX, PeerBroker, type PeerBrokerDeps } from './peer-broker.js';

/** Two brokers that have not heard each other for this long are parted. */
export const SILENCE_MS = 15_000;
/**
 * Silence allowed to a broker that is joining: it hears nobody until it has read what it needs, which takes long on a
 * busy machine.
 */
const JOINING_MS_MAX = 60_000;
/** This broker may count for this long on what others have told it. */
const CERTAIN_MS = 14_000;
const LOOK_MS = 250;
/** Incoming connections whose broker has not said yet who it is. */
const STRANGERS_MAX = 64;

assert(CERTAIN_MS < SILENCE_MS, 'nobody counts on what others have told when they may have parted');
assert(MUTE_MS_MAX + GREETING_MS_MAX < SILENCE_MS, 'a broken connection is replaced before brokers are parted for it');

export interface PeerBrokersDeps extends Omit<PeerBrokerDeps, 'troubles' | 'onHeard'> {
  /** Called for a new peer: the caller sends first what the other broker has to know. */
  readonly onCome: (peer: PeerBroker) => void;
  /** The broker is off the list. */
  readonly onGone: (peer: PeerBroker) => void;
  /** Called at every look with the brokers that this one does not hear, by epoch. */
  readonly onLook: (unheard: ReadonlyMap<number, Unheard>) => void;
}

export class PeerBrokers {
  readonly #deps: PeerBrokersDeps;
  readonly #troubles: LimitedLog;
  readonly #peers = new Map<number, PeerBroker>();
  /** By epoch, since when the silence of a broker counts. */
  readonly #hearsFromMs = new Map<number, number>();
  #strangers = 0;
  /** Whether other brokers were on the list since this one began. */
  #others: 'never any' | 'some' = 'never any';
  #timer: Timer | undefined;
  #state: 'open' | 'closed' = 'open';

  constructor(deps: PeerBrokersDeps) {
    this.#deps = deps;
    this.#troubles = new LimitedLog(deps.clock, deps.logger, { level: 'warn', linesMax: 2 });
  }

  values(): IterableIterator<PeerBroker> {
    return this.#peers.values();
  }

  get(epoch: number): PeerBroker | undefined {
    return this.#peers.get(epoch);
  }

  get size(): number {
    return this.#peers.size;
  }

  /** Connects to the other brokers on the list. */
  follow(others: readonly ListedBroker[]): void {
    if (this.#state === 'closed') return;
    const listed = new Set(others.map(({ epoch }) => epoch));
    for (const [epoch, peer] of this.#peers) {
      if (listed.has(epoch)) continue;
      this.#peers.delete(epoch);
      this.#hearsFromMs.delete(epoch);
      peer.dismiss();
      this.#deps.onGone(peer);
    }
    if (others.length > 0) this.#others = 'some';
    const nowMs = this.#deps.clock.now();
    for (const broker of others) {
      assert(broker.epoch !== this.#deps.self.epoch, 'a broker is not one of the others');
      const hearsFromMs = this.#hearsFromMs.get(broker.epoch) ?? nowMs + JOINING_MS_MAX - SILENCE_MS;
      this.#hearsFromMs.set(broker.epoch, broker.state === 'joining' ? hearsFromMs : Math.min(nowMs, hearsFromMs));
      if (this.#peers.has(broker.epoch)) continue;
      const { network, onFrame } = this.#deps;
      const peer = new PeerBroker(broker, {
        ...this.#deps,
        network,
        onFrame,
        troubles: this.#troubles,
        onHeard: () => this.#look(),
      });
      this.#peers.set(broker.epoch, peer);
      this.#deps.onCome(peer);
    }
    assert(this.#peers.size === listed.size, 'each of the others on the list has one peer');
  }

  /** Takes an incoming connection to the port for brokers. */
  accept(transport: ClientTransport): void {
    if (this.#state === 'closed' || this.#strangers >= STRANGERS_MAX) {
      transport.open({ onBytes: () => {}, onDrain: () => {}, onEnd: () => {}, onClose: () => {} });
      transport.destroy();
      return;
    }
    this.#strangers++;
    const inForceOf = ({ epoch }: GreetedPeer) => this.#peers.get(epoch)?.inForce;
    answerGreeting(transport, inForceOf, this.#deps)
      .then((greeted) => this.#peers.get(greeted.peer.epoch)?.attach(greeted))
      .catch((error: unknown) => this.#logFailure(transport, error))
      .finally(() => {
        this.#strangers--;
        assert(this.#strangers >= 0, 'a greeting ends once');
      });
  }

  /**
   * Whether this broker hears none of the others: then it may be cut off itself. So it may be when all others have left
   * the list in order, because they may be back without reaching this broker.
   */
  get hearsNobody(): boolean {
    const silentFromMs = this.#deps.clock.now() - SILENCE_MS;
    for (const { isRefused, lastSignMs } of this.#peers.values())
      if (!isRefused && lastSignMs >= silentFromMs) return false;
    return this.#others === 'some';
  }

  /** A time by one of the clocks of this process: until then all that others have told this broker holds. */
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
    if (needsHelp) this.#troubles.say(fields, 'a broker is not taken for one of this cluster');
    else this.#deps.logger.debug(fields, 'a connection between brokers came to nothing');
  }

  /** From now on checks several times a second which brokers are not heard. */
  monitor(): void {
    this.#timer = this.#deps.clock.setTimer(LOOK_MS, () => {
      this.monitor();
      this.#look();
    });
  }

  #look(): void {
    const nowMs = this.#deps.clock.now();
    const unheard = new Map<number, Unheard>();
    for (const [epoch, peer] of this.#peers) {
      const sinceMs = Math.max(peer.lastSignMs, this.#hearsFromMs.get(epoch) ?? 0);
      const isSilent = nowMs - sinceMs > SILENCE_MS;
      if (peer.isRefused) unheard.set(epoch, isSilent ? 'gone' : 'refused');
      else if (isSilent) unheard.set(epoch, 'silent');
    }
    this.#deps.onLook(unheard);
  }
}
