// Real journal nodes and Raft voters on simulated disks, network and time. A node may be both, and then fails as a
// whole. The journal keeps its records in an in-memory metadata store, which a voter loses when its Raft node does.
// Brokers are modelled: one serves if it has memory and the metadata, and reaches the writer of every shard.

import { JOURNAL_KEYS } from '@robustmq/journal-engine/client';
import { SimJournalNode, SimMeta, SimReplicaNetwork } from '@robustmq/journal-engine/testing';
import { SimWorld, simulatedVoters } from '@robustmq/meta-raft/testing';
import { createPrng } from '@robustmq/stdx/prng';
import { parseOffset, parseShardId, type ShardId } from '@robustmq/storage-adapter';
import { withObservation } from '../src/fault-tolerance/observed-topology.js';
import type { ClusterTopology } from '../src/fault-tolerance/outages.js';
import { readTopology } from '../src/fault-tolerance/read-topology.js';
import { reportedLinks } from '../src/node-state/broken-links.js';
import type { NodeState } from '../src/node-state/node-state.js';
import { readNodeRows } from '../src/node-table/node-table.js';

export interface ClusterShape {
  readonly voters: readonly number[];
  readonly journalNodes: readonly number[];
  /** Default: the journal nodes. */
  readonly brokers?: readonly number[];
  readonly replicationFactor: number;
  readonly leftAlone?: 'waits' | 'goes on';
}

const RESERVE_BYTES = 2 ** 30;

export class SimulatedCluster {
  readonly online = new Set<number>();
  readonly meta: SimMeta;
  readonly #world = new SimWorld();
  readonly #voters: ReturnType<typeof simulatedVoters>;
  readonly #journals = new Map<number, SimJournalNode>();
  readonly #acknowledged = new Map<ShardId, string[]>();
  #published = 0;
  readonly #brokers: readonly number[];
  readonly #full = new Set<number>();
  /** The voters that cannot reach the leader. */
  readonly #isolated = new Set<number>();
  readonly network: SimReplicaNetwork;
  readonly memoryPressure = new Map<number, NodeState['memoryPressure']>();
  /** The directions in which packets are lost. */
  readonly cuts: [from: number, to: number][] = [];

