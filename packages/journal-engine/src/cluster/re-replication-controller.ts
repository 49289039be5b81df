// The auditor runs on one node and maintains all replicated shards. It reassigns shards whose writer is down,
// re-replicates under-replicated closed segments, and moves data off draining nodes.
//
// Invariants:
//   - A new replica is valid only after its digest matches the segment record. The replica set changes by a transaction
//     on that record.
//   - If a node or disk is unavailable, its replicas are re-created only after repairGraceMs, because most outages are
//     short. A replaced disk gets no grace period, because its data is lost.
//   - A replica is removed only after its replacement is valid. Each new replica replaces one old replica. A draining
//     node keeps its replicas while there are too few other nodes.
//   - Copying runs concurrently with the audit rounds, so it never delays a writer reassignment.
//   - A failed copy blocks neither other copies nor writer balancing.
//   - Shards are reassigned only by a transaction that checks that this node is still the auditor. Otherwise a
//     partitioned auditor, which sees healthy nodes as down, could move their shards.
//   - Writers are balanced only when there is no other work, and a few at a time, because each move pauses the shard
//     for some milliseconds.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import {
  isSameRecord,
  JOURNAL_KEYS,
  type Replica,
  type SegmentRecord,
  type ShardRecord,
} from '../model/meta-records.js';
import {
  countLive,
  countNodes,
  countReliable,
  isSameDisk,
  type NodeView,
  placeReplacement,
} from '../model/replica-placement.js';
import type { ReplicaAnswer } from '../model/replica-transport.js';
import type { JournalMetadataStore, LoadedRegistry } from '../registry/journal-metadata-store.js';
import type { NodeListCache } from '../registry/node-list-cache.js';
import { OPERATIONS_MAX } from '../registry/transaction-builders.js';
import type { ReplicaClient } from '../replica/replica-client.js';
import { segmentFileName } from '../segment/segment.js';
import { RepairFailureTracker, type WantedCopy } from './repair-failure-tracker.js';
import { planBalance, type WriterMove } from './writer-balance.js';
import { selectWriter, viewOf } from './writer-selection.js';

export interface AuditorOptions {
  readonly nodeId: number;
  readonly auditIntervalMs: number;
  readonly repairGraceMs: number;
  readonly repairBytesPerSecond: number;
  readonly spreadAfterMs: number;
}

export interface AuditorDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly meta: MetaClient;
  readonly registry: JournalMetadataStore;
  readonly directory: NodeListCache;
  readonly access: ReplicaClient;
}

/** An under-replicated closed segment. */
interface UnderReplicated extends WantedCopy {
  readonly shardUid: number;
  readonly segment: SegmentRecord;
  /** The replicas that are still valid. */
  readonly kept: readonly Replica[];
  readonly target: Replica;
  /** The target number of replicas. */
  readonly replication: number;
}

export class ReReplicationController {
  readonly #options: AuditorOptions;
  readonly #deps: AuditorDeps;
  readonly #goneSinceMs = new Map<string, number>();
  readonly #failed: RepairFailureTracker;
  #lastStandings = '';
  #auditedAtMs = Number.NEGATIVE_INFINITY;
  #nextRepairMs = 0;
  /**
   * The under-replicated segments that the last round found and that are still to be copied. Each has a target disk.
   */
  #repairs: UnderReplicated[] = [];
  /** Whether to run the next round early because there may be more to copy. */
  #hasMore = false;
  /** When the state of the nodes last changed. */
  #steadySinceMs = Number.NEGATIVE_INFINITY;
  /** The number of segments, including open ones, with too few replicas on live, non-draining nodes. */
  underReplicated = 0;
  /** Like `underReplicated`, but a segment needs no more replicas than the cluster has non-draining nodes. */
  belowAttainable = 0;
  repaired = 0;

  constructor(options: AuditorOptions, deps: AuditorDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#failed = new RepairFailureTracker(deps);
  }

