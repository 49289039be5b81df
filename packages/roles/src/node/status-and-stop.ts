// Finds and queries a server from another process. The server is located by its data directory, or by its HTTP address
// if only the address is given.

import { get, type RequestOptions } from 'node:http';
import { text } from 'node:stream/consumers';
import {
  type Address,
  type Config,
  EXIT_CODES,
  type ExitCode,
  formatAddress,
  type LoadedConfig,
  limitedSignal,
  parseAddress,
  RuntimeError,
} from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { isHeldElsewhere } from '@robustmq/wal';
import { readAdminToken } from '../data-directory/admin-token.js';
import {
  isNamedByDirectory,
  isOnlyFromDirectory,
  type RunningServer,
  readRunningServer,
} from '../data-directory/server-address-file.js';
import { reachable } from '../rpc-clients/bind-to-connect-address.js';
import { formatStatus, type ServerStatus } from './status-output.js';

export interface StatusOptions {
  readonly print: (text: string) => unknown;
  /** `words` is human-readable; `json` is machine-readable. */
  readonly format: 'words' | 'json';
}

/** The request timeout. A slower response means that the server's event loop is stalled. */
const RESPONSE_MS_MAX = 3000;

/** The timeout for requests that cover all nodes. The server waits for the metadata and for unreachable nodes. */
export const CLUSTER_RESPONSE_MS_MAX = 15_000;

/** Prints the server's status. The exit code is 0 if the server is ready or on standby. */
export async function showStatus(loaded: LoadedConfig, { print, format }: StatusOptions): Promise<ExitCode> {
  const status = await fetchStatus(await httpAddress(loaded));
  print(
    format === 'json'
      ? JSON.stringify(status, null, 2)
      : formatStatus(status, systemClock.wallTime(), process.stdout.columns).join('\n'),
  );
  return status.health.status === 'not ready' ? EXIT_CODES.unavailable : EXIT_CODES.ok;
}

/** The HTTP address of a node, with the admin token from its data directory. */
export interface ServerAddress extends Address {
  readonly token: string | undefined;
}

export async function httpAddress(loaded: LoadedConfig): Promise<ServerAddress> {
  const { data_path: dataPath, http } = loaded.config;
  const token = await readAdminToken(dataPath);
  const server = isNamedByDirectory(loaded, 'http.bind') ? await readRunningServer(dataPath) : undefined;
  const noted = parseAddress(server?.addresses['http'] ?? '');
  if (noted) return { ...reachable(noted), token };
  if (http.bind === 'off')
    throw new RuntimeError('USAGE', 'http.bind is "off": the status is available only over HTTP');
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
  if (server)
    return `the address of process ${server.pid} on ${dataPath} is unknown: it is still starting, or this user cannot read that directory`;
  try {
    if (await isHeldElsewhere(dataPath)) return `the server on ${dataPath} runs in a container: run this command there`;
  } catch (error) {
    return `${dataPath} cannot be read (${errorMessage(error)}): run this command as the user that runs the server`;
  }
  return `no server is running on ${dataPath}: start it, or specify another data directory (--data-path)`;
}

/**
 * Returns the configuration with the gRPC address of the running server. Errors: NO_ANSWER if the server is identified
 * by its directory and is not running.
 */
export async function withRunningAddresses(loaded: LoadedConfig): Promise<Config> {
  const { config } = loaded;
  const { data_path: dataPath, http, meta } = config;
  const server = isNamedByDirectory(loaded, 'grpc.bind') ? await readRunningServer(dataPath) : undefined;
  const noted = parseAddress(server?.addresses['grpc'] ?? '');
  if (noted) return { ...config, grpc: { ...config.grpc, bind: noted } };
  const isNamedElsewhere = meta.backend === 'etcd' || meta.peers.size > 0;
  if (isNamedElsewhere || !isOnlyFromDirectory(loaded, 'grpc.bind')) return config;
  if (http.bind === 'off') throw await noResponse(dataPath, server);
  const { addresses } = await fetchStatus(await httpAddress(loaded));
  const bind = parseAddress(addresses['grpc'] ?? '');
  if (!bind) throw await noResponse(dataPath, server);
  return { ...config, grpc: { ...config.grpc, bind } };
}

export async function fetchStatus(address: ServerAddress): Promise<ServerStatus> {
  const at = `http://${formatAddress(address)}`;
  // In this order, because /status updates the unreachable nodes that the health report names.
  const fetchBoth = async () => [
    await fetchJson(`${at}/status`, address),
    await fetchJson(`${at}/health/ready`, address),
  ];
  const [status, health] = await fetchBoth().catch((error: unknown) => {
    throw new RuntimeError('NO_ANSWER', `no response from ${at}: ${errorMessage(error)}. ${ADVICE}`, {
      cause: error,
    });
  });
  if (status && 'code' in status && status.code === 'LOGIN_NEEDED')
    throw new RuntimeError(
      'NO_ANSWER',
      `the server at ${at} requires a login for its status (http.open): run this command as the user that runs the server, with its data directory (--data-path)`,
    );
  // the same in every version
  if (status && 'dataPath' in status && health && 'status' in health) return { ...status, health } as ServerStatus;
  throw new RuntimeError('NO_ANSWER', `another application is listening at ${at}. ${ADVICE}`);
}

const ADVICE = 'Is the server running? Specify its data directory (--data-path), or the settings it was started with';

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
