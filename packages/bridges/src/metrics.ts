import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import type { Bridge } from './bridge.js';

/** Registers the bridge metrics, labeled by bridge name. */
export function registerBridgeMetrics(
  metrics: MetricsRegistry,
  bridges: readonly Bridge[],
  behindSecondsOf: (bridge: Bridge) => number,
): void {
  /** A bridge is reported only by the node that owns it. */
  const each = (read: (bridge: Bridge) => number) => () =>
    bridges
      .filter(({ state }) => state.kind !== 'elsewhere')
      .map((bridge) => ({ labels: { bridge: bridge.name }, value: read(bridge) }));
  const counter = (name: string, help: string, read: (bridge: Bridge) => number) =>
    metrics.counter({ name, help }, each(read));
  const gauge = (name: string, help: string, read: (bridge: Bridge) => number) =>
    metrics.gauge({ name, help }, each(read));
  gauge('bridge_connected', '1 while the other side has let the bridge in, otherwise 0.', ({ state }) =>
    state.kind === 'connected' ? 1 : 0,
  );
  gauge('bridge_behind_seconds', 'The age of the oldest message that waits for the other side.', behindSecondsOf);
  counter('bridge_sent_total', 'Messages that the other side has acknowledged.', ({ stats }) => stats.sent);
  counter('bridge_repeated_total', 'Messages that were sent once more after a break.', ({ stats }) => stats.repeated);
  counter('bridge_received_total', 'Messages of the other side that are kept here.', ({ stats }) => stats.received);
  counter(
    'bridge_refused_total',
    'Messages that one side refused: they are below $refused/.',
    ({ stats }) => stats.refused,
  );
  metrics.counter({ name: 'bridge_dropped_total', help: 'Messages that were not passed on, by reason.' }, () =>
    bridges.flatMap(({ name: bridge, stats: { tooOld, looped } }) => [
      { labels: { bridge, reason: 'age' }, value: tooOld },
      { labels: { bridge, reason: 'path' }, value: looped },
    ]),
  );
}
