// The `losses` commands. A loss is data that the broker found damaged, or data whose only replicas were on nodes
// declared lost. The health check reports a loss until an operator confirms it.

import { forgetLostRanges, lostRanges } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { type Loss, LossStore } from '@robustmq/mqtt-broker/access';
import { type Config, EXIT_CODES, type ExitCode } from '@robustmq/node-runtime';
import { withMetadata } from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import type { AccessFlags, AccessTerminal } from './access-commands.js';
import { changeMetadata } from './change-metadata.js';
import { printList } from './print-list.js';

export async function listLosses(config: Config, { json }: AccessFlags, { print }: AccessTerminal): Promise<ExitCode> {
  const losses = await withMetadata(config, allLosses);
  printList(losses, { json, print, format: ({ say }) => say });
  if (losses.length === 0 && !json) print('no unconfirmed losses');
  return EXIT_CODES.ok;
}

export async function confirmLosses(config: Config, _flags: AccessFlags, { print }: AccessTerminal): Promise<ExitCode> {
  const confirmed = (all: readonly unknown[]) =>
    all.length === 0 ? undefined : `confirmed ${all.length} ${all.length === 1 ? 'loss' : 'losses'}`;
  const losses = await changeMetadata(config, confirmed, async (meta) => {
    const all = await allLosses(meta);
    await new LossStore(meta, systemClock).confirm();
    await forgetLostRanges(meta);
    return all;
  });
  for (const { say } of losses) print(`confirmed: ${say}`);
  if (losses.length === 0) print('no losses to confirm');
  return EXIT_CODES.ok;
}

/** The printed description of a loss. JSON output also has its fields. */
interface DescribedLoss {
  readonly say: string;
}

async function allLosses(meta: MetaClient): Promise<DescribedLoss[]> {
  const found = await new LossStore(meta, systemClock).list();
  const declaredLost = await lostRanges(meta);
  return [
    ...found.map((loss) => ({ ...loss, say: describe(loss) })),
    ...declaredLost.map((range) => {
      const { shard, from, to, end, atMs } = range;
      const until = end === 'known' ? `to ${to - 1}` : 'on';
      const why = 'they were stored only on nodes that were declared lost';
      return { ...range, say: `records of ${shard} from offset ${from} ${until}, ${foundAt(atMs)}: ${why}` };
    }),
  ];
}

const foundAt = (atMs: number) => `found ${new Date(atMs).toISOString()}`;

function describe(loss: Loss): string {
  const found = foundAt(loss.atMs);
  if (loss.kind === 'session') return `the session of client ${JSON.stringify(loss.clientId)}, ${found}: ${loss.why}`;
  if (loss.kind === 'metadata') return `the latest metadata changes, ${found}: ${loss.why}`;
  const range = `${loss.to - loss.from} messages of ${loss.shard}, offsets ${loss.from} to ${loss.to - 1}, ${found}`;
  return loss.why === undefined ? range : `${range}: ${loss.why}`;
}
