// Changes the configured streams one machine at a time, while faults restart machines. A change may stop half way.
// The verdict checks that the last configuration is active everywhere, and that each stream is complete since the time
// that its status names.

import type { SimWorld } from '@robustmq/meta-raft/testing';
import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import type { Prng } from '@robustmq/stdx/prng';
import type { BrokerLife } from './broker-program.js';
import { describe, type Message, matches, WILLS } from './history.js';
import type { SimNode } from './sim-node.js';
import { takeLabel } from './take-label.js';

export interface StreamChangerDeps {
  readonly world: SimWorld;
  readonly prng: Prng;
  readonly nodes: readonly SimNode[];
  readonly say: (who: string, text: string) => void;
}

/** A configuration takes one choice from each row. */
const CHOICES: readonly (readonly (readonly string[])[])[] = [
  [[], ['t t/#'], ['t t/pub0/#'], ['t keep=1h t/#'], ['first t/pub0/#', 'second t/pub1/#']],
  [[], ['jobs shared/#'], ['work shared/#']],
  [[], ['free free/#']],
  [[], [`wills ${WILLS}`, 'later later/#'], [`lost ${WILLS}`, 'due later/#']],
];
const CHANGE_MS = 3_000;
const NODE_MS = 300;
/** The tolerated difference between the clocks of two machines. */
const CLOCKS_MS = 150;

export class StreamChanger {
  readonly #deps: StreamChangerDeps;
  readonly #configured = new Map<number, readonly string[]>();
  readonly #started = new Map<number, { readonly life: BrokerLife; readonly broker: RunningBroker }>();
  #latest: readonly string[] = [];
  #state: 'changing' | 'healed' = 'changing';

  constructor(deps: StreamChangerDeps) {
    this.#deps = deps;
  }

  of(node: number): readonly string[] {
    return this.#configured.get(node) ?? [];
  }

  onStarted(life: BrokerLife, broker: RunningBroker): void {
    this.#started.set(life.node, { life, broker });
    this.#reload(life.node); // the configuration may have changed during startup
  }

  start(): void {
    const { prng, nodes } = this.#deps;
    this.#latest = CHOICES.flatMap((choices) => prng.pick(choices));
    this.#roll(prng.chance(0.2) ? nodes.slice(1) : nodes);
  }

  heal(): void {
    this.#state = 'healed';
    for (const { host } of this.#deps.nodes) {
      this.#configured.set(host.id, this.#latest);
      this.#reload(host.id);
    }
  }

  /** Rejects with the first violation. */
  async judge(messages: readonly Message[]): Promise<void> {
    const wanted = String(this.#latest.map((line) => line.replace(/ .* /, ' ')).sort());
    for (const [node, { life, broker }] of this.#started) {
      const { active, pending } = broker.streams.status;
      if (pending !== undefined || String(active.map((one) => `${one.name} ${one.topicFilter}`)) !== wanted)
        throw new Error(`machine ${node} should have the streams ${wanted}: ${JSON.stringify({ active, pending })}`);
      for (const { topicFilter, sinceMs = 0 } of active) {
        const fromMs = this.#deps.world.nowMs - (life.clock.wallTime() - sinceMs) + CLOCKS_MS;
        const stored = new Set<string>();
        const options = { from: 'earliest', until: 'now', include: 'active' } as const;
        // The second consumer reads the pages that the first has left in the cache.
        for await (const { payload } of broker.consume(topicFilter, options)) takeLabel(payload);
        for await (const { payload } of broker.consume(topicFilter, options)) stored.add(takeLabel(payload));
        const isOwed = ({ topic, qos, sentMs, ackedMs, expirySeconds }: Message) =>
          qos > 0 && ackedMs !== undefined && expirySeconds === 0 && sentMs > fromMs && matches(topicFilter, topic);
        const missing = messages.filter((message) => isOwed(message) && !stored.has(message.payload));
        if (missing.length > 0)
          throw new Error(`on machine ${node}, the stream of ${topicFilter} lacks ${describe(missing)}`);
      }
    }
  }

  #roll([node, ...rest]: readonly SimNode[]): void {
    const { world, prng, say } = this.#deps;
    const fire = () => {
      if (this.#state === 'healed') return;
      if (node === undefined) return this.start();
      say('nemesis', `streams of machine ${node.host.id}: ${this.#latest}`);
      this.#configured.set(node.host.id, this.#latest);
      this.#reload(node.host.id);
      this.#roll(rest);
    };
    world.schedule(prng.next() * (node === undefined ? CHANGE_MS : NODE_MS), { source: 'script', fire });
  }

  /** The timer does not fire if the process has ended. Its successor starts with the new configuration. */
  #reload(node: number): void {
    const started = this.#started.get(node);
    started?.life.clock.setTimer(0, () => void started.broker.streams.set(this.of(node)));
  }
}
