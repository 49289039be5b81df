// Applies a recovery request before the node starts any role:
//
//   make the metadata standalone → drop the lost nodes from the journal → drop their claims and keys → delete the request
//
// Every step is idempotent and the request is deleted last, so a crash only causes another attempt.
//
// A request may be found long after it was written, when the nodes that it declares lost are running again. They are
// therefore probed once more before the metadata becomes standalone.

import { join } from 'node:path';
import { declareNodesLost, type NodeLossReport } from '@robustmq/journal-engine/client';
import { LossStore } from '@robustmq/mqtt-broker/access';
import { type Config, RuntimeError } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import type { Disk } from '@robustmq/wal';
import { removeLostNodes } from '../departure/node-removal.js';
import { reachableNodes } from '../rpc-clients/node-reachability-probe.js';
import { type RecoveryRequest, readRequest, removeRequest, requestPath } from './recovery-request.js';
import { openStandalone } from './standalone-metadata.js';

/**
 * The caller must hold the data directory lock. Returns undefined if there is no request. Errors: RuntimeError
 * DATA_PATH_MISMATCH if a node that is declared lost responds.
 */
export async function applyRecovery(
  config: Config,
  { disk, log = nullLogger }: { readonly disk: Disk; readonly log?: Logger },
): Promise<NodeLossReport | undefined> {
  const { data_path: dataPath, node_id: survivor } = config;
  const request = await readRequest(disk, dataPath);
  if (!request) return undefined;
  const { lost } = request;
  log.warn({ lost }, `recovering without node ${lost.join(', ')}`);
  const beforeRepair = () => assertNodesUnreachable(dataPath, request);
  await using standalone = await openStandalone(config, { directory: join(dataPath, 'meta'), disk, beforeRepair });
  const { client } = standalone.meta;
  if (standalone.plan) {
    const why = `a possible loss: node ${lost.join(', ')} may have acknowledged changes that node ${survivor} lacks`;
    const loss = { kind: 'metadata', atMs: systemClock.wallTime(), why } as const;
    await client.transact({ when: [], then: [new LossStore(client, systemClock).recording(loss)] });
  }
  const report = await declareNodesLost(client, { nodes: lost, survivor, nowMs: systemClock.wallTime() });
  await removeLostNodes(client, lost);
  await removeRequest(disk, dataPath);
  return report;
}

async function assertNodesUnreachable(dataPath: string, { lost, addresses }: RecoveryRequest): Promise<void> {
  const [alive] = await reachableNodes(addresses);
  if (alive === undefined) return;
  throw new RuntimeError(
    'DATA_PATH_MISMATCH',
    `node ${alive} is reachable at ${addresses.get(alive)}, but ${requestPath(dataPath)} requests a recovery without node ${lost.join(', ')}. Nothing was changed: remove that file, and start this node to rejoin the cluster`,
  );
}
