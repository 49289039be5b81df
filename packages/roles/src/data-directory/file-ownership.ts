// When root runs a command for a service account, the files that it writes must belong to that account.

import { existsSync, lchownSync, lstatSync, readdirSync, realpathSync, type Stats, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { type Config, RuntimeError } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';

export type Account = Pick<Stats, 'uid' | 'gid'>;

const LOST_AND_FOUND = 'lost+found';
/** A data or journal directory has at least one of these, even if it is damaged. */
const NODE_FILES = ['identity.json', 'meta', 'journal', 'journal.json', 'segments'];

/** Returns the owner of a directory if this process is root and the owner is not. */
export function serviceAccountOf(directory: string): Account | undefined {
  if (process.getuid?.() !== 0 || !existsSync(directory)) return undefined;
  const { uid, gid } = statSync(directory);
  return uid === 0 ? undefined : { uid, gid };
}

interface Ownership extends Disposable {
  /** Gives root's files to the owners of their directories now. */
  transfer(): void;
  /**
   * Rethrows the error. If it says that another process has locked the directory, no files are transferred any more.
   */
  cancelIfRefused(error: unknown): never;
}

/**
 * Call this before writing into the directories of a node. On disposal or exit, and on each `transfer()`, root's files
 * under each such directory are transferred to that directory's owner. A new or empty journal directory goes to the
 * owner of the data directory.
 */
export function preserveOwnership({ data_path: path, journal }: Config): Ownership {
  const dataPathOwner = serviceAccountOf(path);
  let targets = [path, ...journal.data_dirs].flatMap((directory) => {
    const owner = serviceAccountOf(directory);
    const account = owner ?? dataPathOwner;
    // Only a missing or empty directory qualifies, or a node's directory that a service account owns.
    if (account === undefined || !(isUnused(directory) || (owner && isNodeDirectory(directory)))) return [];
    return [{ top: existsSync(directory) ? realpathSync(directory) : firstMissing(directory), account }];
  });
  const transfer = (): void => {
    for (const { top, account } of targets) chownTree(top, account);
  };
  process.once('exit', transfer); // a second signal or a missed deadline skips the disposal
  return {
    transfer,
    cancelIfRefused: (error) => {
      if (error instanceof RuntimeError && error.code === 'DATA_PATH_IN_USE') targets = [];
      throw error;
    },
    [Symbol.dispose]() {
      process.off('exit', transfer);
      transfer();
    },
  };
}

/** Returns the error with a remedy if permission was denied and the node's directories have another user's files. */
export function explainForeignFiles(error: unknown, { data_path: path, journal }: Config): RuntimeError | undefined {
  const uid = process.getuid?.() ?? 0;
  const denial = /(EACCES|EPERM|Permission denied)/.exec(errorMessage(error));
  if (uid === 0 || denial === null) return undefined;
  for (const directory of [path, ...journal.data_dirs]) {
    const file = findForeignFile(directory, uid);
    if (file === undefined) continue;
    return new RuntimeError(
      'DATA_PATH_UNUSABLE',
      `${file} belongs to another user (${denial[0]}), as after a run with sudo. Run this as root, and start again: chown -R ${uid}:${process.getgid?.()} '${directory}'`,
      { cause: error },
    );
  }
  return undefined;
}

function findForeignFile(directory: string, uid: number): string | undefined {
  try {
    for (const name of readdirSync(directory).filter((one) => one !== LOST_AND_FOUND)) {
      const path = join(directory, name);
      const status = lstatSync(path);
      const found = status.uid !== uid ? path : status.isDirectory() ? findForeignFile(path, uid) : undefined;
      if (found !== undefined) return found;
    }
  } catch {} // the original error names a directory that cannot be listed
  return undefined;
}

/** Root may lack the right to change owners, and a running node may delete a file at any time. */
export function ignoreChownError(error: unknown): void {
  if (!['ENOENT', 'EPERM', 'EACCES', 'ENOTSUP', 'EROFS', 'EINVAL'].includes(Object(error).code)) throw error;
}

/**
 * Whether the directory belongs to a node. A mistyped path must not give root's files to the owner of some other
 * directory.
 */
const isNodeDirectory = (directory: string): boolean => NODE_FILES.some((name) => existsSync(join(directory, name)));

function isUnused(directory: string): boolean {
  if (!existsSync(directory)) return true;
  return (
    statSync(directory).isDirectory() &&
    readdirSync(directory).every((name) => name === LOST_AND_FOUND || /^(\.|LOCK)/.test(name))
  );
}

/** Returns the outermost directory of the path that does not exist yet. */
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
