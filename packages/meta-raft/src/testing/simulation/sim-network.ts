// The network of a simulated cluster, with loss, duplication, delay, reordering, congestion and one- or two-way
// partitions.

import type { Prng } from '@robustmq/stdx/prng';
import type { InstallSnapshot, NodeId } from '../../core/types.js';
import type { Introduce, Introduction, IntroductionHandler } from '../../driver/bootstrap-handshake.js';
import type { GroupId } from '../../driver/group-id.js';
import type { PeerIncarnations } from '../../driver/peer-incarnations.js';
import type { GroupMessage, PeerReceiver, PeerTransport } from '../../driver/peer-transport.js';
import type { StateSnapshot } from '../../driver/state-machine-interface.js';
import { MetaError } from '../../errors.js';
import { decodeFrame, encodeFrame, throughTheWire } from './sim-codec.js';
import type { SimHost, SimWorld } from './sim-event-loop.js';

export interface NetworkConditions {
  readonly loss: number;
  readonly repeat: number;
  /** The mean delay above the minimum, in milliseconds. */
  readonly delayMs: number;
  /** Whether messages keep their order. */
  readonly order: 'kept' | 'lost';
  /** Whether messages are encoded. Encoding takes a third of the run time, so only some seeds do it. */
  readonly carries: 'bytes' | 'messages';
}

export const HEALTHY_NETWORK: NetworkConditions = {
  loss: 0,
  repeat: 0,
  delayMs: 1,
  order: 'kept',
  carries: 'messages',
};

const LEAST_DELAY_MS = 0.2;
const SNAPSHOT_TIMEOUT_MS = 3_000;

export interface SimNetworkDeps {
  readonly world: SimWorld;
  readonly prng: Prng;
  readonly hosts: ReadonlyMap<NodeId, SimHost>;
  /** Observes every sent message. */
  readonly sent: (from: NodeId, message: GroupMessage) => void;
}

export class SimNetwork {
  readonly #deps: SimNetworkDeps;
  readonly #receivers = new Map<NodeId, PeerReceiver>();
  readonly #incarnations = new Map<NodeId, PeerIncarnations>();
  readonly #answers = new Map<NodeId, IntroductionHandler>();
  /** The connections with a handshake in progress. */
  readonly #handshaking = new Set<string>();
  readonly #lastArrivalMs = new Map<string, number>();
  readonly #cloggedUntilMs = new Map<string, number>();
  #cut: (from: NodeId, to: NodeId) => boolean = () => false;
  weather = HEALTHY_NETWORK;

  constructor(deps: SimNetworkDeps) {
    this.#deps = deps;
  }

  cut(cut: (from: NodeId, to: NodeId) => boolean): void {
    this.#cut = cut;
  }

  /** Delays all messages from one node to another, without losing any. */
  clog(from: NodeId, to: NodeId, forMs: number): void {
    this.#cloggedUntilMs.set(link(from, to), this.#deps.world.nowMs + forMs);
  }

  heal(): void {
    this.#cut = () => false;
    this.#cloggedUntilMs.clear();
    this.weather = { ...HEALTHY_NETWORK, carries: this.weather.carries };
  }

