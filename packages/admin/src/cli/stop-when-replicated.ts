// `stop --when-safe`: waits until all shards are fully replicated before stopping a node, for unattended rolling
// restarts.

import { LeaseRenewer, MetaError } from '@robustmq/meta-raft/client';
import { type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';
import { withMetadata, withRunningAddresses } from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';
import { findObstacle, STOP_LEASE } from '../operations/safe-stop.js';

const WAIT_MS_MAX = 600_000;
const POLL_INTERVAL_MS = 2_000;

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
    const lease = new LeaseRenewer(STOP_LEASE, { meta, clock: systemClock });
    try {
      await untilSafe(() => findObstacle(meta, lease, systemClock), print);
      return await stop();
    } finally {
      // Let the lease expire instead of revoking it. By the time the next node gets the lock, it sees that this node's
      // replicas are missing.
      lease.stop();
    }
  });
}

/** Repeats `attempt` while it returns an obstacle. Errors: NOT_SAFE. */
export async function untilSafe(
  attempt: () => Promise<string | undefined>,
  print: (line: string) => unknown,
): Promise<void> {
  const deadlineMs = systemClock.now() + WAIT_MS_MAX;
  let logged = '';
  for (;;) {
    const found = await attempt().catch((error: unknown) => {
      // Requests may fail while another node stops, so they are retried. But if the very first request fails, and not
      // with CLOSED, the address is wrong.
      if (logged === '' && !(error instanceof MetaError && error.code === 'CLOSED')) throw error;
      return `the metadata is unavailable (${errorMessage(error)})`;
    });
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
