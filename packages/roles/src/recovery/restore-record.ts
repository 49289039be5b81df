// What separates a restored cluster from the original and from other restores. They may all run at once, with the
// same settings.
//
//   restore/id       the suffix of the prefix in tiered storage: random hexadecimal digits, written when a cluster is
//                    founded or restored. Clusters that releases up to 0.14 have founded lack it, and may share a prefix
//   restore/record   RestoreRecord as JSON. Absent if the cluster was never restored, or by an earlier version

import { randomBytes } from 'node:crypto';
import { JOURNAL_KEYS } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { condition } from '@robustmq/meta-raft/internal';
import { type Config, RuntimeError } from '@robustmq/node-runtime';
import * as z from 'zod';

export const RESTORE_KEYS = { tierId: 'restore/id', record: 'restore/record' } as const;

const recordSchema = z.object({
  /** The offset at which new shards start, in every storage. */
  firstOffset: z.int().min(0).default(0),
  /** After a restore with `--offset-gap`: the offset at which each stream continued, by the name of its shard. */
  streamOffsets: z.record(z.string(), z.int()).optional(),
  /** The suffix of this cluster's namespace in Redis, PostgreSQL and S3. */
  storageId: z.string().optional(),
  /** The names of the bridges that belong to the original cluster. */
  foreignBridges: z.array(z.string()).default([]),
  /**
   * The ids that the Raft cluster has had since the restore. A node that knows another one is from before it. Absent if
   * only the metadata was restored, because the other nodes then continue with their data.
   */
  raftIds: z.array(z.string()).optional(),
});

export type RestoreRecord = z.output<typeof recordSchema>;

const POSTGRES_NAME_MAX = 63;

/** Errors: MetaError. */
export async function readRestoreRecord(meta: MetaClient): Promise<RestoreRecord> {
  return recordSchema.parse(JSON.parse((await meta.get(RESTORE_KEYS.record))?.value.toString() ?? '{}'));
}

/** Adds the present id of the Raft cluster to `raftIds`. Errors: MetaError. */
export async function recordRaftId(meta: MetaClient, record: RestoreRecord, id: string | undefined): Promise<void> {
  if (id === undefined || record.raftIds?.includes(id) !== false) return;
  await meta.put(RESTORE_KEYS.record, Buffer.from(JSON.stringify({ ...record, raftIds: [...record.raftIds, id] })));
}

/**
 * Gives a new cluster its own prefix in tiered storage, whether or not it uses one yet. Once a journal has started, the
 * prefix never changes, because segment records do not hold it. Errors: MetaError.
 */
export async function assignTierId(meta: MetaClient): Promise<void> {
  const key = RESTORE_KEYS.tierId;
  if ((await meta.range({ prefix: JOURNAL_KEYS.nodes }, { limit: 1 })).kvs.length > 0) return;
  await meta.transact({
    when: [condition(key, 'version', '==', 0), condition(JOURNAL_KEYS.nextUid, 'version', '==', 0)],
    then: [{ put: { key, value: Buffer.from(randomBytes(8).toString('hex')) } }],
  });
}

/** Returns whether the prefix in tiered storage has the cluster's id. Errors: MetaError. */
export async function isTierExclusive(meta: MetaClient): Promise<boolean> {
  return (await meta.get(RESTORE_KEYS.tierId)) !== undefined;
}

/** Returns the prefix of this cluster's objects in tiered storage. Errors: MetaError. */
export async function readTierPrefix(meta: MetaClient, { journal, cluster_name: cluster }: Config): Promise<string> {
  const id = (await meta.get(RESTORE_KEYS.tierId))?.value.toString();
  return `${journal.tier.prefix}${cluster}/journal${id === undefined ? '' : `-${id}`}/`;
}

/** Returns this cluster's prefix in Redis and S3, and its schema in PostgreSQL. */
export function storageNamespaces({ storage, cluster_name: name }: Config, { storageId }: RestoreRecord) {
  const cluster = storageId === undefined ? name : `${name}-${storageId}`;
  const suffix = storageId === undefined ? '' : `_${storageId}`;
  return {
    redis: `${storage.redis.prefix}${cluster}:`,
    postgres: storage.postgres.schema.slice(0, POSTGRES_NAME_MAX - suffix.length) + suffix,
    s3: `${storage.s3.prefix}${cluster}/`,
  };
}

/**
 * Throws CONFIG_INVALID if a bridge of the original cluster is configured. It would forward the same messages again,
 * and could take the original's session at the remote broker.
 */
export function assertOwnBridges({ bridges }: Pick<Config, 'bridges'>, { foreignBridges }: RestoreRecord): void {
  const foreign = foreignBridges.filter((name) => Object.hasOwn(bridges, name)).map((name) => `bridges.${name}`);
  if (foreign.length > 0)
    throw new RuntimeError(
      'CONFIG_INVALID',
      `${foreign.join(', ')}: a restored copy may not run the bridges of the original cluster, because both would forward the same messages. Remove them, or rename them and give them their own target. If the original is lost, restore with --take-over`,
    );
}
