// One machine of the simulated cluster, running the real journal. Only the disks, network, metadata service and clock
// are simulated.

import type { SimHost, SimWorld } from '@robustmq/meta-raft/testing';
import type { Prng } from '@robustmq/stdx/prng';
import { SimDisk, type SimOperation } from '@robustmq/wal/testing';
import type { JournalEngine } from '../../journal-engine.js';
import { JournalShardStorage } from '../../journal-shard-storage.js';
import type { JournalOptions } from '../../model/options.js';
import { startEngine } from '../../start-journal.js';
import type { SimMeta } from './sim-meta.js';
import { SimMounts } from './sim-mounts.js';
import type { SimObjectStore } from './sim-object-store.js';
import type { SimReplicaNetwork } from './sim-replica-network.js';

export interface JournalInstance {
  readonly engine: JournalEngine;
  readonly storage: JournalShardStorage;
}

/** A disk of the machine and its mount point. */
export interface SimMount {
  readonly path: string;
  readonly disk: SimDisk;
  /** Undefined until a journal has started on the disk. */
  readonly incarnation: string | undefined;
}

export interface SimJournalNodeDeps {
  readonly world: SimWorld;
  readonly network: SimReplicaNetwork;
  readonly meta: SimMeta;
  /** The object store. If undefined, all segments stay on disk. */
  readonly objects: SimObjectStore | undefined;
  readonly prng: Prng;
  /** The number of disks. */
  readonly disks: number;
  readonly options: Omit<JournalOptions, 'directory' | 'nodeId'>;
  /** Called when the process fails to start or cannot continue. */
  readonly failed: (node: SimJournalNode, error: unknown) => void;
}

/** How often a hung operation checks whether the disk has recovered. */
const HANG_STEP_MS = 50;

export class SimJournalNode {
  readonly host: SimHost;
  readonly #deps: SimJournalNodeDeps;
  readonly #latency: Prng;
  readonly #mounts = new SimMounts({});
  #disks: readonly SimMount[];
  #disksMade = 0;
  #running: JournalInstance | undefined;
  #stalledUntilMs = 0;
  slowness = 1;
  /** Whether all disk operations hang. */
  hangs = false;

  constructor(host: SimHost, deps: SimJournalNodeDeps) {
    this.host = host;
    this.#deps = deps;
    this.#latency = deps.prng.fork('latency');
    this.#disks = Array.from({ length: deps.disks }, (_, at) => this.#newMount(`/disk-${at}`));
  }

  get id(): number {
    return this.host.id;
  }

  get disks(): readonly SimMount[] {
    return this.#disks;
  }

  /** Whether the node runs with a failed or unmounted disk. */
  get isDegraded(): boolean {
    return this.#running?.engine.disks.reports.some(({ status }) => status.kind === 'failed') === true;
  }

  /** Undefined while the process is down or recovering. */
  get running(): JournalInstance | undefined {
    return this.#running;
  }

  /** Starts the process. `options` apply to this instance only. */
  start(options: Partial<JournalOptions> = {}): void {
    const { life } = this.host;
    this.#boot(options).catch((error: unknown) => {
      if (life === this.host.life) this.#deps.failed(this, error);
    });
  }

  /** Crashes the node. `power` may lose unsynced data, while `process` preserves the page cache. */
  crash(what: 'power' | 'process'): void {
    this.host.life++;
    this.host.pausedUntilMs = 0;
    this.#stalledUntilMs = 0;
    this.hangs = false;
    this.#running = undefined;
    this.#deps.network.detach(this.id);
    for (const { path, disk } of this.#disks) {
      this.#mounts.mount(path, disk);
      if (what === 'power') disk.crash();
      else disk.kill();
    }
  }

  /** Replaces a disk of a stopped machine with an empty one. */
  swapDisk(swapped: SimMount): void {
    this.#disks = this.#disks.map((mount) => (mount.path === swapped.path ? this.#newMount(mount.path) : mount));
  }

  /** Unmounts a disk of a stopped machine until its next crash. */
  unmount({ path }: SimMount): void {
    this.#mounts.unmount(path);
  }

  stallDisk(forMs: number): void {
    this.#stalledUntilMs = this.#deps.world.nowMs + forMs;
  }

  async #boot(more: Partial<JournalOptions>): Promise<void> {
    const { world, network, meta, objects, prng, options } = this.#deps;
    const { host } = this;
    const { life } = host;
    await startEngine(
      { ...options, ...more, directory: this.#disks.map(({ path }) => path), nodeId: host.id },
      {
        disk: this.#mounts,
        clock: world.clock(host),
        meta: meta.connect(host),
        ...(objects ? { objects: objects.connect(host) } : {}),
        prng: prng.fork(`life ${host.life}`),
        transport: network.transport(host),
      },
      (engine) => {
        if (life !== host.life) return;
        this.#disks = this.#disks.map((mount) => {
          const started = engine.disks.all.find(({ directory }) => directory === mount.path);
          return { ...mount, incarnation: started?.replica.incarnation ?? mount.incarnation };
        });
        this.#running = { engine, storage: new JournalShardStorage(engine) };
      },
    );
  }

  #newMount(path: string): SimMount {
    const disk = new SimDisk(this.#deps.prng.fork(`disk ${this.#disksMade++}`));
    disk.before = (operation) => this.#diskAnswers(operation);
    this.#mounts.mount(path, disk);
    return { path, disk, incarnation: undefined };
  }

  /** Delays a disk operation by at least one simulated event, so that a crashed process makes no further progress. */
  async #diskAnswers({ kind }: SimOperation): Promise<void> {
    const { world } = this.#deps;
    const prng = this.#latency;
    let drawn = 0.01;
    if (kind === 'datasync' || kind === 'syncDirectory') drawn = -Math.log(1 - prng.next()) * 1.5;
    else if (kind === 'write') drawn = prng.next() * 0.2;
    do {
      const stalledMs = Math.max(0, this.#stalledUntilMs - world.nowMs);
      await world.passed(stalledMs + drawn * this.slowness, { host: this.host, source: 'disk' });
      while (this.hangs) await world.passed(HANG_STEP_MS, { host: this.host, source: 'disk' });
    } while (this.#stalledUntilMs > world.nowMs);
  }
}
