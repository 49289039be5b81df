// Finds and queries a server from another process. The server is located by its data directory, or by its HTTP address
// if only the address is given.

import { get, type RequestOptions } from 'node:http';
import { text } from 'node:stream/consumers';
import type { StreamsStatus } from '@robustmq/mqtt-broker';
import type { MessageShardsStatus } from '@robustmq/mqtt-broker/internal';
import type { ProcessStats } from '@robustmq/mqtt-broker/processes';
import {
  type Address,
  advertisedGrpcAddress,
  type Config,
  formatAddress,
  type HealthReport,
  isWildcard,
  type LoadedConfig,
  limitedSignal,
  parseAddress,
  RuntimeError,
} from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import type { RetentionGrace } from '@robustmq/stdx/clock-steps';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { isHeldElsewhere } from '@robustmq/wal';
import { readAdminToken } from '../data-directory/admin-token.js';
import {
  EMBEDDED_ADVICE,
  explainWaiting,
  isNamedByDirectory,
  isOnlyFromDirectory,
  type RunningServer,
  readRunningServer,
} from '../data-directory/server-address-file.js';
import type { FaultToleranceReport } from '../fault-tolerance/fault-tolerance-monitor.js';
import type { BrokenLink } from '../node-state/broken-links.js';
import type { NodeState } from '../node-state/node-state.js';
import type { NodeHosts } from '../node-table/node-hosts.js';
import type { UnreachableNode } from '../node-table/node-rows.js';
import { reachable } from '../rpc-clients/bind-to-connect-address.js';
import { withServerAccess } from '../rpc-clients/server-access.js';
import { withMetadata } from '../rpc-clients/with-metadata-client.js';
import type { BackupReport } from '../status/backup-monitor.js';
import type { MetadataStatus, ServingBrokers } from '../status/status-descriptions.js';
import type { BacklogReport } from './backlog-report.js';

/** The request timeout. A slower response means that the server's event loop is stalled. */
const RESPONSE_MS_MAX = 3000;

/** The timeout for requests that cover all nodes. The server waits for the metadata and for unreachable nodes. */
export const CLUSTER_RESPONSE_MS_MAX = 15_000;

/** The merged responses of /status and /health/ready. */
export interface ServerStatus {
  readonly app: string;
  readonly version: string;
  readonly pid: number;
  readonly cluster: string;
  readonly node: number;
  readonly dataPath: string;
  readonly addresses: Readonly<Record<string, string>>;
  /** `serving`, `starting journal`, `closing broker`, `standing by: …`. */
  readonly activity: string;
  readonly state?: NodeState;
  /** The links between running nodes that have been failing for some seconds. */
  readonly brokenLinks?: readonly BrokenLink[];
  /** What the step in progress waits for: `waiting for node 2 (…)`. */
  readonly waitingFor?: string;
  /** The active broker while this node is on standby, with its MQTT address. */
  readonly activeBroker?: { readonly node: number; readonly mqtt?: string };
  /** Clients connected to this node. */
  readonly connections?: number;
  /** The brokers of a multi-broker cluster, and those that this node cannot reach. */
  readonly brokers?: ServingBrokers;
  /** The listener processes, if the server has any. */
  readonly processes?: readonly ProcessStats[];
  /** The members of the metadata. Absent with etcd, and on a single node that also serves clients. */
  readonly metadata?: MetadataStatus;
  /** Absent on a single node. */
  readonly faultTolerance?: FaultToleranceReport;
  /** The bridges that do not deliver, with the cause. Absent in the same case as `backlogs`. */
  readonly failingBridges?: readonly { readonly name: string; readonly why: string }[];
  /** The queues that have dead letters, those with the most first. */
  readonly deadLetters?: readonly { readonly queue: string; readonly count: number }[];
  /** The unreachable nodes: those that are down without a graceful shutdown. */
  readonly silentNodes?: readonly Pick<UnreachableNode, 'node' | 'since'>[];
  /** The host of each node by its id, unless the nodes only have loopback addresses. */
  readonly hosts?: NodeHosts;
  /** A sentence that describes how messages are stored. */
  readonly messages?: string;
  /** A sentence that describes who may connect. */
  readonly clients?: string;
  /** Absent without a running broker. */
  readonly streams?: StreamsStatus;
  readonly messageShards?: MessageShardsStatus;
  /**
   * When this node last completed a compaction of the message shards. Only the broker that coordinates the share groups
   * compacts them.
   */
  readonly lastCompactionMs?: number;
  /** Absent unless retention disregards a gap between this node's runs. */
  readonly retentionGrace?: RetentionGrace;
  /** Absent until the node has read the metadata. */
  readonly backup?: BackupReport;
  /**
   * The largest and the oldest queues. They contain client ids, so this is absent if /status needs no login while
   * /clients does.
   */
  readonly backlogs?: BacklogReport;
  /** Whether the HTTP server has a dashboard. */
  readonly dashboard?: boolean;
  readonly health: HealthReport;
}

