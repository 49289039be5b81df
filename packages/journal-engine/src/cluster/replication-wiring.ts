// Wires up replication on one node: the replicas it serves, the shards it replicates to other disks, and its share of
// cluster maintenance.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { Prng } from '@robustmq/stdx/prng';
import { type ShardId, StorageError } from '@robustmq/storage-adapter';
import type { NodeDiskSet } from '../disk/node-disk-set.js';
import { assertNotGivenUp } from '../lost-nodes/declare-nodes-lost.js';
import { JournalError } from '../model/errors.js';
import type { LiveRecord, NodeMode, Replica, ShardRecord, ShardWriter } from '../model/meta-records.js';
import type { ResolvedJournalOptions } from '../model/options.js';
import { ackQuorum } from '../model/quorum.js';
import { isSameDisk } from '../model/replica-placement.js';
import type { ReplicaTransport } from '../model/replica-transport.js';
import { assembleShard } from '../recovery/assemble-shard.js';
import { ShardConverter } from '../recovery/shard-converter.js';
import type { TakenShard } from '../recovery/writer-takeover.js';
import type { JournalMetadataStore, LoadedRegistry, RegisteredShard } from '../registry/journal-metadata-store.js';
import { NodeListCache } from '../registry/node-list-cache.js';
import type { LocalReplica } from '../replica/local-replica.js';
import { RemoteSegmentReader } from '../replica/remote-segment-reader.js';
import { ReplicaClient } from '../replica/replica-client.js';
import { SegmentDistributor } from '../replica/segment-distributor.js';
import { Replicator } from '../replication/replicator.js';
import type { RepairOutcome } from '../retention/segment-repair.js';
import type { IndexCache } from '../segment/index-cache.js';
import type { Segment } from '../segment/segment.js';
import type { SegmentFiles } from '../segment/segment-file-handles.js';
import type { TieredSegmentReader } from '../segment/tiered-segment-reader.js';
import type { HomeDisk, OpenShardHandles, ShardHandle } from '../shard/open-shard-handles.js';
import type { ShardLog } from '../shard/shard-log.js';
import type { ShardLogState } from '../shard/shard-log-initial-state.js';
import { BrokenLinkDetector } from './broken-link-detector.js';
import { CrashDetector } from './crash-detector.js';
import { NodeHeartbeat } from './node-heartbeat.js';
import { NodeReplicaServer } from './node-replica-server.js';
import { ReReplicationController } from './re-replication-controller.js';
import { ReplicaSupervisor } from './replica-supervisor.js';
import { SegmentFileCleanup } from './segment-file-cleanup.js';
import { ShutdownHandover } from './shutdown-handover.js';
import { TakeoverQueue } from './takeover-queue.js';
import { selectWriter } from './writer-selection.js';

export interface NodeReplicationDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly prng: Prng;
  readonly disks: NodeDiskSet;
  /** The segment files on all disks. */
  readonly files: SegmentFiles;
  readonly indexes: IndexCache;
  readonly tier: TieredSegmentReader;
  readonly meta: MetaClient;
  readonly registry: JournalMetadataStore;
  readonly transport: ReplicaTransport;
  readonly shards: OpenShardHandles;
  /** Opens a shard for writing on the given disk and returns its handle. */
  readonly open: (state: ShardLogState, registered: RegisteredShard, disk: HomeDisk) => ShardHandle;
  /** Called when a segment of a local shard has been closed. */
  readonly closed: (handle: ShardHandle) => void;
  /** Starts a repair of the corrupt replicas of closed segments. */
  readonly startRepair: () => void;
  /** Called at each heartbeat, when the list of nodes is current. */
  readonly onHeartbeat: () => void;
}

export class NodeReplication {
  readonly remote: RemoteSegmentReader;
  readonly directory: NodeListCache;
  readonly replicator: Replicator;
  readonly queue: TakeoverQueue;
  readonly auditor: ReReplicationController;
  readonly removal: SegmentFileCleanup;
  readonly spreader: SegmentDistributor;
  readonly #options: ResolvedJournalOptions;
  readonly #deps: NodeReplicationDeps;
  readonly #server: NodeReplicaServer;
  readonly #access: ReplicaClient;
  readonly #rounds: NodeHeartbeat;
  readonly #supervisor: ReplicaSupervisor;
  readonly #crashes: CrashDetector;
  readonly #links: BrokenLinkDetector;
  readonly #handOver: ShutdownHandover;
  readonly #instanceId: string;
  /** Listeners that are called when this node stops writing a shard. */
  readonly left = new Set<(shard: ShardId) => void>();
  #attempts = 0;
  /** The writer tokens of the shards that were assigned to this node but not open here at the last check. */
  #missed: ReadonlySet<string> = new Set();
  /** The replicas that were still open at the last check, although their segments were closed. */
  #unclosed: ReadonlySet<LocalReplica> = new Set();
  #stopped = false;

