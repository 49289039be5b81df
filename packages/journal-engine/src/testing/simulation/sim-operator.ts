// Changes the replication factor and starts rebalances while faults are injected, in a cluster that may have zones.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { SimWorld } from '@robustmq/meta-raft/testing';
import { KiB } from '@robustmq/stdx/byte-size';
import type { Prng } from '@robustmq/stdx/prng';
import type { ReplicationPolicy, SegmentRecord } from '../../model/meta-records.js';
import { readReplicationPolicy, updateReplicationPolicy } from '../../registry/replication-policy.js';
import type { Chain } from './journal-oracle.js';

interface SimOperatorDeps {
  readonly world: SimWorld;
  readonly prng: Prng;
  readonly meta: MetaClient;
  readonly nodes: readonly number[];
}

export class SimOperator {
  readonly #deps: SimOperatorDeps;
  readonly #zones: ReadonlyMap<number, string>;
  /** At least 3, so that the healed cluster tolerates a hung disk. */
  readonly #finalFactor: number;
  readonly lowestFactor: number;
  readonly startsUnreplicated: boolean;
  #stopped = false;
  changes = 0;

  constructor(deps: SimOperatorDeps) {
    this.#deps = deps;
    const { prng, nodes } = deps;
    this.#zones = new Map(nodes.map((node) => [node, prng.pick(['', 'a', 'a', 'b', 'b', 'c'])]));
    this.lowestFactor = prng.pick([1, 1, 2, 3]);
    this.startsUnreplicated = this.lowestFactor === 1 && prng.chance(0.5);
    this.#finalFactor = prng.pick([3, prng.between(3, nodes.length)]);
  }

  zoneOf(node: number): string {
    return this.#zones.get(node) ?? '';
  }

  start(): void {
    const { world, prng, nodes } = this.#deps;
    const fire = (): void => {
      if (this.#stopped) return;
      this.#request({
        replicationFactor: prng.between(this.lowestFactor, nodes.length),
        rebalance: prng.chance(0.4) || undefined,
        bytesPerSecond: prng.pick([20, 1024]) * KiB,
      });
      this.start();
    };
    world.schedule(prng.between(100, 2_000), { source: 'script', fire });
  }

  /** Requests the state that the cluster must reach once it has healed. */
  stop(): void {
    this.#stopped = true;
    this.#request({ replicationFactor: this.#finalFactor, rebalance: true });
  }

  async hasConverged(chains: readonly Chain[]): Promise<boolean> {
    const isInPlace = ({ record, segments }: Chain): boolean =>
      record.replication === this.#finalFactor && segments.every((segment) => this.#isInPlace(segment));
    return chains.every(isInPlace) && !(await readReplicationPolicy(this.#deps.meta)).rebalance;
  }

  /** A zone with a free node must not have two replicas fewer than another zone. */
  #isInPlace({ replicas }: SegmentRecord): boolean {
    if (replicas.length === 0) return true; // only in the object store
    const holders = replicas.map(({ node }) => node);
    const domainOf = (node: number): string | number => this.zoneOf(node) || node;
    const inZoneOf = (node: number): number => holders.filter((holder) => domainOf(holder) === domainOf(node)).length;
    const free = this.#deps.nodes.filter((node) => !holders.includes(node));
    const most = Math.max(...holders.map(inZoneOf));
    return holders.length === this.#finalFactor && free.every((node) => inZoneOf(node) >= most - 1);
  }

  #request(policy: ReplicationPolicy): void {
    this.changes++;
    void updateReplicationPolicy(this.#deps.meta, () => policy);
  }
}
