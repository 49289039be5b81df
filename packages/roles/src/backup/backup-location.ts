// Resolves the arguments of `--to` and `--from`.

import { existsSync, realpathSync, statfsSync, statSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, relative, resolve, sep } from 'node:path';
import { type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import type { BackupStore } from './backup-store.js';
import { DirectoryStore } from './directory-store.js';
import { MANIFEST_NAME } from './manifest.js';
import { S3Store } from './s3-store.js';

export interface BackupSource {
  readonly store: BackupStore;
  /** The name of one backup. Undefined for the newest. */
  readonly name: string | undefined;
}

/**
 * If a backup shares a file system with the node's data, it leaves this multiple of the disk reserve free. The extra
 * space is for messages that arrive during and after the backup.
 */
const RESERVE_FACTOR = 2;

/**
 * Refuses a directory inside a data directory, because the backup would be lost together with the data. If the
 * directory only shares a file system with the data, the backup fails before it would make the node low on disk.
 */
export function openTarget(to: string, loaded: LoadedConfig, stop: AbortSignal): BackupStore {
  const store = openStore(to, loaded, stop);
  if (store.isRemote) return store;
  const { config } = loaded;
  const target = realPath(to);
  const dataPaths = [config.data_path, ...config.journal.data_dirs];
  const configured = dataPaths.find((path) => isInside(target, realPath(path)));
  const dataDirectory = configured ?? ancestorsOf(target).find(isDataDirectory);
  if (dataDirectory === undefined) {
    const isShared = dataPaths.some((path) => existsSync(path) && isSameFileSystem(path, existingPart(target)));
    const reserveBytes = Math.max(config.journal.disk_reserve_bytes, config.meta.disk_reserve_bytes);
    return isShared ? new DirectoryStore(to, RESERVE_FACTOR * reserveBytes) : store;
  }
  throw new RuntimeError(
    'BACKUP_REFUSED',
    `${store.location} is inside the data directory ${dataDirectory}, and would be lost with it. Use another directory, preferably on another disk`,
  );
}

/** `from` is a location, or the manifest of a backup in it, with or without `.json`. */
export function openSource(from: string, loaded: LoadedConfig, stop: AbortSignal): BackupSource {
  const name = namedBackup(from);
  return { store: openStore(name === undefined ? from : dirname(from), loaded, stop), name };
}

/**
 * Distinguishes a backup from a metadata snapshot file, which `restore --from` also accepts. A path that does not exist
 * counts as a backup, so that the restore reports it as missing before touching the data directory.
 */
export function isBackupSource(from: string): boolean {
  return !existsSync(from) || namedBackup(from) !== undefined || isDirectory(from);
}

function openStore(location: string, { config, given }: LoadedConfig, stop: AbortSignal): BackupStore {
  if (location !== '' && !isUrl(location)) return new DirectoryStore(location);
  const [, bucket, path = ''] = S3_URL.exec(location) ?? [];
  // The message omits the location, which may contain a password.
  if (bucket === undefined || path.split('/').some((segment) => segment === '.' || segment === '..'))
    throw new RuntimeError(
      'USAGE',
      'a backup location is a directory, such as /backup, or s3://BUCKET/PREFIX. The endpoint, region and keys belong in [backup.s3]',
    );
  const { endpoint, region, access_key_id: accessKeyId, secret_access_key: secretAccessKey } = config.backup.s3;
  const options = {
    ...{ bucket, prefix: `${path}/`.slice(1) },
    ...(endpoint !== undefined && { endpoint }),
    ...(given.has('backup.s3.region') && { region }), // otherwise the SDK resolves it
    ...(accessKeyId && secretAccessKey && { credentials: { accessKeyId, secretAccessKey } }),
  };
  return new S3Store(options, { clock: systemClock, stop });
}

const S3_URL = /^s3:\/\/([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])((?:\/[^/?#\p{Cc}]+)*)\/*$/u;

/** Includes `s3:/bucket`, which would otherwise create a directory named `s3:`. */
const isUrl = (location: string): boolean => /^(s3:|[a-z][a-z0-9+.-]+:\/\/)/i.test(location);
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

function existingPart(absolute: string): string {
  return ancestorsOf(absolute).find((one) => existsSync(one)) ?? absolute;
}

/** Btrfs subvolumes share their space but have different device numbers, so the sizes are compared too. */
function isSameFileSystem(one: string, other: string): boolean {
  const [first, second] = [statfsSync(one), statfsSync(other)];
  return statSync(one).dev === statSync(other).dev || (first.type === second.type && first.blocks === second.blocks);
}

/** Resolves the symbolic links in the part of the path that exists. */
function realPath(path: string): string {
  const absolute = resolve(path);
  const existing = existingPart(absolute);
  return join(realpathSync(existing), relative(existing, absolute));
}

function isInside(path: string, directory: string): boolean {
  const way = relative(directory, path);
  return way.split(sep)[0] !== '..' && !isAbsolute(way);
}
