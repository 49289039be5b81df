// The backup format, version 1. A backup location contains:
//
//   <name>.json                      the manifest. It is written last; without it there is no backup
//   <name>.json.tmp                  exists while the backup runs, and proves that its files are in no manifest
//   files/<name>-metadata.snapshot   the metadata (meta-raft/src/storage/snapshot-file.ts)
//   files/<name>-settings.toml       the settings of the command, as from `config print`; for reference only
//   files/<name>-<number>.records    an offset range of one shard (record-file.ts)
//
// <name> is the UTC start time and the cluster id (cluster-id.ts), such as 2026-12-23T03-00-00Z-5f3a9c1e, so the name
// of every file, even an unfinished one, shows its cluster. Files are immutable. A manifest may list record files of
// earlier backups of the same cluster.
//
// The manifest is one JSON object with the fields of `manifestSchema`, preceded by `type` ("robustmq-backup") and
// `format`, and followed by `sha256`: the SHA-256 of the object without that field, serialized without whitespace.
// Readers reject other formats and ignore unknown fields.

import { createHash } from 'node:crypto';
import { RuntimeError } from '@robustmq/node-runtime';
import type { BackupSuccess } from '@robustmq/roles';
import * as z from 'zod';
import { type BackupFile, type BackupStore, damaged } from './backup-store.js';

const TYPE = 'robustmq-backup';
const FORMAT = 1;
const NAME = String.raw`\d{4}-\d\d-\d\dT\d\d-\d\d-\d\dZ-[0-9a-f]{8}`;
const FILE = String.raw`files/(${NAME})-(?:metadata\.snapshot|settings\.toml|\d+\.records)`;

/** The first group of each pattern is the name of the backup that wrote the file. */
export const MANIFEST_NAME = new RegExp(`^(${NAME})\\.json$`);
const FILE_NAME = new RegExp(`^${FILE}$`);

const count = z.int().min(0);
const file = z.object({ name: z.string().regex(FILE_NAME), bytes: count, sha256: z.string() });

const recordFile = file.extend({
  /** The offset range; `to` is exclusive. Offsets may be missing after compaction or a restore. */
  from: count,
  to: count,
  records: count,
  /** Identifies the closed journal segment that ends at `to`, if any. Later backups then share this file. */
  segment: z.string().optional(),
});

/**
 * The files are contiguous up to `end`. The first file may start before `logStart`. Records before `logStart` are not
 * restored.
 */
const shard = z.object({
  name: z.string(),
  logStart: count,
  end: count,
  files: z.array(recordFile),
  /**
   * The range of offsets that existed when the log end was read, but were deleted before they could be copied. `to` is
   * exclusive.
   */
  trimmed: z.object({ from: count, to: count }).optional(),
  /** The range in which compaction deleted delivered messages during the backup, and the copy has gaps. */
  compacted: z.object({ from: count, to: count }).optional(),
});

const manifestSchema = z.object({
  name: z.string(),
  /** The version of the program that wrote the backup. */
  version: z.string(),
  cluster: z.string(),
  /** The backup contains everything that was acknowledged before this time. */
  createdMs: count,
  counts: z.object({ keys: count, sessions: count, users: count, rules: count, messages: count, retained: count }),
  metadata: file,
  settings: file,
  shards: z.array(shard),
});

export type Manifest = z.output<typeof manifestSchema>;
export type BackupShard = z.output<typeof shard>;
export type RecordFile = z.output<typeof recordFile>;

export function backupNameAt(timeMs: number, clusterId: string): string {
  return `${new Date(timeMs).toISOString().slice(0, 19).replaceAll(':', '-')}Z-${clusterId}`;
}

export function timeOfBackupName(name: string): number {
  return Date.parse(name.replace(/T(\d\d)-(\d\d)-(\d\dZ).*/, 'T$1:$2:$3'));
}

