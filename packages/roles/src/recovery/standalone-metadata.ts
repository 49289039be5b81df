// The metadata of a node whose majority is lost, opened as a cluster of its own: to carry a recovery out, or to try one
// on a copy.

import { type MetaService, planRepair, type RepairPlan, repairQuorum, startMeta } from '@robustmq/meta-raft';
import { MetaError } from '@robustmq/meta-raft/client';
import type { Config } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import type { Disk } from '@robustmq/wal';
import { randomSeed } from '../rpc-clients/random-seed.js';

/** Alone it elects itself within a second; what takes longer is the replay of its log. */
const START_MS_MAX = 120_000;

export interface LoneMetadata extends AsyncDisposable {
  readonly meta: MetaService;
  /** The plan of the repair; undefined: the node was alone before. */
  readonly plan: RepairPlan | undefined;
}

export interface LoneMetadataOptions {
  readonly directory: string;
  readonly disk: Disk;
  readonly log?: Logger;
  /** Called before other members are given up, and not when there are none; what it throws keeps all as it is. */
  readonly beforeRepair?: () => Promise<void>;
}

/** Gives up all other members first. May be repeated. Errors as repairQuorum() and startMeta(). */
export async function openAlone(
  { node_id: nodeId, cluster_name: clusterName, meta: { groups } }: Config,
  { directory: dataDirectory, disk, log = nullLogger, beforeRepair }: LoneMetadataOptions,
): Promise<LoneMetadata> {
  const options = { nodeId, clusterName, dataDirectory };
  const deps = { disk, clock: systemClock, prng: createPrng(randomSeed()), logger: log };
  const plan = await planRepair(options, deps).catch((error: unknown) => {
    if (error instanceof MetaError && error.code === 'INVALID') return undefined; // there is nobody to give up
    throw error;
  });
  if (plan) {
    await beforeRepair?.();
    await repairQuorum(options, deps);
  }
  const meta = await startMeta({ ...options, groups, startTimeoutMs: START_MS_MAX }, deps);
  return { meta, plan, [Symbol.asyncDispose]: () => meta.close() };
}
