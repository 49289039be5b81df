// Generates the tables of docs/reference/metrics.md from the help texts with which the metrics are registered.

import { placeholder } from './placeholder.mjs';

/** A metric belongs to the section with the longest matching prefix. */
const SECTIONS = [
  { prefix: 'health_', head: 'Health', about: 'The health of this node. `robust-server status` shows the details.' },
  {
    prefix: 'cluster_',
    head: 'Fault tolerance',
    about: 'The [whole cluster](../cluster.md#fault-tolerance), as this node sees it.',
  },
  { prefix: 'memory_', head: 'Memory', about: 'The [heap limit](memory.md#heap-limit) of this node.' },
  {
    prefix: 'tls_',
    head: 'TLS',
    about: 'The [checks of the TLS files](security.md#checks-of-tls-files) of this node.',
  },
  { prefix: 'audit_', head: 'Audit log', about: 'The log of the node has each missing entry.' },
  { prefix: 'backup_', head: 'Backups', about: 'The whole cluster. Every node reports the same value.' },
  { prefix: 'dead_letters_', head: 'Dead letters', about: 'The whole cluster.' },
  { prefix: 'mqtt_', head: 'MQTT broker', about: 'The broker on this node.' },
  {
    prefix: 'mqtt_cluster_',
    head: 'Broker cluster',
    about: 'Only in clusters with [several active brokers](cluster.md#delivery-between-nodes).',
  },
  {
    prefix: 'mqtt_share_group_',
    head: 'Share groups',
    about: "This node's part of each [`group`](../work-queues.md#monitor). Add up the nodes, and take the highest age.",
  },
  {
    prefix: 'mqtt_listener_process_',
    head: 'Listener processes',
    about:
      'Only with [several processes](../configure.md#multiple-cores). `process` is the process number, starting at 1.',
  },
  {
    prefix: 'bridge_',
    head: 'Bridges',
    about: 'Only with [bridges](../bridges.md), on the node that currently runs the `bridge`.',
  },
  { prefix: 'kafka_', head: 'Kafka', about: 'Only with a [Kafka listener](../kafka.md).' },
  { prefix: 'meta_', head: 'Metadata', about: 'The Raft group and the key-value store on this node.' },
  { prefix: 'journal_', head: 'Journal', about: 'All shards that this node writes.' },
  {
    prefix: 'journal_remote_',
    head: 'Remote journal',
    about: 'Only on nodes whose broker can write to the journal of other nodes.',
  },
  {
    prefix: 'meta_wal_',
    head: 'Write-ahead logs',
    about:
      'The metadata and the journal each have a write-ahead log, so each metric exists as `meta_wal_…` and `journal_wal_…`. The journal ' +
      'has one log per disk, labeled `disk`; its histograms aggregate all disks.',
  },
];

