// Machines form and repair a cluster with `join`, while they crash, are partitioned, lose their directories, and are
// started with a mistyped list. The search for an id, its allocation and the founders' protocol are the real code. Raft
// is a model: a cluster's metadata is available wherever a majority of its members can be reached.

import { setImmediate } from 'node:timers/promises';
import { type MembershipStatus, type MetaClient, MetaError } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { Bootstrap } from '../../../../packages/meta-raft/src/driver/bootstrap.js';
import type { IdentityFile } from '../../../../packages/meta-raft/src/driver/node-identity.js';
import type { NodeIdentity } from '../../../../packages/meta-raft/src/driver/node-identity-codec.js';
import {
  findAssignment,
  type JoinEnvironment,
  type JoiningNode,
} from '../../../../packages/roles/src/join/find-assignment.js';
import { standingOf } from '../../../../packages/roles/src/join/standing.js';
import { recordDecommission } from '../../../../packages/roles/src/node-table/decommission-record.js';
import type { SeedReport } from '../simulator.mjs';

export interface JoinReport extends SeedReport {
  readonly replaced: number;
  /** Whether every machine runs at the end. */
  readonly isComplete: boolean;
}

const LIST = ['a:1228', 'b:1228', 'c:1228'];
const UNLISTED = ['d:1228', 'e:1228', 'f:1228'];
const STEPS_PER_SECOND = 50;
const HEALING_STEPS_MAX = 20_000;

interface Machine {
  readonly address: string;
  disk: { record?: JoiningNode['record']; raft?: NodeIdentity };
  process: Process | undefined;
}

interface Process {
  readonly id: string;
  readonly list: readonly string[];
  founding?: Bootstrap;
  isRunning?: boolean;
}

interface Cluster {
  readonly id: string;
  readonly meta: MetaClient;
  readonly members: Map<number, string>;
}

export function simulateJoin({ seed, seconds }: { seed: number; seconds: number }): Promise<JoinReport> {
  return new World(seed).run(seconds * STEPS_PER_SECOND);
}

class World {
  readonly #seed: number;
  readonly #prng: Prng;
  readonly #machines: Machine[] = [...LIST, ...UNLISTED].map((address) => ({ address, disk: {}, process: undefined }));
  /** The directory that has each node id. */
  readonly #owners = new Map<number, string>();
  #cluster: Cluster | undefined;
  #isolated: readonly Machine[] = [];
  #pending: { readonly machine: Machine; readonly process: Process; readonly resume: () => void }[] = [];
  #violation: string | undefined;
  #ids = 0;
  #replaced = 0;

  constructor(seed: number) {
    this.#seed = seed;
    this.#prng = createPrng(seed);
  }

