// Resolves the arguments of `--to` and `--from`.

import { closeSync, existsSync, openSync, readSync, realpathSync, statfsSync, statSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, relative, resolve, sep } from 'node:path';
import { type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import type { BackupStore } from './backup-store.js';
import { DirectoryStore } from './directory-store.js';
import { MANIFEST_NAME, renamedManifestAdvice, snapshotWriterIn } from './manifest.js';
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
  if (FILE_EXTENSION.test(to) && !isDirectory(to))
    throw new RuntimeError(
      'USAGE',
      `${to} looks like a file, but a backup is a directory. Back up to a directory, and then archive it`,
    );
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
  assertNotArchive(from);
  const name = namedBackup(from);
  if (name === undefined && isUrl(from) && from.endsWith('.json'))
    throw new RuntimeError(
      'USAGE',
      'a manifest must have its original name, which is its `name` field followed by .json. Copy it to that name',
    );
  return { store: openStore(name === undefined ? from : dirname(from), loaded, stop), name };
}

/**
 * Distinguishes a backup from a metadata snapshot file, which `restore --from` also accepts. A path that does not exist
 * counts as a backup, so that the restore reports it as missing before touching the data directory.
 */
export function isBackupSource(from: string): boolean {
  assertNotArchive(from);
  return !existsSync(from) || namedBackup(from) !== undefined || isDirectory(from);
}

/** Explains a file that may hold an intact backup, but cannot be read in this form. Errors: BACKUP_REFUSED. */
export function assertNotArchive(from: string): void {
  const head = namedBackup(from) === undefined ? headOf(from) : '';
  const backup = snapshotWriterIn(head);
  if (backup !== undefined) throw new RuntimeError('BACKUP_REFUSED', renamedManifestAdvice(from, backup));
  if (ARCHIVE_MAGIC.some((magic) => head.startsWith(magic)) || head.startsWith('ustar', TAR_MAGIC_AT))
    throw new RuntimeError('BACKUP_REFUSED', `${from} is an archive. Unpack it, and pass the result to --from`);
}

/** gzip, zip, zstd, xz and bzip2. */
const ARCHIVE_MAGIC = ['\x1f\x8b', 'PK\x03\x04', '\x28\xb5\x2f\xfd', '\xfd7zXZ', 'BZh'];
const TAR_MAGIC_AT = 257;
const HEAD_BYTES = 4096;
const FILE_EXTENSION = /\.(tar|tgz|gz|zip|zst|xz|bz2|json)$/i;

/** Returns the first bytes of a regular file. The caller's later read reports any error. */
function headOf(path: string): string {
  try {
    if (!statSync(path).isFile()) return '';
    const file = openSync(path, 'r');
    const head = Buffer.alloc(HEAD_BYTES);
    try {
      return head.toString('latin1', 0, readSync(file, head));
    } finally {
      closeSync(file);
    }
  } catch {
    return '';
  }
}

function openStore(location: string, { config, given }: LoadedConfig, stop: AbortSignal): BackupStore {
  if (location !== '' && !isUrl(location)) {
    assertLocal(location);
    return new DirectoryStore(location);
  }
  const [, bucket, path = ''] = S3_URL.exec(location) ?? [];
  // The message omits the location, which may contain a password.
  if (bucket === undefined || path.split('/').some((segment) => segment === '.' || segment === '..'))
    throw new RuntimeError(
      'USAGE',
      'a backup location is a directory, such as /backup, or s3://BUCKET/PREFIX. The endpoint, region and keys belong in [backup.s3]',
    );
  const { endpoint, region, access_key_id: accessKeyId, secret_access_key: secretAccessKey } = config.backup.s3;
  const options = {
    bucket,
    prefix: `${path}/`.slice(1),
    ...(endpoint !== undefined && { endpoint }),
    ...(given.has('backup.s3.region') && { region }), // otherwise the SDK resolves it
    ...(accessKeyId && secretAccessKey && { credentials: { accessKeyId, secretAccessKey } }),
  };
  return new S3Store(options, { clock: systemClock, stop });
}

/** What other tools read as something other than a local directory. A colon before a digit is a time of day. */
const NOT_DIRECTORIES: readonly (readonly [RegExp, string])[] = [
  [/^-$/, 'a backup is a directory, and cannot go through a pipe. Use a directory, and archive or unpack it with tar'],
  [
    /^([^/\\]{2,}:(?!\d)|[^/]*@[^/]*:)/,
    'a backup location cannot be on another host. Mount it, or use s3://BUCKET/PREFIX',
  ],
  [/^~/, 'the shell has not expanded the ~ in the backup location. Write the full path'],
];

/** The message omits the location, which may contain a password. */
function assertLocal(location: string): void {
  const [, why] = NOT_DIRECTORIES.find(([pattern]) => pattern.test(location)) ?? [];
  if (why !== undefined)
    throw new RuntimeError('USAGE', `${why}. For a local directory with this name, prefix it with ./`);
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
  const first = statfsSync(one);
  const second = statfsSync(other);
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
