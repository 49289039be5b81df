// `stop --when-safe`: waits until all shards are fully replicated before stopping a node, for unattended rolling
// restarts.

import { type LoadedConfig, limitedSignal, RuntimeError } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { type CountedCopies, countCopies, mostMissingFirst } from '../node/replica-count.js';
import { asRunning } from '../node/server-control.js';
import { askMetadata } from './metadata-access.js';

const WAIT_MS_MAX = 600_000;
const LOOK_EVERY_MS = 2_000;
const ANSWER_MS_MAX = 5_000;

/** Returns immediately for a single-node journal or another storage type. Errors: NOT_SAFE. */
export async function untilSafe(loaded: LoadedConfig, print: (line: string) => unknown): Promise<void> {
  const config = await asRunning(loaded);
  if (config.storage.type !== 'journal') return;
  await askMetadata(config, async (meta) => {
    const deadlineMs = systemClock.now() + WAIT_MS_MAX;
    let said = '';
    for (;;) {
      const limit = limitedSignal({ afterMs: ANSWER_MS_MAX, clock: systemClock });
      const copies = await countCopies(meta, limit.signal, mostMissingFirst).finally(() => limit.end());
      if (copies === undefined || isSafe(copies)) return;
      const found = `messages have ${copies.least} of ${copies.planned} copies, on the nodes ${copies.nodes.join(', ')}`;
      if (systemClock.now() >= deadlineMs)
        throw new RuntimeError(
          'NOT_SAFE',
          `${found}, after ${WAIT_MS_MAX / 60_000} minutes. Start or replace the node that is missing: \`brokers list\``,
        );
      if (found !== said) print(`waiting: ${found}`);
      said = found;
      await pause(systemClock, LOOK_EVERY_MS);
    }
  });
}

/** Whether all replicas exist. Stopping this node removes at least one of them temporarily. */
export const isSafe = ({ least, planned }: CountedCopies): boolean => least >= planned;