  constructor(options: ResolvedJournalOptions, deps: NodeReplicationDeps) {
    this.#options = options;
    this.#deps = deps;
    const { clock, logger, prng, meta, registry, disks, indexes, transport, shards } = deps;
    const { requestTimeoutMs, nodeId: node } = options;
    this.#instanceId = `${disks.all[0]?.replica.incarnation}/${Math.floor(prng.next() * 2 ** 48).toString(36)}`;
    this.#crashes = new CrashDetector({ node, meta, logger, transport });
    const peerEnded = () => this.#crashes.probe();
    this.#server = new NodeReplicaServer({
      disks,
      registry,
      peerEnded,
      roll: (segment) => this.replicator.rollSegment(segment),
      preserveDiverged: async () => await this.#supervisor.preserveDiverged(await registry.load()),
    });
    this.directory = new NodeListCache(meta);
    const { directory } = this;
    this.#links = new BrokenLinkDetector(options, { clock, logger, transport, directory });
    const onSilent = (peer: number) => this.#links.suspect(peer);
    this.#access = new ReplicaClient({
      node,
      clock,
      server: this.#server,
      transport,
      timeoutMs: requestTimeoutMs,
      onSilent,
    });
    const access = this.#access;
    this.remote = new RemoteSegmentReader(access, registry, clock);
    this.#supervisor = new ReplicaSupervisor({ ...deps, access });
    const preserveDiverged = (loaded: LoadedRegistry) => this.#supervisor.preserveDiverged(loaded);
    this.removal = new SegmentFileCleanup({ registry, disks, indexes, shards, preserveDiverged });
    this.spreader = new SegmentDistributor({ clock, access, copies: registry.copies, directory });
    const deposed = ({ log, registration }: ShardHandle) => this.#writerEnded(log, registration.current.record);
    const shouldLeave = (disk: HomeDisk) => disks.shouldLeave(disk);
    this.replicator = new Replicator(options, {
      clock,
      logger,
      prng,
      shards,
      access,
      directory,
      transport,
      shouldLeave,
      deposed,
      peerEnded,
      onSilent,
      closed: deps.closed,
    });
    const takeOver = {
      clock,
      logger,
      registry,
      directory,
      access,
      retryMs: options.takeOverRetryMs,
      ownDisk: () => disks.next?.replica,
      newToken: () => this.newToken(),
      isStopped: () => this.#stopped,
    };
    this.queue = new TakeoverQueue({ clock, logger, prng, takeOver, taken: (shard) => this.#taken(shard) });
    this.auditor = new ReReplicationController(options, { clock, logger, meta, registry, directory, access });
    const { auditor, queue, removal } = this;
    const converter = this.#newConverter();
    this.#rounds = new NodeHeartbeat(options, {
      clock,
      logger,
      meta,
      directory,
      auditor,
      queue,
      removal,
      replicas: this.#supervisor,
      self: () => this.#liveRecord(),
      onRound: deps.onHeartbeat,
      convertShards: (factor) => converter.run(factor),
      maintainLocalReplicas: () => this.maintainLocalReplicas(),
      resignOvertaken: async () => {
        await this.#failLostDisks();
        await this.#resignOvertaken();
      },
    });
    this.#handOver = new ShutdownHandover({
      node,
      clock,
      logger,
      shards,
      directory,
      registry,
      queue,
      rounds: this.#rounds,
    });
  }

  #newConverter(): ShardConverter {
    const { registry, shards, disks } = this.#deps;
    return new ShardConverter({
      registry,
      shards,
      disks,
      newToken: () => this.newToken(),
      isStopped: () => this.#stopped,
      converted: (log, record) => {
        for (const listener of this.left) listener(log.id);
        this.takeBack(record);
      },
    });
  }

  #liveRecord(): LiveRecord | undefined {
    const { live } = this.#deps.disks;
    const { zone } = this.#options;
    const { unreachable } = this.#links;
    return live && { ...live, ...(zone && { zone }), ...(unreachable.length > 0 && { unreachable }) };
  }

  /** Starts a graceful shutdown. Resolves when peers have taken over or cannot take over. */
  async handOver(removed?: () => readonly number[]): Promise<void> {
    await this.#handOver.run(removed);
  }

  /** Returns whether a shard whose disk rejects writes is about to move to another disk or node. */
  willLeave({ registration, disk }: ShardHandle): boolean {
    if (this.#deps.disks.shouldLeave(disk)) return true;
    // The metadata may not show yet that the disk is full.
    const nodes = this.directory.known.map((view) =>
      isSameDisk(view.replica, disk.replica) ? { ...view, full: true as const, hangs: undefined } : view,
    );
    return selectWriter(registration.current.record, undefined, nodes) !== undefined;
  }

  get isAuditor(): boolean {
    return this.#rounds.audits;
  }

  newToken(): string {
    return `${this.#instanceId}/${this.#attempts++}`;
  }

  /** Starts serving peers and reclaims the shards that this node wrote before the restart. */
  async start(loaded: LoadedRegistry): Promise<void> {
    const { transport, disks } = this.#deps;
    for (const { record } of loaded.shards) {
      const newest = loaded.segments.get(record.uid)?.at(-1);
      if (newest) for (const { store } of disks.all) store.refuseBelow(record.uid, newest.epoch);
    }
    transport.serve(this.#server);
    this.replicator.start();
    await this.#rounds.start();
    for (const { record } of loaded.shards) this.takeBack(record);
  }

  /** Queues a takeover of a shard that is assigned to this node but not open here. */
  takeBack({ name, writer }: ShardRecord): void {
    if (writer?.node === this.#options.nodeId) this.queue.add(name, new Set([writer.token]));
  }

  /**
   * Resigns from the shards that another node has taken over, and possibly deleted since. This node notices a fence
   * only when it appends, so the readers of an idle shard would otherwise wait forever. Returns the metadata it read.
   */
  async #resignOvertaken(): Promise<LoadedRegistry> {
    const { registry, shards } = this.#deps;
    const unlisted = new Set(shards.all()); // a shard that is opened during the read may be missing from the result
    const loaded = await registry.load();
    for (const shard of loaded.shards) {
      const handle = shards.find(shard.record.name as ShardId); // validated when the shard was created
      if (handle && !isOvertaken(handle.registration.current, shard)) unlisted.delete(handle);
      else if (handle) this.replicator.resign(handle.log);
    }
    for (const { log } of unlisted) this.replicator.resign(log);
    return loaded;
  }

  /**
   * Marks as failed the disks that an operator declared lost while this node was unreachable. Peers ignore writes to
   * such disks. The next startup also fails because of them.
   */
  async #failLostDisks(): Promise<void> {
    for (const { directory, replica, state } of this.#deps.disks.all)
      await assertNotGivenUp(this.#deps.meta, directory, replica.incarnation).catch((error: unknown) => {
        if (!(error instanceof JournalError) || error.code !== 'DISK_GIVEN_UP') throw error;
        state.fail(error);
      });
  }

  /**
   * Closes the replicas of segments that are closed in the metadata. The writer notifies replicas only once, so a node
   * that missed the notification would keep its replica open. A replica is closed only when two consecutive checks find
   * it. At the first check, the writer may still be waiting for the metadata response, and a closed replica would
   * depose the writer.
   */
  #closeReplicas({ segments }: LoadedRegistry): void {
    const unclosed = new Set<LocalReplica>();
    for (const { store, replica } of this.#deps.disks.all)
      for (const copy of store.unfinished()) {
        const { shardUid, epoch, generation } = copy.segment;
        const record = segments.get(shardUid)?.find((one) => one.epoch === epoch && one.generation === generation);
        if (record?.state !== 'closed' || !record.replicas.some((one) => isSameDisk(one, replica))) continue;
        if (this.#unclosed.has(copy)) store.close(shardUid, record, { isListed: true });
        else unclosed.add(copy);
      }
    this.#unclosed = unclosed;
  }

  /**
   * Reconciles the local shards with the metadata:
   *   - Resigns from the shards that peers have taken over.
   *   - Reclaims a shard that is assigned to this node but was not open at two consecutive checks. No other node would
   *     write it. This also retries a shard with lost records once a minute, in case the missing disk is back.
   */
  async maintainLocalReplicas(): Promise<void> {
    const { shards } = this.#deps;
    const missed = new Set<string>();
    const elsewhere = new Set(this.queue.lost.keys());
    const loaded = await this.#resignOvertaken();
    await this.#supervisor.preserveDiverged(loaded);
    this.#closeReplicas(loaded);
    for (const { record } of loaded.shards) {
      const { name, writer } = record;
      // validated when the shard was created
      if (writer?.node !== this.#options.nodeId || shards.find(name as ShardId)) continue;
      elsewhere.delete(name);
      if (this.#missed.has(writer.token)) this.takeBack(record);
      missed.add(writer.token);
    }
    for (const name of elsewhere) this.queue.lost.delete(name); // the shard was reassigned or deleted
    this.#missed = missed;
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#crashes.stop();
    this.#links.stop();
    this.queue.stop();
    this.replicator.stop();
    this.#deps.transport.serve(undefined);
    await this.#rounds.stop();
  }

  /** `drains` moves this node's shards and replicas to other nodes. `serves` cancels that. */
  async setMode(mode: NodeMode): Promise<void> {
    await this.#deps.registry.setMode(mode);
  }

  /** Selects the disks for a shard's first segment. Throws StorageError UNAVAILABLE if there are too few. */
  async placeFirst(
    name: string,
    own: Replica,
    count: number,
  ): Promise<{ readonly replicas: readonly Replica[]; readonly writer: ShardWriter }> {
    const { nodeId: node } = this.#options;
    const replicas = await this.directory.place(own, count, { name });
    if (!replicas)
      throw new StorageError(
        'UNAVAILABLE',
        `a shard needs a quorum of ${ackQuorum(count)} live journal nodes; retry when enough nodes are up`,
      );
    return { replicas, writer: { node, token: this.newToken() } };
  }

  /** Replaces a corrupt segment file with data from other replicas. */
  async repair(segment: Segment): Promise<RepairOutcome> {
    const { registry, disks } = this.#deps;
    const { shardUid, epoch, generation } = segment;
    const found = (await registry.segmentsOf(shardUid)).find(({ record }) => record.epoch === epoch);
    // An open segment needs no repair, because its writer will close it without this disk.
    if (found?.record.state !== 'closed' || found.record.generation !== generation) return 'spared';
    const { record } = found;
    const here = disks.listed(record) ?? disks.holding(segment.fileName);
    // This node may still be the segment's writer for a moment after the metadata has closed the segment.
    if (!here || here.store.find(segment)?.writer) return 'spared';
    if (await this.#isIntactElsewhere(segment)) {
      const others = record.replicas.filter((replica) => !isSameDisk(replica, here.replica));
      // Replicas that are corrupt in different ranges can be combined into an intact file.
      const answer = await here.copier.fetch({ shardUid, record, sources: [...others, here.replica] });
      if (answer.kind === 'done') return 'repaired';
      // This disk may be full or a source node may be down. Neither means data loss.
      if (answer.kind === 'failed') throw new JournalError('UNAVAILABLE', answer.reason);
    }
    return record.tier ? 'spared' : 'lost';
  }

  /**
   * Returns whether another disk has the records that are corrupt here. Without this check, every repair attempt would
   * copy a large file and then fail at the corrupt range.
   */
  async #isIntactElsewhere(segment: Segment): Promise<boolean> {
    try {
      for (const { from } of segment.corrupt) await this.remote.read(segment, { offset: from }, 1);
      return true;
    } catch (error) {
      if (error instanceof StorageError) return false;
      throw error;
    }
  }

  /**
   * Queues a new takeover of the shard. The writer may have stopped only because its own disk rejected an append. If
   * another node has taken the shard, the takeover does nothing.
   */
  #writerEnded(log: ShardLog, { writer }: ShardRecord): void {
    for (const listener of this.left) listener(log.id);
    if (!log.isDeleted && writer) this.queue.add(log.id, new Set([writer.token]));
  }

  async #taken(taken: TakenShard): Promise<void> {
    const { files, disks, tier, shards, open, logger } = this.#deps;
    assert(taken.segments.at(-1) === taken.open, 'the open segment is the last one');
    const { producersMax, indexIntervalBytes } = this.#options;
    const { remote } = this;
    const state = await assembleShard(taken, { disks, files, remote, tier, producersMax, indexIntervalBytes });
    const disk = taken.open.replicas.map((replica) => disks.of(replica)).find((own) => own !== undefined);
    if (this.#stopped || !disk) return;
    // Another node took the shard over earlier, and this node may still have the old handle open.
    const overtaken = shards.find(state.id);
    if (overtaken?.log.isReplicated === false)
      throw new JournalError('UNAVAILABLE', `shard ${state.id} is still being converted on this node`);
    if (overtaken) this.replicator.resign(overtaken.log);
    const handle = open(state, taken.registered, disk);
    if (this.replicator.lead(handle, taken.open.replicas) === 'deposed') return;
    const { log } = handle;
    const { epoch } = taken.open;
    logger.info(
      { shard: log.id, epoch, end: log.committedEnd, disk: disk.directory },
      'this node is now the writer of the shard',
    );
    if (disk.state.failed) this.replicator.resign(log);
  }
}

/** Returns whether the current shard record is newer than `own` and names a different writer. */
function isOvertaken(own: RegisteredShard, now: RegisteredShard): boolean {
  return own.revision < now.revision && own.record.writer?.token !== now.record.writer?.token;
}
