// server.json in the data directory records the addresses of the process that has locked the directory. Commands read
// it, so that the directory alone identifies a server, regardless of its ports.
//
// The file is one JSON object:
//   pid        the process id; the file is valid only while that process holds the lock
//   addresses  host:port or [host]:port by service: http, grpc, mqtt, tls, ws, wss, quic
//   access     the clusterName, and hasDerivedTls: whether gRPC uses grpc.tls.from_secret; absent up to 0.14.0
//   stopMsMax  the server's shutdown.deadline_ms; absent in earlier versions
//   isStopping true once shutdown was requested; absent in earlier versions
//   isEmbedded true for a node inside an application; otherwise absent
//   waitingFor why the node has not joined its cluster yet; otherwise absent

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Config, LoadedConfig } from '@robustmq/node-runtime';
import { originKind } from '@robustmq/node-runtime/internal';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { type Disk, directoryHolder } from '@robustmq/wal';
import { writeJsonFile } from './atomic-json-write.js';

const FILE = 'server.json';

export const EMBEDDED_ADVICE =
  'it is embedded in an application, and serves only commands for the metadata and the journal, such as `members list` and `backups add`. In the application, use broker.health() for the status, broker.admin.clients() for the clients, and broker.admin.shareGroups for the queues';

export interface RunningServer {
  readonly pid: number;
  readonly addresses: Readonly<Record<string, string>>;
  /** What a command must know, besides the secret, to call the gRPC port. */
  readonly access?: { readonly clusterName: string; readonly hasDerivedTls: boolean };
  /** The deadline of a graceful shutdown. */
  readonly stopMsMax?: number;
  /** True once shutdown was requested. A second signal would terminate the server immediately. */
  readonly isStopping?: boolean;
  readonly isEmbedded?: boolean;
  readonly waitingFor?: string;
}

interface ListeningNode {
  readonly waitingFor?: string;
  readonly isEmbedded?: boolean;
  readonly disk: Disk;
  readonly config: Config;
  readonly log: Logger;
  readonly context: { readonly stopSignal: AbortSignal };
}

/**
 * Removes the file of the previous process. Call it after locking the directory. The old file could otherwise look
 * valid, because in a container both processes may have the same pid.
 */
export async function removeStaleServerFile(disk: Disk, dataPath: string): Promise<void> {
  const file = join(dataPath, FILE);
  if (await disk.exists(file)) await disk.remove(file);
}

/** Writes server.json. If the disk is full, the server runs without the file, and commands need explicit addresses. */
export async function writeServerFile(
  { disk, config, log, context, isEmbedded, waitingFor }: ListeningNode,
  addresses: ReadonlyMap<string, string>,
): Promise<void> {
  const server: RunningServer = {
    pid: process.pid,
    addresses: Object.fromEntries(addresses),
    access: {
      clusterName: config.cluster_name,
      hasDerivedTls: config.grpc.tls.from_secret === true && config.grpc.tls.ca === undefined,
    },
    stopMsMax: config.shutdown.deadline_ms,
    isStopping: context.stopSignal.aborted,
    ...(isEmbedded && { isEmbedded }),
    ...(waitingFor && { waitingFor }),
  };
  await writeJsonFile(disk, config.data_path, FILE, server).catch((error: unknown) =>
    log.debug(`${FILE} was not written: ${errorMessage(error)}`),
  );
}

/** Returns the server that has locked the directory. A server that has only just started has no addresses yet. */
export async function readRunningServer(dataPath: string): Promise<RunningServer | undefined> {
  const pid = await directoryHolder(dataPath).catch(() => undefined); // the directory is unreadable
  if (pid === undefined) return undefined;
  const recorded = await readFile(join(dataPath, FILE), 'utf8')
    .then(JSON.parse)
    .catch(() => undefined); // not written yet
  const isWrittenByHolder =
    recorded?.pid === pid && typeof recorded.addresses === 'object' && recorded.addresses !== null;
  if (!isWrittenByHolder) return { pid, addresses: {} };
  const { addresses, access, stopMsMax, isStopping, isEmbedded, waitingFor } = recorded;
  return {
    pid,
    addresses,
    ...(typeof access?.clusterName === 'string' && {
      access: { clusterName: access.clusterName, hasDerivedTls: access.hasDerivedTls === true },
    }),
    isStopping: isStopping === true,
    ...(isEmbedded === true && { isEmbedded }),
    ...(typeof waitingFor === 'string' && { waitingFor }),
    ...(Number.isSafeInteger(stopMsMax) ? { stopMsMax } : {}),
  };
}

/** Whether the last server on the directory, running or not, was 0.14.0 or earlier. */
export const isOfEarlierRelease = (dataPath: string): Promise<boolean> =>
  readFile(join(dataPath, FILE), 'utf8')
    .then((text) => JSON.parse(text).access === undefined)
    .catch(() => false); // no server has run

type BindSetting = 'http.bind' | 'grpc.bind';

/**
 * Whether a command may look up the server's address in the data directory. This is false only if the user gave an
 * address and no directory.
 */
export function isNamedByDirectory({ given }: LoadedConfig, setting: BindSetting): boolean {
  return given.has('data_path') || !given.has(setting);
}

/**
 * Whether a command must use only the address in the data directory, and not fall back to the configured address, at
 * which another server may listen. This applies if a directory was given without an address. It also applies if the
 * directory was given as a flag and the address was given in another way.
 */
export function isOnlyFromDirectory({ given, origins }: LoadedConfig, setting: BindSetting): boolean {
  const isFlag = (key: string) => originKind(origins.get(key) ?? '') === 'flag';
  return given.has('data_path') && (!given.has(setting) || (isFlag('data_path') && !isFlag(setting)));
}

/** Says why the server has not joined its cluster yet; undefined if it is not waiting for that. */
export const explainWaiting = (dataPath: string, server: RunningServer | undefined): string | undefined =>
  server?.waitingFor && `the node on ${dataPath} has not joined its cluster yet: ${server.waitingFor}`;