  /** Closes a dead process's sockets. If its machine is still up, reachable peers get a connection reset. */
  detach(node: NodeId, { resetsConnections }: { readonly resetsConnections: boolean }): void {
    this.#receivers.delete(node);
    this.#incarnations.delete(node);
    this.#answers.delete(node);
    if (resetsConnections) for (const other of this.#deps.hosts.keys()) this.reset(node, other);
  }

  /** Resets the connection from `from` to `to`, and notifies `to` if it is reachable. */
  reset(from: NodeId, to: NodeId): void {
    if (from !== to) this.deliver(from, to, () => this.#receivers.get(to)?.disconnected(from));
  }

  isUp(node: NodeId): boolean {
    return this.#receivers.has(node);
  }

  /** Sets the introduction handler of a node's current instance. */
  setHandler(node: NodeId, answer: IntroductionHandler): void {
    this.#answers.set(node, answer);
  }

  /** Returns the introduction client of a node's current instance. Responses never reach a later instance. */
  meet(from: NodeId): Introduce {
    const host = this.#deps.hosts.get(from);
    const life = host?.life;
    return (to, introduction) =>
      new Promise((resolve, reject) => {
        const inThisLife =
          <Value>(settle: (value: Value) => void) =>
          (value: Value) => {
            if (host?.life === life) settle(value);
          };
        this.#meet(from, to, introduction).then(inThisLife(resolve), inThisLife(reject));
      });
  }

  async #meet(from: NodeId, to: NodeId, introduction: Introduction): Promise<Introduction> {
    await this.#hop(from, to);
    const answer = this.#answers.get(to);
    if (!answer) throw lost();
    const said = await this.#timed(answer(introduction));
    await this.#hop(to, from);
    return said;
  }

  /** Returns the transport of a node's current instance. */
  transport(node: NodeId, incarnations: PeerIncarnations): PeerTransport {
    return {
      start: (receiver) => {
        this.#receivers.set(node, receiver);
        this.#incarnations.set(node, incarnations);
      },
      setPeers: () => {},
      send: (to, messages) => this.#send(node, to, messages),
      sendSnapshot: (group, message, snapshot) => this.#sendSnapshot(node, { group, message, snapshot }),
      close: async () => {},
    };
  }

  /** Delivers one message of any kind between two hosts. Returns false if it is silently lost. */
  deliver(from: NodeId, to: NodeId, arrive: () => void): boolean {
    const { world, prng, hosts } = this.#deps;
    if (this.#cut(from, to) || prng.chance(this.weather.loss)) return false;
    const host = hosts.get(to);
    if (!host) return false;
    const now = world.nowMs;
    const drawn = now + LEAST_DELAY_MS - Math.log(1 - prng.next()) * this.weather.delayMs;
    let at = Math.max(drawn, this.#cloggedUntilMs.get(link(from, to)) ?? 0);
    if (this.weather.order === 'kept') {
      at = Math.max(at, this.#lastArrivalMs.get(link(from, to)) ?? 0);
      this.#lastArrivalMs.set(link(from, to), at);
    }
    world.schedule(at - now, {
      host,
      life: 'any',
      source: 'wire',
      fire: () => {
        if (!this.#cut(from, to)) arrive();
      },
    });
    return true;
  }

  #send(from: NodeId, to: NodeId, messages: readonly GroupMessage[]): void {
    for (const message of messages) this.#deps.sent(from, message);
    const sender = this.#incarnations.get(from);
    if (!sender) return;
    if (sender.expected(to) === undefined) {
      this.#handshake(from, to);
      return;
    }
    const frame = this.weather.carries === 'bytes' ? encodeFrame(messages) : undefined;
    const arrive = () => {
      if (!this.#admits(to, { from, sender })) return;
      this.#receivers.get(to)?.receive(frame ? decodeFrame(frame) : messages);
    };
    const repeats = this.#deps.prng.chance(this.weather.repeat) ? this.#deps.prng.between(1, 2) : 0;
    for (let i = 0; i <= repeats; i++) {
      if (this.deliver(from, to, arrive) && this.isUp(to)) continue;
      // The sender sometimes notices the loss as a broken connection.
      if (this.#deps.prng.chance(0.3)) this.#noticed(from, to);
    }
  }

  /**
   * Returns whether a message may pass. As in the real handshake, both sides must have pinned each other's incarnation
   * (peer-incarnations.ts).
   */
  #admits(to: NodeId, { from, sender }: { readonly from: NodeId; readonly sender: PeerIncarnations }): boolean {
    const own = this.#incarnations.get(to);
    if (!own || sender.expected(to) !== own.own) return false;
    try {
      if (own.isKnown(from, sender.own)) return true;
    } catch {
      return false;
    }
    own.learn(from, sender.own).catch(() => {}); // a rejection, or a disk failure that stops the node anyway
    return false;
  }

  /** Performs the handshake with an unknown peer. */
  #handshake(from: NodeId, to: NodeId): void {
    const sender = this.#incarnations.get(from);
    const name = link(from, to);
    if (!sender || this.#handshaking.has(name)) return;
    this.#handshaking.add(name);
    const shaken = async () => {
      await this.#hop(from, to);
      const other = this.#incarnations.get(to);
      if (!other) return;
      await this.#timed(other.learn(from, sender.own));
      await this.#hop(to, from);
      if (this.#incarnations.get(from) === sender) await this.#timed(sender.learn(to, other.own));
    };
    shaken()
      .catch(() => {}) // retried with the next message
      .finally(() => this.#handshaking.delete(name));
  }

  #noticed(from: NodeId, to: NodeId): void {
    const host = this.#deps.hosts.get(from);
    if (!host) return;
    this.#deps.world.schedule(1, { host, source: 'wire', fire: () => this.#receivers.get(from)?.unreachable(to) });
  }

  async #sendSnapshot(
    from: NodeId,
    sending: { readonly group: GroupId; readonly message: InstallSnapshot; readonly snapshot: StateSnapshot },
  ): Promise<void> {
    const { group, message, snapshot } = sending;
    const sender = this.#incarnations.get(from);
    if (!sender) throw lost();
    this.#deps.sent(from, { group, message });
    await this.#hop(from, message.to);
    const receiver = this.#receivers.get(message.to);
    if (!receiver || !this.#admits(message.to, { from, sender })) throw lost();
    const received = throughTheWire(group, message);
    await this.#timed(receiver.receiveSnapshot(group, received, this.#streamed(from, message.to, snapshot)));
    await this.#hop(message.to, from);
  }

  async *#streamed(from: NodeId, to: NodeId, snapshot: StateSnapshot): AsyncGenerator<Buffer> {
    const life = this.#deps.hosts.get(from)?.life;
    for await (const chunk of snapshot.chunks()) {
      await this.#hop(from, to);
      if (this.#deps.hosts.get(from)?.life !== life) throw lost();
      yield Buffer.from(chunk);
    }
  }

  /** Delivers one part of a stream. Rejects if it is lost, because both sides notice a broken stream. */
  #hop(from: NodeId, to: NodeId): Promise<void> {
    return this.#timed(
      new Promise((resolve, reject) => {
        if (!this.deliver(from, to, resolve)) {
          this.#deps.world.schedule(50, { source: 'wire', fire: () => reject(lost()) });
        }
      }),
    );
  }

  /** Applies an idle timeout, like the real transport. */
  #timed<Result>(moving: Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      const fire = () => reject(lost());
      const timer = this.#deps.world.schedule(SNAPSHOT_TIMEOUT_MS, { source: 'wire', fire });
      moving.then(resolve, reject).finally(() => timer.cancel());
    });
  }
}

function lost(): MetaError {
  return new MetaError('UNAVAILABLE', 'The simulated connection broke.');
}

function link(from: NodeId, to: NodeId): string {
  return `${from}>${to}`;
}
