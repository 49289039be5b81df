// Applies a recovery request before the node starts any role:
//
//   make the metadata standalone → drop the lost nodes from the journal → drop their broker claims → delete the request
//
// Every step is idempotent and the request is deleted last, so a crash only causes another attempt.
//
// A request may be found long after it was written, when the nodes that it declares lost are running again. They are
// therefore probed once more before the metadata becomes standalone.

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
 * The caller must hold the data directory lock. Returns undefined if there is no request. Errors: RuntimeError
 * DATA_PATH_MISMATCH if a node that is declared lost responds.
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