  /** Runs one audit round. Throws metadata errors. */
  async runRound(): Promise<void> {
    const { clock, directory, registry } = this.#deps;
    const nodes = directory.known;
    this.#trackDownNodes(nodes);
    const standings = nodes
      .map(({ replica, standing, mode, full, isUnreached, missesOthers }) =>
        [replica.node, standing, mode, full, isUnreached, missesOthers].join(' '),
      )
      .join();
    const due = this.#hasMore || clock.now() - this.#auditedAtMs >= this.#options.auditIntervalMs;
    const hasChanged = standings !== this.#lastStandings;
    if (hasChanged) this.#steadySinceMs = clock.now();
    else if (!due) return;
    const loaded = await registry.load();
    this.underReplicated = this.#countUnderReplicated(loaded, nodes);
    const serving = countNodes(nodes.filter(({ mode }) => mode === 'serves').map(({ replica }) => replica));
    this.belowAttainable = this.underReplicated === 0 ? 0 : this.#countUnderReplicated(loaded, nodes, serving);
    const replaced = await this.#replaceWriters(loaded, nodes);
    if (replaced === 'not asked') return; // the next round retries, if this node is still the auditor
    this.#repairs = this.#failed.due(await this.#findUnderReplicated(loaded, nodes));
    const isRepaired = this.#repairs.every((lacking) => this.#failed.has(lacking));
    const isSteady = clock.now() - this.#steadySinceMs >= this.#options.spreadAfterMs;
    if (isSteady && replaced === 'all stay' && isRepaired) await this.#balanceWriters(loaded, nodes);
    this.#lastStandings = standings;
    this.#auditedAtMs = clock.now();
  }

