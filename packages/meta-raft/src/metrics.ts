import { type Histogram, type MetricSample, type MetricsRegistry, nullMetrics } from '@robustmq/stdx/metrics';
import { UNKNOWN_FREE_BYTES } from '@robustmq/wal';
import type { Space } from './driver/member-disk-space.js';
import type { GroupStatus } from './driver/raft-group-interface.js';
import type { SnapshotMeasure, SnapshotStatistics } from './driver/snapshot-exchange.js';
import type { ProposalCounters } from './service/proposal-handler-interface.js';
import type { MetaState } from './state/kv-state-machine.js';
import type { PeerStatistics } from './transport/grpc-peer-transport.js';

/** One group's values, read at every scrape. */
export interface GroupReadings {
  /** The group's name, used as a label. */
  readonly name: string;
  readonly status: GroupStatus;
  readonly state: MetaState;
  readonly watchers: number;
  readonly waitingProposals: number;
  readonly waitingReads: number;
  readonly droppedMessages: number;
  readonly snapshots: SnapshotStatistics;
  /** The number of entries by which each peer lags. Empty unless this node is the leader. */
  readonly lags: ReadonlyMap<number, number>;
  /** The bytes that are applied but not yet written to the state database. */
  readonly statePendingBytes: number;
}

export interface DiskReadings {
  /** Undefined if the file system does not report free space. */
  readonly freeBytes: number | undefined;
  readonly space: Space;
  readonly logWaitingBytes: number;
  readonly stateWaits: boolean;
}

export interface MetaReadings {
  readonly groups: readonly GroupReadings[];
  readonly peers: readonly PeerStatistics[];
  readonly logBytesSinceCheckpoint: number;
  readonly disk: DiskReadings;
  readonly proposals: ProposalCounters;
  /** The number of event-loop stalls longer than a tick. */
  readonly stalls: number;
}

const SECONDS = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

/** The Prometheus metrics of the metadata service; README.md lists them. */
export class MetaMetrics {
  readonly #proposalSeconds: Histogram;
  readonly #readSeconds: Histogram;
  #proposals = { applied: 0, rejected: 0, failed: 0 };
  #leaderChanges = 0;

  constructor(registry: MetricsRegistry = nullMetrics, read: () => MetaReadings) {
    registerGroups(registry, () => read().groups);
    registerPeers(registry, () => read().peers);
    registerSnapshots(registry, () => read().groups);
    registerDisk(registry, () => read().disk);
    registerStreams(registry, () => read().proposals);
    registry.gauge(
      { name: 'meta_raft_log_bytes', help: 'Bytes written to the Raft log since the last checkpoint' },
      () => read().logBytesSinceCheckpoint,
    );
    registry.counter(
      { name: 'meta_raft_stalls_total', help: 'Event-loop stalls longer than a tick' },
      () => read().stalls,
    );
    registry.counter(
      { name: 'meta_raft_leader_changes_total', help: 'Leader changes, including the loss of a leader' },
      () => this.#leaderChanges,
    );
    registry.counter({ name: 'meta_proposals_total', help: 'Writes by outcome' }, () =>
      Object.entries(this.#proposals).map(([outcome, value]) => ({ labels: { outcome }, value })),
    );
    const histogram = (name: string, help: string) => registry.histogram({ name, help, buckets: SECONDS });
    this.#proposalSeconds = histogram(
      'meta_proposal_seconds',
      'Write latency, from the call until the write is applied',
    );
    this.#readSeconds = histogram(
      'meta_read_barrier_seconds',
      'Time that linearizable reads waited for the read barrier',
    );
  }

  proposed(outcome: 'applied' | 'rejected' | 'failed', tookMs: number): void {
    this.#proposals[outcome]++;
    this.#proposalSeconds.observe(tookMs / 1000);
  }

  readConfirmed(tookMs: number): void {
    this.#readSeconds.observe(tookMs / 1000);
  }

  leaderChanged(): void {
    this.#leaderChanges++;
  }
}

type GroupGauge = readonly [name: string, help: string, value: (group: GroupReadings) => number];

const GROUP_GAUGES: readonly GroupGauge[] = [
  ['meta_raft_term', 'The current Raft term', ({ status }) => status.term],
  ['meta_raft_leading', '1 while this node is the leader', ({ status }) => (status.role === 'leader' ? 1 : 0)],
  ['meta_raft_leader_known', '1 while a leader is known', ({ status }) => (status.leader === undefined ? 0 : 1)],
  ['meta_raft_failed', '1 if the group has failed', ({ status }) => (status.role === 'failed' ? 1 : 0)],
  ['meta_raft_commit_index', 'Index of the last committed entry', ({ status }) => status.commitIndex],
  ['meta_raft_applied_index', 'Index of the last applied entry', ({ status }) => status.appliedIndex],
  ['meta_raft_last_index', 'Index of the last log entry', ({ status }) => status.lastLog.index],
  [
    'meta_raft_apply_lag',
    'Entries committed but not yet applied',
    ({ status }) => status.commitIndex - status.appliedIndex,
  ],
  ['meta_reads_waiting', 'Pending linearizable reads', ({ waitingReads }) => waitingReads],
  ['meta_proposals_waiting', 'Pending writes', ({ waitingProposals }) => waitingProposals],
  [
    'meta_state_pending_bytes',
    'Bytes applied but not yet written to the database',
    ({ statePendingBytes }) => statePendingBytes,
  ],
  ['meta_revision', 'The latest revision', ({ state }) => state.versions.revision],
  ['meta_compacted_revision', 'The oldest readable revision', ({ state }) => state.versions.compactedRevision],
  ['meta_keys', 'Number of keys', ({ state }) => state.versions.liveKeys],
  ['meta_leases', 'Number of leases', ({ state }) => state.leases.size],
  ['meta_clients_remembered', 'Clients tracked for write deduplication', ({ state }) => state.requests.clients],
  ['meta_watchers', 'Open watches on this node', ({ watchers }) => watchers],
];

