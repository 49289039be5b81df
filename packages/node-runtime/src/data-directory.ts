// Opens and locks the data directory of a node, and verifies that it belongs to this node.
//
// identity.json contains one JSON object in UTF-8, followed by a newline:
//   format        integer; the layout version of the whole directory
//   id            UUID generated at creation, used to recognize a copied or recreated directory
//   cluster_name, node_id   as configured at creation; immutable
//   metadata      "etcd" if the node's metadata is in etcd, absent for the embedded backend; immutable
//   inherits      true if a broker with no cluster settings of its own uses the cluster's; absent up to 0.7.0
//   created       ISO 8601, informational
// The file is written to identity.json.tmp, synced and renamed, and then the directory is synced. After a crash it is
// therefore either complete or absent. Only join.json precedes it, so if it is absent, nothing was acknowledged.
//
// Nothing is written to a directory that contains foreign files. The identity is read and written only under the lock.

import { randomUUID } from 'node:crypto';
import { access, constants } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { confirmLock } from '@robustmq/meta-raft/internal';
import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import type { Disk, DiskLock } from '@robustmq/wal';
import { writeFileDurably } from '@robustmq/wal';
import * as z from 'zod';
import { RuntimeError } from './errors.js';

/** The layout version that this release reads and writes. */
export const DATA_FORMAT = 1;
/**
 * The layout version of a directory with imported sessions. Earlier releases refuse to open this version. That is
 * intended, because they would misread the queues of those sessions.
 */
const IMPORTED_FORMAT = 2;

const IDENTITY_FILE = 'identity.json';
/** A longer wait for the lock is logged. */
const LOCK_NOTICE_MS = 3_000;
const IDENTITY_BYTES_MAX = 64 * 1024;

/**
 * Files allowed in an uninitialized directory: the lock, an incomplete identity file, join.json, and files created by
 * file systems.
 */
const IGNORED_FILES = /^(LOCK(-.*)?|identity\.json\.tmp|join\.json(\.tmp)?|lost\+found|\..*)$/;

const identitySchema = z.object({
  format: z.int().min(1),
  id: z.uuid(),
  cluster_name: z.string(),
  node_id: z.int().min(1),
  metadata: z.enum(['embedded', 'etcd']).optional(),
  inherits: z.boolean().optional(),
  created: z.string(),
});

type Identity = z.output<typeof identitySchema>;

export interface DataDirectoryOptions {
  /** An absolute path. The directory is created if it is missing. */
  readonly path: string;
  readonly clusterName: string;
  readonly nodeId: number;
  /** The backend that stores the metadata for this directory. Default: `embedded`. */
  readonly metadata?: 'embedded' | 'etcd';
  /** The UUID of a new directory. Default: random. */
  readonly id?: string | undefined;
  /** Whether the directory holds imported sessions. Applies when the identity is written. */
  readonly isImported?: boolean;
}

export interface DataDirectoryDeps {
  readonly disk: Disk;
  readonly clock?: Clock;
  readonly log?: Logger;
}

export interface DataDirectory extends AsyncDisposable {
  readonly path: string;
  /** The UUID of this directory. The lock guarantees that only one process uses it. */
  readonly id: string;
  readonly state: 'new' | 'existing';
  /**
   * @internal Whether a broker with no cluster settings of its own uses the cluster's. False if 0.7.0 or an earlier
   * release created the directory, because its broker may have served without a configuration file.
   */
  readonly inheritsSettings?: boolean;
  /** @internal Aborts if another machine has taken the directory over. */
  readonly lost?: AbortSignal | undefined;
  /** Returns a path inside the directory. */
  within(...names: string[]): string;
  /** Releases the lock. */
  close(): Promise<void>;
}

/** Throws DATA_PATH_UNUSABLE, DATA_PATH_IN_USE, DATA_PATH_MISMATCH or DATA_PATH_CORRUPT. */
export async function openDataDirectory(
  options: DataDirectoryOptions,
  deps: DataDirectoryDeps,
): Promise<DataDirectory> {
  const { disk, log = nullLogger } = deps;
  const { path } = options;
  const lock = await lockDataDirectory(path, disk, deps);
  try {
    const { identity, state } = await withPathErrors(path, () => loadOrCreate(options, deps)); // under the lock
    log.debug({ path, id: identity.id }, `data directory opened (${state})`);
    const close = () => lock.release();
    return {
      path,
      id: identity.id,
      state,
      inheritsSettings: identity.inherits === true,
      lost: lock.lost,
      within: (...names) => join(path, ...names),
      close,
      [Symbol.asyncDispose]: close,
    };
  } catch (error) {
    await lock.release();
    throw error;
  }
}

