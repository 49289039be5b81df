// A test cluster that runs the real driver in one thread on a manual clock, with a simulated log, state and network.

import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { SimDisk } from '@robustmq/wal/testing';
import type { Entry, LogPosition, NodeId, SnapshotMetadata } from '../core/types.js';
import { GROUP_IDS, type GroupName } from '../driver/group-id.js';
import { GroupMembershipSync } from '../driver/group-membership-sync.js';
import { MultiRaft } from '../driver/multi-raft.js';
import type { GroupLimits, RaftGroup } from '../driver/raft-group.js';
import { SnapshotSpool } from '../driver/snapshot-spool.js';
import { recoverRaft } from '../driver/startup-recovery.js';
import type { AppliedState, ApplyBatch, StateMachine, StateSnapshot } from '../driver/state-machine-interface.js';
import type { MetaError } from '../errors.js';
import { MemoryLogDisk, MemoryLogStore } from './memory-log-store.js';
import { SimpleNetwork } from './simple-network.js';
import { TEST_CONFIG } from './simulated-raft-node.js';

const TICK_MS = 50;
const ELECTION_TICKS = 10;
const WIRE_MS = 2;

const LIMITS: GroupLimits = {
  callTimeoutMs: 5000,
  proposalsMax: 1000,
  readsMax: 1000,
  inboxMax: 4096,
  batchBytesMax: MiB,
  compaction: { entriesMax: 100, bytesMax: MiB, entriesKept: 20 },
};

/** A state machine that lists all commands. A command's result names its predecessor. */
export class ListStateMachine implements StateMachine<string> {
  commands: readonly string[] = [];
  applied: AppliedState = { index: 0, term: 0, membership: undefined };
  #flushed: { commands: readonly string[]; applied: AppliedState } = { commands: [], applied: this.applied };

  async apply(batch: ApplyBatch): Promise<readonly string[]> {
    const last: Entry | undefined = batch.entries.at(-1);
    assert(last && batch.entries[0]?.index === this.applied.index + 1, 'entries are applied without a gap');
    const commands = [...this.commands];
    const results: string[] = [];
    for (const entry of batch.entries) {
      if (entry.kind !== 'command') continue;
      results.push(`after ${commands.at(-1) ?? 'nothing'}`);
      commands.push(entry.payload.toString());
    }
    this.commands = commands;
    this.applied = { index: last.index, term: last.term, membership: batch.membership };
    return results;
  }

  async flush(): Promise<LogPosition> {
    this.#flushed = { commands: this.commands, applied: this.applied };
    return this.applied;
  }

  async snapshot(): Promise<StateSnapshot> {
    const { commands, applied } = this;
    assert(applied.membership, 'a state that is sent has a membership');
    const { index, term, membership } = applied;
    return {
      metadata: { index, term, membership },
      chunks: async function* () {
        for (const command of commands) yield Buffer.from(command);
      },
      release: async () => {},
    };
  }

  async restore(metadata: SnapshotMetadata, chunks: AsyncIterable<Buffer>): Promise<void> {
    const commands: string[] = [];
    for await (const chunk of chunks) commands.push(chunk.toString());
    const { index, term, membership } = metadata;
    this.commands = commands;
    this.applied = { index, term, membership };
    await this.flush();
  }

  async close(): Promise<void> {}

  /** Returns the state that survives a crash. */
  survivor(): ListStateMachine {
    const next = new ListStateMachine();
    next.commands = this.#flushed.commands;
    next.applied = this.#flushed.applied;
    next.#flushed = this.#flushed;
    return next;
  }
}

interface RunningNode {
  readonly raft: MultiRaft;
  readonly groups: ReadonlyMap<GroupName, RaftGroup<string>>;
  readonly alignment: GroupMembershipSync;
  readonly log: MemoryLogStore;
}

export class ClusterNode {
  readonly id: NodeId;
  readonly logDisk = new MemoryLogDisk();
  readonly #cluster: DriverTestCluster;
  #states: ReadonlyMap<GroupName, ListStateMachine>;
  #running: RunningNode | undefined;
  failure: MetaError | undefined;
  #lives = 0;

  constructor(cluster: DriverTestCluster, id: NodeId) {
    this.#cluster = cluster;
    this.id = id;
    this.#states = new Map(cluster.groups.map((name) => [name, new ListStateMachine()]));
  }

  /** The first group's state machine. */
  get state(): ListStateMachine {
    return this.#states.get('metadata') as ListStateMachine; // every node has it
  }

  get group(): RaftGroup<string> {
    return this.groupOf('metadata');
  }

  groupOf(name: GroupName): RaftGroup<string> {
    const group = this.#running?.groups.get(name);
    assert(group, `node ${this.id} runs, and has the group`);
    return group;
  }

