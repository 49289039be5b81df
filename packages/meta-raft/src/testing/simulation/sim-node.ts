// One machine of a simulated cluster. It runs the real log store, WAL, core, driver, state, leases, history compaction
// and client. Only the disk, database, network and clock are simulated.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import type { Prng } from '@robustmq/stdx/prng';
import { SimDisk, type SimDiskImage, type SimOperation } from '@robustmq/wal/testing';
import { bootstrapCluster } from '../../bootstrap-cluster.js';
import { DEFAULT_REQUEST_LIMITS } from '../../client/connect-options.js';
import { LocalMetaClient } from '../../client/in-process-meta-client.js';
import { RequestSequence } from '../../client/request-sequence.js';
import type { RaftConfig } from '../../core/config.js';
import type { Raft } from '../../core/raft.js';
import { isAfter } from '../../core/raft-log.js';
import type { LogPosition, NodeId } from '../../core/types.js';
import { Bootstrap } from '../../driver/bootstrap.js';
import { type Introduction, introductionOf } from '../../driver/bootstrap-handshake.js';
import { GROUP_IDS, type GroupName } from '../../driver/group-id.js';
import { type AlignedGroup, GroupMembershipSync } from '../../driver/group-membership-sync.js';
import { decodePositions, KnownPositions } from '../../driver/known-positions.js';
import { MultiRaft } from '../../driver/multi-raft.js';
import { IdentityFile } from '../../driver/node-identity.js';
import { PeerIncarnations } from '../../driver/peer-incarnations.js';
import type { GroupLimits, RaftGroup } from '../../driver/raft-group.js';
import { SnapshotSpool } from '../../driver/snapshot-spool.js';
import { recoverRaft } from '../../driver/startup-recovery.js';
import { HistoryCompactor, type HistoryOptions } from '../../service/history-compactor.js';
import { ReplicatedStateAccess } from '../../service/replicated-state-access.js';
import type { CommandResult } from '../../state/command.js';
import { positionsFileIn } from '../../storage/directory-layout.js';
import { DiskSpaceGuard } from '../../storage/disk-space-guard.js';
import { MetaStateMachine } from '../../storage/persistent-state-machine.js';
import { RaftLogStore } from '../../storage/raft-log-store.js';
import type { SimHost, SimWorld } from './sim-event-loop.js';
import { createSimLeaderCalls } from './sim-leader-forwarding.js';
import { SimLevel } from './sim-leveldb.js';
import type { SimNetwork } from './sim-network.js';

export interface NodeSettings {
  readonly founders: readonly NodeId[];
  readonly tickMs: number;
  readonly core: RaftConfig;
  readonly group: GroupLimits;
  readonly history: HistoryOptions;
  readonly requestTimeoutMs: number;
  readonly logFileBytes: number;
  /** The groups, `metadata` first. */
  readonly groups: readonly GroupName[];
  readonly space: { readonly reserveBytes: number; readonly ballastBytes: number; readonly checkMs: number };
  /** The group whose client history is checked. The other groups get background writes and invariant checks. */
  readonly judged: GroupName;
  /** Whether the members' positions are written to disk. That shifts the random sequence of a seed. */
  readonly storesPositions?: boolean;
}

/** One group's components in one process instance. */
export interface GroupInstance {
  readonly raft: Raft;
  readonly machine: MetaStateMachine;
  readonly group: RaftGroup<CommandResult>;
  readonly access: ReplicatedStateAccess;
  readonly client: LocalMetaClient;
}

/** One process instance of a node. The inherited fields belong to the checked group. */
export interface NodeInstance extends GroupInstance {
  readonly groups: ReadonlyMap<GroupName, GroupInstance>;
  /** Changes the membership of all groups. */
  readonly alignment: GroupMembershipSync;
  /** Resolves when the process dies. */
  readonly died: Promise<void>;
}

export interface SimNodeDeps {
  readonly world: SimWorld;
  readonly network: SimNetwork;
  readonly prng: Prng;
  readonly settings: NodeSettings;
  readonly peer: (node: NodeId) => SimNode | undefined;
  /** Called after recovery, before anything runs. */
  readonly booted: (node: SimNode, life: NodeInstance) => void;
  readonly applied: (node: SimNode, results: readonly CommandResult[]) => void;
  /** Called on a fatal error. */
  readonly failed: (node: SimNode, error: unknown) => void;
}

