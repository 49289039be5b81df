// The secret of a node whose settings have no credential. Only the server's user can read these files:
//
//   grpc-secret.json   in the data directory: `secret`, and the `address` of the gRPC port that accepts it. One file has
//                      both, so that no link or race can pair the secret of one server with the address of another.
//   local.secret       beside the data directories of `--local`: the secret of those nodes, as one line.
//
// A single server has a new secret at each start, so that the file of a stopped server is of no use to anyone.

import { randomBytes } from 'node:crypto';
import { link, lstat, mkdir, readFile, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { type Config, type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';
import { secretSource, withDefaultTls } from '@robustmq/node-runtime/internal';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { writePrivateFileDurably } from '@robustmq/wal';

const FILE = 'grpc-secret.json';
const SHARED_FILE = 'local.secret';

export interface GeneratedSecret {
  readonly secret: string;
  readonly address: string;
}

const newSecret = (): string => randomBytes(32).toString('hex');

/**
 * Generates a secret if the node needs one, and returns a function that adds it to the node's settings. Errors:
 * CONFIG_INVALID, DATA_PATH_UNUSABLE.
 */
export async function generateSecret(first: LoadedConfig): Promise<(loaded: LoadedConfig) => LoadedConfig> {
  const source = secretSource(first);
  if (source === 'settings') return (loaded) => loaded;
  const secret = source === 'own' ? newSecret() : await sharedSecret(dirname(first.config.data_path));
  return (loaded) => {
    const { config, origins } = loaded;
    if (config.grpc.secret !== undefined) return loaded; // it was set after the start
    const generated = { ...config, grpc: { ...config.grpc, secret }, hasGeneratedSecret: true };
    return {
      ...loaded,
      config: source === 'own' ? generated : withDefaultTls(generated),
      origins: new Map(origins).set('grpc.secret', 'generated'),
    };
  };
}

/** Of the nodes that start at once, only one can create the link, and its file is complete by then. */
async function sharedSecret(directory: string): Promise<string> {
  const file = join(directory, SHARED_FILE);
  const draft = `${file}.${randomBytes(4).toString('hex')}`;
  try {
    if (!(await lstat(file).catch(() => undefined))) {
      await mkdir(directory, { recursive: true });
      await writePrivateFileDurably(draft, (handle) => handle.writeFile(`${newSecret()}\n`));
      await link(draft, file)
        .catch((error: unknown) => (Object(error).code === 'EEXIST' ? undefined : Promise.reject(error)))
        .finally(() => rm(draft));
    }
    // In a directory such as /tmp, another account could have chosen the secret.
    const { uid } = await lstat(file);
    if (![process.getuid?.() ?? uid, (await lstat(directory)).uid].includes(uid))
      throw new RuntimeError('DATA_PATH_UNUSABLE', 'it belongs to another user');
    const secret = (await readFile(file, 'utf8')).trim();
    if (!/^[0-9a-f]{64}$/.test(secret)) throw new RuntimeError('DATA_PATH_UNUSABLE', 'it is damaged');
    return secret;
  } catch (error) {
    throw new RuntimeError(
      'DATA_PATH_UNUSABLE',
      `cannot use ${file} for the secret of the --local nodes: ${errorMessage(error)}. Start them in another directory, or set ROBUSTMQ_GRPC__SECRET to the same value for all of them`,
      { cause: error },
    );
  }
}

/** Call it under the lock of the directory, once the gRPC port is open. On a full disk, the server runs without it. */
export async function publishSecret(config: Config, address: string, log: Logger): Promise<void> {
  const file = join(config.data_path, FILE);
  try {
    // Removing the previous file first frees the space for this one.
    for (const stale of [file, `${file}.tmp`]) await rm(stale, { force: true });
    if (!config.hasGeneratedSecret) return;
    const text = `${JSON.stringify({ secret: config.grpc.secret, address })}\n`;
    await writePrivateFileDurably(file, (draft) => draft.writeFile(text), `${file}.tmp`);
  } catch (error) {
    log.warn(`commands cannot reach this server, because ${file} was not written: ${errorMessage(error)}`);
  }
}

/** Returns undefined if the file is missing, unreadable or damaged. */
export async function readGeneratedSecret(dataPath: string): Promise<GeneratedSecret | undefined> {
  try {
    const { secret, address } = JSON.parse(await readFile(join(dataPath, FILE), 'utf8'));
    return typeof secret === 'string' && typeof address === 'string' ? { secret, address } : undefined;
  } catch {
    return undefined;
  }
}
