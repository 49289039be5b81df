import { bindFlag, formatAddress, loadHttpTls, RuntimeError, startHttpServer } from '@robustmq/node-runtime';
import {
  addressesOf,
  ClusterNodes,
  clientCount,
  describeClients,
  describeStorage,
  hasDashboard,
  localAddress,
  localHandlers,
  type Node,
  summaryOf,
  watchHttpCertificate,
  withAllTakenPorts,
  writeAdminToken,
  writeServerFile,
} from '@robustmq/roles';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { History } from '../peer-queries/metrics-history.js';
import { ClusterQueries } from '../peer-queries/peer-query-fan-out.js';
import { createQueryHandler } from '../peer-queries/peer-query-handlers.js';
import { serveDashboard } from './dashboard.js';
import { loginUrl, newCode } from './login-sessions.js';
import { protectedRoutes } from './routes/protected-routes.js';

/** Returns the handler of the queries that the HTTP API of any node sends to this node. */
export function answerQueries(node: Node): NonNullable<Node['facts']['ask']> {
  const { app, clock, config, facts, health } = node;
  const history = new History(node);
  return createQueryHandler({ app, clock, config, facts, health, history, summary: () => summaryOf(node) });
}

/**
 * Serves health, status and metrics for the whole lifetime of the node. If the default port is in use, falls back to a
 * free port instead of failing startup.
 */
export async function startHttp(node: Node): Promise<AsyncDisposable | undefined> {
  const { config, loaded, log, clock, health, metrics } = node;
  const { bind } = config.http;
  if (bind === 'off') {
    await writeServerFile(node, addressesOf(node));
    return undefined;
  }
  const nodes = () => node.facts.nodes ?? new ClusterNodes(node, localHandlers(node)); // until the metadata is available
  const cluster = new ClusterQueries(clock, nodes, async () => (await node.facts.silentNodes?.list()) ?? []);
  const dashboard = serveDashboard(node, cluster);
  const token = await writeAdminToken(config.data_path).catch((error: unknown) => {
    log.debug(`admin.token was not written: ${errorMessage(error)}`);
    return undefined;
  });
  const deps = {
    log: log.child({ part: 'http' }),
    clock,
    health,
    metrics,
    status: () => statusOf(node),
    clients: (matching: string) => connectedClients(cluster, matching),
    brokers: async () => {
      const isBridging = node.facts.brokerInstance?.bridges !== undefined;
      const [all, silent, asked] = await Promise.all([
        cluster.query('broker', {}),
        node.facts.silentNodes?.list() ?? [],
        isBridging && cluster.query('bridges', {}),
      ]);
      const hasResponded = new Set(all.answers.map((response) => response.node)); // such a node has only lost the metadata
      const silentNodes = silent.filter((one) => !hasResponded.has(one.node));
      return { ...all, silentNodes, ...(asked ? { bridges: asked.answers } : {}) };
    },
    others: dashboard.handler,
    refuses: protectedRoutes({ config, token, identify: dashboard.identify }),
  };
  const tls = await loadHttpTls(config.http.tls);
  const http = await startHttpServer({ bind, tls }, deps).catch(async (error: unknown) => {
    const isTaken = error instanceof RuntimeError && error.code === 'PORT_IN_USE';
    if (!isTaken || loaded.given.has('http.bind'))
      throw await withAllTakenPorts(error, config, node.addresses.values());
    const elsewhere = await startHttpServer({ bind: { ...bind, port: 0 }, tls }, deps);
    log.warn(
      `${formatAddress(bind)} is in use by another process, so health, status and metrics are at http://${formatAddress(elsewhere.address)} until this server stops. For a fixed address: ${bindFlag('http.bind', { ...bind, port: bind.port + 1 })}`,
    );
    return elsewhere;
  });
  const certificate = await watchHttpCertificate(node, http.useCertificate).catch(async (error: unknown) => {
    await http.close();
    throw error;
  });
  node.addresses.set('http', formatAddress(http.address));
  await writeServerFile(node, addressesOf(node));
  return {
    [Symbol.asyncDispose]: () => {
      certificate?.[Symbol.dispose]();
      return http.close();
    },
  };
}

export type ClusterClients = Awaited<ReturnType<typeof connectedClients>>;

/** The body of /clients. It names the node of a client only if the cluster has several. */
async function connectedClients(cluster: ClusterQueries, matching: string) {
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

async function statusOf(node: Node): Promise<object> {
  const { app, config, roles, steps, directory, health, facts } = node;
  const [silentNodes, backup] = await Promise.all([facts.silentNodes?.refresh(), facts.backups?.report()]);
  const { activeBroker, serving } = facts.brokerInstance ?? {};
  const metadata = facts.clusterHealth?.metadata;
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
    waitingFor: health.standsBy === undefined ? steps.waitingFor : undefined,
    activeBroker,
    connections: serving && clientCount(node),
    brokers: serving?.broker.cluster,
    streams: serving?.broker.streams.status,
    processes: serving?.processes?.numbers,
    metadata: isSingleNode ? undefined : metadata,
    silentNodes,
    backup,
    dashboard: hasDashboard(node),
    ...(serving
      ? {
          messages: describeStorage({ ...config, roles: [...roles] }, await serving.replicas()),
          clients: describeClients(config),
        }
      : {}),
  };
}

/**
 * Returns a dashboard login URL. It is shown only on the terminal, because logs have more readers. Returns undefined if
 * there is no dashboard or the metadata is unavailable.
 */
export async function dashboardUrl(
  node: Pick<Node, 'app' | 'config' | 'addresses' | 'facts'>,
): Promise<string | undefined> {
  const http = node.addresses.get('http');
  const { meta } = node.facts;
  if (http === undefined || meta === undefined || !hasDashboard(node)) return undefined;
  return await newCode(meta).then(
    (code) => loginUrl(localAddress(http), code),
    () => undefined,
  );
}
