// Reads and updates the cluster's ReplicationPolicy. All functions throw JournalError UNAVAILABLE.

import { type MetaClient, unchanged } from '@robustmq/meta-raft/client';
import { check, checkMeta, JournalError } from '../model/errors.js';
import { decodePolicy, encodeRecord, JOURNAL_KEYS, type ReplicationPolicy } from '../model/meta-records.js';
import { withMetaErrors } from './transaction-builders.js';

const ATTEMPTS_MAX = 10;
const key = JOURNAL_KEYS.policy;

export async function readReplicationPolicy(meta: MetaClient): Promise<ReplicationPolicy> {
  checkMeta(meta);
  const found = await withMetaErrors(() => meta.get(key));
  return found ? decodePolicy(key, found.value) : {};
}

/** Atomically replaces the policy with the result of `update`, unless that is undefined. */
export async function updateReplicationPolicy(
  meta: MetaClient,
  update: (policy: ReplicationPolicy, revision: number) => ReplicationPolicy | undefined,
): Promise<void> {
  checkMeta(meta);
  check.function('update', update);
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const found = await withMetaErrors(() => meta.get(key));
    const next = update(found ? decodePolicy(key, found.value) : {}, found?.modRevision ?? 0);
    if (!next) return;
    const put = { key, value: encodeRecord(next) };
    decodePolicy(key, put.value); // an unreadable policy would stop placement on every node
    if ((await withMetaErrors(() => meta.transact({ when: [unchanged(key, found)], then: [{ put }] }))).succeeded)
      return;
  }
  throw new JournalError('UNAVAILABLE', 'the replication policy keeps changing; retry');
}

/**
 * Raises a factor of 1, or one that was derived from the nodes, if this node's option was raised since its last start.
 * An option that is merely left over from before the factor was lowered changes nothing.
 */
export async function applyRaisedOption(meta: MetaClient, before: number | undefined, now: number): Promise<void> {
  if (before === undefined || now <= before) return;
  await updateReplicationPolicy(meta, ({ factorSource, ...policy }) => {
    const { replicationFactor = now } = policy;
    const isRaised = replicationFactor < now && (replicationFactor === 1 || factorSource === 'nodes');
    return isRaised ? { ...policy, replicationFactor: now } : undefined;
  });
}