  constructor(
    { voters, journalNodes, brokers = journalNodes, replicationFactor, leftAlone = 'waits' }: ClusterShape,
    seed: number,
  ) {
    const [world, prng] = [this.#world, createPrng(seed)];
    const hosts = new Map(journalNodes.map((id) => [id, { id, rate: 1, wallOffsetMs: 0, life: 0, pausedUntilMs: 0 }]));
    const network = new SimReplicaNetwork({ world, prng: prng.fork('network'), hosts, answered: () => {} });
    this.meta = new SimMeta(world, prng.fork('meta'), seed);
    const isCut = (from: number, to: number) => this.#isCut(from, to);
    network.cut(isCut);
    this.network = network;
    this.#brokers = brokers;
    this.#voters = simulatedVoters(voters, world, prng.fork('voters'), isCut);
    const options = { replicationFactor, leftAlone, diskReserveBytes: RESERVE_BYTES };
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
    for (const id of new Set([...this.#voters.keys(), ...this.#journals.keys(), ...this.#brokers]))
      await this.start(id);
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
    const roles = [
      this.#voters.has(nodeId) && 'meta',
      this.#journals.has(nodeId) && 'journal',
      this.#brokers.includes(nodeId) && 'broker',
    ].filter(Boolean);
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

  /** Takes the node's disks below their reserves. */
  fillDisks(node: number): void {
    this.#full.add(node);
    this.#voters.get(node)?.fillDisk(48 * 1024);
    for (const { disk } of this.#journals.get(node)?.disks ?? [])
      disk.capacityBytes = disk.usedBytes + RESERVE_BYTES / 2;
  }

  async topology(): Promise<ClusterTopology> {
    const voters = [...this.#voters.keys()];
    const stored = await readTopology(
      this.meta.memory,
      await readNodeRows(this.meta.memory),
      voters.length === 0 ? undefined : { voters, learners: [] },
    );
    const states = new Map([...this.online].map((node) => [node, this.#stateOf(node)]));
    return withObservation(stored, { states, unresponsive: [], brokenLinks: reportedLinks(states) });
  }

  #stateOf(node: number): NodeState {
    const memoryPressure = this.memoryPressure.get(node) ?? 'normal';
    const status = this.#full.has(node) ? 'readOnly' : 'writable';
    return {
      phase: 'running',
      acceptsClients: this.#brokers.includes(node) && memoryPressure !== 'critical',
      memoryPressure,
      disks: (['meta', 'journal'] as const).map((role) => ({ role, directory: '/', status })),
      unreachablePeers: [...this.online].flatMap((nodeId) =>
        this.#isCut(node, nodeId) ? { nodeId, port: 'grpc' } : [],
      ),
    };
  }

  #isCut(from: number, to: number): boolean {
    return this.cuts.some((cut) => cut[0] === from && cut[1] === to);
  }

  #reaches(from: number, to: number): boolean {
    return !this.#isCut(from, to) && !this.#isCut(to, from);
  }

  /** Returns whether a broker serves. Brokers report the writers that they miss, as the journal's client does. */
  async #servesClients(): Promise<boolean> {
    const up = (nodes: Iterable<number>) => [...nodes].filter((id) => this.online.has(id) && !this.#isolated.has(id));
    const journals = up(this.#journals.keys());
    const writers = journals.filter((id) =>
      [...this.#acknowledged.keys()].some((shard) => this.#journals.get(id)?.running?.engine.shards.find(shard)),
    );
    const missedBy = (broker: number) => writers.filter((writer) => !this.#reaches(broker, writer));
    await this.pass(1, async () => {
      for (const broker of this.#brokers) {
        const isUp = up([broker]).length > 0;
        const reports = isUp && journals.filter((id) => this.#reaches(broker, id)).length > journals.length / 2;
        const keyOf = (node: number) => JOURNAL_KEYS.unreachedBy(node, `${broker}`);
        for (const node of reports ? missedBy(broker) : [])
          await this.meta.memory.put(keyOf(node), Buffer.from(`${broker}`));
        for (const node of isUp ? [] : journals) await this.meta.memory.delete({ key: keyOf(node) });
      }
    });
    return up(this.#brokers).some((id) => this.memoryPressure.get(id) !== 'critical' && missedBy(id).length === 0);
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
    for (let attempt = 0; attempt < (this.cuts.length > 0 ? 10 : 4); attempt++) {
      await this.pass(6_000);
      const [hasQuorum, hasMessages] = [
        await this.#writesMetadata(),
        (await this.publish()) && (await this.#readsAll()),
      ];
      broken = [
        ...(hasQuorum ? [] : ['metadata']),
        ...(hasMessages ? [] : ['messages']),
        ...((await this.#servesClients()) ? [] : ['brokers']),
      ];
      if (broken.length === 0) break;
    }
    return broken;
  }

  async #writesMetadata(): Promise<boolean> {
    const written = new Set<number>();
    const write = async (id: number) =>
      (await this.#voters.get(id)?.running?.client.put('probe', Buffer.alloc(1))) && written.add(id);
    await this.pass(500, () => Promise.all([...this.#voters.keys()].map(write)));
    for (const id of written.size > 0 ? this.#voters.keys() : []) {
      const isIsolated = !written.has(id) && this.cuts.flat().includes(id);
      this.#isolated[isIsolated ? 'add' : 'delete'](id);
      this.meta.setReachability(id, isIsolated ? 'unreachable' : 'reachable');
    }
    return this.#voters.size === 0 || written.size > 0;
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
    // A writer that is cut off may not know yet that it was replaced.
    const epochOn = ({ running }: SimJournalNode) =>
      running?.engine.shards.find(shard)?.registration.current.record.epoch ?? -1;
    const writers = [...this.#journals.values()].filter((node) => epochOn(node) >= 0);
    return writers.sort((one, other) => epochOn(other) - epochOn(one))[0]?.running?.storage;
  }
}