function registerGroups(registry: MetricsRegistry, read: () => readonly GroupReadings[]): void {
  for (const [name, help, value] of GROUP_GAUGES) {
    registry.gauge({ name, help }, () =>
      read().map((group): MetricSample => ({ labels: { group: group.name }, value: value(group) })),
    );
  }
}

function registerStreams(registry: MetricsRegistry, read: () => ProposalCounters): void {
  registry.gauge(
    { name: 'meta_proposal_streams', help: 'Open proposal streams from clients and followers' },
    () => read().streams,
  );
  registry.gauge(
    { name: 'meta_proposal_streams_waiting', help: 'Pending proposals on all proposal streams' },
    () => read().waiting,
  );
  registry.gauge(
    { name: 'meta_proposal_streams_waiting_bytes', help: 'Bytes of pending proposals on all proposal streams' },
    () => read().waitingBytes,
  );
  registry.counter(
    {
      name: 'meta_proposal_streams_refused_total',
      help: 'Proposals rejected because the window of their stream was full',
    },
    () => read().refused,
  );
}

function registerSnapshots(registry: MetricsRegistry, read: () => readonly GroupReadings[]): void {
  const counter = (name: string, help: string, value: (group: GroupReadings) => number) =>
    registry.counter({ name, help }, () =>
      read().map((group) => ({ labels: { group: group.name }, value: value(group) })),
    );
  counter(
    'meta_raft_dropped_messages_total',
    'Incoming peer messages that were dropped',
    (group) => group.droppedMessages,
  );
  counter('meta_snapshots_sent_total', 'Snapshots sent to peers', ({ snapshots }) => snapshots.sent);
  counter('meta_snapshots_received_total', 'Snapshots received', ({ snapshots }) => snapshots.received);
  counter('meta_snapshots_failed_total', 'Failed snapshot transfers', ({ snapshots }) => snapshots.failed);
  const directions = (value: (measure: SnapshotMeasure) => number) => () =>
    read().flatMap(({ name, snapshots }): MetricSample[] => [
      { labels: { group: name, direction: 'sent' }, value: value(snapshots.lastSent) },
      { labels: { group: name, direction: 'received' }, value: value(snapshots.lastReceived) },
    ]);
  registry.gauge(
    { name: 'meta_snapshot_bytes', help: 'Size of the last snapshot' },
    directions(({ bytes }) => bytes),
  );
  registry.gauge(
    { name: 'meta_snapshot_seconds', help: 'Duration of the last snapshot transfer' },
    directions(({ tookMs }) => tookMs / 1000),
  );
  registry.gauge({ name: 'meta_peer_lag_entries', help: 'Entries by which the peer lags this leader' }, () =>
    read().flatMap(({ name, lags }) =>
      [...lags].map(([peer, value]): MetricSample => ({ labels: { group: name, peer: String(peer) }, value })),
    ),
  );
}

function registerDisk(registry: MetricsRegistry, read: () => DiskReadings): void {
  const gauge = (name: string, help: string, value: (disk: DiskReadings) => number) =>
    registry.gauge({ name, help }, () => value(read()));
  gauge('meta_disk_free_bytes', 'Free space on the metadata disk; -1 if unknown', ({ freeBytes = -1 }) =>
    freeBytes === UNKNOWN_FREE_BYTES ? -1 : freeBytes,
  );
  gauge('meta_disk_short', '1 while this node is low on disk space', ({ space }) => (space === 'short' ? 1 : 0));
  gauge('meta_log_waiting_bytes', 'Bytes accepted by the Raft log but not yet durable', (disk) => disk.logWaitingBytes);
  gauge(
    'meta_state_waits_for_space',
    '1 while state changes are buffered in memory because the disk is full',
    (disk) => (disk.stateWaits ? 1 : 0),
  );
}

function registerPeers(registry: MetricsRegistry, read: () => readonly PeerStatistics[]): void {
  const samples = (value: (peer: PeerStatistics) => number) => () =>
    read().map((peer): MetricSample => ({ labels: { peer: String(peer.peer) }, value: value(peer) }));
  registry.gauge(
    { name: 'meta_peer_connected', help: '1 while the stream to the peer is connected' },
    samples((peer) => (peer.connected ? 1 : 0)),
  );
  registry.gauge(
    { name: 'meta_peer_queued_bytes', help: 'Bytes queued for the peer' },
    samples((peer) => peer.queuedBytes),
  );
  registry.counter(
    { name: 'meta_peer_sent_total', help: 'Messages sent to the peer' },
    samples((peer) => peer.sent),
  );
  registry.counter(
    {
      name: 'meta_peer_dropped_total',
      help: 'Messages to the peer that were dropped: no connection, or its queue was full',
    },
    samples((peer) => peer.dropped),
  );
}
