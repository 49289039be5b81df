// Resolves the arguments of `--to` and `--from`.

import { existsSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, relative, resolve, sep } from 'node:path';
import { type Config, RuntimeError } from '@robustmq/node-runtime';
import type { BackupStore } from './backup-store.js';
import { DirectoryStore } from './directory-store.js';
import { MANIFEST_NAME } from './manifest.js';

export interface BackupSource {
  readonly store: BackupStore;
  /** The name of one backup. Undefined for the newest. */
  readonly name: string | undefined;
}

/** Refuses a directory that would be lost together with the data that it backs up. */
export function openTarget(to: string, config: Config): BackupStore {
  const store = openStore(to);
  const target = realPath(to);
  const configured = [config.data_path, ...config.journal.data_dirs].find((path) => isInside(target, realPath(path)));
  const dataDirectory = configured ?? ancestorsOf(target).find(isDataDirectory);
  if (dataDirectory === undefined) return store;
  throw new RuntimeError(
    'BACKUP_REFUSED',
    `${store.location} is inside the data directory ${dataDirectory}, and would be lost with it. Use another directory, preferably on another disk`,
  );
}

/** `from` is a location, or the manifest of a backup in it, with or without `.json`. */
export function openSource(from: string): BackupSource {
  const name = namedBackup(from);
  return { store: openStore(name === undefined ? from : dirname(from)), name };
}

/**
 * Distinguishes a backup from a metadata snapshot file, which `restore --from` also accepts. A path that does
 * not exist is reported as a missing backup, before the data directory is touched.
 */
export function isBackupSource(from: string): boolean {
  return !existsSync(from) || namedBackup(from) !== undefined || isDirectory(from);
}

function openStore(location: string): BackupStore {
  if (location === '' || isUrl(location))
    throw new RuntimeError('USAGE', 'a backup location is a directory, such as /backup');
  return new DirectoryStore(location);
}

const isUrl = (location: string): boolean => /^[a-z][a-z0-9+.-]+:\/\//i.test(location);
const isDirectory = (path: string): boolean => existsSync(path) && statSync(path).isDirectory();

function namedBackup(from: string): string | undefined {
  return isDirectory(from) ? undefined : MANIFEST_NAME.exec(`${basename(from, '.json')}.json`)?.[1];
}

/** Recognizes a data directory even if the command was not given the settings of its node. */
function isDataDirectory(path: string): boolean {
  return existsSync(join(path, 'identity.json')) && ['meta', 'journal'].some((name) => isDirectory(join(path, name)));
}

/** Returns an absolute path followed by its parents. */
function ancestorsOf(path: string): string[] {
  return dirname(path) === path ? [path] : [path, ...ancestorsOf(dirname(path))];
}

/** Resolves the symbolic links in the part of the path that exists. */
function realPath(path: string): string {
  const absolute = resolve(path);
  const existing = ancestorsOf(absolute).find((one) => existsSync(one)) ?? absolute;
  return join(realpathSync(existing), relative(existing, absolute));
}

function isInside(path: string, directory: string): boolean {
  const way = relative(directory, path);
  return way.split(sep)[0] !== '..' && !isAbsolute(way);
}
