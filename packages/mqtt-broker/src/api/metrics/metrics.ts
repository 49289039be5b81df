// Registers the broker's Prometheus metrics, which docs/reference/metrics.md describes.

import type { MetricSample, MetricsRegistry } from '@robustmq/stdx/metrics';
import type { ListenerLoad } from '../../limits/connect-limiter.js';
import { LIMIT_NAMES } from '../../limits/limit-violation-reporter.js';
import { PROTOCOL_CHECKS } from '../../limits/protocol-checks.js';
import type { QuotaTable } from '../../limits/quota-table.js';
import type { ThrottleReporter } from '../../network/transport/throttle-reporter.js';
import type { BrokerNumbers } from '../sys/broker-stats.js';

const SILENCE_GAUGES = [
  ['silent', 'mqtt_silent_topics', 'Topics that have stopped. One node reports them for the whole cluster.'],
  ['watched', 'mqtt_watched_topics', 'Topics with a learned or configured limit on silence.'],
  ['omitted', 'mqtt_watch_omitted_topics', 'Topics that are not watched because of the topic limit (estimate).'],
] as const;

export function registerListenerMetrics(
  metrics: MetricsRegistry,
  loads: readonly ListenerLoad[],
  throttling: ThrottleReporter,
): void {
  metrics.gauge(
    { name: 'mqtt_listener_throttled', help: '1 while a listener throttles new connections, by listener.' },
    () =>
      Array.from(throttling.throttledSockets, ([listener, sockets]) => ({
        labels: { listener },
        value: Number(sockets > 0),
      })),
  );
  metrics.gauge({ name: 'mqtt_listener_connections', help: 'Open connections, by listener.' }, () => {
    const counts = new Map<string, number>(); // unnamed listeners of one kind share a label
    for (const { name, open } of loads) counts.set(name, (counts.get(name) ?? 0) + open);
    return Array.from(counts, ([listener, value]) => ({ labels: { listener }, value }));
  });
}

export function registerQuotaMetrics(metrics: MetricsRegistry, quotas: QuotaTable): void {
  metrics.counter(
    {
      name: 'mqtt_quota_exceeded_total',
      help: 'Messages and clients that a quota delayed or refused, by quota and limit.',
    },
    () => quotas.counts().map(({ quota, limit, count }) => ({ labels: { quota, limit }, value: count })),
  );
}

export function registerBrokerMetrics(metrics: MetricsRegistry, numbers: BrokerNumbers): void {
  registerConnectionMetrics(metrics, numbers);
  const { engine } = numbers;
  for (const [count, name, help] of SILENCE_GAUGES) metrics.gauge({ name, help }, () => engine().silence[count]);
  metrics.gauge({ name: 'mqtt_sessions', help: 'Sessions known to this node.' }, () => engine().sessions);
  metrics.gauge(
    {
      name: 'mqtt_sessions_awaiting_adoption',
      help: 'Sessions of stopped brokers that have no new owner yet (estimate).',
    },
    () => engine().sessionsAwaitingAdoption,
  );
  metrics.gauge({ name: 'mqtt_sessions_online', help: 'Sessions with a connection.' }, () => engine().sessionsOnline);
  metrics.gauge({ name: 'mqtt_subscriptions', help: 'Subscriptions of all sessions.' }, () => engine().subscriptions);
  metrics.gauge({ name: 'mqtt_retained_messages', help: 'Retained messages.' }, () => engine().retainedMessages);
  metrics.gauge(
    { name: 'mqtt_retained_bytes', help: 'Bytes of retained messages, including topics.' },
    () => engine().retainedBytes,
  );
  metrics.gauge(
    { name: 'mqtt_queued_bytes', help: 'Bytes queued in memory for clients without a persistent session.' },
    () => engine().queuedBytes,
  );
  metrics.gauge({ name: 'mqtt_waiting_bytes', help: 'Memory used by messages in transit, by location.' }, () => [
    { labels: { place: 'sockets' }, value: numbers.flushScheduler.outboundMemory.bytes },
    { labels: { place: 'queues' }, value: engine().queuedBytes },
    { labels: { place: 'packets' }, value: numbers.inboundMemory.bytes },
  ]);
  metrics.counter(
    {
      name: 'mqtt_reads_postponed_total',
      help: 'Times a client exceeded its read quota for one event-loop iteration.',
    },
    () => numbers.readScheduler.postponed,
  );
  metrics.gauge(
    { name: 'mqtt_clients_behind', help: 'Clients whose socket buffers are currently full.' },
    () => numbers.flushScheduler.outboundMemory.blockedClients,
  );
  metrics.counter(
    { name: 'mqtt_publishers_held_total', help: 'Times a publisher was paused by backpressure, by cause.' },
    () => Object.entries(engine().publishersPaused).map(([reason, value]) => ({ labels: { reason }, value })),
  );
  metrics.gauge(
    {
      name: 'mqtt_losses_unconfirmed',
      help: 'Damaged message ranges and unreadable sessions that no operator has confirmed yet.',
    },
    () => engine().lossesUnconfirmed,
  );
  metrics.gauge(
    {
      name: 'mqtt_cursor_commit_lag_seconds',
      help: 'Age of the oldest uncommitted acknowledgement. A crash redelivers the messages of this period.',
    },
    () => engine().cursorLagMs / 1000,
  );
  metrics.gauge({ name: 'mqtt_replays', help: 'Replay subscriptions.' }, () => engine().replays);
  metrics.counter(
    { name: 'mqtt_messages_replayed_total', help: 'Messages sent because of a replay.' },
    () => engine().messagesReplayed,
  );
  metrics.gauge({ name: 'mqtt_delayed_messages', help: 'Pending delayed messages.' }, () => engine().delayedMessages);
  metrics.gauge(
    { name: 'mqtt_delayed_bytes', help: 'Stored bytes of pending delayed messages.' },
    () => engine().delayedBytes,
  );
  metrics.counter(
    { name: 'mqtt_delayed_fired_total', help: 'Delayed messages that came due and were published.' },
    () => engine().delayedFired,
  );
  metrics.counter(
    { name: 'mqtt_messages_received_total', help: 'Messages accepted from clients and this process.' },
    () => engine().messagesReceived,
  );
  metrics.counter(
    { name: 'mqtt_messages_delivered_total', help: 'Messages sent to clients.' },
    () => engine().messagesDelivered,
  );
  metrics.counter(
    { name: 'mqtt_messages_stored_total', help: 'Messages appended to storage.' },
    () => engine().messagesStored,
  );
  metrics.counter(
    { name: 'mqtt_messages_discarded_total', help: 'QoS 1 and 2 messages that left a queue undelivered, by cause.' },
    () => Object.entries(engine().messagesDiscarded).map(([cause, value]) => ({ labels: { cause }, value })),
  );
  metrics.counter(
    {
      name: 'mqtt_messages_dropped_total',
      help: 'Messages that did not reach a matching session, by reason; revoked includes wills.',
    },
    () => Object.entries(engine().messagesDropped).map(([reason, value]) => ({ labels: { reason }, value })),
  );
}

