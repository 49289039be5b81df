// Opens the metadata of a node that has lost its quorum as a single-node cluster, for a recovery or for a dry run on a
// copy.

import { type MetaService, planRepair, type RepairPlan, repairQuorum, startMeta } from '@robustmq/meta-raft';
import { MetaError } from '@robustmq/meta-raft/client';
import type { Config } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import type { Disk } from '@robustmq/wal';
import { randomSeed } from '../rpc-clients/random-seed.js';

/** A single node elects itself within a second, but replaying its log can take much longer. */
const START_MS_MAX = 120_000;

export interface StandaloneMetadata extends AsyncDisposable {
  readonly meta: MetaService;
  /** The repair plan; undefined if the node was already the only member. */
  readonly plan: RepairPlan | undefined;
}

export interface StandaloneMetadataOptions {
  readonly directory: string;
  readonly disk: Disk;
  readonly log?: Logger;
  /** Called before other members are removed, if there are any. If it throws, nothing is changed. */
  readonly beforeRepair?: () => Promise<void>;
}

/** Removes all other members, then starts the metadata. Idempotent. Errors: those of repairQuorum() and startMeta(). */
export async function openStandalone(
  { node_id: nodeId, cluster_name: clusterName, meta: { groups } }: Config,
  { directory, disk, log = nullLogger, beforeRepair }: StandaloneMetadataOptions,
): Promise<StandaloneMetadata> {
  const options = { nodeId, clusterName, directory };
  const deps = { disk, clock: systemClock, prng: createPrng(randomSeed()), logger: log };
  const plan = await planRepair(options, deps).catch((error: unknown) => {
    if (error instanceof MetaError && error.code === 'INVALID') return undefined; // there are no other members
    throw error;
  });
  if (plan) {
    await beforeRepair?.();
    await repairQuorum(options, deps);
  }
  const meta = await startMeta({ ...options, groups, startTimeoutMs: START_MS_MAX }, deps);
  return { meta, plan, [Symbol.asyncDispose]: () => meta.close() };
}
