// Registers the metrics of share groups. Clients choose the group names, so their number as labels is bounded.

import { type MetricSample, type MetricsRegistry, nullMetrics } from '@robustmq/stdx/metrics';
import type { ShareGroupManager, ShareGroupStatus } from '../../operations/admin/share-group-admin.js';

/** Configured groups always have their own label, and so do this many others, until they end. */
const LABELS_MAX = 100;
const LABEL_CHARACTERS_MAX = 256;
/** No group name contains a plus sign. */
const OTHER = '+other';

const sum = (one: number, other: number): number => one + other;

export function registerShareGroupMetrics(metrics: MetricsRegistry, groupAdmin: ShareGroupManager): void {
  if (metrics === nullMetrics) return;
  void groupAdmin.measurePeriodically();
  const labelled = new Set<string>();
  // An autoscaler must not mistake an unknown backlog for an empty one, so only a queue's coordinator reports it.
  const ifKnown = (status: ShareGroupStatus, figure: number) =>
    !status.isQueue || groupAdmin.hasBacklog(status) ? figure : undefined;
  const byGroup = (figureOf: (status: ShareGroupStatus) => number | undefined, combine: typeof sum) => () => {
    const values = new Map(Array.from(groupAdmin.deadLetterCounts().keys(), (group) => [group, 0]));
    const statuses = [...groupAdmin.current()];
    const existing = new Set(statuses.map(({ group }) => group));
    for (const group of labelled) if (!existing.has(group)) labelled.delete(group);
    for (const status of statuses) {
      const { group } = status;
      if (!values.has(group) && labelled.size < LABELS_MAX && group.length <= LABEL_CHARACTERS_MAX) labelled.add(group);
      const isBesideQueue = (status.filter ?? status.topicFilter) !== status.topicFilter;
      const label = (values.has(group) || labelled.has(group)) && !isBesideQueue ? group : OTHER;
      const figure = figureOf(status);
      if (figure === undefined) values.delete(label);
      else values.set(label, combine(values.get(label) ?? 0, figure));
    }
    return toSamples(values);
  };
  metrics.gauge(
    { name: 'mqtt_share_group_connected_members', help: 'Members of the group that are connected to this node.' },
    byGroup(({ members }) => members.filter(({ isConnected }) => isConnected).length, sum),
  );
  metrics.gauge(
    { name: 'mqtt_share_group_backlog_messages', help: 'Messages that no member has acknowledged (estimate).' },
    byGroup((status) => ifKnown(status, status.backlog), sum),
  );
  metrics.gauge(
    { name: 'mqtt_share_group_oldest_message_age_seconds', help: 'Age of the oldest unacknowledged message.' },
    byGroup((status) => ifKnown(status, status.oldestAgeMs / 1000), Math.max),
  );
  metrics.counter(
    { name: 'mqtt_share_group_dead_letters_total', help: 'Messages that were stored as dead letters.' },
    () => toSamples(groupAdmin.deadLetterCounts()),
  );
}

const toSamples = (values: ReadonlyMap<string, number>): MetricSample[] =>
  Array.from(values, ([group, value]) => ({ labels: { group }, value }));
