import type { MetricSample, MetricsRegistry } from '@robustmq/stdx/metrics';
import type { NodeReplication } from './cluster/node-replication.js';
import type { JournalDisk } from './disk/journal-disk.js';
import type { DiskReport, JournalDisks } from './disk/journal-disks.js';
import type { JournalEngine } from './journal-engine.js';
import type { QuorumWriter } from './replication/quorum-writer.js';

/** Registers the journal's metrics. Each WAL registers its own as journal_wal_*. */
export function registerJournalMetrics(metrics: MetricsRegistry, engine: JournalEngine): void {
  const { roller, mover, compactor, scrubber, segmentRepair } = engine;
  const counter = (name: string, help: string, read: () => number) => metrics.counter({ name, help }, read);
  const gauge = (name: string, help: string, read: () => number) => metrics.gauge({ name, help }, read);
  registerDiskMetrics(metrics, engine.disks);
  counter('journal_rolls_total', 'Segments closed while running.', () => roller.rolls);
  counter('journal_moved_shards_total', 'Shards that went on on another disk of this node.', () => mover.moved);
  counter('journal_compactions_total', 'Shards compacted.', () => compactor.compactions);
  counter('journal_scrubbed_bytes_total', 'Bytes of closed segments read and checked.', () => scrubber.scrubbedBytes);
  counter('journal_scrub_passes_total', 'Times all closed segments were checked.', () => scrubber.passes);
  counter('journal_scrub_repairs_total', 'Damaged segments replaced by a copy.', () => segmentRepair.repaired);
  gauge('journal_corrupt_ranges', 'Known damaged ranges of records.', () => segmentRepair.corruptRanges);
  gauge('journal_lost_ranges', 'Of these, what no disk that answers has intact.', () => segmentRepair.lostRanges);
  registerReplicationMetrics(metrics, engine.replication);
  const { tierer, tiered } = engine;
  if (!tierer) return;
  counter('journal_tier_uploaded_bytes_total', 'Bytes of segments stored and read back.', () => tierer.uploadedBytes);
  counter('journal_tier_fetched_bytes_total', 'Bytes fetched for readers.', () => tiered.fetchedBytes);
  counter('journal_tier_failures_total', 'Rounds and segments that failed and are tried again.', () => tierer.failures);
  gauge('journal_tier_pending_bytes', 'Segments old enough to be uploaded that are not.', () => tierer.pendingBytes);
}

/** Registers the per-disk metrics, labeled with the directory. */
function registerDiskMetrics(metrics: MetricsRegistry, disks: JournalDisks): void {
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
    'Batches handed to the WAL.',
    each(({ writer }) => writer.appendedBatches),
  );
  counter(
    'journal_append_bytes_total',
    'Bytes of those batches.',
    each(({ writer }) => writer.appendedBytes),
  );
  counter(
    'journal_checkpoints_total',
    'Times the WAL was released.',
    each(({ flusher }) => flusher.checkpoints),
  );
  counter(
    'journal_repair_bytes_total',
    'Bytes fetched for copies.',
    each(({ copier }) => copier.copiedBytes),
  );
  gauge(
    'journal_inflight_bytes',
    'Accepted but not yet durable.',
    each(({ writer }) => writer.budget.inflightBytes),
  );
  gauge(
    'journal_unwritten_bytes',
    'Durable but not yet in a segment file.',
    each(({ writer }) => writer.budget.unwrittenBytes),
  );
  gauge(
    'journal_tail_cache_bytes',
    'Newest batches kept in memory.',
    each(({ cache }) => cache.bytes),
  );
  gauge(
    'journal_replicas',
    'Copies of segments, those it writes included.',
    each(({ store }) => store.size),
  );
  gauge('journal_replica_pending_bytes', 'Of other nodes, accepted but not yet durable here.', pending);
  gauge(
    'journal_shards',
    'Shards this node writes.',
    report(({ shards }) => shards),
  );
  gauge(
    'journal_disk_free_bytes',
    'Free space of the data directory.',
    report(({ freeBytes }) => freeBytes),
  );
  gauge(
    'journal_disk_state',
    '0 writable, 1 full or hanging, 2 failed.',
    report(({ status }) => DISK_STATES[status.kind]),
  );
}

function registerReplicationMetrics(metrics: MetricsRegistry, replication: NodeReplication): void {
  const { replicator, queue, auditor } = replication;
  const counter = (name: string, help: string, read: () => number) => metrics.counter({ name, help }, read);
  const gauge = (name: string, help: string, read: () => number) => metrics.gauge({ name, help }, read);
  const overQuorums = (of: (quorum: QuorumWriter) => number) => sum([...replicator.quorums].map(of));
  gauge('journal_committed_lag_bytes', 'Sent to the disks of their segments and not on a quorum yet.', () =>
    overQuorums(({ lagBytes }) => lagBytes),
  );
  gauge('journal_follower_owed_bytes', 'The most that one follower has not acknowledged.', () =>
    Math.max(0, ...[...replicator.pushes].map(({ owedBytes }) => owedBytes)),
  );
  gauge(
    'journal_open_segments_degraded',
    'Shards written here whose segment lacks a copy on a node that is there and stays.',
    () => replicator.degraded,
  );
  gauge(
    'journal_under_replicated_segments',
    'Segments that lack a copy on a node that is there and stays; 0 on nodes that do not audit.',
    () => (replication.isAuditor ? auditor.underReplicated : 0),
  );
  gauge('journal_take_overs_waiting', 'Shards this node is to write and cannot yet.', () => queue.size);
  gauge(
    'journal_data_loss_shards',
    'Shards of which no disk that answers has all that was committed; each is tried again once a minute.',
    () => queue.lost.size,
  );
  counter(
    'journal_replicated_rolls_total',
    'Segments of replicated shards closed while running.',
    () => replicator.rolls,
  );
  counter('journal_repaired_segments_total', 'Copies made by this node as the auditor.', () => auditor.repaired);
}

const sum = (numbers: readonly number[]) => numbers.reduce((total, each) => total + each, 0);

const DISK_STATES = { writable: 0, 'read-only': 1, failed: 2 } as const;
