// Inspects every node of the simulated cluster and checks these invariants:
//
//   - Committed data is durable on Qa disks.
//   - A replica's fenced epoch and durable end never decrease while its disk exists.
//   - A replica that has lost data does not vote, and no other replica is taken for one.
//   - A writer uses the replication factor that is in the metadata.
//   - Segments are contiguous.
//   - Each shard has one open segment, whose epoch does not exceed the shard's.
//   - Readers see the committed end.
//   - An append is durable on Qa disks when it is acknowledged.
//   - An index entry points to a durable batch.
//   - logStart never decreases and never exceeds the log end.
//   - Memory budgets are respected.
//   - A compacted segment is on a quorum of disks when it replaces its sources.
//
// shard-history-checker.ts checks the responses to clients.

import type { KeyValue } from '@robustmq/meta-raft/client';
import type { MemoryMeta } from '@robustmq/meta-raft/testing';
import { assert } from '@robustmq/stdx/assert';
import type { JournalDisk } from '../../disk/journal-disk.js';
import {
  decodeSegment,
  decodeShard,
  isReplicated,
  JOURNAL_KEYS,
  type Replica,
  type SegmentRecord,
  type ShardRecord,
} from '../../model/meta-records.js';
import { ackQuorum } from '../../model/quorum.js';
import type { ReplicaReply, ReplicaRequest } from '../../model/replica-transport.js';
import type { LocalReplica } from '../../replica/local-replica.js';
import type { JournalInstance, SimJournalNode } from './sim-journal-node.js';

/** The last observed state of a replica. */
interface Sighting {
  readonly bytes: number;
  readonly endOffset: number;
  readonly baseOffset: number;
  readonly fencedEpoch: number;
}

export interface Chain {
  readonly record: ShardRecord;
  readonly segments: readonly SegmentRecord[];
}

export interface Budgets {
  readonly inflightBytesMax: number;
  readonly followerBytesMax: number;
  readonly replicaBytesMax: number;
  /** The amount by which one append may exceed a budget. */
  readonly appendBytesMax: number;
}

export class JournalOracle {
  readonly #budgets: Budgets;
  /** The last observed state of each replica, by disk and then by segment. */
  readonly #sightings = new Map<string, Map<string, Sighting>>();
  readonly #logStarts = new Map<string, number>();
  /** The compacted segments that have already been checked. */
  readonly #merged = new Set<string>();
  /** The replicas that have lost data, by disk and segment. They may regress, but must then not vote. */
  readonly #excused = new Set<string>();
  #hasLostData = false;
  chains: ReadonlyMap<string, Chain> = new Map();
  checks = 0;
  #revision = -1;
  #keys = 0;

  /** Set if the factor changes during the run, so that `chains` may not have the one that a writer uses. */
  readonly lowestFactor: number | undefined;

  constructor(budgets: Budgets, lowestFactor?: number) {
    this.lowestFactor = lowestFactor;
    this.#budgets = budgets;
  }

  /** Checks all invariants. */
  async check(nodes: readonly SimJournalNode[], meta: MemoryMeta): Promise<void> {
    this.checks++;
    await this.refresh(meta);
    for (const { running } of nodes) if (running) this.#checkNode(running);
    for (const { running } of nodes) if (running) this.#checkQuorums(running);
  }

  /** Reloads the shards and segments from the metadata. */
  async refresh(meta: MemoryMeta): Promise<void> {
    const kvs = (await meta.range({ prefix: 'journal/s' })).kvs; // shards and segments
    const revision = Math.max(0, ...kvs.map(({ modRevision }) => modRevision));
    if (revision !== this.#revision || kvs.length !== this.#keys) {
      this.#revision = revision;
      this.#keys = kvs.length;
      this.chains = chainsOf(kvs);
      for (const chain of this.chains.values()) this.#checkChain(chain);
    }
  }

  /** Records the durable state of a process that is about to crash, which must survive the restart. */
  observeEnd(life: JournalInstance): void {
    this.#observe(life);
  }