  /**
   * Reassigns the shards that need a new writer. Returns `all stay` if every shard has a live writer and no shard is
   * moving. Returns `not asked` if this node is no longer the auditor.
   */
  async #replaceWriters(
    loaded: LoadedRegistry,
    nodes: readonly NodeView[],
  ): Promise<'all stay' | 'some move' | 'not asked'> {
    const { meta } = this.#deps;
    const asked = await meta.range({ prefix: 'journal/take-overs/' });
    const pending = new Set<string>();
    for (const { key } of asked.kvs) {
      const [, , node, ...name] = key.split('/');
      if (viewOf(nodes, Number(node))?.standing === 'live') pending.add(name.join('/'));
      else await meta.delete({ key });
    }
    const moves = loaded.shards.flatMap(({ record }): WriterMove[] => {
      if ((record.replication ?? 1) === 1 || pending.has(record.name)) return [];
      const to = selectWriter(record, loaded.segments.get(record.uid)?.at(-1), nodes);
      return to === undefined ? [] : [{ record, to }];
    });
    if ((await this.#requestTakeovers(moves, 'assigning a new writer to a shard')) === 'refused') return 'not asked';
    return pending.size + moves.length > 0 ? 'some move' : 'all stay';
  }

  /**
   * Requests the takeovers in bulk. One by one, a client of the last shard would have to wait for all earlier requests.
   */
  async #requestTakeovers(moves: readonly WriterMove[], message: string): Promise<'asked' | 'refused'> {
    const { meta, logger } = this.#deps;
    const self = Buffer.from(String(this.#options.nodeId));
    for (let at = 0; at < moves.length; at += OPERATIONS_MAX) {
      const together = moves.slice(at, at + OPERATIONS_MAX);
      const puts = together.map(({ record: { name, writer }, to: { node } }) => {
        assert(node !== writer?.node, 'a shard moves to a different node');
        return { put: { key: JOURNAL_KEYS.takeOvers(node) + name, value: Buffer.from(writer?.token ?? '') } };
      });
      const { succeeded } = await meta.transact({
        when: [{ key: JOURNAL_KEYS.auditor, target: 'value', operator: '==', value: self }],
        then: puts,
      });
      if (!succeeded) return 'refused';
      for (const { record, to } of together) logger.info({ shard: record.name, node: to.node }, message);
    }
    return 'asked';
  }

  /** Moves shards to less loaded nodes, for example after a node has joined or restarted. */
  async #balanceWriters(loaded: LoadedRegistry, nodes: readonly NodeView[]): Promise<void> {
    await this.#requestTakeovers(planBalance(loaded, nodes), 'moving a shard to a less loaded node');
  }

  /**
   * Creates the replicas that the last round found missing, one at a time and at a limited rate. Throws metadata
   * errors.
   */
  async repair(): Promise<void> {
    this.#hasMore = false;
    const silent = new Set<number>();
    for (const lacking of this.#repairs.splice(0)) {
      const { node } = lacking.target;
      if (silent.has(node)) continue; // carry on with the other nodes
      const isAhead = this.#nextRepairMs - this.#deps.clock.now() >= REPAIR_BURST_MS;
      const outcome = isAhead ? 'later' : await this.#copy(lacking);
      if (outcome !== 'failed' && !this.#failed.has(lacking)) this.#hasMore = true;
      if (isAhead) return;
      if (outcome === 'later') silent.add(node);
    }
  }

  async #findUnderReplicated(loaded: LoadedRegistry, nodes: readonly NodeView[]): Promise<UnderReplicated[]> {
    const withSpace = nodes.filter(({ full }) => !full);
    const found: UnderReplicated[] = [];
    for (const { record: shard } of loaded.shards) {
      if ((shard.replication ?? 1) === 1) continue;
      const replication = this.#deps.directory.plannedFor(shard.replication ?? 1);
      for (const segment of loaded.segments.get(shard.uid) ?? []) {
        if (segment.state !== 'closed' || hasNoReplicas(segment)) continue;
        const kept = segment.replicas.filter((replica) => this.#isValid(replica, nodes));
        if (kept.length >= replication) {
          if (segment.replicas.length > replication) await this.#dropDrainedReplicas(shard, segment, kept);
          continue;
        }
        if (segment.tier && segment.replicas.every((replica) => isReplaced(replica, nodes))) {
          await this.#clearTieredReplicas(shard, segment);
          continue;
        }
        const sources = segment.replicas.filter((replica) => isLive(replica, nodes));
        const target = placeReplacement(segment.replicas, withSpace) ?? placeReplacement(kept, withSpace);
        // Without a target or a source, skip the segment until a node is available.
        if (!target || sources.length === 0) continue;
        const { uid: shardUid, name } = shard;
        const file = segmentFileName({ ...segment, shardUid });
        found.push({ file, shard: name, shardUid, segment, kept, sources, target, replication });
      }
    }
    return found;
  }

  /**
   * Clears the replica set of a tiered segment after all its disks have been lost. Readers then use the object store.
   */
  async #clearTieredReplicas({ uid, name }: ShardRecord, segment: SegmentRecord): Promise<void> {
    const found = await this.#deps.registry.findSegment(uid, segment.epoch);
    if (
      found &&
      isSameRecord(found.record, segment) &&
      (await this.#deps.registry.copies.swap(uid, found, { replicas: [] }))
    )
      this.#deps.logger.warn(
        { shard: name, epoch: segment.epoch },
        'all replicas of a segment are lost; it remains in the object store',
      );
  }

  /**
   * Removes surplus replicas from draining nodes. Replicas are surplus if the target replica count has dropped since
   * they were created.
   */
  async #dropDrainedReplicas({ uid }: ShardRecord, segment: SegmentRecord, kept: readonly Replica[]): Promise<void> {
    const { registry, directory } = this.#deps;
    if (countLive(kept, directory.known) < kept.length) return;
    const found = await registry.findSegment(uid, segment.epoch);
    if (found && isSameRecord(found.record, segment)) await registry.copies.swap(uid, found, { replicas: kept });
  }

  /**
   * Asks a disk to copy a segment. Returns `later` if there was no response. The copy may then still be in progress,
   * and the next request waits for the same copy.
   */
  async #copy(lacking: UnderReplicated): Promise<'copied' | 'failed' | 'later'> {
    const { access, registry, clock } = this.#deps;
    const { file, shardUid: uid, segment, kept, sources, target } = lacking;
    assert(!kept.some(({ node }) => node === target.node), 'a node holds at most one replica of a segment');
    const life = await registry.copies.instanceOf(target.node);
    let answer: ReplicaAnswer | undefined;
    let isDamaged = true;
    for (const source of sources) {
      answer = await access.request(target, { kind: 'fetch', shardUid: uid, record: segment, source }, segment.bytes);
      if (!answer || answer.kind === 'done') break;
      isDamaged &&= answer.kind === 'corrupt';
    }
    this.#nextRepairMs =
      Math.max(this.#nextRepairMs, clock.now()) + ((segment.bytes ?? 0) / this.#options.repairBytesPerSecond) * 1000;
    if (!answer) return 'later';
    if (answer.kind !== 'done') {
      this.#failed.record(lacking, isDamaged ? 'damaged' : answer.kind);
      return 'failed';
    }
    const found = (await registry.segmentsOf(uid)).find(({ record }) => record.epoch === segment.epoch);
    if (!found || found.record.generation !== segment.generation || hasNoReplicas(found.record)) {
      // The segment or its replicas were removed during the copy. The existing tombstones do not cover the new replica,
      // so add a tombstone for it.
      await registry.addTombstones([{ node: target.node, file }]);
    } else if (
      isSameRecord(found.record, segment) &&
      (await registry.copies.swap(uid, found, { replicas: withNewReplica(lacking), life }))
    ) {
      this.repaired++;
    }
    return 'copied';
  }

  /**
   * Returns whether a replica is still valid: its disk is registered, and its node is live or within the grace period.
   */
  #isValid(replica: Replica, nodes: readonly NodeView[]): boolean {
    const view = nodes.find((one) => isSameDisk(one.replica, replica));
    if (!view || view.mode === 'drains') return false;
    const since = this.#goneSinceMs.get(keyOf(replica));
    return since === undefined || this.#deps.clock.now() - since < this.#options.repairGraceMs;
  }

  #countUnderReplicated(
    { shards, segments }: LoadedRegistry,
    nodes: readonly NodeView[],
    replicasMax = Number.POSITIVE_INFINITY,
  ): number {
    let count = 0;
    for (const { record } of shards) {
      const { replication = 1, uid } = record;
      if (replication === 1) continue;
      const planned = Math.min(this.#deps.directory.plannedFor(replication), replicasMax);
      for (const segment of segments.get(uid) ?? [])
        if (!hasNoReplicas(segment) && countReliable(segment.replicas, nodes) < planned) count++;
    }
    return count;
  }

  #trackDownNodes(nodes: readonly NodeView[]): void {
    for (const { replica, standing } of nodes) {
      const key = keyOf(replica);
      if (standing === 'live') this.#goneSinceMs.delete(key);
      else if (!this.#goneSinceMs.has(key)) this.#goneSinceMs.set(key, this.#deps.clock.now());
    }
  }
}

