// A node may stop when all shards are fully replicated. A lock in the metadata lets only one node stop at a time.

import { hostname } from 'node:os';
import { type LeaseRenewer, type MetaClient, unchanged } from '@robustmq/meta-raft/client';
import { limitedSignal } from '@robustmq/node-runtime';
import { countReplicas, mostMissingFirst, type ReplicaCount } from '@robustmq/roles';
import type { Clock } from '@robustmq/stdx/clock';

const RESPONSE_MS_MAX = 5_000;

/** The lock of the node that may stop. */
const STOPPING = 'stopping-node';
/**
 * The lock outlives the stop by `ttlMs`. That must be well above three seconds, because a stopped journal node may
 * count as live for that long.
 */
export const STOP_LEASE = { ttlMs: 10_000, renewEveryMs: 2_000 } as const;

/**
 * Returns the reason why this node must not stop now, or undefined if it may stop. In a cluster, undefined also means
 * that this node now holds the lock.
 */
export async function findObstacle(meta: MetaClient, lease: LeaseRenewer, clock: Clock): Promise<string | undefined> {
  const limit = limitedSignal({ afterMs: RESPONSE_MS_MAX, clock });
  return checkAndLock(meta, lease, limit.signal).finally(() => limit.end());
}

async function checkAndLock(meta: MetaClient, lease: LeaseRenewer, signal: AbortSignal): Promise<string | undefined> {
  const before = await countReplicas(meta, signal, mostMissingFirst);
  if (before === undefined || !isSafe(before)) return describeMissing(before);
  const id = await lease.acquire({ signal });
  const put = { key: STOPPING, value: Buffer.from(JSON.stringify({ host: hostname() })), lease: id };
  await meta.transact({ when: [unchanged(STOPPING, undefined)], then: [{ put }] }, { signal });
  const lock = await meta.get(STOPPING, { signal });
  if (lock?.lease !== id) return 'another node is stopping, or has just stopped';
  // Count again, because the previous lock holder may have stopped its node since the first count.
  return describeMissing(await countReplicas(meta, signal, mostMissingFirst));
}

function describeMissing(replicas: ReplicaCount | undefined): string | undefined {
  if (replicas === undefined || isSafe(replicas)) return undefined;
  return `messages have ${replicas.least} of ${replicas.planned} replicas, on nodes ${replicas.nodes.join(', ')}`;
}

/** Whether all replicas exist. Stopping this node removes at least one of them temporarily. */
const isSafe = ({ least, planned }: ReplicaCount): boolean => least >= planned;
