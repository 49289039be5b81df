// The bodies of /status, /clients and /brokers. They work without the metadata.

import {
  addressesOf,
  clientCount,
  describeClients,
  describeStorage,
  hasDashboard,
  localState,
  mayNameClients,
  type Node,
  nodeHosts,
  reportBacklogs,
  runningIds,
} from '@robustmq/roles';
import { waitAtMost } from '@robustmq/stdx/pause';
import type { PeerQueryFanOut } from '../peer-queries/peer-query-fan-out.js';

/** The status must not wait long for a broker that hangs. */
const BACKLOGS_MS_MAX = 1_000;

export const nodeReports = (node: Node, cluster: () => Promise<PeerQueryFanOut>) => ({
  status: () => statusOf(node, cluster),
  clients: async (matching: string) => connectedClients(await cluster(), matching),
  brokers: async () => brokersOf(node, await cluster()),
});

export interface Reports {
  readonly clients: Awaited<ReturnType<typeof connectedClients>>;
  readonly brokers: Awaited<ReturnType<typeof brokersOf>>;
}

async function brokersOf(node: Node, cluster: PeerQueryFanOut) {
  const isBridging = node.facts.brokerInstance?.bridges !== undefined;
  const [all, table, asked] = await Promise.all([
    cluster.query('broker', {}),
    node.facts.cluster?.nodeTable.refresh(),
    isBridging && cluster.query('bridges', {}),
  ]);
  const hasResponded = new Set(all.answers.map((response) => response.node)); // such a node has only lost the metadata
  const silentNodes = (table?.unreachable ?? []).filter((one) => !hasResponded.has(one.node));
  return { ...all, silentNodes, ...(asked ? { bridges: asked.answers } : {}) };
}

/** The body of /clients. It names the node of a client only if the cluster has several. */
async function connectedClients(cluster: PeerQueryFanOut, matching: string) {
  const { answers, missing } = await cluster.query('connections', { matching });
  const isStandalone = answers.length + missing.length === 1;
  return {
    total: answers.reduce((sum, { total }) => sum + total, 0),
    clients: answers.flatMap(({ node, clients }) =>
      clients.map((client) => ({ ...client, ...(!isStandalone && { node }) })),
    ),
    missing,
  };
}

/** The status must not wait for a peer that is down. */
const DEAD_LETTERS_MS_MAX = 500;

/** Returns undefined if there are none, or if the group coordinator does not respond. */
async function deadLettersOf(node: Node, cluster: () => Promise<PeerQueryFanOut>) {
  const broker = node.facts.brokerInstance?.serving?.broker;
  let counts: Iterable<[string, number]> | undefined = broker?.queues.deadLetterCounts();
  const askPeers = async (): Promise<void> => {
    counts = (await (await cluster()).query('dead letter counts', {})).answers.flatMap((one) => one.counts ?? []);
  };
  const hasBrokers = broker !== undefined || runningIds(node.facts.cluster?.nodeTable.rows ?? [], 'broker').length > 0;
  if (counts === undefined && hasBrokers)
    await waitAtMost(node.clock, DEAD_LETTERS_MS_MAX, Promise.allSettled([askPeers()]));
  const queues = Array.from(counts ?? [], ([queue, count]) => ({ queue, count }));
  return queues.length === 0 ? undefined : queues.sort((one, other) => other.count - one.count);
}

/** A cause may name a topic. Returns undefined if no bridge fails, or the brokers do not respond in time. */
async function failingBridgesOf(node: Node, cluster: () => Promise<PeerQueryFanOut>) {
  if (node.facts.brokerInstance?.bridges === undefined || !mayNameClients(node.config, 'status')) return undefined;
  let failing: { name: string; why: string }[] = [];
  const ask = async (): Promise<void> => {
    const { answers } = await (await cluster()).query('bridges', {});
    failing = answers.flatMap(({ bridges }) => bridges.flatMap(({ name, why }) => (why ? { name, why } : [])));
  };
  await waitAtMost(node.clock, BACKLOGS_MS_MAX, Promise.allSettled([ask()]));
  return failing.length === 0 ? undefined : failing;
}

async function statusOf(node: Node, cluster: () => Promise<PeerQueryFanOut>): Promise<object> {
  const { app, config, roles, steps, directory, health, facts } = node;
  const [backup, faultTolerance, deadLetters, failingBridges, backlogs] = await Promise.all([
    facts.cluster?.backups.report(),
    facts.cluster?.faultTolerance.report(),
    deadLettersOf(node, cluster),
    failingBridgesOf(node, cluster),
    mayNameClients(config, 'status') ? reportBacklogs(node, BACKLOGS_MS_MAX) : undefined,
  ]);
  const { activeBroker, serving } = facts.brokerInstance ?? {};
  const metadata = facts.cluster?.clusterHealth.metadata;
  const isSingleNode =
    roles.has('meta') && roles.has('broker') && metadata?.voters.length === 1 && metadata.learners.length === 0;
  return {
    app: app.name,
    version: app.version,
    pid: process.pid,
    cluster: config.cluster_name,
    node: config.node_id,
    roles: [...roles],
    storage: config.storage.type,
    dataPath: directory.path,
    addresses: Object.fromEntries(addressesOf(node)),
    activity: health.standsBy === undefined ? (steps.activity ?? 'serving') : `standing by: ${health.standsBy}`,
    state: localState(node),
    brokenLinks: facts.cluster?.peers.lastingLinks,
    waitingFor: health.standsBy === undefined ? steps.waitingFor : undefined,
    activeBroker,
    connections: serving && clientCount(node),
    brokers: serving?.broker.cluster,
    streams: serving?.broker.streams.status,
    messageShards: serving?.broker.publisherShards.status(),
    lastCompactionMs: serving?.broker.stats.compaction?.lastRoundMs,
    retentionGrace: node.clock.steps?.grace,
    processes: serving?.processes?.stats,
    metadata: isSingleNode ? undefined : metadata,
    faultTolerance: facts.cluster?.faultTolerance.isSingleNode ? undefined : faultTolerance,
    silentNodes: facts.cluster?.nodeTable.unreachable,
    hosts: nodeHosts(node),
    backup,
    deadLetters,
    failingBridges,
    backlogs,
    dashboard: hasDashboard(node),
    ...(serving
      ? {
          messages: describeStorage({ ...config, roles: [...roles] }, await serving.replicas()),
          clients: describeClients(config, serving.broker),
        }
      : {}),
  };
}
