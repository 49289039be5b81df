// The final checks of a simulation after the faults have stopped: every acknowledged record is present, every listed
// replica is intact, and the disks hold no other files.

import { AssertionFailure, assert } from '@robustmq/stdx/assert';
import type { ShardId } from '@robustmq/storage-adapter';
import type { Replica, SegmentRecord, ShardRecord } from '../../model/meta-records.js';
import { isOnlyTiered } from '../../registry/obsolete-files.js';
import { parseSegmentFileName, type SegmentName } from '../../segment/segment.js';
import type { JournalOracle } from './journal-oracle.js';
import type { WholeShard } from './shard-history-checker.js';
import type { SimClients, SimShard } from './sim-clients.js';
import type { SimJournalNode } from './sim-journal-node.js';
import type { SimMeta } from './sim-meta.js';
import type { SimReplicaNetwork } from './sim-replica-network.js';
import type { SimWriters } from './sim-writers.js';

const REMOVAL_MS = 10_000;
/** Longer than a metadata outage. */
const COMPACTION_VISIBLE_MS = 5_000;

/** The run being checked. It records the first violation and continues to its report. */
export interface JudgedRun {
  readonly nowMs: () => number;
  readonly hasFailed: () => boolean;
  readonly violate: (error: unknown) => void;
  /** Runs `check` and records what it throws. */
  readonly guard: (check: () => void) => void;
  /** Advances the simulated time. */
  readonly pass: (forMs: number) => Promise<void>;
  /** Advances the simulation until the promise settles. Returns undefined if it does not. */
  readonly awaited: <T>(asked: Promise<T>) => Promise<T | undefined>;
}

export interface FinalChecksDeps {
  readonly nodes: readonly SimJournalNode[];
  readonly shards: readonly SimShard[];
  readonly network: SimReplicaNetwork;
  readonly meta: SimMeta;
  readonly oracle: JournalOracle;
  readonly clients: SimClients;
  readonly writers: SimWriters | undefined;
}

export class FinalChecks {
  readonly #run: JudgedRun;
  readonly #deps: FinalChecksDeps;

  constructor(run: JudgedRun, deps: FinalChecksDeps) {
    this.#run = run;
    this.#deps = deps;
  }

  async verify(): Promise<void> {
    const whole = new Map<ShardId, WholeShard>();
    for (const { name: shard } of this.#deps.shards) {
      const all = await this.#run.awaited(this.#deps.clients.readAll(shard));
      if (!all) return this.#run.violate(new AssertionFailure(`${shard} cannot be read to its end`));
      whole.set(shard, all);
      await this.#judgeCompaction(shard, all);
    }
    this.#run.guard(() => this.#deps.clients.verify(whole));
    this.#run.guard(() => this.#deps.writers?.verify(whole));
    for (const { record, segments } of this.#deps.oracle.chains.values())
      for (const segment of segments.filter(({ state }) => state === 'closed'))
        for (const replica of segment.replicas) await this.#judgeCopy(record, segment, replica);
    await this.#judgeFiles();
  }

  /** Checks that unlisted files are eventually deleted. */
  async #judgeFiles(): Promise<void> {
    const untilMs = this.#run.nowMs() + REMOVAL_MS;
    for (;;) {
      const unlisted = await this.#unlistedFiles();
      if (unlisted.length === 0 || this.#run.hasFailed()) return;
      if (this.#run.nowMs() >= untilMs)
        this.#run.violate(new AssertionFailure(`unlisted files remain: ${unlisted.join(', ')}`));
      await this.#run.pass(500);
    }
  }

  async #unlistedFiles(): Promise<readonly string[]> {
    const unlisted: string[] = [];
    for (const { id, running } of this.#deps.nodes) {
      if (!running) continue;
      const { disks, replication } = running.engine;
      await this.#run.awaited(replication.removal.removeTombstoned().then(() => replication.removal.sweep()));
      await this.#deps.oracle.refresh(this.#deps.meta.memory);
      const chains = [...this.#deps.oracle.chains.values()];
      for (const { files, replica, directory, copier } of disks.all) {
        const mayStay = (file: SegmentName) => {
          const segment = chains
            .find(({ record }) => record.uid === file.shardUid)
            ?.segments.find(({ epoch, generation }) => epoch === file.epoch && generation === file.generation);
          const isListed = segment?.replicas.some(({ incarnation }) => incarnation === replica.incarnation);
          return isListed || (segment && !isOnlyTiered(segment) && copier.keeps(file));
        };
        for (const name of (await this.#run.awaited(files.list())) ?? []) {
          const file = name.endsWith('.log') ? parseSegmentFileName(name) : undefined;
          if (file && !mayStay(file)) unlisted.push(`${id}:${directory}/${name}`);
        }
      }
    }
    return unlisted;
  }

  /**
   * Checks that each key appears only once in a compacted segment. The writer switches to that segment slightly after
   * the metadata, so a failed check is repeated once.
   */
  async #judgeCompaction(shard: ShardId, read: WholeShard): Promise<void> {
    if (this.#replacedIn(shard, read) === undefined) return;
    await this.#run.pass(COMPACTION_VISIBLE_MS);
    const again = await this.#run.awaited(this.#deps.clients.readAll(shard));
    const replaced = again && this.#replacedIn(shard, again);
    this.#run.guard(() => assert(!replaced, `${shard} still has superseded records of ${replaced}`));
  }

  /** Returns a key that appears more than once in the compacted segment. */
  #replacedIn(shard: string, { found }: WholeShard): string | undefined {
    const [merged] = this.#deps.oracle.chains.get(shard)?.segments ?? [];
    if (!merged?.generation) return undefined;
    const keys = new Set<string>();
    for (const [offset, { key }] of found) {
      if (key === undefined || offset >= (merged.end ?? 0)) continue;
      if (keys.has(key)) return key;
      keys.add(key);
    }
    return undefined;
  }

  /** Checks that a replica is intact, if the metadata still lists it. */
  async #judgeCopy({ name, uid }: ShardRecord, segment: SegmentRecord, replica: Replica): Promise<void> {
    const service = this.#deps.network.service(replica.node);
    const asked = service?.handle(replica, { kind: 'verify', shardUid: uid, record: segment });
    const answer = asked && (await this.#run.awaited(asked));
    if (answer?.kind === 'done') return;
    // A late repair may have moved the replica, or compaction may have rewritten it.
    await this.#deps.oracle.refresh(this.#deps.meta.memory);
    const now = this.#deps.oracle.chains
      .get(name)
      ?.segments.find(({ epoch, generation }) => epoch === segment.epoch && generation === segment.generation);
    const isListed = now?.replicas.some(({ incarnation }) => incarnation === replica.incarnation);
    const what = answer?.kind === 'failed' ? answer.reason : answer?.kind;
    this.#run.guard(() => assert(!isListed, `${name}/${segment.epoch} on node ${replica.node}: ${what}`));
  }
}
