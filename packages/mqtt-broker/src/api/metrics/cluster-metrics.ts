// Registers the cluster metrics. A standalone broker reports no samples for them.

import type { MetricSample, MetricsRegistry } from '@robustmq/stdx/metrics';
import type { ClusterNumbers } from '../../engine/contract/engine-contract.js';

export function registerClusterMetrics(metrics: MetricsRegistry, numbers: () => ClusterNumbers | undefined): void {
  const samples = (read: (numbers: ClusterNumbers) => readonly MetricSample[]) => () => {
    const found = numbers();
    return found === undefined ? [] : read(found);
  };
  // The label is `peer` because `node` already identifies the reporting node on every metric.
  const byPeer = (read: (peer: ClusterNumbers['peers'][number]) => number) =>
    samples(({ peers }) => peers.map((peer) => ({ labels: { peer: String(peer.node) }, value: read(peer) })));
  const alone = (read: (numbers: ClusterNumbers) => number) => samples((found) => [{ labels: {}, value: read(found) }]);
  const by = (label: string, read: (numbers: ClusterNumbers) => Readonly<Record<string, number>>) =>
    samples((found) => Object.entries(read(found)).map(([name, value]) => ({ labels: { [label]: name }, value })));

  metrics.gauge(
    { name: 'mqtt_cluster_brokers', help: 'Brokers in the cluster, including this one.' },
    alone(({ peers }) => peers.length + 1),
  );
  metrics.gauge(
    { name: 'mqtt_cluster_heard', help: 'Whether the peer is reachable from this broker, by peer.' },
    byPeer(({ isHeard }) => (isHeard ? 1 : 0)),
  );
  metrics.gauge(
    { name: 'mqtt_cluster_grpc_link', help: 'Whether the link to the peer is a gRPC stream, by peer.' },
    byPeer(({ link }) => (link?.kind === 'grpc' ? 1 : 0)),
  );
  metrics.gauge(
    { name: 'mqtt_cluster_unconfirmed_bytes', help: 'Bytes sent and not yet confirmed, by peer.' },
    byPeer(({ unconfirmedBytes }) => unconfirmedBytes),
  );
  metrics.counter(
    { name: 'mqtt_cluster_messages_sent_total', help: 'Messages sent to peer brokers.' },
    alone(({ messagesSent }) => messagesSent),
  );
  metrics.counter(
    { name: 'mqtt_cluster_messages_received_total', help: 'Messages received from peer brokers.' },
    alone(({ messagesReceived }) => messagesReceived),
  );
  metrics.counter(
    { name: 'mqtt_cluster_sessions_total', help: 'Sessions migrated between brokers, by kind of migration.' },
    by('how', ({ sessions }) => sessions),
  );
  metrics.gauge(
    { name: 'mqtt_cluster_waiting', help: 'Responses to clients that are waiting for peer brokers, by cause.' },
    by('for', ({ waiting }) => waiting),
  );
}
