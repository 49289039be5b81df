// `stop --when-safe`: waits until all shards are fully replicated before stopping a node, for unattended rolling
// restarts.

import { type LoadedConfig, limitedSignal, RuntimeError } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { countReplicas, mostMissingFirst, type ReplicaCount } from '../node/replica-count.js';
import { withRunningAddresses } from '../node/status-and-stop.js';
import { withMetadata } from './metadata-access.js';

const WAIT_MS_MAX = 600_000;
const POLL_INTERVAL_MS = 2_000;
const RESPONSE_MS_MAX = 5_000;

/** Returns immediately for a single-node journal or another storage type. Errors: NOT_SAFE. */
export async function awaitSafeStop(loaded: LoadedConfig, print: (line: string) => unknown): Promise<void> {
  const config = await withRunningAddresses(loaded);
  if (config.storage.type !== 'journal') return;
  await withMetadata(config, async (meta) => {
    const deadlineMs = systemClock.now() + WAIT_MS_MAX;
    let logged = '';
    for (;;) {
      const limit = limitedSignal({ afterMs: RESPONSE_MS_MAX, clock: systemClock });
      const replicas = await countReplicas(meta, limit.signal, mostMissingFirst).finally(() => limit.end());
      if (replicas === undefined || isSafe(replicas)) return;
      const found = `messages have ${replicas.least} of ${replicas.planned} replicas, on nodes ${replicas.nodes.join(', ')}`;
      if (systemClock.now() >= deadlineMs)
        throw new RuntimeError(
          'NOT_SAFE',
          `${found}, after ${WAIT_MS_MAX / 60_000} minutes. Start or replace the missing node; see \`brokers list\``,
        );
      if (found !== logged) print(`waiting: ${found}`);
      logged = found;
      await pause(systemClock, POLL_INTERVAL_MS);
    }
  });
}

/** Whether all replicas exist. Stopping this node removes at least one of them temporarily. */
export const isSafe = ({ least, planned }: ReplicaCount): boolean => least >= planned;