/** Locks the directory, but gives it no identity. Throws DATA_PATH_UNUSABLE or DATA_PATH_IN_USE. @internal */
export function lockDataDirectory(
  path: string,
  disk: Disk,
  deps: Omit<DataDirectoryDeps, 'disk'> = {},
): Promise<DiskLock> {
  return withPathErrors(path, async () => {
    await disk.makeDirectory(path);
    await rejectForeignFiles(disk, path); // before anything is written there
    return takeLock(path, { ...deps, disk });
  });
}

/** Returns undefined for a new directory. Throws DATA_PATH_MISMATCH or DATA_PATH_CORRUPT. @internal */
export async function readDirectoryIdentity(
  path: string,
  disk: Disk,
): Promise<{ readonly id: string; readonly node_id: number } | undefined> {
  const text = await readText(disk, join(path, IDENTITY_FILE));
  return text === undefined ? undefined : parseIdentity(text, path);
}

/**
 * Runs the checks of openDataDirectory() without locking or writing. A missing directory passes if it can be created.
 */
export async function checkDataDirectory(options: DataDirectoryOptions, disk: Disk): Promise<void> {
  const { path } = options;
  await withPathErrors(path, async () => {
    await rejectForeignFiles(disk, path);
    const text = await readText(disk, join(path, IDENTITY_FILE));
    if (text !== undefined) rejectMismatch(parseIdentity(text, path), options);
    let nearest = path;
    while (!(await disk.exists(nearest)) && dirname(nearest) !== nearest) nearest = dirname(nearest);
    await disk.list(nearest); // fails for a regular file
    await access(nearest, constants.W_OK);
  });
}

/** Converts file system errors to DATA_PATH_UNUSABLE. */
async function withPathErrors<Result>(path: string, work: () => Promise<Result>): Promise<Result> {
  try {
    return await work();
  } catch (error) {
    if (error instanceof RuntimeError) throw error;
    const why = errorMessage(error).replace(/, \w+ '.*$/, ''); // strip ", open '/x'": the message has the path
    throw new RuntimeError(
      'DATA_PATH_UNUSABLE',
      `cannot use the data directory ${path}: ${why}. ${adviceFor(why)} data_path (--data-path) to another directory`,
      { cause: error },
    );
  }
}

/** Returns the beginning of a sentence that continues with "data_path … to another directory". */
function adviceFor(why: string): string {
  if (/^(ENOSPC|EDQUOT)/.test(why)) return 'Free some disk space, or set';
  if (/^(EACCES|EPERM)/.test(why)) return 'Give this user write permission, or set';
  return 'Set';
}

async function rejectForeignFiles(disk: Disk, path: string): Promise<void> {
  const names = await disk.list(path);
  // A node that is waiting to join writes server.json before it has an identity file.
  const isFromJoiningNode = (name: string) => names.includes('join.json') && name.startsWith('server.json');
  const foreign = names.filter((name) => !IGNORED_FILES.test(name) && !isFromJoiningNode(name));
  if (foreign.length === 0 || names.includes(IDENTITY_FILE)) return;
  throw new RuntimeError(
    'DATA_PATH_UNUSABLE',
    `${path} is not a RobustMQ data directory and is not empty (it contains ${foreign.slice(0, 3).join(', ')}). Set data_path (--data-path) to an empty or a new directory`,
  );
}

async function takeLock(path: string, { disk, clock = systemClock, log }: DataDirectoryDeps): Promise<DiskLock> {
  const notice = clock.setTimer(LOCK_NOTICE_MS, () =>
    log?.warn(`waiting for the lock of ${path}. On a network file system, that of a crashed server expires after 20 s`),
  );
  try {
    return await confirmLock(await disk.lock(path), join(path, 'meta'));
  } catch (error) {
    if (!(error instanceof CodedError) || error.code !== 'DIRECTORY_IN_USE') throw error;
    throw new RuntimeError('DATA_PATH_IN_USE', `the data directory is locked: ${error.message}`, { cause: error });
  } finally {
    notice.cancel();
  }
}

interface LoadedIdentity {
  readonly identity: Identity;
  readonly state: DataDirectory['state'];
}

async function loadOrCreate(options: DataDirectoryOptions, deps: DataDirectoryDeps): Promise<LoadedIdentity> {
  const text = await readText(deps.disk, join(options.path, IDENTITY_FILE));
  if (text === undefined) return { identity: await createIdentity(options, deps), state: 'new' };
  const identity = parseIdentity(text, options.path);
  rejectMismatch(identity, options);
  return { identity, state: 'existing' };
}

function parseIdentity(text: string, path: string): Identity {
  const file = join(path, IDENTITY_FILE);
  const advice = 'Repair the directory, or move it aside and start with an empty one';
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw new RuntimeError('DATA_PATH_CORRUPT', `${file} is damaged: not JSON. ${advice}`, { cause: error });
  }
  // Check the format first, because another version may have different fields.
  const format = (value as { format?: unknown } | null)?.format; // may be any JSON value
  if (typeof format === 'number' && format !== DATA_FORMAT && format !== IMPORTED_FORMAT)
    throw formatMismatch(path, format);
  const parsed = identitySchema.safeParse(value);
  if (parsed.success) return parsed.data;
  const where = parsed.error.issues.map((issue) => issue.path.join('.') || 'the object').join(', ');
  throw new RuntimeError('DATA_PATH_CORRUPT', `${file} is damaged (${where}). ${advice}`);
}