/** A copy of a node's data directory. */
export interface NodeImage {
  readonly files: SimDiskImage;
  readonly states: ReadonlyMap<GroupName, ReadonlyMap<string, Buffer>>;
  /** The end of each group's log, if the node was running. */
  readonly ends: ReadonlyMap<GroupName, LogPosition>;
}

export const LOG_DIRECTORY = '/data/raft-log';

export class SimNode {
  readonly id: NodeId;
  readonly host: SimHost;
  readonly #deps: SimNodeDeps;
  #disk: SimDisk;
  readonly #levels = new Map<GroupName, SimLevel>();
  #levelLabel = 'level';
  readonly #latency: Prng;
  #running: NodeInstance | undefined;
  #die: () => void = () => {};
  #stalledUntilMs = 0;
  /** The simulated start time of the oldest fsync in flight. */
  #syncingSinceMs: number | undefined;
  slowness = 1;

  constructor(host: SimHost, deps: SimNodeDeps) {
    this.id = host.id;
    this.host = host;
    this.#deps = deps;
    this.#disk = this.#newDisk('disk');
    this.#latency = deps.prng.fork('latency');
  }

  get disk(): SimDisk {
    return this.#disk;
  }

  /** The current instance; undefined while the process is down or recovering. */
  get running(): NodeInstance | undefined {
    return this.#running;
  }

  get syncingSinceMs(): number | undefined {
    return this.#syncingSinceMs;
  }

