// `stop`: signals the server that holds a local data directory, and waits until it has exited.

import { existsSync } from 'node:fs';
import { EXIT_CODES, type ExitCode, formatAddress, type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';
import {
  fetchStatus,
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

/** The poll interval while waiting for the process to exit. */
const POLL_INTERVAL_MS = 50;

interface StopTerminal {
  readonly print: (line: string) => unknown;
  /** Aborts when the command is cancelled. */
  readonly stop: AbortSignal;
}

interface LocalServer {
  readonly pid: number;
  readonly dataPath: string;
}

/** Errors: USAGE if the server runs elsewhere; NO_ANSWER; NOT_SAFE; STOP_DEADLINE; INTERRUPTED. */
export async function stopCommand(
  loaded: LoadedConfig,
  flags: { readonly whenSafe?: boolean | undefined },
  { print, stop }: StopTerminal,
): Promise<ExitCode> {
  let outcome = 'the server was not stopped';
  const stopServer = async (server: LocalServer | undefined): Promise<void> => {
    if (server === undefined) return void print(`no server is running on ${loaded.config.data_path}`);
    const { pid, dataPath } = server;
    const { stopMsMax = loaded.config.shutdown.deadline_ms, isStopping } = (await readRunningServer(dataPath)) ?? {};
    if (stop.aborted) return;
    outcome = `process ${pid} was already asked to stop, and continues its shutdown`;
    print(isStopping ? `process ${pid} is already stopping …` : `stopping process ${pid} …`);
    if (!isStopping) process.kill(pid, 'SIGTERM');
    await awaitExit(server, stopMsMax);
    print('stopped');
  };
  const run = async (): Promise<void> => {
    const server = await findServer(loaded);
    if (server === undefined || !flags.whenSafe) return stopServer(server);
    const { whenSafe } = await import('./stop-when-replicated.js');
    await whenSafe(loaded, print, async () => stopServer(await findServer(loaded))); // it may have restarted since
  };
  await unlessInterrupted(stop, () => outcome, run);
  return EXIT_CODES.ok;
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
    throw new RuntimeError('USAGE', `the server on ${dataPath} runs in a container: stop it there`);
  if (http.bind === 'off' || isOnlyFromDirectory(loaded, 'http.bind')) return assertDataDirectory(dataPath);

  const address = formatAddress(http.bind);
  const local = await readRunningServer(dataPath);
  if (local?.addresses['http'] === address) return { pid: local.pid, dataPath };
  const token = await readAdminToken(dataPath);
  const found = await fetchStatus({ ...reachable(http.bind), token }).catch((error: unknown) => {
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
