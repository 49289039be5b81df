// server.json in the data directory: where the process that holds the directory listens. Commands read it, so that the
// directory alone names a server, whatever ports it has.
//
// One JSON object:
//   pid        of the process. The file counts only while that process holds the directory
//   addresses  host:port, or [host]:port, by what listens there: http, grpc, mqtt, tls, ws, wss, quic
//   stopMsMax  its shutdown.deadline_ms; earlier versions do not write it
//   isStopping true once it was asked to stop; earlier versions do not write it

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Config, LoadedConfig } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { type Disk, directoryHolder } from '@robustmq/wal';
import { writeJsonFile } from './json-file.js';

const FILE = 'server.json';

export interface RunningServer {
  readonly pid: number;
  readonly addresses: Readonly<Record<string, string>>;
  /** An orderly stop may take so long. */
  readonly stopMsMax?: number;
  /** True after the server was asked to stop. Another signal would end it at once. */
  readonly isStopping?: boolean;
}

interface ListeningNode {
  readonly disk: Disk;
  readonly config: Config;
  readonly log: Logger;
  /** Addresses by service: `mqtt`, `ws`, `http`, `grpc`. */
  readonly addresses: ReadonlyMap<string, string>;
  readonly context: { readonly stopSignal: AbortSignal };
}

/**
 * Removes the note of the process before, for the process that has just taken the directory: in a container both may
 * have one pid.
 */
export async function forgetServerBefore(disk: Disk, dataPath: string): Promise<void> {
  const file = join(dataPath, FILE);
  if (await disk.exists(file)) await disk.remove(file);
}

/** A server whose disk is full runs without the file: its commands then need its addresses. */
export async function noteServer({ disk, config, log, addresses, context }: ListeningNode): Promise<void> {
  const server: RunningServer = {
    pid: process.pid,
    addresses: Object.fromEntries(addresses),
    stopMsMax: config.shutdown.deadline_ms,
    isStopping: context.stopSignal.aborted,
  };
  await writeJsonFile(disk, config.data_path, FILE, server).catch((error: unknown) =>
    log.debug(`${FILE} was not written: ${errorMessage(error)}`),
  );
}

/** The server that holds the directory; without addresses when it has just been started. */
export async function serverOn(dataPath: string): Promise<RunningServer | undefined> {
  const pid = await directoryHolder(dataPath).catch(() => undefined); // a directory that may not be read tells nothing
  if (pid === undefined) return undefined;
  const noted = await readFile(join(dataPath, FILE), 'utf8')
    .then(JSON.parse)
    .catch(() => undefined); // not written yet
  const isIts = noted?.pid === pid && typeof noted.addresses === 'object' && noted.addresses !== null;
  if (!isIts) return { pid, addresses: {} };
  const { addresses, stopMsMax, isStopping } = noted;
  return {
    ...{ pid, addresses, isStopping: isStopping === true },
    ...(Number.isSafeInteger(stopMsMax) ? { stopMsMax } : {}),
  };
}

type BindSetting = 'http.bind' | 'grpc.bind';

/** Whether the directory names the server. An address does where it was given and the directory was not. */
export function isNamedByDirectory({ given }: LoadedConfig, setting: BindSetting): boolean {
  return given.has('data_path') || !given.has(setting);
}

/**
 * Whether only the server of the directory is meant: at the configured address another server may listen. An address
 * that was given beside the directory counts, but not one in a file where the directory was typed.
 */
export function isOnlyThatOfDirectory({ given, origins }: LoadedConfig, setting: BindSetting): boolean {
  const isTyped = (key: string) => origins.get(key)?.startsWith('flag ') === true;
  return given.has('data_path') && (!given.has(setting) || (isTyped('data_path') && !isTyped(setting)));
}
