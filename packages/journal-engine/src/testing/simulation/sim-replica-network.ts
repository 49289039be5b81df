// The simulated network between journal nodes. It loses, duplicates, delays and reorders messages, and can be
// partitioned in one or both directions. A request can arrive after its caller has timed out. Stream messages arrive
// once and in order, up to the first lost one.

import type { SimHost, SimWorld } from '@robustmq/meta-raft/testing';
import { KiB } from '@robustmq/stdx/byte-size';
import type { Prng } from '@robustmq/stdx/prng';
import { JournalError } from '../../model/errors.js';
import type { Replica } from '../../model/meta-records.js';
import type {
  PushFrame,
  PushReceiver,
  PushReply,
  PushSink,
  PushStream,
  ReplicaReply,
  ReplicaRequest,
  ReplicaService,
  ReplicaTransport,
} from '../../model/replica-transport.js';

export interface Weather {
  readonly loss: number;
  readonly repeat: number;
  /** The mean delay in addition to the minimum. */
  readonly delayMs: number;
}

export const FAIR_WEATHER: Weather = { loss: 0, repeat: 0, delayMs: 0.5 };
const LEAST_DELAY_MS = 0.1;
/** The maximum time to detect a broken connection. */
const NOTICED_MS = 200;
/**
 * Maximum bytes of batches per message, unless it is a single batch. Scaled to the simulation's small batches. A larger
 * message breaks its stream, as in gRPC.
 */
const MESSAGE_BYTES = 1 * KiB;

export interface SimReplicaNetworkDeps {
  readonly world: SimWorld;
  readonly prng: Prng;
  readonly hosts: ReadonlyMap<number, SimHost>;
  /** Called with every response that a node sends. */
  readonly answered: (to: Replica, request: ReplicaRequest, answer: ReplicaReply) => void;
}

export class SimReplicaNetwork {
  readonly #deps: SimReplicaNetworkDeps;
  readonly #services = new Map<number, ReplicaService>();
  #cut: (from: number, to: number) => boolean = () => false;
  weather = FAIR_WEATHER;
  messages = 0;
  /** The number of messages that exceeded the size limit. */
  tooLarge = 0;

  constructor(deps: SimReplicaNetworkDeps) {
    this.#deps = deps;
  }

  cut(cut: (from: number, to: number) => boolean): void {
    this.#cut = cut;
  }

  heal(): void {
    this.#cut = () => false;
    this.weather = FAIR_WEATHER;
  }

  /** Closes the sockets of a crashed process. */
  detach(node: number): void {
    this.#services.delete(node);
  }

  service(node: number): ReplicaService | undefined {
    return this.#services.get(node);
  }

  /** Creates the transport for the node's current instance. */
  transport(host: SimHost): ReplicaTransport {
    return {
      messageBytes: MESSAGE_BYTES,
      serve: (service) => {
        if (service) this.#services.set(host.id, service);
        else this.#services.delete(host.id);
      },
      call: (to, request, { timeoutMs }) => this.#call(host, to, { request, timeoutMs }),
      connect: (to, receiver) => new SimPushStream(this, { host, to, receiver, deps: this.#deps }),
      // Also true for a node that is still starting. A node that is wrongly declared dead must lose only its role as
      // writer.
      isDown: async (node) => {
        await this.#deps.world.passed(LEAST_DELAY_MS, { host, source: 'wire' });
        return !this.#services.has(node);
      },
      close: async () => {},
    };
  }

  /** Sends one message. Returns `lost` if the message is lost at once. Otherwise calls `arrived` or `lost` later. */
  carry(from: number, to: number, { arrived, lost }: Carried): 'sent' | 'lost' {
    const { prng, hosts } = this.#deps;
    const host = hosts.get(to);
    this.messages++;
    if (!host || this.#cut(from, to) || prng.chance(this.weather.loss)) return 'lost';
    this.#schedule(host, () => (this.#cut(from, to) ? lost() : arrived()));
    return 'sent';
  }

  /** Calls `arrive` zero, one or two times. The message reaches the node instance that is running when it arrives. */
  #deliver(from: number, to: number, arrive: () => void): void {
    const copies = this.#deps.prng.chance(this.weather.repeat) ? 2 : 1;
    for (let i = 0; i < copies; i++) this.carry(from, to, { arrived: arrive, lost: () => {} });
  }

  #schedule(host: SimHost, fire: () => void): void {
    const { world, prng } = this.#deps;
    const delayMs = LEAST_DELAY_MS - Math.log(1 - prng.next()) * this.weather.delayMs;
    world.schedule(delayMs, { host, life: 'any', source: 'wire', fire });
  }

  #call(
    host: SimHost,
    to: Replica,
    { request, timeoutMs }: { readonly request: ReplicaRequest; readonly timeoutMs: number },
  ): Promise<ReplicaReply> {
    const { world } = this.#deps;
    const { life } = host;
    return new Promise((resolve, reject) => {
      const fire = () => reject(new JournalError('UNAVAILABLE', 'the simulated request timed out'));
      world.schedule(timeoutMs, { host, source: 'timer', fire });
      this.#deliver(host.id, to.node, () => {
        const service = this.#services.get(to.node);
        void service?.handle(to, request).then((answer) => {
          this.#deps.answered(to, request, answer);
          this.#deliver(to.node, host.id, () => {
            if (host.life === life) resolve(answer);
          });
        });
      });
    });
  }
}