/** Longer descriptions that replace the help text of `/metrics` in the reference. */
const EXPLAINED = {
  mqtt_connections_rejected_total:
    'Connections closed before CONNECT because of the connection limit or the connection rate limit ' +
    '([limits](limits.md)).',
  mqtt_protocol_faults_total:
    'Violations of [rules that may only warn](limits.md#rules-that-may-only-warn), by `check` and `outcome` ' +
    '(`served`, `refused`).',
  mqtt_connect_refused_total: 'CONNECT packets refused, by MQTT 5 `reason_code` (`0x87`), including MQTT 3 clients.',
  mqtt_disconnects_total:
    'Closed connections, by `kind`: `disconnect` (the client sent DISCONNECT), `client-lost` (the connection was ' +
    'lost), `client-fault` (protocol violation or timeout), `refused`, `server` (takeover, shutdown, slow ' +
    'consumer).',
  mqtt_sessions: 'Sessions on this node, online and offline.',
  mqtt_retained_bytes: 'Topics and payloads of retained messages.',
  mqtt_waiting_bytes:
    'Memory used by messages in transit, by `place`: `sockets` (unsent output beyond the kernel buffers), `queues` ' +
    '(equal to `mqtt_queued_bytes`), `packets` (incomplete packets, and their reservations). A queued payload above ' +
    '64 KiB also counts in `sockets`.',
  mqtt_reads_postponed_total:
    'Times a client exceeded its read quota for one event-loop iteration and had to wait for the next one.',
  mqtt_queued_bytes: 'Bytes queued in memory on this node for clients without a persistent session.',
  mqtt_publishers_held_total:
    'Times a publisher was paused by backpressure, by `reason`: `storage` (too many pending writes), `queues` (the ' +
    'node queue limit is nearly reached), `subscriber` (one subscriber queue is nearly full), `elsewhere` (a ' +
    'subscriber queue on another node is nearly full), `brokers` (a peer broker is lagging).',
  mqtt_losses_unconfirmed:
    'Damaged message ranges and unreadable sessions that have not been confirmed with `robust-server losses ' +
    'confirm`.',
  mqtt_messages_replayed_total: 'Messages sent by replay subscriptions, both historical and live.',
  mqtt_delayed_messages: 'Pending `$delayed/` messages.',
  mqtt_delayed_bytes: 'Stored bytes of pending delayed messages.',
  mqtt_messages_stored_total:
    'Messages appended to storage. A message is stored only for a persistent session, a stream or a retained topic.',
  mqtt_messages_dropped_total:
    'Messages that did not reach a matching session, by `reason`: `congested` (QoS 0 beyond the burst queue), ' +
    '`queueFull`, `tooLarge` (above the maximum packet size of the client, or of MQTT), `expired`, `hook` (dropped ' +
    'by an application hook), `revoked` (the client lost permission to read them, or to publish a will or a delayed ' +
    'message).',
  mqtt_limits_reached_total: 'How often a [limit](limits.md) was reached, by `limit`.',
  mqtt_enhanced_logins_total:
    'Enhanced authentication exchanges, by `outcome`: `accepted`, `refused`, `renewed` (re-authentication).',
  mqtt_redirects_total: 'Clients redirected to another server, by `kind`: `now` (0x9C), `always` (0x9D).',
  mqtt_publish_dropped_total:
    'PUBLISH packets dropped without an acknowledgement because the broker was ending their throttled or drained connection, by `qos`.',
  mqtt_bans: 'Bans known to this node, including expired bans that are not yet removed.',
  mqtt_banned_total: 'Clients refused or disconnected because of a ban, by `kind`: `client`, `user`, `address`.',
  mqtt_flapping_bans_total: 'Client ids banned for disconnecting too often (`mqtt.flapping`).',
  mqtt_http_authorizer_answers_total:
    'Requests to `mqtt.acl.http.url`, by `outcome`: `allow`, `deny`, `failed` (no response, or an invalid one), ' +
    '`busy` (not sent: it had no turn in time, or its client had left).',
  mqtt_cluster_heard: 'By `peer`: 1 while the peer is reachable, 0 after it has not responded for 2 seconds.',
  mqtt_cluster_unconfirmed_bytes:
    'By `peer`: bytes sent and not confirmed yet, at most `mqtt.cluster.max_unconfirmed_size`.',
  mqtt_cluster_messages_sent_total: 'Messages sent to peer brokers, counted once per peer.',
  mqtt_cluster_sessions_total:
    'Sessions migrated between brokers, by `how`: `given` and `taken` when a client connects to another node, ' +
    '`adopted` from a stopped broker.',
  mqtt_cluster_waiting:
    'Responses to clients that are waiting for peer brokers, by `for`: `messages` (PUBACK and PUBREC), `filters` ' +
    '(SUBACK), `sessions` (CONNACK).',
  meta_raft_dropped_messages_total:
    'Incoming peer messages that were dropped: too many at once, or entries for a full disk.',
  meta_proposals_total: 'Writes, by `outcome`: `applied`, `rejected`, `failed`.',
  meta_peer_lag_entries: 'By `peer`, on the leader: the number of entries by which the peer lags.',
  meta_proposal_streams_waiting: 'Pending proposals received from streams; at most 4,096 per stream.',
  meta_proposal_streams_waiting_bytes: 'Bytes of pending proposals received from streams; at most 8 MiB per stream.',
  meta_snapshot_bytes: 'By `direction` (`sent`, `received`): size of the last snapshot.',
  meta_snapshot_seconds: 'By `direction` (`sent`, `received`): duration of the last snapshot transfer.',
  meta_disk_short: '1 while this node is low on disk space (`meta.disk_reserve_size`).',
  meta_log_waiting_bytes: 'Bytes accepted by the Raft log but not yet durable; bounded even while the disk is full.',
  meta_snapshots_failed_total: 'Failed snapshot transfers, here or at a peer.',
  meta_wal_bytes_total: 'Bytes on disk of the frames that became durable.',
  journal_append_bytes_total: 'Bytes of the batches submitted to the WAL, by `disk`.',
  journal_batches_total: 'Batches submitted to the WAL, by `disk`.',
  journal_checkpoints_total: 'Checkpoints, each of which releases the WAL, by `disk`.',
  journal_repair_bytes_total: 'Bytes that this node copied from other replicas, by `disk`.',
  journal_inflight_bytes: 'Bytes accepted but not yet durable, by `disk`.',
  journal_unwritten_bytes: 'Bytes durable but not yet in a segment file, by `disk`.',
  journal_tail_cache_bytes: 'Bytes of recent batches cached in memory, by `disk`.',
  journal_replicas: 'Segment replicas, including those that this node writes, by `disk`.',
  journal_shards: 'Shards that this node writes, by `disk`.',
  journal_disk_free_bytes: 'Free space of the data directory, by `disk`. Absent if its file system reports no size.',
  journal_moved_shards_total: 'Unreplicated shards moved to another local disk because theirs was full or had failed.',
  journal_lost_ranges:
    'Corrupt offset ranges that no reachable disk has intact. Reported as `DATA_LOSS` in `/health/ready`.',
  journal_disk_state: 'By `disk`: 0 writable, 1 full or hung, 2 failed.',
  journal_tier_uploaded_bytes_total: 'With `journal.tier`: bytes of segments uploaded to the bucket and verified.',
  journal_tier_fetched_bytes_total: 'Bytes fetched from the bucket for readers.',
  journal_replica_pending_bytes: "Bytes of other nodes' shards, accepted but not yet durable here, by `disk`.",
  journal_under_replicated_segments:
    'Segments, including open ones, with too few replicas on live, non-draining nodes. Has no grace period. 0 except on the auditor.',
  journal_data_loss_shards:
    'Shards with committed records that no reachable disk has. They resume within a minute after the missing disk is back.',
  journal_rpc_append_streams: 'Brokers on other nodes that append over gRPC.',
  journal_remote_pending_bytes: 'Bytes of appends accepted but not yet settled. Above 64 MiB, publishes are rejected.',
  journal_remote_repeated_calls_total: 'Calls retried because a node was unreachable or a shard had moved.',
};

