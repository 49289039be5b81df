// A node of split roles returns with less than it has acknowledged.

import { at } from '@robustmq/stdx/at';
import { SPLIT } from '../cluster.js';
import { heal } from '../healing.js';
import { takeDetectableImage } from '../operator.js';
import type { Parts, Scenario, Stage } from './stage.js';

/**
 * One journal node is stopped, so that new messages are on only two disks. Both fail, and one of them loses data. The
 * intact one returns last, and the others must wait for it.
 */
async function loseQuorumCopy(
  stage: Stage,
  parts: Parts,
  fault: 'lost write-ahead log' | 'reverted machine',
): Promise<void> {
  const { cluster, nemesis } = parts;
  const journals = cluster.with('journal');
  const first = stage.prng.between(0, 2);
  const [stopped, victim, intact] = [at(journals, first), at(journals, (first + 1) % 3), at(journals, (first + 2) % 3)];
  const startStopped = stopped.hold('SIGTERM');
  await stage.serves(parts);
  if (fault === 'reverted machine') await takeDetectableImage(nemesis.siteOf(fault, victim, 0));
  else await stage.run.pause(3_000);
  await nemesis.inject('crash', intact, 0, async () => {
    await nemesis.inject(fault, victim, 0);
    startStopped();
    await stage.reports([victim, stopped], new RegExp(`recover --lost ${intact.id}`));
  });
  await heal(cluster);
}

export const DATA_LOSS: Readonly<Record<string, Scenario>> = {
  'lost-quorum-copy': async (stage) => {
    const parts = await stage.start({ nodes: SPLIT });
    await loseQuorumCopy(stage, parts, 'lost write-ahead log');
    await loseQuorumCopy(stage, parts, 'reverted machine');
    await parts.traffic.finish();
  },

  'lost-files': async (stage) => {
    const parts = await stage.start({ nodes: SPLIT });
    const { cluster, nemesis, traffic } = parts;
    for (const fault of ['lost segments', 'short segments'] as const) {
      const node = stage.prng.pick(cluster.with('journal'));
      const start = node.hold('SIGTERM'); // which moves the records from the write-ahead log to the segments
      await node.server?.exited;
      await nemesis.inject(fault, node, 0);
      start();
      await heal(cluster);
    }
    const voter = stage.prng.pick(cluster.voters);
    await takeDetectableImage(nemesis.siteOf('reverted machine', voter, 0));
    await nemesis.inject('reverted machine', voter, 0, () => stage.serves(parts));
    await heal(cluster);
    await traffic.finish();
  },
};
