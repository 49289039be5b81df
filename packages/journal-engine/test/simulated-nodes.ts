// Three or more journal nodes with simulated disks, network and time. Only the test injects faults.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { type SimHost, SimWorld } from '@robustmq/meta-raft/testing';
import { createPrng } from '@robustmq/stdx/prng';
import { decodeSegment, type SegmentRecord } from '../src/model/meta-records.js';
import type { JournalOptions } from '../src/model/options.js';
import type { SegmentKey } from '../src/model/replica-transport.js';
import { JournalMetadataStore } from '../src/registry/journal-metadata-store.js';
import { type JournalInstance, SimJournalNode } from '../src/testing/simulation/sim-journal-node.js';
import { SimMeta } from '../src/testing/simulation/sim-meta.js';
import { SimReplicaNetwork } from '../src/testing/simulation/sim-replica-network.js';

type ThreeNodes = readonly [SimJournalNode, SimJournalNode, SimJournalNode, ...SimJournalNode[]];

export class SimulatedNodes {
  readonly world = new SimWorld();
  readonly nodes: ThreeNodes;
  readonly network: SimReplicaNetwork;
  readonly #meta: SimMeta;

  constructor(options: Partial<JournalOptions> = {}, count = 3) {
    const { world } = this;
    const prng = createPrng('simulated nodes');
    const ids = Array.from({ length: count }, (_, at) => at + 1);
    const hosts = new Map(ids.map((id): [number, SimHost] => [id, newHost(id)]));
    this.network = new SimReplicaNetwork({ world, prng: prng.fork('network'), hosts, answered: () => {} });
    const { network } = this;
    this.#meta = new SimMeta(world, prng.fork('meta'), 1);
    this.nodes = [...hosts.values()].map(
      (host) =>
        new SimJournalNode(host, {
          world,
          network,
          meta: this.#meta,
          objects: undefined,
          disks: 1,
          prng: prng.fork(`${host.id}`),
          options: { replicationFactor: 3, diskReserveBytes: 0, ...options },
          failed: (_node, error) => {
            throw error;
          },
        }),
    ) as unknown as ThreeNodes; // one per host
  }

  get meta(): MetaClient {
    return this.#meta.memory;
  }

  /** Runs `act` and advances the clock by `forMs`. Returns undefined if the result is still pending. */
  async pass<T>(forMs: number, act: () => T | Promise<T>): Promise<T | undefined> {
    let settled: T | undefined;
    let failure: unknown;
    const run = async () => {
      settled = await act();
    };
    const fire = () => {
      run().catch((error: unknown) => {
        failure = error;
      });
    };
    this.world.schedule(0, { source: 'script', fire });
    await this.world.runUntil(this.world.nowMs + forMs);
    if (failure) throw failure;
    return settled;
  }

  /** Sets whether a node can reach the metadata. */
  setReachability({ id }: SimJournalNode, reachability: 'reachable' | 'unreachable'): void {
    this.#meta.setReachability(id, reachability);
  }

  /** Returns the revision of the metadata. */
  async revision(): Promise<number> {
    return (await this.#meta.memory.range({ prefix: 'journal/' })).revision;
  }

  /** Calls `opened` once, for the next segment that is opened, before its writer gets the response. */
  async onOpened(opened: (segment: SegmentKey & { readonly baseOffset: number }) => void): Promise<void> {
    for await (const { events } of this.#meta.memory.watch({ prefix: 'journal/segments/' }))
      for (const event of events) {
        if (event.type !== 'put') continue;
        const { key, value } = event.kv;
        const { state, epoch, base: baseOffset } = decodeSegment(key, value);
        if (state !== 'open') continue;
        opened({ shardUid: Number(key.split('/')[2]), epoch, baseOffset });
        return;
      }
  }

  /** Returns the metadata store as a node sees it. */
  registryOf({ id }: SimJournalNode): JournalMetadataStore {
    return new JournalMetadataStore(this.#meta.memory, id);
  }

  async segments(): Promise<readonly SegmentRecord[]> {
    const { kvs } = await this.#meta.memory.range({ prefix: 'journal/segments/' });
    return kvs.map(({ key, value }) => decodeSegment(key, value));
  }
}

/** The node must be running. */
export function lifeOf({ running }: SimJournalNode): JournalInstance {
  return running as JournalInstance; // see above
}

const newHost = (id: number): SimHost => ({ id, rate: 1, wallOffsetMs: 0, life: 0, pausedUntilMs: 0 });
