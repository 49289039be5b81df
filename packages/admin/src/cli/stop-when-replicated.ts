// `stop --when-safe`: waits until all shards are fully replicated before stopping a node, for unattended rolling
// restarts. A lock in the metadata lets only one node stop at a time.

import { hostname } from 'node:os';
import { LeaseRenewer, type MetaClient, MetaError, unchanged } from '@robustmq/meta-raft/client';
import { type LoadedConfig, limitedSignal, RuntimeError } from '@robustmq/node-runtime';
import {
  countReplicas,
  mostMissingFirst,
  type ReplicaCount,
  withMetadata,
  withRunningAddresses,
} from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';

const WAIT_MS_MAX = 600_000;
const POLL_INTERVAL_MS = 2_000;
const RESPONSE_MS_MAX = 5_000;

/** The lock of the node that may stop. */
const STOPPING = 'stopping-node';
/**
 * How long the lock outlives the stop. It must be well above three seconds, because a stopped journal node may count as
 * live for that long.
 */
const LEASE_MS = 10_000;

/**
 * Calls `stop` when it is safe. With a single-node journal or another storage type, it is safe immediately. Errors:
 * NOT_SAFE.
 */
export async function whenSafe<Result>(
  loaded: LoadedConfig,
  print: (line: string) => unknown,
  stop: () => Promise<Result>,
): Promise<Result> {
  const config = await withRunningAddresses(loaded);
  if (config.storage.type !== 'journal') return stop();
  return withMetadata(config, async (meta) => {
    const lease = new LeaseRenewer({ ttlMs: LEASE_MS, renewEveryMs: POLL_INTERVAL_MS }, { meta, clock: systemClock });
    try {
      await untilSafe(meta, lease, print);
      return await stop();
    } finally {
      // Let the lease expire instead of revoking it. By the time the next node gets the lock, it sees that this node's
      // replicas are missing.
      lease.stop();
    }
  });
}

async function untilSafe(meta: MetaClient, lease: LeaseRenewer, print: (line: string) => unknown): Promise<void> {
  const deadlineMs = systemClock.now() + WAIT_MS_MAX;
  let logged = '';
  for (;;) {
    const limit = limitedSignal({ afterMs: RESPONSE_MS_MAX, clock: systemClock });
    const found = await findObstacle(meta, lease, limit.signal)
      .catch((error: unknown) => {
        // Requests may fail while another node stops, so they are retried. But if the very first request fails, and not
        // with CLOSED, the address is wrong.
        if (logged === '' && !(error instanceof MetaError && error.code === 'CLOSED')) throw error;
        return `the metadata is unavailable (${errorMessage(error)})`;
      })
      .finally(() => limit.end());
    if (found === undefined) return;
    if (systemClock.now() >= deadlineMs)
      throw new RuntimeError(
        'NOT_SAFE',
        `${found}, after ${WAIT_MS_MAX / 60_000} minutes. Start or replace the missing node; see \`brokers list\``,
      );
    if (found !== logged) print(`waiting: ${found}`);
    logged = found;
    await pause(systemClock, POLL_INTERVAL_MS);
  }
}

/**
 * Returns the reason why this node must not stop now, or undefined if it may stop. In a cluster, undefined also means
 * that this node now holds the lock.
 */
async function findObstacle(meta: MetaClient, lease: LeaseRenewer, signal: AbortSignal): Promise<string | undefined> {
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
export const isSafe = ({ least, planned }: ReplicaCount): boolean => least >= planned;
