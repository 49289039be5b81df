// Carries out an order to go on without other nodes, before the node starts anything.
//
//   the metadata becomes its own  →  the journal forgets the lost disks  →  so do the brokers  →  the order goes
//
// Each step may be done again, and the order goes last: a crash in between costs another attempt, and nothing else.
//
// An order may be found long after it was given, when the nodes it gives up serve again: until the metadata is this
// node's own they are asked once more.

import { join } from 'node:path';
import { type GiveUpReport, giveUpNodes } from '@robustmq/journal-engine/client';
import { type Config, RuntimeError } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import type { Disk } from '@robustmq/wal';
import { forgetHolders } from '../claim/claim-record.js';
import { answeringNodes } from '../rpc-clients/node-probe.js';
import { orderPath, type RecoveryOrder, readOrder, removeOrder } from './recovery-request.js';
import { openAlone } from './standalone-metadata.js';

/**
 * To be called by the holder of the data directory. Undefined: there was no order. RuntimeError DATA_PATH_MISMATCH when
 * a node that is to be given up answers.
 */
export async function carryOutRecovery(
  config: Config,
  { disk, log = nullLogger }: { readonly disk: Disk; readonly log?: Logger },
): Promise<GiveUpReport | undefined> {
  const { data_path: dataPath, node_id: survivor } = config;
  const order = await readOrder(disk, dataPath);
  if (!order) return undefined;
  const { lost } = order;
  log.warn({ lost }, `this node is to go on without ${lost.join(', ')}`);
  const beforeRepair = () => refuseLiving(dataPath, order);
  await using alone = await openAlone(config, { directory: join(dataPath, 'meta'), disk, beforeRepair });
  const { client } = alone.meta;
  const report = await giveUpNodes(client, { nodes: lost, survivor, nowMs: systemClock.wallTime() });
  await forgetHolders(client, lost);
  await removeOrder(disk, dataPath);
  return report;
}

async function refuseLiving(dataPath: string, { lost, addresses }: RecoveryOrder): Promise<void> {
  const [alive] = await answeringNodes(addresses);
  if (alive === undefined) return;
  throw new RuntimeError(
    'DATA_PATH_MISMATCH',
    `node ${alive} answers at ${addresses.get(alive)}, and ${orderPath(dataPath)} tells this node to go on without ${lost.join(', ')}. Nothing was changed: remove that file, and start this node to have it join them`,
  );
}