/** The directory is intact but does not match the settings or the software version. It must not be repaired. */
export class NotDamaged extends RuntimeError {}

function formatMismatch(path: string, format: number): NotDamaged {
  const advice =
    format > DATA_FORMAT
      ? 'Run the newer version that wrote it'
      : 'Run the version that wrote it, or start with an empty directory';
  return new NotDamaged(
    'DATA_PATH_MISMATCH',
    `${path} has format version ${format}, and this program reads ${DATA_FORMAT} and ${IMPORTED_FORMAT}. ${advice}`,
  );
}

function rejectMismatch(identity: Identity, options: DataDirectoryOptions): void {
  const { path, clusterName, nodeId, metadata = 'embedded' } = options;
  const differences: string[] = [];
  if (identity.cluster_name !== clusterName) {
    differences.push(`cluster_name "${identity.cluster_name}", not "${clusterName}"`);
  }
  if (identity.node_id !== nodeId) differences.push(`node_id ${identity.node_id}, not ${nodeId}`);
  if (differences.length === 0) {
    const { metadata: known = 'embedded' } = identity;
    if (known === metadata) return;
    throw new NotDamaged(
      'DATA_PATH_MISMATCH',
      `${path} was created with meta.backend ${known}, not ${metadata}, and its metadata is stored there. Set meta.backend back to ${known}, or data_path (--data-path) to an empty directory`,
    );
  }
  throw new RuntimeError(
    'DATA_PATH_MISMATCH',
    `${path} belongs to ${differences.join(' and ')}. Set data_path (--data-path) to the directory of this node, or correct the setting`,
  );
}

/**
 * Rewrites identity.json. The caller must hold the lock and know which node owns the directory. `id` is the
 * directory id that the cluster has on record.
 */
export async function renewIdentity(
  options: DataDirectoryOptions,
  deps: DataDirectoryDeps,
  id: string | undefined,
): Promise<void> {
  await createIdentity(options, deps, id);
}

async function createIdentity(
  options: DataDirectoryOptions,
  deps: DataDirectoryDeps,
  id: string = options.id ?? randomUUID(),
): Promise<Identity> {
  const { disk, clock = systemClock } = deps;
  const identity: Identity = {
    format: options.isImported ? IMPORTED_FORMAT : DATA_FORMAT,
    id,
    cluster_name: options.clusterName,
    node_id: options.nodeId,
    ...(options.metadata === 'etcd' ? { metadata: options.metadata } : {}),
    inherits: true,
    created: new Date(clock.wallTime()).toISOString(),
  };
  await writeFileDurably(disk, join(options.path, IDENTITY_FILE), `${JSON.stringify(identity, null, 2)}\n`);
  return identity;
}

async function readText(disk: Disk, path: string): Promise<string | undefined> {
  if (!(await disk.exists(path))) return undefined;
  const file = await disk.open(path, 'read');
  try {
    const bytes = Buffer.alloc(Math.min(await file.size(), IDENTITY_BYTES_MAX));
    return bytes.toString('utf8', 0, await file.read(bytes, 0));
  } finally {
    await file.close();
  }
}
