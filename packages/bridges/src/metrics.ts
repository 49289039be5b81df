import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import type { Bridge } from './bridge-connection-loop.js';

/** Registers the bridge metrics, labeled by bridge name. */
export function registerBridgeMetrics(
  metrics: MetricsRegistry,
  bridges: () => readonly Bridge[],
  behindSecondsOf: (bridge: Bridge) => number,
): void {
  /** A bridge is reported only by the node that owns it. */
  const each = (read: (bridge: Bridge) => number) => () =>
    bridges()
      .filter(({ state }) => state.kind !== 'elsewhere')
      .map((bridge) => ({ labels: { bridge: bridge.name }, value: read(bridge) }));
  const counter = (name: string, help: string, read: (bridge: Bridge) => number) =>
    metrics.counter({ name, help }, each(read));
  const gauge = (name: string, help: string, read: (bridge: Bridge) => number) =>
    metrics.gauge({ name, help }, each(read));
  gauge(
    'bridge_connected',
    '1 if the bridge is connected to its target, and 0 if it is disconnected, retrying or held.',
    ({ state }) => (state.kind === 'connected' ? 1 : 0),
  );
  gauge(
    'bridge_behind_seconds',
    'The lag of the bridge: the age of its oldest unacknowledged message.',
    behindSecondsOf,
  );
  counter('bridge_sent_total', 'Messages that the target has acknowledged.', ({ stats }) => stats.sent);
  counter(
    'bridge_skipped_total',
    'Messages that were not sent because of when, changed or decode. They are no loss.',
    ({ stats }) => stats.skipped,
  );
  counter(
    'bridge_changed_resets_total',
    'How often changed has forgotten all values because it had too many. Each time, unchanged values are sent again.',
    ({ stats }) => stats.changeResets,
  );
  counter(
    'bridge_repeated_total',
    'Messages that were resent after a reconnect or a temporary failure.',
    ({ stats }) => stats.repeated,
  );
  counter(
    'bridge_duplicates_total',
    'Rows that PostgreSQL already had under their id, and that were not inserted again.',
    ({ stats }) => stats.duplicates,
  );
  counter(
    'bridge_received_total',
    'Messages received from the remote broker and accepted locally.',
    ({ stats }) => stats.received,
  );
  counter(
    'bridge_refused_total',
    'Messages that were rejected by either side, or for their payload, and stored as dead letters under $refused/.',
    ({ stats }) => stats.refused,
  );
  metrics.counter(
    {
      name: 'bridge_dropped_total',
      help: 'Messages that were dropped, by reason: age (older than max_age), expired (while waiting in the bridge), path (loop detected) or congested (QoS 0 for a slow target).',
    },
    () =>
      bridges().flatMap(({ name: bridge, stats: { tooOld, expired, looped }, shortfall }) => [
        { labels: { bridge, reason: 'age' }, value: tooOld },
        { labels: { bridge, reason: 'expired' }, value: expired },
        { labels: { bridge, reason: 'path' }, value: looped },
        { labels: { bridge, reason: 'congested' }, value: shortfall?.droppedQos0Messages ?? 0 },
      ]),
  );
}
