// When root runs a command for a service account, the files that it writes must belong to that account.

import { existsSync, lchownSync, lstatSync, readdirSync, realpathSync, type Stats, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import type { Config } from '@robustmq/node-runtime';

export type Account = Pick<Stats, 'uid' | 'gid'>;

const LOST_AND_FOUND = 'lost+found';

/** Returns the owner of a directory if this process is root and the owner is not. */
export function serviceAccountOf(directory: string): Account | undefined {
  if (process.getuid?.() !== 0 || !existsSync(directory)) return undefined;
  const { uid, gid } = statSync(directory);
  return uid === 0 ? undefined : { uid, gid };
}

/**
 * Call this before writing into the directories of a node. On disposal, root's files under each such directory are
 * transferred to that directory's owner. A new or empty journal directory goes to the owner of the data directory.
 */
export function preserveOwnership({ data_path: path, journal }: Config): Disposable {
  const service = serviceAccountOf(path);
  const targets = [path, ...journal.data_dirs].flatMap((directory) => {
    const account = serviceAccountOf(directory) ?? (service && isUnused(directory) ? service : undefined);
    return account ? [{ top: existsSync(directory) ? realpathSync(directory) : firstMissing(directory), account }] : [];
  });
  return {
    [Symbol.dispose]() {
      for (const { top, account } of targets) chownTree(top, account);
    },
  };
}

/** Root may lack the right to change owners, and a running node may delete a file at any time. */
export function ignoreChownError(error: unknown): void {
  if (!['ENOENT', 'EPERM', 'ENOTSUP'].includes(Object(error).code)) throw error;
}

function isUnused(directory: string): boolean {
  if (!existsSync(directory)) return true;
  return statSync(directory).isDirectory() && readdirSync(directory).every((name) => name === LOST_AND_FOUND);
}

function firstMissing(path: string): string {
  const parent = dirname(resolve(path));
  return existsSync(parent) ? resolve(path) : firstMissing(parent);
}

/** The service account could have planted links. So this neither follows symlinks nor changes hard-linked files. */
function chownTree(path: string, account: Account): void {
  try {
    const status = lstatSync(path);
    if (status.isDirectory())
      for (const name of readdirSync(path)) if (name !== LOST_AND_FOUND) chownTree(join(path, name), account);
    if (status.uid === 0 && (status.isDirectory() || status.nlink === 1)) lchownSync(path, account.uid, account.gid);
  } catch (error) {
    ignoreChownError(error);
  }
}