function registerConnectionMetrics(metrics: MetricsRegistry, numbers: BrokerNumbers): void {
  const { counters, flushScheduler } = numbers;
  metrics.gauge({ name: 'mqtt_connections', help: 'Open connections.' }, numbers.connections);
  metrics.counter(
    {
      name: 'mqtt_connections_rejected_total',
      help: 'Clients refused because of the connection limit or the connection rate limit.',
    },
    numbers.connectionsRejected,
  );
  metrics.counter({ name: 'mqtt_limits_reached_total', help: 'How often a limit was reached, by limit.' }, () =>
    LIMIT_NAMES.map((limit) => ({ labels: { limit }, value: numbers.limitReporter.countOf(limit) })),
  );
  metrics.counter(
    { name: 'mqtt_protocol_faults_total', help: 'Protocol violations by clients, by check and outcome.' },
    () =>
      PROTOCOL_CHECKS.flatMap((check) =>
        (['served', 'refused'] as const).map((outcome) => ({
          labels: { check, outcome },
          value: numbers.checks.countOf(check, outcome),
        })),
      ),
  );
  metrics.counter(
    { name: 'mqtt_connect_accepted_total', help: 'CONNECT packets accepted.' },
    () => counters.connectAccepted,
  );
  metrics.counter({ name: 'mqtt_connect_refused_total', help: 'CONNECT packets refused, by MQTT 5 reason code.' }, () =>
    labelled(counters.connectRefused, (code) => ({ reason_code: `0x${code.toString(16).padStart(2, '0')}` })),
  );
  metrics.counter({ name: 'mqtt_enhanced_logins_total', help: 'Enhanced authentication exchanges, by outcome.' }, () =>
    labelled(counters.enhancedLogins, (outcome) => ({ outcome })),
  );
  metrics.counter(
    {
      name: 'mqtt_publish_dropped_total',
      help: 'Unacknowledged PUBLISH packets dropped at the end of a connection, by QoS.',
    },
    () => labelled(counters.publishDropped, (qos) => ({ qos })),
  );
  metrics.counter({ name: 'mqtt_redirects_total', help: 'Clients redirected to another server, by kind.' }, () =>
    labelled(counters.redirected, (kind) => ({ kind })),
  );
  metrics.counter({ name: 'mqtt_disconnects_total', help: 'Closed connections, by cause.' }, () =>
    labelled(counters.disconnected, (kind) => ({ kind })),
  );
  metrics.counter({ name: 'mqtt_bytes_received_total', help: 'Bytes from clients.' }, () => counters.bytesReceived);
  metrics.counter(
    { name: 'mqtt_bytes_sent_total', help: 'Bytes written to sockets.' },
    () => flushScheduler.bytesWritten,
  );
  metrics.counter(
    { name: 'mqtt_packets_received_total', help: 'Packets from clients.' },
    () => counters.packetsReceived,
  );
  metrics.counter(
    { name: 'mqtt_publish_received_total', help: 'PUBLISH packets from clients.' },
    () => counters.publishReceived,
  );
  metrics.counter(
    { name: 'mqtt_publish_refused_total', help: 'PUBLISH packets the authorizer refused.' },
    () => counters.publishRefused,
  );
  metrics.counter(
    { name: 'mqtt_subscribe_refused_total', help: 'Topic filters the authorizer refused.' },
    () => counters.subscribeRefused,
  );
  metrics.counter(
    { name: 'mqtt_slow_consumers_closed_total', help: 'Connections closed because the client did not read.' },
    () => counters.slowConsumersClosed,
  );
}

function labelled<Key>(
  counts: ReadonlyMap<Key, number>,
  labels: (key: Key) => Readonly<Record<string, string>>,
): readonly MetricSample[] {
  return [...counts].map(([key, value]) => ({ labels: labels(key), value }));
}