/** `modules` is the exports of every *metrics.ts file. */
export function metricsReference(modules) {
  const metrics = registeredBy(modules).sort((a, b) => (a.name < b.name ? -1 : 1));
  const unknown = Object.keys(EXPLAINED).filter((name) => !metrics.some((metric) => metric.name === name));
  if (unknown.length > 0)
    throw new RangeError(`scripts/reference/metrics-reference.mjs describes unknown metrics: ${unknown}`);
  return SECTIONS.map((section) => {
    const rows = metrics
      .filter(({ name }) => sectionOf(name) === section)
      .map(({ name, type, help }) => `| \`${name}\` | ${type} | ${EXPLAINED[name] ?? sentence(help)} |`);
    const table = ['| name | type | description |', '|---|---|---|', ...rows].join('\n');
    return [`## ${section.head}`, section.about, table].join('\n\n');
  }).join('\n\n');
}

const sectionOf = (name) =>
  SECTIONS.filter(({ prefix }) => name.startsWith(prefix)).reduce((a, b) =>
    a.prefix.length > b.prefix.length ? a : b,
  );

/** Passes a recording registry to each `register…` function and each `…Metrics` class. */
function registeredBy(modules) {
  const metrics = new Map();
  const record =
    (type) =>
    ({ name, help }) =>
      metrics.set(name, { name, type, help });
  const registry = { counter: record('counter'), gauge: record('gauge'), histogram: record('histogram') };
  for (const [name, declare] of modules.flatMap(Object.entries)) {
    if (name === 'WalMetrics') new declare(registry, 'meta', placeholder);
    else if (/^[A-Z]\w+Metrics$/.test(name)) new declare(registry, placeholder);
    else if (name.startsWith('register')) declare(registry, placeholder, placeholder);
  }
  // The metrics of the process itself are described above the marker.
  return [...metrics.values()].filter(({ name }) => SECTIONS.some(({ prefix }) => name.startsWith(prefix)));
}

const sentence = (help) => (help.endsWith('.') ? help : `${help}.`);
