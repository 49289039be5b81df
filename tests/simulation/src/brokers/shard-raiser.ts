// Raises the configured number of message shards one machine at a time, while faults restart machines. The verdict
// checks that the last number is in effect everywhere.

import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import type { BrokerLife } from './broker-program.js';
import type { StreamChangerDeps } from './stream-changer.js';

const SHARDS_MAX = 6;
const RAISE_MS = 5_000;
const NODE_MS = 300;

export class ShardRaiser {
  readonly #deps: StreamChangerDeps;
  readonly #configured: Map<number, number>;
  readonly #started = new Map<number, { readonly life: BrokerLife; readonly broker: RunningBroker }>();
  #latest: number;
  #isHealed = false;

  constructor(deps: StreamChangerDeps) {
    this.#deps = deps;
    this.#latest = deps.prng.pick([1, 1, 3, SHARDS_MAX]);
    this.#configured = new Map(deps.nodes.map(({ host }) => [host.id, this.#latest]));
  }

  of(node: number): number {
    return this.#configured.get(node) ?? 1;
  }

  onStarted(life: BrokerLife, broker: RunningBroker): void {
    this.#started.set(life.node, { life, broker });
    this.#reload(life.node); // the configuration may have changed during startup
  }

  start(): void {
    const { world, prng, say } = this.#deps;
    const [next] = [...this.#configured].find(([, count]) => count < this.#latest) ?? [];
    if (next === undefined && this.#latest === SHARDS_MAX) return;
    const fire = () => {
      if (next !== undefined) {
        say('nemesis', `message shards of machine ${next}: ${this.#latest}`);
        this.#configured.set(next, this.#latest);
        this.#reload(next);
      } else if (this.#isHealed) return;
      else this.#latest++;
      this.start();
    };
    world.schedule(prng.next() * (next === undefined ? RAISE_MS : NODE_MS), { source: 'script', fire });
  }

  heal(): void {
    this.#isHealed = true;
  }

  /** Describes the brokers on which the last number is not in effect. */
  pending(): string[] {
    return [...this.#started].flatMap(([node, { broker }]) => {
      const status = broker.publisherShards.status();
      return status.active === this.#latest ? [] : `machine ${node}: ${JSON.stringify(status)}`;
    });
  }

  /** The timer does not fire if the process has ended. Its successor starts with the new configuration. */
  #reload(node: number): void {
    const started = this.#started.get(node);
    started?.life.clock.setTimer(0, () => {
      const { publisherShards } = started.broker;
      if (this.of(node) >= publisherShards.status().active) void publisherShards.set(this.of(node));
    });
  }
}