/** The HTTP address of a node, with the admin token from its data directory. */
export interface ServerAddress extends Address {
  readonly token: string | undefined;
}

/**
 * Returns the HTTP address that the running server has recorded in its data directory, or else the configured one. If
 * the user has named only the directory, the server at the configured address must be using that directory.
 */
export async function httpAddress(loaded: LoadedConfig): Promise<ServerAddress> {
  const { data_path: dataPath, http } = loaded.config;
  const token = await readAdminToken(dataPath);
  const server = isNamedByDirectory(loaded, 'http.bind') ? await readRunningServer(dataPath) : undefined;
  if (server?.waitingFor) throw await noResponse(dataPath, server);
  const recordedAddress = parseAddress(server?.addresses['http'] ?? '');
  if (recordedAddress) return { ...reachable(recordedAddress), token };
  if (http.bind === 'off') throw new RuntimeError('USAGE', 'http.bind is "off", so this server has no HTTP address');
  const address = { ...reachable(http.bind), token };
  if (isOnlyFromDirectory(loaded, 'http.bind') && !(await isServerOf(dataPath, address)))
    throw await noResponse(dataPath, server);
  return address;
}

/**
 * Whether the server at the address uses this data directory. The server is queried because the directory may be
 * readable only by the service user.
 */
async function isServerOf(dataPath: string, address: ServerAddress): Promise<boolean> {
  return await fetchStatus(address).then(
    (status) => status.dataPath === dataPath,
    () => false,
  );
}

async function noResponse(dataPath: string, server: RunningServer | undefined): Promise<RuntimeError> {
  return new RuntimeError('NO_ANSWER', await explainUnknownAddress(dataPath, server));
}

/** Explains why the server's address is unknown, and what to do. */
async function explainUnknownAddress(dataPath: string, server: RunningServer | undefined): Promise<string> {
  const waiting = explainWaiting(dataPath, server);
  if (waiting !== undefined) return waiting;
  if (server)
    return `the address of process ${server.pid} on ${dataPath} is unknown: it is still starting, or this user cannot read that directory`;
  try {
    if (await isHeldElsewhere(dataPath))
      return `the server on ${dataPath} runs in a container or on another machine: run this command there`;
  } catch (error) {
    return `${dataPath} cannot be read (${errorMessage(error)}): run this command as the user that runs the server`;
  }
  return `no server is running on ${dataPath}: start it, or specify another data directory (--data-path)`;
}

/**
 * Returns the configuration with the gRPC address and the credentials of the running server. Errors: NO_ANSWER if the
 * server is identified by its directory and is not running; ACCESS_DENIED.
 */
export async function withRunningAddresses(loaded: LoadedConfig): Promise<Config> {
  const config = await withRunningBind(loaded);
  return withAccessTo(reachable(config.grpc.bind), { ...loaded, config }, { callsMetadata: true });
}