export function clusterIdOf(name: string): string {
  return name.slice(name.lastIndexOf('-') + 1);
}

/** Returns the name of the backup that wrote a complete or unfinished file, or undefined for a foreign file. */
export function writerOf(file: string): string | undefined {
  const name = file.replace(/(\.tmp)+$/, '');
  return (MANIFEST_NAME.exec(name) ?? FILE_NAME.exec(name))?.[1];
}

export const markerOf = (name: string): string => `${name}.json.tmp`;
export const snapshotOf = (name: string): string => `files/${name}-metadata.snapshot`;

/** Returns the files that a text mentions. This works for a manifest that is damaged or has a newer format, too. */
export function filesNamedIn(text: string): string[] {
  return text.match(new RegExp(FILE, 'g')) ?? [];
}

/** Returns the name of the backup if the text is a manifest or its beginning. */
export function snapshotWriterIn(text: string): string | undefined {
  const isManifest = /^\s*\{/.test(text) && text.includes(TYPE);
  return isManifest ? new RegExp(String.raw`files/(${NAME})-metadata\.snapshot`).exec(text)?.[1] : undefined;
}

export function renamedManifestAdvice(path: string, name: string): string {
  return `${path} is the renamed manifest of a backup. To use that backup, copy the manifest to ${name}.json, beside the backup's files directory`;
}

export function filesOf({ metadata, settings, shards }: Manifest): BackupFile[] {
  return [metadata, settings, ...shards.flatMap(({ files }) => files)];
}

export function bytesOf(manifest: Manifest): number {
  return filesOf(manifest).reduce((sum, { bytes }) => sum + bytes, 0);
}

const checksumOf = (fields: object): string => createHash('sha256').update(JSON.stringify(fields)).digest('hex');

export function encodeManifest(manifest: Manifest): Buffer {
  const fields = { type: TYPE, format: FORMAT, ...manifest };
  return Buffer.from(`${JSON.stringify({ ...fields, sha256: checksumOf(fields) }, undefined, 2)}\n`);
}

/** Errors: BACKUP_DAMAGED; BACKUP_REFUSED for a newer format. */
export function decodeManifest(store: BackupStore, name: string, bytes: Buffer): Manifest {
  const invalid = (why: string) => damaged(store, `${name}.json`, why);
  let parsed: unknown;
  try {
    parsed = JSON.parse(bytes.toString());
  } catch {
    throw invalid('it is truncated or is not JSON');
  }
  const { sha256, ...fields } = Object(parsed);
  if (fields.type !== TYPE) throw invalid('it is not the manifest of a RobustMQ backup');
  if (Number.isSafeInteger(fields.format) && fields.format > FORMAT)
    throw new RuntimeError(
      'BACKUP_REFUSED',
      `${name}.json in ${store.location} has backup format ${fields.format}, but this version reads format ${FORMAT}. Use the newer version that wrote it`,
    );
  if (fields.format !== FORMAT || sha256 !== checksumOf(fields)) throw invalid('its checksum does not match');
  const { data: manifest, error } = manifestSchema.safeParse(fields);
  if (!manifest) throw invalid(`the field ${error?.issues[0]?.path.join('.')} is invalid`);
  if (manifest.name !== name) throw invalid('it is the manifest of a backup with another name');
  if (!manifest.shards.every(isContiguous)) throw invalid('the files of a shard do not cover its offsets');
  return manifest;
}

function isContiguous({ logStart, end, files }: BackupShard): boolean {
  let next = Math.min(logStart, files[0]?.from ?? logStart);
  for (const { from, to } of files) {
    if (from !== next || to < from) return false;
    next = to;
  }
  return next === end && logStart <= end;
}

export function successOf(manifest: Manifest, { location }: BackupStore, finishedMs: number): BackupSuccess {
  return { name: manifest.name, location, createdMs: manifest.createdMs, finishedMs, bytes: bytesOf(manifest) };
}