interface Carried {
  readonly arrived: () => void;
  readonly lost: () => void;
}

/** One direction of a stream. */
class SimLane {
  readonly #carry: (carried: Carried) => 'sent' | 'lost';
  readonly #broke: () => void;
  /** The in-flight messages. They are delivered in send order, even if a later message has a shorter delay. */
  #inFlight: (() => void)[] = [];
  #isBroken = false;

  constructor(carry: (carried: Carried) => 'sent' | 'lost', broke: () => void) {
    this.#carry = carry;
    this.#broke = broke;
  }

  send(arrive: () => void): void {
    if (this.#isBroken) return;
    const arrived = () => this.#inFlight.shift()?.();
    const lost = () => {
      this.#inFlight = [];
      this.#break();
    };
    if (this.#carry({ arrived, lost }) === 'sent') this.#inFlight.push(arrive);
    else this.#break();
  }

  #break(): void {
    this.#isBroken = true;
    this.#broke();
  }
}

class SimPushStream implements PushStream {
  readonly bufferedBytes = 0;
  readonly #network: SimReplicaNetwork;
  readonly #parts: {
    readonly host: SimHost;
    readonly to: Replica;
    readonly receiver: PushReceiver;
    readonly deps: SimReplicaNetworkDeps;
  };
  readonly #life: number;
  readonly #there: SimLane;
  readonly #back: SimLane;
  #sink: { readonly of: ReplicaService; readonly sink: PushSink } | undefined;
  #open = true;

  constructor(
    network: SimReplicaNetwork,
    parts: {
      readonly host: SimHost;
      readonly to: Replica;
      readonly receiver: PushReceiver;
      readonly deps: SimReplicaNetworkDeps;
    },
  ) {
    this.#network = network;
    this.#parts = parts;
    this.#life = parts.host.life;
    const { host, to } = parts;
    const broke = () => this.#breaks();
    this.#there = new SimLane((carried) => network.carry(host.id, to.node, carried), broke);
    this.#back = new SimLane((carried) => network.carry(to.node, host.id, carried), broke);
  }

  send(frames: readonly PushFrame[]): void {
    if (!this.#open) return;
    if (isTooLarge(frames)) {
      this.#network.tooLarge++;
      this.#breaks();
      return;
    }
    this.#there.send(() => {
      const sink = this.#accepted();
      if (sink) sink.receive(frames);
      else this.#breaks();
    });
  }

  close(): void {
    this.#open = false;
  }

  /** Returns the stream's sink. The stream is unknown to a restarted receiver. */
  #accepted(): PushSink | undefined {
    const { to } = this.#parts;
    const service = this.#network.service(to.node);
    if (!service || (this.#sink && this.#sink.of !== service)) return undefined;
    this.#sink ??= { of: service, sink: service.accept(to, (answers) => this.#answer(answers)) };
    return this.#sink.sink;
  }

  #answer(answers: readonly PushReply[]): void {
    const { host, receiver } = this.#parts;
    this.#back.send(() => {
      if (this.#open && host.life === this.#life) receiver.answered(answers);
    });
  }

  #breaks(): void {
    const { host, receiver, deps } = this.#parts;
    if (!this.#open || host.life !== this.#life) return;
    const delayMs = deps.prng.next() * NOTICED_MS;
    deps.world.schedule(delayMs, {
      host,
      source: 'wire',
      fire: () => {
        if (!this.#open) return;
        this.#open = false;
        receiver.ended('the simulated connection broke');
      },
    });
  }
}

function isTooLarge(frames: readonly PushFrame[]): boolean {
  const batches = frames.flatMap((frame) => frame.batches);
  return batches.length > 1 && batches.reduce((sum, { length }) => sum + length, 0) > MESSAGE_BYTES;
}
