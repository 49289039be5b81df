// Real journal nodes and Raft voters on simulated disks, network and time. A node may be both, and then fails as a
// whole. The journal keeps its records in an in-memory metadata store, so the two services are checked separately.

import { SimJournalNode, SimMeta, SimReplicaNetwork } from '@robustmq/journal-engine/testing';
import { SimWorld, simulatedVoters } from '@robustmq/meta-raft/testing';
import { createPrng } from '@robustmq/stdx/prng';
import { parseOffset, parseShardId, type ShardId } from '@robustmq/storage-adapter';
import type { ClusterTopology } from '../src/fault-tolerance/outages.js';
import { readTopology } from '../src/fault-tolerance/read-topology.js';

export interface ClusterShape {
  readonly voters: readonly number[];
  readonly journalNodes: readonly number[];
  readonly replicationFactor: number;
  readonly leftAlone?: 'waits' | 'goes on';
}

export class SimulatedCluster {
  readonly online = new Set<number>();
  readonly meta: SimMeta;
  readonly #world = new SimWorld();
  readonly #voters: ReturnType<typeof simulatedVoters>;
  readonly #journals = new Map<number, SimJournalNode>();
  readonly #acknowledged = new Map<ShardId, string[]>();
  #published = 0;

  constructor({ voters, journalNodes, replicationFactor, leftAlone = 'waits' }: ClusterShape, seed: number) {
    const [world, prng] = [this.#world, createPrng(seed)];
    const hosts = new Map(journalNodes.map((id) => [id, { id, rate: 1, wallOffsetMs: 0, life: 0, pausedUntilMs: 0 }]));
    const network = new SimReplicaNetwork({ world, prng: prng.fork('network'), hosts, answered: () => {} });
    this.meta = new SimMeta(world, prng.fork('meta'), seed);
    this.#voters = simulatedVoters(voters, world, prng.fork('voters'));
    const options = { replicationFactor, leftAlone, diskReserveBytes: 0 };
    const failed = (_node: unknown, error: unknown) => {
      throw error;
    };
    for (const [id, host] of hosts)
      this.#journals.set(
        id,
        new SimJournalNode(host, {
          world,
          network,
          meta: this.meta,
          objects: undefined,
          disks: 1,
          prng: prng.fork(`${id}`),
          options,
          failed,
        }),
      );
  }

  /** Starts all nodes, and creates a shard on each journal node. */
  async bootstrap(): Promise<void> {
    for (const id of new Set([...this.#voters.keys(), ...this.#journals.keys()])) await this.start(id);
    await this.pass(3_000);
    for (const [id, node] of this.#journals) {
      const shard = parseShardId(`s${id}`);
      await this.pass(200, () => node.running?.storage.createShard(shard, { cleanup: 'keep' }));
      this.#acknowledged.set(shard, []);
    }
  }

  /** Runs `act` and advances the clock. Returns undefined if `act` has failed or is still pending. */
  async pass<Result>(ms: number, act?: () => Result | Promise<Result>): Promise<Result | undefined> {
    let result: Result | undefined;
    const run = async () => {
      result = await act?.();
    };
    this.#world.schedule(0, { source: 'script', fire: () => void run().catch(() => {}) });
    await this.#world.runUntil(this.#world.nowMs + ms);
    return result;
  }

  async start(nodeId: number): Promise<void> {
    this.online.add(nodeId);
    const roles = this.#journals.has(nodeId) ? ['journal', 'broker'] : ['meta'];
    const record = { nodeId, roles, incarnation: '', addresses: {}, version: '', startedAt: '' };
    await this.pass(200, () => {
      this.#voters.get(nodeId)?.start();
      this.#journals.get(nodeId)?.start();
      return this.meta.memory.put(`nodes/${nodeId}`, Buffer.from(JSON.stringify(record)));
    });
  }

  async kill(nodes: readonly number[]): Promise<void> {
    for (const id of nodes) {
      this.online.delete(id);
      this.#voters.get(id)?.crash('power');
      this.#journals.get(id)?.crash('power');
    }
    await this.pass(1, () => Promise.all(nodes.map((id) => this.meta.memory.delete({ key: `nodes/${id}` }))));
  }

  /** Shuts a journal node down gracefully. */
  async stop(id: number, removed: readonly number[]): Promise<void> {
    let isDone = false;
    await this.pass(1, async () => {
      await this.#journals.get(id)?.running?.engine.replication.handOver(() => removed);
      isDone = true;
    });
    for (let ms = 0; !isDone && ms < 10_000; ms += 20) await this.pass(20);
    await this.kill([id]);
  }

  topology(): Promise<ClusterTopology> {
    const voters = [...this.#voters.keys()];
    return readTopology(this.meta.memory, voters.length === 0 ? undefined : { voters, learners: [] });
  }

  /** Appends a numbered message to every shard. Returns whether all were acknowledged. */
  async publish(): Promise<boolean> {
    const append = async ([shard, acknowledged]: [ShardId, string[]]) => {
      const text = String(this.#published++);
      const result = await this.#writerOf(shard)?.append(shard, [{ payload: Buffer.from(text) }]);
      return result !== undefined && acknowledged.push(text) > 0;
    };
    return (await this.pass(500, () => Promise.all([...this.#acknowledged].map(append))))?.every(Boolean) === true;
  }

  /** Waits for failovers, and returns the components that still do not work. */
  async brokenComponents(): Promise<string[]> {
    let broken: string[] = [];
    for (let attempt = 0; attempt < 4; attempt++) {
      await this.pass(6_000);
      const [hasQuorum, hasMessages] = [
        await this.#writesMetadata(),
        (await this.publish()) && (await this.#readsAll()),
      ];
      broken = [...(hasQuorum ? [] : ['metadata']), ...(hasMessages ? [] : ['messages'])];
      if (broken.length === 0) break;
    }
    return broken;
  }

  async #writesMetadata(): Promise<boolean> {
    const clients = [...this.#voters.values()].flatMap(({ running }) => running?.client ?? []);
    const write = () => Promise.any(clients.map((client) => client.put('probe', Buffer.alloc(1))));
    return this.#voters.size === 0 || (await this.pass(500, write)) !== undefined;
  }

  async #readsAll(): Promise<boolean> {
    let result: boolean | undefined;
    const read = async ([shard, acknowledged]: [ShardId, string[]]) => {
      const missing = new Set(acknowledged);
      for (let from = 0; missing.size > 0; ) {
        const page = await this.#writerOf(shard)?.read(shard, {
          from: parseOffset(from),
          maxRecords: 100,
          maxBytes: 10_000,
        });
        if (!page?.records.length) return false;
        for (const { payload, offset } of page.records) {
          missing.delete(payload.toString());
          from = offset + 1;
        }
      }
      return true;
    };
    await this.pass(100, async () => {
      result = (await Promise.all([...this.#acknowledged].map(read)).catch(() => [false])).every(Boolean);
    });
    for (let seconds = 0; result === undefined && seconds < 60; seconds++) await this.pass(1_000);
    return result === true;
  }

  #writerOf(shard: ShardId) {
    return [...this.#journals.values()].find(({ running }) => running?.engine.shards.find(shard))?.running?.storage;
  }
}