  /** Records that the disk has lost some of its data. */
  excuse(incarnation = ''): void {
    this.#hasLostData = true;
    for (const name of this.#sightings.get(incarnation)?.keys() ?? []) this.#excused.add(`${incarnation}/${name}`);
  }

  /** Checks that a vote for an open segment includes everything that was durable on the disk. */
  async checkAnswer(to: Replica, request: ReplicaRequest, answer: ReplicaReply, meta: MemoryMeta): Promise<void> {
    if (request.kind !== 'fence' || answer.kind !== 'vote') return;
    const name = `${request.shardUid}/${request.epoch}`;
    const before = this.#sightings.get(to.incarnation)?.get(name);
    if (!before || answer.bytes >= before.bytes) return;
    // The segment may have been closed since the last check. A disk that it does not list then deletes its replica.
    await this.refresh(meta);
    assert(!this.#isOpen(request), `a vote of ${answer.bytes} bytes for a disk that had ${before.bytes} of ${name}`);
  }

  /** Checks that an append just acknowledged to a client is durable on a quorum of disks. */
  checkAcknowledged(nodes: readonly SimJournalNode[], shard: string, lastOffset: number): void {
    const chain = this.chains.get(shard);
    // Check only offsets in the newest segment. A duplicate append returns the offset of its original, which may be in
    // an older segment that has since lost a replica.
    if (!chain || !isReplicated(chain.record) || lastOffset < (chain.segments.at(-1)?.base ?? 0)) return;
    for (const { running } of nodes) if (running) this.#observe(running);
    const uid = `${chain.record.uid}/`;
    const copies = new Map<string, number>();
    for (const sightings of this.#sightings.values()) {
      for (const [name, { baseOffset, endOffset }] of sightings) {
        if (!name.startsWith(uid) || lastOffset < baseOffset || lastOffset >= endOffset) continue;
        copies.set(name, (copies.get(name) ?? 0) + 1);
      }
    }
    const most = Math.max(0, ...copies.values());
    const quorum = ackQuorum(this.lowestFactor ?? chain.record.replication ?? 1);
    assert(most >= quorum, `${shard} ${lastOffset} was acknowledged with ${most} durable copies of ${quorum}`);
  }

  #checkChain({ record, segments }: Chain): void {
    if (!isReplicated(record)) return;
    const { name, epoch, logStart, replication = 1 } = record;
    const open = segments.filter(({ state }) => state !== 'closed');
    assert(open.length === 1 && segments.at(-1) === open[0], `${name} has ${open.length} open segments`);
    for (const segment of segments) assert(segment.epoch <= epoch, `${name} has a segment of epoch ${segment.epoch}`);
    let end: number | undefined;
    for (const segment of segments) {
      assert(
        end === undefined || segment.base === end,
        `${name} has a segment at ${segment.base} after one that ends at ${end}`,
      );
      end = segment.end ?? segment.base;
      const nodes = new Set(segment.replicas.map(({ node }) => node));
      // While a segment is being closed, its replica set may contain both a lost disk and that disk's replacement.
      const isBeingClosed = segment.state === 'open' && segment.epoch < epoch;
      assert(
        isBeingClosed || nodes.size === segment.replicas.length,
        `${name}/${segment.epoch} is on two disks of one node`,
      );
      const isSomewhere = segment.state !== 'closed' || segment.replicas.length > 0 || segment.tier !== undefined;
      assert(isSomewhere, `${name} has a closed segment on no disk and in no store`);
      const merged = segment.generation > 0 ? `${record.uid}/${segment.epoch}/${segment.generation}` : undefined;
      if (!merged || this.#merged.has(merged)) continue;
      this.#merged.add(merged);
      const isSafe = segment.replicas.length >= ackQuorum(this.lowestFactor ?? replication);
      assert(isSafe, `${name} was compacted into ${merged}, on ${segment.replicas.length} disks`);
    }
    assert(logStart >= (this.#logStarts.get(name) ?? 0), `the log start of ${name} decreased to ${logStart}`);
    this.#logStarts.set(name, logStart);
  }

  #checkNode(life: JournalInstance): void {
    const { engine } = life;
    this.#observe(life);
    this.#checkKept(life);
    const { inflightBytesMax, replicaBytesMax, followerBytesMax, appendBytesMax } = this.#budgets;
    const { replicator } = engine.replication;
    for (const { writer, store } of engine.disks.all) {
      assert(writer.budget.inflightBytes <= inflightBytesMax + appendBytesMax, 'more in flight than the budget');
      assert(writer.budget.inflightBytes >= 0, 'the in-flight byte count is not negative');
      assert(store.pendingBytes <= replicaBytesMax + appendBytesMax, 'the pending replica bytes exceed the budget');
    }
    for (const { owedBytes } of replicator.pushes) {
      assert(owedBytes >= 0, 'the unacknowledged byte count is not negative');
      const owedMax = followerBytesMax + inflightBytesMax + appendBytesMax;
      assert(owedBytes <= owedMax, 'the follower lag exceeds the budget');
    }
    for (const { log } of engine.shards.all()) {
      assert(log.logStart <= log.committedEnd, `the log start of ${log.id} exceeds its end`);
      for (const { corrupt, fileName } of log.segments)
        assert(this.#hasLostData || corrupt.length === 0, `${fileName} is damaged`);
    }
  }

  /** Checks that the replicas of open segments survive a restart. */
  #checkKept({ engine }: JournalInstance): void {
    for (const { record, segments } of this.chains.values()) {
      const open = segments.at(-1);
      for (const replica of open?.replicas ?? []) {
        const disk = engine.disks.of(replica);
        if (!open || !disk || this.#excused.has(`${replica.incarnation}/${record.uid}/${open.epoch}`)) continue;
        const before = this.#sightings.get(replica.incarnation)?.get(`${record.uid}/${open.epoch}`);
        const lost = before && before.bytes > 0 && !disk.store.find({ shardUid: record.uid, epoch: open.epoch });
        assert(!lost, `a disk has nothing of ${record.name}/${open.epoch} any more`);
      }
    }
  }

  /**
   * Records the state of the node's replicas. Checks that none has regressed and that their indexes point only to
   * durable batches.
   */
  #observe({ engine }: JournalInstance): void {
    for (const disk of engine.disks.all) this.#observeDisk(disk);
  }

  #observeDisk({ replica: { incarnation }, store }: JournalDisk): void {
    const known = this.#sightings.get(incarnation) ?? new Map<string, Sighting>();
    this.#sightings.set(incarnation, known);
    for (const replica of store.all()) {
      const { segment, durableFencedEpoch: fencedEpoch } = replica;
      if (segment.generation > 0) continue; // compacted segments were closed long ago
      const name = `${segment.shardUid}/${segment.epoch}`;
      const before = known.get(name);
      if (before && segment.bytes <= before.bytes && this.#excused.has(`${incarnation}/${name}`)) continue;
      if (before && !this.#excused.has(`${incarnation}/${name}`) && !replica.isClosed && this.#isOpen(segment)) {
        assert(
          fencedEpoch >= before.fencedEpoch,
          `${segment.fileName} is fenced by ${fencedEpoch}, not by ${before.fencedEpoch}`,
        );
        assert(segment.bytes >= before.bytes, `${segment.fileName} has ${segment.bytes} bytes, it had ${before.bytes}`);
      }
      assert(this.#hasLostData || !replica.isIncomplete, `${segment.fileName} counts as damaged on a healthy disk`);
      checkIndex(replica);
      const { bytes, endOffset, baseOffset } = segment;
      known.set(name, { bytes, endOffset, baseOffset, fencedEpoch: Math.max(fencedEpoch, before?.fencedEpoch ?? 0) });
    }
  }

  /**
   * Returns whether the segment is open in the last loaded metadata. Late messages may truncate, remove or re-create
   * the replicas of a segment that is not open.
   */
  #isOpen({ shardUid, epoch }: { readonly shardUid: number; readonly epoch: number }): boolean {
    const chain = [...this.chains.values()].find(({ record }) => record.uid === shardUid);
    return chain?.segments.at(-1)?.epoch === epoch;
  }

  /** Checks that each writer's committed bytes are durable on a quorum of disks. */
  #checkQuorums({ engine }: JournalInstance): void {
    for (const quorum of engine.replication.replicator.quorums) {
      const { segment, committedBytes, replicas } = quorum;
      if (quorum.state === 'deposed') continue;
      const name = `${segment.shardUid}/${segment.epoch}`;
      const have = replicas.filter(({ incarnation }) => {
        return (this.#sightings.get(incarnation)?.get(name)?.bytes ?? 0) >= committedBytes;
      });
      const chain = [...this.chains.values()].find(({ record }) => record.uid === segment.shardUid);
      const isAgreed = !this.#isOpen(segment) || chain?.record.replication === quorum.replication;
      assert(isAgreed, `${segment.fileName} is written with another factor than a takeover would assume`);
      assert(
        have.length >= ackQuorum(quorum.replication),
        `${segment.fileName} has committed ${committedBytes} bytes, ${have.length} disks have them`,
      );
    }
  }
}

/** A replica nearly always gains fewer index entries than this between two checks. */
const NEWEST_ENTRIES = 8;

function checkIndex({ segment }: LocalReplica): void {
  const { index } = segment;
  if (!index || index.count === 0) return;
  assert(index.at(index.count - 1).position < segment.bytes, `${segment.fileName} has an index entry without a batch`);
  const lookedAt = Math.max(1, index.count - NEWEST_ENTRIES);
  for (let at = lookedAt; at < index.count; at++)
    assert(index.at(at).timestampMs >= index.at(at - 1).timestampMs, `${segment.fileName} goes back in time`);
}

function chainsOf(kvs: readonly KeyValue[]): ReadonlyMap<string, Chain> {
  const byUid = new Map<number, SegmentRecord[]>();
  for (const { key, value } of kvs.filter((kv) => kv.key.startsWith(JOURNAL_KEYS.segments))) {
    const uid = Number(key.slice(JOURNAL_KEYS.segments.length).split('/')[0]);
    const list = byUid.get(uid) ?? [];
    list.push(decodeSegment(key, value));
    byUid.set(uid, list);
  }
  const shards = kvs.filter(({ key }) => key.startsWith(JOURNAL_KEYS.shards));
  return new Map(
    shards.map(({ key, value }) => {
      const record = decodeShard(key, value);
      return [record.name, { record, segments: byUid.get(record.uid) ?? [] }];
    }),
  );
}
