// `stop`: asks a server to shut down, and waits until it has exited.

import { existsSync } from 'node:fs';
import { formatAddress, type LoadedConfig, RuntimeError, requestStop } from '@robustmq/node-runtime';
import {
  isNamedByDirectory,
  isOnlyFromDirectory,
  reachable,
  readAdminToken,
  readRunningServer,
  unlessInterrupted,
} from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { directoryHolder, isHeldElsewhere } from '@robustmq/wal';
import { statusOf } from '../client/local-transport.js';
import type { CommandContext } from './command-context.js';
import { identityOf } from './node-id-from-directory.js';

/** The poll interval while waiting for the process to exit. */
const POLL_INTERVAL_MS = 50;

interface LocalServer {
  readonly pid: number;
  readonly dataPath: string;
}

type StopContext = Pick<CommandContext, 'client' | 'load' | 'print' | 'warn' | 'result' | 'stop' | 'auditOffline'>;

/** Errors: USAGE if the server runs elsewhere; NO_ANSWER; NOT_SAFE; STOP_DEADLINE; INTERRUPTED. */
export async function stopCommand(
  {
    url,
    whenSafe = false,
    force = false,
  }: {
    readonly url?: string | undefined;
    readonly force?: boolean | undefined;
    readonly whenSafe?: boolean | undefined;
  },
  context: StopContext,
): Promise<undefined> {
  let outcome = 'the server was not stopped';
  const onAsked = (server: string) => {
    outcome = `${server} was already asked to stop, and continues its shutdown`;
  };
  const stopServer = url === undefined ? stopLocal : stopRemote;
  return unlessInterrupted(
    context.stop,
    () => outcome,
    () => stopServer({ whenSafe: whenSafe && !force, onAsked }, context),
  );
}

interface StopOptions {
  readonly whenSafe: boolean;
  readonly onAsked: (server: string) => void;
}

/** A signal also stops a server that is stalled or has no quorum. */
async function stopLocal({ whenSafe, onAsked }: StopOptions, context: StopContext): Promise<undefined> {
  const { print, warn, result, stop, auditOffline } = context;
  const loaded = context.load();
  const { config } = loaded;
  const signal = async (server: LocalServer | undefined): Promise<undefined> => {
    const none = `no server is running on ${config.data_path}`;
    if (server === undefined) return result({ message: none, stopped: false }, none);
    const { pid, dataPath } = server;
    const { stopMsMax = config.shutdown.deadline_ms, isStopping } = (await readRunningServer(dataPath)) ?? {};
    const nodeId = identityOf(dataPath)?.node_id ?? config.node_id;
    if (!isStopping && !stop.aborted) {
      process.kill(pid, 0); // throws without the permission
      await auditOffline({ ...config, data_path: dataPath }, `stopped node ${nodeId}`);
    }
    // A second signal would end the graceful shutdown, so check again.
    const current = await readRunningServer(dataPath);
    if (stop.aborted) return;
    onAsked(`process ${pid}`);
    print(isStopping ? `process ${pid} is already stopping …` : `stopping process ${pid} …`);
    if (current?.pid === pid && !current.isStopping) await requestStop(pid);
    await awaitExit(server, stopMsMax);
    return result({ message: 'stopped', stopped: true, nodeId, deadlineSeconds: stopMsMax / 1000 }, 'stopped');
  };
  const server = await findServer(loaded);
  if (server === undefined || !whenSafe) return signal(server);
  const safely = (await import('./stop-when-replicated.js')).whenSafe;
  const signalCurrent = async (warnings: readonly string[]) => {
    warn({ warnings });
    return signal(await findServer(loaded)); // it may have restarted since
  };
  return safely(loaded, print, signalCurrent, identityOf(server.dataPath)?.node_id);
}

async function stopRemote(
  { whenSafe, onAsked }: StopOptions,
  { client, print, warn, result, stop }: StopContext,
): Promise<undefined> {
  const { stopNode } = await import('../operations/node-lifecycle.js');
  const { untilSafe } = await import('./stop-when-replicated.js');
  const { node: nodeId, pid } = await client.status();
  let deadlineSeconds = 0;
  await untilSafe(async () => {
    if (stop.aborted) return;
    const response = await client.call(stopNode, { nodeId, whenSafe });
    warn(response);
    deadlineSeconds = response.deadlineSeconds;
  }, print);
  onAsked(`node ${nodeId}`);
  print(`stopping node ${nodeId} …`);
  const { awaitRemoteExit } = await import('./await-remote-exit.js');
  await awaitRemoteExit({ nodeId, pid, deadlineSeconds }, client, systemClock);
  return result({ message: 'stopped', stopped: true, nodeId, deadlineSeconds }, 'stopped');
}

async function awaitExit({ pid, dataPath }: LocalServer, stopMsMax: number): Promise<void> {
  const deadlineMs = systemClock.now() + stopMsMax + 1000;
  while ((await directoryHolder(dataPath)) === pid) {
    if (systemClock.now() >= deadlineMs)
      throw new RuntimeError('STOP_DEADLINE', `process ${pid} is still running after ${stopMsMax} ms: see its log`);
    await pause(systemClock, POLL_INTERVAL_MS);
  }
}

/**
 * Returns undefined only if the server is known to be stopped. A process must have locked a local data directory; it is
 * not enough that it responds at the address.
 */
async function findServer(loaded: LoadedConfig): Promise<LocalServer | undefined> {
  const { data_path: dataPath, http } = loaded.config;
  const isNamed = http.bind === 'off' || isNamedByDirectory(loaded, 'http.bind');
  const pid = isNamed ? await directoryHolder(dataPath) : undefined;
  if (pid !== undefined) return { pid, dataPath };
  if (isNamed && (await isHeldElsewhere(dataPath)))
    throw new RuntimeError(
      'USAGE',
      `the server on ${dataPath} runs in a container or on another machine: stop it there`,
    );
  if (http.bind === 'off' || isOnlyFromDirectory(loaded, 'http.bind')) return assertDataDirectory(dataPath);

  const address = formatAddress(http.bind);
  const local = await readRunningServer(dataPath);
  if (local?.addresses['http'] === address) return { pid: local.pid, dataPath };
  const token = await readAdminToken(dataPath);
  const found = await statusOf(loaded, { ...reachable(http.bind), token }).catch((error: unknown) => {
    if (!isNamed) throw error;
  });
  if (found === undefined) return assertDataDirectory(dataPath);
  const isLocal = (await directoryHolder(found.dataPath)) === found.pid;
  if (isLocal && !isNamed) return { pid: found.pid, dataPath: found.dataPath };
  // Nodes that share a machine may take turns at one address.
  if (isNamed && found.node !== loaded.config.node_id && existsSync(dataPath)) return undefined;
  throw new RuntimeError(
    'USAGE',
    isLocal
      ? `the server at ${address} uses ${found.dataPath}, not ${dataPath}: to stop it, add --data-path ${found.dataPath}`
      : `the server at ${address} runs on another machine or in a container: stop it there`,
  );
}

/** A missing directory is a mistyped path or the wrong machine, so the server may well be running. */
function assertDataDirectory(dataPath: string): undefined {
  if (existsSync(dataPath)) return undefined;
  throw new RuntimeError(
    'NO_ANSWER',
    `no server was stopped, because ${dataPath} does not exist. Run this command on the server's machine, with its data directory (--data-path)`,
  );
}