  start(): void {
    const { life } = this.host;
    this.#boot().catch((error: unknown) => {
      if (life === this.host.life) this.#deps.failed(this, error);
    });
  }

  /** Kills the process. With `power`, unsynced data may be lost. With `process`, the page cache survives. */
  crash(what: 'power' | 'process'): void {
    this.host.life++;
    this.host.pausedUntilMs = 0;
    this.#syncingSinceMs = undefined;
    this.#stalledUntilMs = 0;
    this.#running = undefined;
    this.#deps.network.detach(this.id, { resetsConnections: what === 'process' });
    if (what === 'power') {
      this.disk.crash();
      for (const level of this.#levels.values()) level.crash();
    } else {
      this.disk.kill();
    }
    this.#die();
  }

  /** Leaves only this many free bytes for the log and the state. */
  fillDisk(leftBytes: number): void {
    this.#disk.capacityBytes = this.#disk.usedBytes + leftBytes;
    for (const level of this.#levels.values()) level.isFull = leftBytes <= 0;
  }

  /** Frees the disk space again. */
  clearDisk(): void {
    this.#disk.capacityBytes = Number.POSITIVE_INFINITY;
    for (const level of this.#levels.values()) level.isFull = false;
  }

  /** Flips a bit in one group's state. Returns false if the state is empty. */
  flipBitOfState(prng: Prng): boolean {
    return prng.pick([...this.#levels.values()]).flipBit(prng);
  }

  /** Simulates a power loss that also empties the disks. */
  wipe(): void {
    this.crash('power');
    this.#disk = this.#newDisk('second disk');
    this.#levels.clear();
    this.#levelLabel = 'second level';
  }

  image(): NodeImage {
    return {
      files: this.#disk.image(),
      states: new Map([...this.#levels].map(([name, level]) => [name, level.image()])),
      ends: new Map([...(this.#running?.groups ?? [])].map(([name, { raft }]) => [name, raft.status.lastLog])),
    };
  }

  /** Replaces the data directory after a power loss. */
  restore({ files, states }: NodeImage): void {
    this.#disk.restore(files);
    for (const [name, level] of this.#levels) level.restore(states.get(name) ?? new Map());
  }

  /** Returns whether this node's disk records that the peer has had more than the image. */
  knowsBeyond(peer: NodeId, { ends }: NodeImage): boolean {
    return [...ends].every(([name, end]) => {
      const known = decodePositions(this.#disk.contentOf(positionsFileIn('/data', name))?.toString());
      return known.some((position) => position.node === peer && isAfter(position, end));
    });
  }

  stallDisk(forMs: number): void {
    this.#stalledUntilMs = this.#deps.world.nowMs + forMs;
  }

  async #boot(): Promise<void> {
    const { world, network, settings, prng } = this.#deps;
    const { id, host, disk } = this;
    const clock = world.clock(host);
    const lifePrng = prng.fork(`life ${host.life}`);
    const file = await this.#establishMembership(lifePrng);
    const options = { directory: LOG_DIRECTORY, fileBytes: settings.logFileBytes };
    const logger = nullLogger;
    const logStore = await RaftLogStore.open(options, { disk, clock });
    const machines = new Map<GroupName, MetaStateMachine>();
    // The state is written once a minute, which is a whole run. Most nodes write sooner, so that crashes hit writes.
    const speedUp = lifePrng.fork('batches').pick([1, 60, 60, 600]);
    const batchClock: Clock = { ...clock, setTimer: (delayMs, fire) => clock.setTimer(delayMs / speedUp, fire) };
    for (const name of settings.groups) {
      const open = async () => this.#levelOf(name).open();
      const reopening = { open, freeBytes: () => disk.freeBytes(), clock, logger };
      machines.set(name, await MetaStateMachine.open(await open(), batchClock, reopening));
    }
    const guard = new DiskSpaceGuard({ ...settings.space, directory: '/data' }, { disk, clock, logger });
    const spool = await SnapshotSpool.open(disk, '/data/incoming');
    const { founders, tickMs, core, group: limits } = settings;
    const recovery = { node: id, founders, incarnations: file.identity.founders, logStore, config: core };
    const rafts = new Map<GroupName, Raft>();
    for (const [name, { applied }] of machines) {
      const prng = lifePrng.fork(name === 'metadata' ? 'raft' : `raft ${name}`);
      rafts.set(name, await recoverRaft({ ...recovery, group: GROUP_IDS[name], applied, prng }));
    }
    const positions = new Map<GroupName, KnownPositions>();
    for (const name of settings.storesPositions ? settings.groups : [])
      positions.set(name, await KnownPositions.open({ disk, path: positionsFileIn('/data', name), clock, logger }));
    let alignment: GroupMembershipSync | undefined;
    const incarnations = new PeerIncarnations(file, () => rafts.get('metadata')?.status.membership);
    const multi = new MultiRaft({
      node: id,
      clock,
      logger: nullLogger,
      logStore,
      transport: network.transport(id, incarnations),
      tickMs,
      diskStallMs: tickMs * core.electionTicks,
      failed: (_group, error) => this.#deps.failed(this, error),
      space: () => ([...machines.values()].some(({ isFull }) => isFull) ? 'short' : guard.space),
      membershipChanged: () => alignment?.schedulePass(),
    });
    const instances = new Map<GroupName, GroupInstance>();
    for (const [name, raft] of rafts) {
      const machine = machines.get(name);
      assert(machine, 'every group has a state');
      const stateMachine = machine;
      const options = {
        group: GROUP_IDS[name],
        raft,
        stateMachine,
        spool,
        logger,
        limits,
        positions: positions.get(name),
      };
      const parts = { raft, machine, group: multi.addGroup<CommandResult>(options) };
      instances.set(name, this.#serve(name, parts, lifePrng));
    }
    const [first, ...others] = [...instances.values()].map(({ group }): AlignedGroup => group);
    assert(first, 'there is a first group');
    const retryMs = tickMs * core.electionTicks;
    alignment = new GroupMembershipSync({ first, others, clock, logger: nullLogger, retryMs });
    await guard.start();
    this.#begin(instances, alignment);
    multi.start();
  }

  /** Founders bootstrap as in lock-meta-directory.ts, and other nodes wait to be added. */
  async #establishMembership(prng: Prng): Promise<IdentityFile> {
    const { world, network, settings } = this.#deps;
    const { id, host, disk } = this;
    const clock = world.clock(host);
    await disk.makeDirectory('/data');
    const options = { directory: '/data', cluster: 'simulated', node: id, prng: prng.fork('incarnation') };
    const file = await IdentityFile.open(disk, options);
    if (!settings.founders.includes(id)) {
      network.setHandler(id, async () => introductionOf(file, []));
      await file.change(() => ({ clusterId: 'joined', joined: true }));
      return file;
    }
    const founding = new Bootstrap(file, settings.founders, nullLogger);
    network.setHandler(id, async (other: Introduction) => {
      await founding.handleIntroduction(other);
      return founding.introduction;
    });
    await bootstrapCluster({
      founding,
      self: id,
      meet: network.meet(id),
      clock,
      logger: nullLogger,
      timeoutMs: Number.POSITIVE_INFINITY,
      signal: undefined,
      addressOf: () => undefined,
    });
    return file;
  }

  #levelOf(name: GroupName): SimLevel {
    const known = this.#levels.get(name);
    if (known) return known;
    const label = name === 'metadata' ? this.#levelLabel : `${this.#levelLabel} ${name}`;
    const level = new SimLevel(this.#deps.world, this.host, this.#deps.prng.fork(label));
    this.#levels.set(name, level);
    return level;
  }

  #newDisk(label: string): SimDisk {
    const disk = new SimDisk(this.#deps.prng.fork(label));
    disk.before = (operation) => this.#diskAnswers(operation);
    return disk;
  }

  #begin(instances: ReadonlyMap<GroupName, GroupInstance>, alignment: GroupMembershipSync): void {
    const { settings, booted, applied } = this.#deps;
    const judged = instances.get(settings.judged);
    assert(judged, 'the judged group runs');
    const died = new Promise<void>((resolve) => {
      this.#die = resolve;
    });
    judged.machine.onApplied((results) => applied(this, results));
    const life: NodeInstance = { ...judged, groups: instances, alignment, died };
    this.#running = life;
    booted(this, life);
  }

  #serve(name: GroupName, parts: Pick<GroupInstance, 'raft' | 'machine' | 'group'>, lifePrng: Prng): GroupInstance {
    const { world, network, settings, peer } = this.#deps;
    const { host } = this;
    const { machine, group } = parts;
    const prng = name === 'metadata' ? lifePrng : lifePrng.fork(`group ${name}`);
    const clock = world.clock(host);
    const { requestTimeoutMs } = settings;
    const accessOf = (node: NodeId) => peer(node)?.running?.groups.get(name)?.access;
    const access = new ReplicatedStateAccess({
      replication: group,
      machine,
      leader: createSimLeaderCalls({ world, network, host, timeoutMs: requestTimeoutMs, accessOf }),
      clock,
      prng: prng.fork('access'),
      logger: nullLogger,
      requestTimeoutMs,
      heartbeatMs:
        settings.tickMs * (settings.core.idleHeartbeatTicks ? settings.core.heartbeatTicks : Number.POSITIVE_INFINITY),
    });
    new HistoryCompactor(settings.history, {
      replication: group,
      onApplied: (listener) => machine.onApplied(listener),
      versions: () => machine.state.versions,
      clock,
      logger: nullLogger,
    });
    const client = new LocalMetaClient({
      access,
      limits: DEFAULT_REQUEST_LIMITS,
      prng: prng.fork('client'),
      requests: new RequestSequence(`node-${host.id}-life-${host.life}`),
    });
    return { ...parts, access, client };
  }

  async #diskAnswers({ kind, path }: SimOperation): Promise<void> {
    const { world } = this.#deps;
    const { life } = this.host;
    const prng = this.#latency;
    if (kind !== 'write' && kind !== 'datasync') return;
    const drawn = kind === 'datasync' ? -Math.log(1 - prng.next()) * 2 : prng.next() * 0.2;
    const isAwaited = kind === 'datasync' && !path.includes('.positions');
    if (isAwaited) this.#syncingSinceMs ??= world.nowMs;
    do {
      const stalledMs = Math.max(0, this.#stalledUntilMs - world.nowMs);
      await world.passed(stalledMs + drawn * this.slowness, { host: this.host, source: 'disk' });
    } while (this.#stalledUntilMs > world.nowMs);
    if (isAwaited && life === this.host.life) this.#syncingSinceMs = undefined;
  }
}
