import * as v1 from '../../api-schemas/index.js';
import type * as v2 from '../../api-schemas/v2/index.js';
import { getMetricsHistory, getOverview } from '../../operations/overview.js';
import { toMissing, toMs, toV1ToDo, v1Route } from './adapter.js';
import { toV1Begins } from './events.js';

const toV1Figures = (metrics: v2.Metrics): v1.Figures => ({
  clients: metrics.connectedClients,
  in: metrics.publishedPerSecond,
  out: metrics.deliveredPerSecond,
  ackMs: metrics.slowestNodeMeanPubackLatencyMs,
});

const toV1Problem = (alarm: v2.Alarm): v1.Problem => ({
  id: alarm.id.replace(/^(nodes|node-\d+)-unreachable$/, '$1-silent').replace(/^(client-.*)-dropping$/s, '$1-loses'),
  grave: alarm.severity === 'critical',
  say: alarm.message,
  more: alarm.details,
  sinceMs: toMs(alarm.activeSince),
  atMs: toMs(alarm.oneTimeEventAt),
  todo: alarm.recommendations.map(toV1ToDo),
  client: alarm.clientId,
});

const toV1Node = (node: v2.NodeSummary): v1.NodeRow => ({
  node: node.nodeId,
  isReady: node.message === undefined,
  state: node.message?.replace(/^unreachable/, 'silent') ?? 'ready',
  sinceMs: toMs(node.unreachableSince),
  roles: node.roles,
  version: node.version,
  clients: node.connectedClients,
  diskUsed: node.fullestDiskUsageRatio,
  isDrained: node.status === 'drained' || undefined,
  metaRole: node.metadataRole,
});

const toV1Backup = ({ lastSuccess: last, lastFailure: failure, status }: v2.BackupStatus): v1.BackupReport => ({
  last: last && {
    name: last.name,
    location: last.location,
    createdMs: Date.parse(last.createdAt),
    bytes: last.sizeBytes,
    restoredMs: toMs(last.restoredAt),
  },
  failure: failure && { atMs: Date.parse(failure.failedAt), error: failure.error },
  problem: status === 'failed' || status === 'overdue' ? status : undefined,
});

export const toV1OverviewNow = (overview: v2.Overview): v1.OverviewNow => ({
  atMs: Date.parse(overview.measuredAt),
  problems: overview.alarms.map(toV1Problem),
  now: toV1Figures(overview.metrics),
  away: overview.offlineSessions,
  silentTopics: overview.silentWatchedTopicCount,
  nodes: overview.nodes.map(toV1Node),
  missing: toMissing(overview.unreachableNodes),
  backup: overview.backup && toV1Backup(overview.backup),
});

export const overviewRoute = v1Route('GET /overview', getOverview, {
  summary: 'Returns problems, metrics and nodes',
  input: v1.OverviewQuery,
  output: v1.Overview,
  handle: async (input, _, { run }) => {
    const range = input.history === 'day' ? '24h' : '15m';
    const [overview, history] = await Promise.all([run(getOverview, {}), run(getMetricsHistory, { range })]);
    return {
      ...toV1OverviewNow(overview),
      answeredBy: overview.respondingNodeId,
      cluster: overview.clusterName,
      mqtt: overview.respondingNodeListeners,
      anonymous: overview.clientAuthenticationSummary,
      history: {
        everyMs: history.intervalSeconds * 1000,
        endMs: Date.parse(history.points.at(-1)?.time ?? overview.measuredAt),
        points: history.points.map(toV1Figures),
        begins: toV1Begins(history.recentlyStartedNodes),
      },
    };
  },
});