/**
 * Like withRunningAddresses(), but gives a server that is starting as much time as any call to the metadata does. Its
 * generated secret exists only once its gRPC port is open.
 */
export async function withStartedServer(loaded: LoadedConfig): Promise<Config> {
  const { data_path: dataPath, grpc, meta } = loaded.config;
  const server = await readRunningServer(dataPath);
  const first = await withRunningAddresses(loaded);
  const isOpen = server ? server.addresses['grpc'] !== undefined : first.hasGeneratedSecret;
  if (isOpen || grpc.secret !== undefined || grpc.tls.ca !== undefined || meta.backend === 'etcd') return first;
  const failure = await withMetadata(first, (client) => client.get('nodes/')).then(
    () => undefined,
    (error: unknown) => error,
  );
  const config = await withRunningAddresses(loaded);
  const isAbsent = failure instanceof RuntimeError && failure.code === 'NO_ANSWER';
  if (isAbsent && config.grpc.secret === first.grpc.secret) throw failure; // the command would wait as long again
  return config;
}

/** Returns the configuration with the credentials of the server at a gRPC address. Errors: ACCESS_DENIED. */
export function withAccessTo(address: Address, loaded: LoadedConfig, { callsMetadata = false } = {}): Promise<Config> {
  return withServerAccess(loaded.config, {
    address,
    callsMetadata,
    isModeGiven: loaded.given.has('grpc.tls.from_secret'),
  });
}

async function withRunningBind(loaded: LoadedConfig): Promise<Config> {
  const { config } = loaded;
  const { data_path: dataPath, http, meta } = config;
  const server = isNamedByDirectory(loaded, 'grpc.bind') ? await readRunningServer(dataPath) : undefined;
  const recordedAddress = parseAddress(server?.addresses['grpc'] ?? '');
  if (recordedAddress) return { ...config, grpc: { ...config.grpc, bind: recordedAddress } };
  const hasClusterAddresses = meta.backend === 'etcd' || meta.peers.size > 0 || config.join !== undefined;
  if (hasClusterAddresses || !isOnlyFromDirectory(loaded, 'grpc.bind')) return config;
  if (http.bind === 'off') throw await noResponse(dataPath, server);
  const { addresses } = await fetchStatus(await httpAddress(loaded));
  const bind = parseAddress(addresses['grpc'] ?? '');
  if (!bind) throw await noResponse(dataPath, server);
  return { ...config, grpc: { ...config.grpc, bind } };
}

/** Whether the data directory belongs to a running server that has no HTTP port. */
export async function isRunningWithoutHttp(loaded: LoadedConfig): Promise<boolean> {
  const server = isNamedByDirectory(loaded, 'http.bind') ? await readRunningServer(loaded.config.data_path) : undefined;
  return server?.addresses['grpc'] !== undefined && server.addresses['http'] === undefined;
}

/** Returns the gRPC address of the node that httpAddress() finds, even if it has no HTTP port. Errors: NO_ANSWER. */
export async function grpcAddress(loaded: LoadedConfig): Promise<Address> {
  const { grpc, http, meta, node_id: node, advertise_host: advertised } = loaded.config;
  const bind = await grpcBind(loaded);
  // The certificate of a cluster's node has the name under which its peers reach it.
  if (grpc.tls.ca !== undefined && (meta.peers.size > 0 || meta.backend === 'etcd'))
    return advertisedGrpcAddress(
      { ...loaded.config, advertise_host: meta.peers.get(node)?.host ?? advertised },
      bind.port,
    );
  // A wildcard does not say which machine to call. The node may be on another one, which the HTTP host then names.
  return reachable(isWildcard(bind.host) && http.bind !== 'off' ? { host: http.bind.host, port: bind.port } : bind);
}

