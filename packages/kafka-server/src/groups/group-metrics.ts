// The metrics of consumer groups. Each group is reported by its coordinator only.

import type { MetricSample, MetricsRegistry } from '@robustmq/stdx/metrics';
import type { GroupReport } from './group-admin.js';

export interface GroupNumbers {
  readonly rebalances: () => number;
  readonly reports: () => readonly GroupReport[];
}

export function registerGroupMetrics(metrics: MetricsRegistry, { rebalances, reports }: GroupNumbers): void {
  metrics.counter(
    { name: 'kafka_rebalances_total', help: 'Completed rebalances of Kafka consumer groups.' },
    rebalances,
  );
  metrics.gauge({ name: 'kafka_group_members', help: 'Members of a Kafka consumer group, by group.' }, () =>
    reports().map(({ id, members }) => ({ labels: { group: id }, value: members.length })),
  );
  metrics.gauge(
    {
      name: 'kafka_group_lag_seconds',
      help: 'Age of the oldest uncommitted message, by group and stream; 0 if there is none.',
    },
    () => reports().flatMap(lagSamples),
  );
}

function lagSamples({ id, partitions }: GroupReport): MetricSample[] {
  const longest = new Map<string, number>();
  for (const { stream, lagSeconds } of partitions)
    if (lagSeconds !== undefined) longest.set(stream, Math.max(lagSeconds, longest.get(stream) ?? 0));
  return Array.from(longest, ([stream, value]) => ({ labels: { group: id, stream }, value }));
}