  async run(steps: number): Promise<JoinReport> {
    // In even seeds, a directory is lost only while the cluster can replace it, so the cluster must recover.
    const isReckless = this.#seed % 2 === 1;
    for (let step = 0; step < steps && this.#violation === undefined; step++) {
      if (this.#prng.chance(0.06)) this.#disturb(isReckless);
      await this.#step();
    }
    this.#isolated = [];
    const isComplete = () => this.#machines.every(({ process }) => process?.isRunning);
    for (let step = 0; step < (isReckless ? steps : HEALING_STEPS_MAX) && !isComplete() && !this.#violation; step++) {
      for (const machine of this.#machines) if (machine.process?.list !== LIST) this.#start(machine, LIST);
      await this.#step();
    }
    if (!isReckless && !isComplete()) this.#violation ??= 'the cluster did not recover';
    return { seed: this.#seed, violation: this.#violation, replaced: this.#replaced, isComplete: isComplete() };
  }

  async #step(): Promise<void> {
    this.#pending = this.#pending.filter(({ machine, process }) => machine.process === process);
    if (this.#pending.length > 0) this.#pending.splice(this.#prng.between(0, this.#pending.length - 1), 1)[0]?.resume();
    await setImmediate();
  }

  #disturb(isReckless: boolean): void {
    const prng = this.#prng;
    const machine = prng.pick(this.#machines);
    const action = prng.pick(['start', 'start', 'crash', 'wipe', 'mistype', 'partition', 'heal', 'heal'] as const);
    if (action === 'start') for (const one of this.#machines) if (one.process?.list !== LIST) this.#start(one, LIST);
    if (action === 'crash') machine.process = undefined;
    if (action === 'partition') this.#isolated = this.#machines.filter(() => prng.chance(0.3));
    if (action === 'heal') this.#isolated = [];
    if (action !== 'wipe' && action !== 'mistype') return;
    const others = this.#machines.filter((one) => one !== machine && LIST.includes(one.address));
    const members = others.filter(({ disk }) => this.#isMember(disk)).length;
    // The loss of all listed directories cannot be told from a first start, nor can the same mistake on all machines.
    if (isReckless ? this.#cluster && members === 0 : members < others.length) return;
    machine.process = undefined;
    machine.disk = {};
    if (action === 'wipe' || others.some(({ process }) => process && process.list !== LIST)) return;
    const lists = [[machine.address], [machine.address, 'typo:1228'], LIST.slice(0, 2), [...LIST, 'typo:1228']];
    this.#start(machine, prng.pick(lists));
  }

  #isMember({ raft }: Machine['disk']): boolean {
    return raft?.clusterId !== undefined && this.#cluster?.members.has(raft.node) === true;
  }

  #reach(from: Machine, address: string): Machine | undefined {
    const to = this.#machines.find((one) => one.address === address);
    return to?.process && this.#isolated.includes(from) === this.#isolated.includes(to) ? to : undefined;
  }

  #start(machine: Machine, list: readonly string[]): void {
    const process = { id: `process-${++this.#ids}`, list };
    machine.process = process;
    this.#boot(machine, process).catch((error: unknown) => {
      if (machine.process === process) machine.process = undefined;
      if (!(error instanceof MetaError)) this.#violation ??= `${machine.address} failed: ${error}`;
    });
  }

  /** Resolves at a random later step, and never if the process has ended by then. */
  #turn(machine: Machine, process: Process): Promise<void> {
    return new Promise((resume) => this.#pending.push({ machine, process, resume }));
  }

  async #boot(machine: Machine, process: Process): Promise<void> {
    const { disk } = machine;
    const turn = () => this.#turn(machine, process);
    await turn();
    disk.record ??= { id: `directory-${++this.#ids}`, cluster_name: 'test', list: [], from_secret: true };
    const environment = this.#environment(machine, turn);
    for (let isAssigned = false; !isAssigned; ) {
      const { record } = await findAssignment(nodeOf(machine, process), environment).catch((error: unknown) => {
        if (error instanceof MetaError) return { record: undefined };
        throw error;
      });
      await turn();
      if (record) disk.record = record;
      isAssigned = record !== undefined;
    }
    const { node_id: id = 0, peers = {}, is_founder: isFounder = false } = disk.record.assignment ?? {};
    if (!isFounder) this.#own(id, disk.record.id);
    if (id in peers) {
      disk.raft ??= { ...FRESH, node: id, incarnation: disk.record.id };
      if (isFounder) await this.#found(machine, process, peers);
      while (disk.raft.clusterId === undefined) {
        await turn();
        if (!this.#hasQuorum(machine)) continue;
        this.#cluster?.members.set(id, machine.address);
        disk.raft = { ...disk.raft, clusterId: this.#cluster?.id };
      }
    }
    process.isRunning = true;
  }

  async #found(machine: Machine, process: Process, peers: Readonly<Record<string, string>>): Promise<void> {
    const { disk } = machine;
    const file = {
      get identity() {
        return disk.raft ?? FRESH;
      },
      change: async (change: (identity: NodeIdentity) => Partial<NodeIdentity> | undefined) => {
        await this.#turn(machine, process);
        disk.raft = { ...file.identity, ...change(file.identity) };
        if (disk.raft.clusterId !== undefined) this.#onFounded(disk.raft, peers);
      },
    };
    // the two members that the protocol uses
    const founding = new Bootstrap(file as IdentityFile, Object.keys(peers).map(Number), nullLogger);
    await founding.start();
    process.founding = founding;
    for (let state = founding.state; state.state !== 'founded'; state = founding.state) {
      if (state.state === 'refused') throw state.error;
      await this.#turn(machine, process);
      const other = this.#reach(machine, this.#prng.pick(Object.values(peers)))?.process?.founding;
      if (other && other !== founding) await founding.handleIntroduction(other.introduction);
    }
  }

  #onFounded({ clusterId: id = '', founders }: NodeIdentity, peers: Readonly<Record<string, string>>): void {
    const members = new Map(Object.entries(peers).map(([node, address]) => [Number(node), address]));
    this.#cluster ??= { id, members, meta: createMemoryMeta({ clock: new ManualClock() }) };
    if (this.#cluster.id !== id) this.#violation ??= `a second cluster was founded by ${Object.values(peers)}`;
    for (const [node, directory] of founders) this.#own(node, directory);
  }

  #own(id: number, directory: string): void {
    if ((this.#owners.get(id) ?? directory) !== directory) this.#violation ??= `the id ${id} was issued twice`;
    this.#owners.set(id, directory);
  }

  #responding(from: Machine): number[] {
    const responds = ([id, address]: [number, string]) => {
      const member = this.#reach(from, address);
      return member?.process?.isRunning && member.disk.raft?.node === id;
    };
    return [...(this.#cluster?.members ?? [])].filter(responds).map(([id]) => id);
  }

  #hasQuorum(from: Machine): boolean {
    return 2 * this.#responding(from).length > (this.#cluster?.members.size ?? 0);
  }

  #membership(from: Machine): MembershipStatus | undefined {
    const responding = this.#responding(from);
    if (this.#cluster === undefined || responding.length === 0) return undefined;
    const leader = this.#hasQuorum(from) ? responding[0] : undefined;
    const members = Array.from(this.#cluster.members, ([id, address]) => {
      const progress = responding.includes(id) ? { endpoint: address, lag: 0, leader } : undefined;
      return { id, address, role: 'voter' as const, progress, error: undefined };
    });
    return { clusterId: this.#cluster.id, leader, term: 1, members };
  }

  #environment(machine: Machine, turn: () => Promise<void>): JoinEnvironment {
    const needQuorum = async () => {
      await turn();
      if (!this.#hasQuorum(machine)) throw new MetaError('UNAVAILABLE', 'No quorum.');
    };
    // A call can fail before or after it takes effect.
    const call =
      (method: keyof MetaClient) =>
      async (...args: unknown[]) => {
        await needQuorum();
        const { meta } = this.#cluster ?? {};
        const result = await Reflect.apply(Reflect.get(meta ?? {}, method), meta, args);
        if (method !== 'get') await needQuorum();
        return result;
      };
    const meta = new Proxy({} as MetaClient, { get: (_, method: keyof MetaClient) => call(method) }); // all methods
    return {
      probe: async (address) => {
        await turn();
        const other = this.#reach(machine, address);
        if (!other?.process || !other.disk.record) return { address, error: 'no response' };
        const node = nodeOf(other, other.process);
        return { address, standing: standingOf(node, { ...node, list: node.record.list, hasMetaRole: true }) };
      },
      membership: () => turn().then(() => this.#membership(machine)),
      meta: () => meta,
      ownAddress: async () => ({ address: machine.address, is_detected: false }),
      removePredecessor: async (id) => {
        await needQuorum();
        if (this.#responding(machine).includes(id)) return 'it is running';
        if (this.#cluster?.members.delete(id)) this.#replaced++;
        await recordDecommission(meta, id, 'removed');
        return undefined;
      },
      newId: () => `cluster-${++this.#ids}`,
    };
  }
}

function nodeOf({ address, disk: { record, raft } }: Machine, process: Process): JoiningNode {
  if (record === undefined) throw new Error('the record is written first');
  return {
    record: { ...record, list: process.list.toSorted() },
    nodeId: undefined,
    raft: raft && { isAgreed: raft.agreed, clusterId: raft.clusterId },
    known: undefined,
    processId: process.id,
    roles: address === UNLISTED[0] ? ['broker'] : ['meta', 'journal', 'broker'],
    bootstrap: false,
    machine: address,
  };
}

const FRESH: NodeIdentity = {
  cluster: 'test',
  node: 0,
  incarnation: '',
  clusterId: undefined,
  joined: false,
  founders: new Map(),
  agreed: false,
  peers: new Map(),
  begun: false,
  formerIds: [],
};