async function grpcBind(loaded: LoadedConfig): Promise<Address> {
  const { config, given } = loaded;
  const isLocatedByDirectory = isNamedByDirectory(loaded, 'grpc.bind') && isNamedByDirectory(loaded, 'http.bind');
  const server = isLocatedByDirectory ? await readRunningServer(config.data_path) : undefined;
  if (server?.isEmbedded)
    throw new RuntimeError('NO_ANSWER', `the node on ${config.data_path} is running, but ${EMBEDDED_ADVICE}`);
  const recordedAddress = parseAddress(server?.addresses['grpc'] ?? '');
  if (recordedAddress) return recordedAddress;
  const ignoresConfiguredAddress = isOnlyFromDirectory(loaded, 'grpc.bind');
  if (!ignoresConfiguredAddress && (given.has('grpc.bind') || config.http.bind === 'off')) return config.grpc.bind;
  if (config.http.bind === 'off') throw await noResponse(config.data_path, server);
  const address = await httpAddress(loaded);
  try {
    return parseAddress((await fetchStatus(address)).addresses['grpc'] ?? '') ?? config.grpc.bind;
  } catch (error) {
    if (!(error instanceof StatusNeedsLogin)) throw error;
    return error.grpcPort === undefined ? config.grpc.bind : { host: address.host, port: error.grpcPort };
  }
}

/** The server has refused /status, because `http.open` lacks it and the command lacks the admin token. */
export class StatusNeedsLogin extends RuntimeError {
  /** Undefined until the server has opened that port. */
  readonly grpcPort: number | undefined;

  constructor(url: string, grpcPort: unknown) {
    super(
      'NO_ANSWER',
      `the server at ${url} requires a login for its status (http.open): run this command as the user that runs the server, with its data directory (--data-path)`,
    );
    this.grpcPort = typeof grpcPort === 'number' ? grpcPort : undefined;
  }
}

export async function fetchStatus(address: ServerAddress): Promise<ServerStatus> {
  const at = `http://${formatAddress(address)}`;
  // In this order, because /status updates the unreachable nodes that the health report names.
  const fetchBoth = async () => [
    await fetchJson(`${at}/status`, address),
    await fetchJson(`${at}/health/ready`, address),
  ];
  const [status, health] = await fetchBoth().catch((error: unknown) => {
    throw new RuntimeError('NO_ANSWER', `no response from ${at}: ${errorMessage(error)}. ${NO_SERVER_ADVICE}`, {
      cause: error,
    });
  });
  if (status && 'status' in status && status.status === 401)
    throw new StatusNeedsLogin(at, Reflect.get(status, 'grpcPort'));
  // these fields identify a RobustMQ server of any version
  if (status && 'dataPath' in status && health && 'status' in health) return { ...status, health } as ServerStatus;
  throw new RuntimeError('NO_ANSWER', `another application is listening at ${at}. ${NO_SERVER_ADVICE}`);
}

export const NO_SERVER_ADVICE =
  'Is the server running? Specify its data directory (--data-path), or the settings it was started with';

/** Fetches JSON. Returns undefined if the response is not JSON. Throws if the response is incomplete at the timeout. */
export async function fetchJson(
  url: string,
  {
    atMostMs = RESPONSE_MS_MAX,
    token,
  }: { readonly atMostMs?: number | undefined; readonly token?: string | undefined } = {},
): Promise<object | undefined> {
  const limit = limitedSignal({ afterMs: atMostMs, clock: systemClock });
  try {
    const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
    return parsedJson(await fetchText(url, { headers, signal: limit.signal }));
  } catch (error) {
    throw limit.signal.aborted ? new RuntimeError('NO_ANSWER', `no response within ${atMostMs} ms`) : error;
  } finally {
    limit.end();
  }
}

function fetchText(url: string, options: RequestOptions): Promise<string> {
  return new Promise((resolve, reject) => {
    const request = get(url, options, (response) => text(response).then(resolve, reject));
    request.on('error', reject);
  });
}

function parsedJson(response: string): object | undefined {
  try {
    return JSON.parse(response);
  } catch {
    return undefined;
  }
}
