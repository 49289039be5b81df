// Opens a journal data directory: takes its lock and verifies its identity.
//
//   journal.json   {"format":1,"cluster":...,"node":...,"incarnation":...}, written once
//   wal/           the write-ahead log of all shards (@robustmq/wal)
//   segments/      segment files and their sidecars
//
// The incarnation identifies the disk, not the node. A wiped or restored directory gets a new incarnation. The cluster
// can then tell that the replicas recorded for the old incarnation are gone.

import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import type { Disk, DiskLock } from '@robustmq/wal';
import { writeFileDurably } from '@robustmq/wal';
import { JournalError } from '../model/errors.js';

const FORMAT = 1;
export const IDENTITY = 'journal.json';

export interface Identity {
  readonly clusterName: string;
  readonly nodeId: number;
}

export interface JournalDirectory {
  readonly directory: string;
  readonly walDirectory: string;
  readonly segmentsDirectory: string;
  readonly incarnation: string;
  readonly lock: DiskLock;
}

/** Locks the directory and creates missing files. Rejects a directory of another node or cluster. */
export async function openJournalDirectory(
  disk: Disk,
  directory: string,
  identity: Identity,
): Promise<JournalDirectory> {
  await disk.makeDirectory(directory);
  const lock = await disk.lock(directory);
  try {
    const segmentsDirectory = join(directory, 'segments');
    await disk.makeDirectory(segmentsDirectory);
    const incarnation =
      (await readIdentity(disk, directory, identity)) ?? (await writeIdentity(disk, directory, identity));
    return { directory, walDirectory: join(directory, 'wal'), segmentsDirectory, incarnation, lock };
  } catch (error) {
    await lock.release();
    throw error;
  }
}

/** Returns the incarnation, or undefined if the identity file does not exist. */
export async function readIdentity(disk: Disk, directory: string, identity: Identity): Promise<string | undefined> {
  const path = join(directory, IDENTITY);
  if (!(await disk.exists(path))) return undefined;
  const file = await disk.open(path, 'read');
  const bytes = Buffer.alloc(await file.size());
  try {
    await file.read(bytes, 0);
  } finally {
    await file.close();
  }
  const stored = parseIdentity(bytes, path);
  if (stored.format !== FORMAT)
    throw new JournalError(
      'FORMAT_UNSUPPORTED',
      `${path} has format ${stored.format}, but this version reads format ${FORMAT}; start the version that wrote it`,
    );
  if (stored.cluster !== identity.clusterName || stored.node !== identity.nodeId)
    throw new JournalError(
      'DIRECTORY_FOREIGN',
      `${directory} belongs to node ${stored.node} of cluster "${stored.cluster}", but this is node ${identity.nodeId} of "${identity.clusterName}"; use another directory or correct the name`,
    );
  return stored.incarnation;
}

interface StoredIdentity {
  readonly format: number;
  readonly cluster: string;
  readonly node: number;
  readonly incarnation: string;
}

function parseIdentity(bytes: Buffer, path: string): StoredIdentity {
  try {
    const stored = JSON.parse(bytes.toString()) as Partial<StoredIdentity>; // validated below
    // The caller checks the format.
    if (typeof stored.format === 'number' && typeof stored.incarnation === 'string') return stored as StoredIdentity;
  } catch (cause) {
    throw new JournalError('CORRUPT', `${path} cannot be read; restore it from a backup`, { cause });
  }
  throw new JournalError('CORRUPT', `${path} has unexpected content; restore it from a backup`);
}

/** Writes the identity file atomically: write a temporary file, sync it, rename it. */
export async function writeIdentity(
  disk: Disk,
  directory: string,
  identity: Identity,
  incarnation: string = randomUUID(),
): Promise<string> {
  const stored = { format: FORMAT, cluster: identity.clusterName, node: identity.nodeId, incarnation };
  await writeFileDurably(disk, join(directory, IDENTITY), `${JSON.stringify(stored)}\n`);
  return incarnation;
}
