// Rewinds one client at random times, between faults and migrations, and checks the QoS 2 messages that it receives:
//
//   - They arrive in the order of their first delivery. The sequence may jump back, but never forward.
//   - After a successful rewind, every message since its start arrives again.
//   - A message arrives at most once more for each rewind that may have covered it.

import type { SimWorld } from '@robustmq/meta-raft/testing';
import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import { CodedError } from '@robustmq/stdx/coded-error';
import type { Prng } from '@robustmq/stdx/prng';
import type { BrokerLife } from './broker-program.js';
import { type Arrival, describe, type Message } from './history.js';
import type { ClientPlan } from './sim-client.js';

export interface RewinderDeps {
  readonly world: SimWorld;
  readonly prng: Prng;
  readonly messageOf: (payload: string) => Message | undefined;
  /** Whether this broker instance has ended. */
  readonly hasEnded: (process: string) => boolean;
  readonly violate: (what: string) => void;
  readonly say: (who: string, text: string) => void;
}

interface Rewind {
  readonly process: string;
  readonly fromMs: number;
  /** When the call returned or its broker ended. A message that was published later is not covered. */
  endedMs: number | undefined;
}

interface Received {
  readonly message: Message;
  /** The rank of its first delivery. */
  readonly index: number;
  times: number;
  /** The number of deliveries that successful rewinds have promised. */
  timesMin: number;
}

const CLIENT = 'billing';
const REWIND_MS = 2_500;
const DEPTH_MS_MAX = 5_000;
/** The tolerated difference between the clocks of two machines. */
const CLOCKS_MS = 150;

export class Rewinder {
  readonly streams = ['t t/#'];
  readonly plan: ClientPlan;
  /** The number of successful rewinds. */
  count = 0;
  readonly #deps: RewinderDeps;
  readonly #brokers = new Map<number, { readonly life: BrokerLife; readonly broker: RunningBroker }>();
  readonly #rewinds = new Set<Rewind>();
  readonly #received = new Map<string, Received>();
  #lastIndex = -1;
  #state: 'rewinding' | 'healed' = 'rewinding';

  constructor(deps: RewinderDeps) {
    const { prng } = deps;
    this.#deps = deps;
    this.plan = {
      clientId: CLIENT,
      expirySeconds: 86_400,
      filters: [{ filter: 't/#', qos: 2 }],
      topics: [],
      publishMs: 0,
      answerMs: prng.pick([0.5, 10, 50]),
      receiveMaximum: prng.pick([1, 5, 100]),
      stayMs: prng.pick([1_000, 10_000]),
      awayMs: prng.pick([50, 500, 2_000]),
    };
  }

  onStarted(life: BrokerLife, broker: RunningBroker): void {
    this.#brokers.set(life.node, { life, broker });
  }

  start(): void {
    const { world, prng, hasEnded } = this.#deps;
    const fire = () => {
      for (const rewind of this.#rewinds) if (hasEnded(rewind.process)) rewind.endedMs ??= world.nowMs;
      if (this.#state === 'healed') return;
      const depthMs = prng.chance(0.2) ? undefined : prng.next() * DEPTH_MS_MAX;
      // Like the command, this asks every broker. The timer does not fire if the process has ended.
      for (const { life, broker } of this.#brokers.values())
        life.clock.setTimer(0, () => void this.#rewind(life, broker, depthMs));
      this.start();
    };
    world.schedule(-Math.log(1 - prng.next()) * REWIND_MS, { source: 'script', fire });
  }

  heal(): void {
    this.#state = 'healed';
  }

  async #rewind({ process, clock }: BrokerLife, broker: RunningBroker, depthMs: number | undefined): Promise<void> {
    const { world, say, violate } = this.#deps;
    const from = depthMs === undefined ? 'earliest' : new Date(Math.round(clock.wallTime() - depthMs)).toISOString();
    const rewind: Rewind = { process, fromMs: world.nowMs - (depthMs ?? Number.POSITIVE_INFINITY), endedMs: undefined };
    const promised = [...this.#received.values()]
      .filter(({ message }) => message.sentMs > rewind.fromMs + CLOCKS_MS)
      .map((received) => ({ received, times: received.times + 1 }));
    this.#rewinds.add(rewind);
    const { outcome } = await broker.admin.rewindClient(CLIENT, { from }).catch((error: unknown) => {
      if (!(error instanceof CodedError)) violate(`a rewind failed with ${String(error)}`);
      return { outcome: 'unknown' } as const;
    });
    rewind.endedMs ??= world.nowMs;
    if (outcome === 'refused' || outcome === 'unchanged') this.#rewinds.delete(rewind);
    else say(process, `rewinds ${CLIENT} to ${Math.round(rewind.fromMs)}: ${outcome}`);
    if (outcome !== 'rewound') return;
    this.count++;
    for (const { received, times } of promised) received.timesMin = Math.max(received.timesMin, times);
  }

  /** Returns whether this class is responsible for checking that the message may arrive a second time. */
  arrived({ client, payload, qos }: Arrival): boolean {
    if (client !== CLIENT) return false;
    const { messageOf, violate } = this.#deps;
    const message = messageOf(payload);
    if (message === undefined || qos < 2 || message.expirySeconds > 0) return true;
    const received = this.#received.get(payload) ?? { message, index: this.#received.size, times: 0, timesMin: 0 };
    this.#received.set(payload, received);
    if (received.index > this.#lastIndex + 1)
      violate(
        `${client} got ${payload}, but not the ${received.index - this.#lastIndex - 1} rewound messages before it`,
      );
    this.#lastIndex = received.index;
    const { sentMs, ackedMs = Number.POSITIVE_INFINITY } = message;
    const covering = [...this.#rewinds].filter(
      ({ fromMs, endedMs = sentMs }) => ackedMs >= fromMs - CLOCKS_MS && sentMs <= endedMs,
    );
    if (++received.times > covering.length + 1)
      violate(`${client} got ${payload} ${received.times} times at QoS 2, after ${covering.length} rewinds`);
    return true;
  }

  /** Call it when the system is idle. */
  judge(): void {
    const missing = [...this.#received.values()].filter(({ times, timesMin }) => times < timesMin);
    if (missing.length > 0)
      this.#deps.violate(`${CLIENT} was rewound, and never got ${describe(missing.map(({ message }) => message))}`);
  }
}