  get alignment(): GroupMembershipSync {
    assert(this.#running, `node ${this.id} runs`);
    return this.#running.alignment;
  }

  get log(): MemoryLogStore {
    assert(this.#running, `node ${this.id} runs`);
    return this.#running.log;
  }

  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  async start(founders: readonly NodeId[]): Promise<void> {
    const { clock, wires } = this.#cluster;
    const log = new MemoryLogStore({ disk: this.logDisk, clock });
    const prng = createPrng(`${this.id}/${this.#lives++}`);
    const spool = await SnapshotSpool.open(new SimDisk(prng.fork('spool')), '/spool');
    let alignment: GroupMembershipSync | undefined;
    const raft = new MultiRaft({
      node: this.id,
      clock,
      logger: { ...nullLogger, warn: (first: object | string) => void this.#cluster.warnings.push(first) },
      logStore: log,
      transport: wires.transport(this.id),
      tickMs: TICK_MS,
      diskStallMs: ELECTION_TICKS * TICK_MS,
      failed: (_group, error) => {
        this.failure = error;
      },
      membershipChanged: () => alignment?.schedulePass(),
    });
    const groups = new Map<GroupName, RaftGroup<string>>();
    for (const [name, stateMachine] of this.#states) {
      const group = GROUP_IDS[name];
      const recovering = recoverRaft({
        group,
        node: this.id,
        founders,
        logStore: log,
        applied: stateMachine.applied,
        config: { ...TEST_CONFIG, electionTicks: ELECTION_TICKS, heartbeatTicks: 2, idleHeartbeatTicks: 2 },
        prng: name === 'metadata' ? prng : prng.fork(name),
      });
      await clock.advanceAndSettle(log.syncMs);
      const options = { group, raft: await recovering, stateMachine, spool, logger: nullLogger, limits: LIMITS };
      groups.set(name, raft.addGroup(options));
    }
    const [first, ...others] = groups.values();
    assert(first, 'there is a first group');
    alignment = new GroupMembershipSync({
      first,
      others,
      clock,
      logger: nullLogger,
      retryMs: ELECTION_TICKS * TICK_MS,
    });
    this.#running = { raft, groups, alignment, log };
    raft.start();
  }

  async close(): Promise<void> {
    await this.#running?.raft.close();
  }

  /** Simulates a power loss: nothing further reaches the disk or network. */
  async kill(): Promise<void> {
    const { raft, log, alignment } = this.#running ?? {};
    alignment?.close();
    if (log) log.health = 'crashed';
    this.#cluster.wires.detach(this.id);
    this.#running = undefined;
    this.#states = new Map([...this.#states].map(([name, state]) => [name, state.survivor()]));
    await this.#cluster.settled(raft?.close() ?? Promise.resolve());
  }
}

export class DriverTestCluster {
  readonly clock = new ManualClock();
  /** The first argument of each warning that a node's driver has logged. */
  readonly warnings: (object | string)[] = [];
  readonly #nodes = new Map<NodeId, ClusterNode>();
  readonly #founders: readonly NodeId[];
  readonly groups: readonly GroupName[];
  readonly wires = new SimpleNetwork(this.clock, WIRE_MS);

  private constructor(founders: readonly NodeId[], groups: readonly GroupName[]) {
    this.#founders = founders;
    this.groups = groups;
  }

  static async start(
    founders: readonly NodeId[],
    groups: readonly GroupName[] = ['metadata'],
  ): Promise<DriverTestCluster> {
    const cluster = new DriverTestCluster(founders, groups);
    for (const id of founders) await cluster.add(id);
    return cluster;
  }

  async add(id: NodeId): Promise<ClusterNode> {
    const node = new ClusterNode(this, id);
    this.#nodes.set(id, node);
    await node.start(this.#founders);
    return node;
  }

  async restart(id: NodeId): Promise<void> {
    await this.node(id).start(this.#founders);
  }

  node(id: NodeId): ClusterNode {
    const node = this.#nodes.get(id);
    assert(node, `node ${id} is part of the cluster`);
    return node;
  }

  get nodes(): readonly ClusterNode[] {
    return [...this.#nodes.values()].filter((node) => node.isRunning);
  }

  async pass(ms: number): Promise<void> {
    // Advance in small steps, because event-loop iterations take no time on a manual clock.
    for (let passed = 0; passed < ms; passed++) await this.clock.advanceAndSettle(1);
  }

  /** Advances the clock until the condition holds, up to a limit. */
  async until(what: string, holds: () => boolean, limitMs = 20_000): Promise<void> {
    for (let passed = 0; !holds(); passed += TICK_MS) {
      assert(passed < limitMs, `within ${limitMs} ms: ${what}`);
      await this.pass(TICK_MS);
    }
  }

  /** Resolves with the leader among the given nodes, once there is one. */
  async leader(among: readonly ClusterNode[] = this.nodes): Promise<ClusterNode> {
    const leads = (node: ClusterNode) => node.isRunning && node.group.status().role === 'leader';
    await this.until('there is a leader', () => among.some(leads));
    const [newest] = among.filter(leads).sort((a, b) => b.group.status().term - a.group.status().term);
    assert(newest, 'there is a leader');
    return newest;
  }

  /** Advances the clock until the call is settled. */
  async settled<T>(call: Promise<T>): Promise<T> {
    let done = false;
    const watched = call.finally(() => {
      done = true;
    });
    watched.catch(() => {}); // the returned promise reports the rejection
    await this.until('the call is settled', () => done);
    return watched;
  }
}
