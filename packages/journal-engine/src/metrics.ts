import type { MetricSample, MetricsRegistry } from '@robustmq/stdx/metrics';
import { UNKNOWN_FREE_BYTES } from '@robustmq/wal';
import type { NodeReplication } from './cluster/replication-wiring.js';
import type { JournalDisk } from './disk/journal-disk.js';
import type { DiskReport, NodeDiskSet } from './disk/node-disk-set.js';
import type { JournalEngine } from './journal-engine.js';
import type { QuorumWriter } from './replication/quorum-writer.js';

/** Registers the journal's metrics. Each WAL registers its own as journal_wal_*. */
export function registerJournalMetrics(metrics: MetricsRegistry, engine: JournalEngine): void {
  const { roller, mover, compactor, scrubber, segmentRepair } = engine;
  const counter = (name: string, help: string, read: () => number) => metrics.counter({ name, help }, read);
  const gauge = (name: string, help: string, read: () => number) => metrics.gauge({ name, help }, read);
  registerDiskMetrics(metrics, engine.disks);
  counter('journal_rolls_total', 'Segment rolls of unreplicated shards.', () => roller.rolls);
  counter('journal_moved_shards_total', 'Shards moved to another disk of this node.', () => mover.moved);
  counter('journal_compactions_total', 'Shards compacted.', () => compactor.compactions);
  counter(
    'journal_scrubbed_bytes_total',
    'Bytes of closed segments verified by the scrubber.',
    () => scrubber.scrubbedBytes,
  );
  counter('journal_scrub_passes_total', 'Completed scrubber passes over all closed segments.', () => scrubber.passes);
  counter(
    'journal_scrub_repairs_total',
    'Corrupt segments replaced from another replica.',
    () => segmentRepair.repaired,
  );
  gauge('journal_corrupt_ranges', 'Known corrupt offset ranges.', () => segmentRepair.corruptRanges);
  gauge(
    'journal_lost_ranges',
    'Corrupt offset ranges that no reachable disk has intact.',
    () => segmentRepair.lostRanges,
  );
  registerReplicationMetrics(metrics, engine.replication);
  const { tierer, tiered } = engine;
  if (!tierer) return;
  counter(
    'journal_tier_uploaded_bytes_total',
    'Bytes of segments uploaded to the object store and verified.',
    () => tierer.uploadedBytes,
  );
  counter('journal_tier_fetched_bytes_total', 'Bytes read from the object store.', () => tiered.fetchedBytes);
  counter('journal_tier_failures_total', 'Failed tiering rounds and uploads; they are retried.', () => tierer.failures);
  gauge('journal_tier_pending_bytes', 'Bytes of segments that are due for upload.', () => tierer.pendingBytes);
}

/** Registers the per-disk metrics, labeled with the directory. */
function registerDiskMetrics(metrics: MetricsRegistry, disks: NodeDiskSet): void {
  const each = (read: (disk: JournalDisk) => number) => () =>
    disks.all.map((disk) => ({ labels: { disk: disk.directory }, value: read(disk) }));
  const report = (read: (disk: DiskReport) => number) => () =>
    disks.reports.map((disk) => ({ labels: { disk: disk.directory }, value: read(disk) }));
  const counter = (name: string, help: string, read: () => readonly MetricSample[]) =>
    metrics.counter({ name, help }, read);
  const gauge = (name: string, help: string, read: () => readonly MetricSample[]) =>
    metrics.gauge({ name, help }, read);
  const pending = each(({ store }) => store.pendingBytes);
  counter(
    'journal_batches_total',
    'Batches submitted to the WAL.',
    each(({ writer }) => writer.appendedBatches),
  );
  counter(
    'journal_append_bytes_total',
    'Bytes of the batches submitted to the WAL.',
    each(({ writer }) => writer.appendedBytes),
  );
  counter(
    'journal_checkpoints_total',
    'Checkpoints, each of which releases the WAL.',
    each(({ flusher }) => flusher.checkpoints),
  );
  counter(
    'journal_repair_bytes_total',
    'Bytes copied from other replicas.',
    each(({ copier }) => copier.copiedBytes),
  );
  gauge(
    'journal_inflight_bytes',
    'Bytes accepted but not yet durable.',
    each(({ writer }) => writer.budget.inflightBytes),
  );
  gauge(
    'journal_unwritten_bytes',
    'Bytes durable in the WAL but not yet in a segment file.',
    each(({ writer }) => writer.budget.unwrittenBytes),
  );
  gauge(
    'journal_tail_cache_bytes',
    'Bytes of recent batches cached in memory.',
    each(({ cache }) => cache.bytes),
  );
  gauge(
    'journal_replicas',
    'Segment replicas on the disk, including those that this node writes.',
    each(({ store }) => store.size),
  );
  gauge('journal_replica_pending_bytes', 'Bytes received from other nodes but not yet durable on the disk.', pending);
  gauge(
    'journal_shards',
    'Shards that this node writes to the disk.',
    report(({ shards }) => shards),
  );
  gauge('journal_disk_free_bytes', 'Free space of the data directory. Absent if its file system reports no size.', () =>
    report(({ freeBytes }) => freeBytes)().filter(({ value }) => value !== UNKNOWN_FREE_BYTES),
  );
  gauge(
    'journal_disk_state',
    '0 writable, 1 full or hung, 2 failed.',
    report(({ status }) => DISK_STATES[status.kind]),
  );
}

function registerReplicationMetrics(metrics: MetricsRegistry, replication: NodeReplication): void {
  const { replicator, queue, auditor } = replication;
  const counter = (name: string, help: string, read: () => number) => metrics.counter({ name, help }, read);
  const gauge = (name: string, help: string, read: () => number) => metrics.gauge({ name, help }, read);
  const overQuorums = (of: (quorum: QuorumWriter) => number) => sum([...replicator.quorums].map(of));
  gauge('journal_committed_lag_bytes', 'Bytes sent to replicas but not yet durable on a quorum.', () =>
    overQuorums(({ lagBytes }) => lagBytes),
  );
  gauge('journal_follower_owed_bytes', 'Replication lag of the slowest follower, in unacknowledged bytes.', () =>
    Math.max(0, ...[...replicator.pushes].map(({ owedBytes }) => owedBytes)),
  );
  gauge(
    'journal_open_segments_degraded',
    'Shards written by this node whose open segment is under-replicated on live, non-draining nodes.',
    () => replicator.degraded,
  );
  gauge(
    'journal_under_replicated_segments',
    'Segments that are under-replicated on live, non-draining nodes; 0 except on the auditor.',
    () => (replication.isAuditor ? auditor.underReplicated : 0),
  );
  gauge('journal_take_overs_waiting', 'Shards that this node must take over but cannot yet.', () => queue.size);
  gauge(
    'journal_data_loss_shards',
    'Shards with committed records that no reachable disk has; each is retried once a minute.',
    () => queue.lost.size,
  );
  counter('journal_replicated_rolls_total', 'Segment rolls of replicated shards.', () => replicator.rolls);
  counter(
    'journal_repaired_segments_total',
    'Replicas re-created by this node as the auditor.',
    () => auditor.repaired,
  );
}

const sum = (numbers: readonly number[]) => numbers.reduce((total, each) => total + each, 0);

const DISK_STATES = { writable: 0, 'read-only': 1, failed: 2 } as const;