/** How far copying may run ahead of the throttle. */
const REPAIR_BURST_MS = 1_000;

/**
 * Returns the replica set with the target added. Invalid replicas stay in the set until there are enough valid ones.
 */
function withNewReplica({ kept, sources, target, replication }: UnderReplicated): readonly Replica[] {
  const counted = [...kept, target];
  assert(counted.length <= replication, 'a fully replicated segment gets no further replica');
  const isSpare = ({ node }: Replica) => !counted.some((replica) => replica.node === node);
  return [...counted, ...sources.filter(isSpare).slice(0, replication - counted.length)];
}

/** Returns whether the disk is lost. That is the case if its node is registered, but without this disk. */
function isReplaced(replica: Replica, nodes: readonly NodeView[]): boolean {
  const disks = nodes.filter(({ replica: { node } }) => node === replica.node);
  return disks.length > 0 && !disks.some((view) => isSameDisk(view.replica, replica));
}

function isLive(replica: Replica, nodes: readonly NodeView[]): boolean {
  return nodes.some((view) => view.standing === 'live' && isSameDisk(view.replica, replica));
}

/**
 * Returns whether the segment has no replicas, because it is only in the object store or its disks were declared lost.
 */
function hasNoReplicas({ replicas }: SegmentRecord): boolean {
  return replicas.length === 0;
}

const keyOf = ({ node, incarnation }: Replica) => `${node}/${incarnation}`;
