// Assembles the consumer groups of a node.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import { Rounds } from '@robustmq/stdx/periodic-task';
import type { ApiHandler } from '../api/handler.js';
import type { NodeDirectory } from '../cluster/node-directory.js';
import { Coordinator } from './coordinator.js';
import { GroupAdmin, type GroupAdminDeps, type GroupReport } from './group-admin.js';
import { groupHandlers } from './group-handlers.js';
import { registerGroupMetrics } from './group-metrics.js';
import { createGroupRouter, type Forward } from './group-router.js';
import { GroupStore } from './group-store.js';

/** The interval of expiry checks and lag measurements. */
const SWEEP_MS = 5_000;

export interface GroupsOptions {
  readonly node: number;
  /** `mqtt/<tenant>/kafka/` */
  readonly prefix: string;
  /** When the cluster was restored from a backup, or 0. */
  readonly restoredMs: number;
}

export interface GroupsDeps {
  readonly meta: MetaClient;
  readonly directory: NodeDirectory;
  readonly reader: GroupAdminDeps['reader'];
  readonly forward: Forward;
  readonly randomId: () => string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: MetricsRegistry;
}

export interface RunningGroups {
  readonly handlers: readonly ApiHandler[];
  readonly admin: GroupAdmin;
  /** Handles a request that another node has forwarded. */
  onForwarded(request: string): Promise<string>;
  /** The members stay stored for the next coordinator. */
  close(): void;
}

export function startGroups({ node, prefix, restoredMs }: GroupsOptions, deps: GroupsDeps): RunningGroups {
  const { meta, directory, reader, forward, randomId, clock, logger, metrics } = deps;
  const closing = new AbortController();
  const store = new GroupStore(meta, prefix);
  const topics = () =>
    reader.streams().map((stream) => {
      const { count, epoch } = directory.countOf(stream.name);
      return { name: stream.name, id: stream.id, partitions: count, epoch, retentionMs: stream.retentionMs, stream };
    });
  const coordinator = new Coordinator({
    store,
    cluster: directory,
    topics,
    logStart: async ({ id }) => {
      const stream = reader.streams().find((one) => one.id === id);
      return stream === undefined ? 0 : (await reader.bounds(stream)).start;
    },
    clock,
    logger,
    randomId,
    restoredMs,
  });
  const route = createGroupRouter({
    node,
    coordinatorOf: (group) => directory.coordinatorOf(group),
    local: (request) => coordinator.handle(request),
    forward,
    clock,
    signal: closing.signal,
  });
  const admin = new GroupAdmin({ route, store, reader, topics, clock });
  let reports: readonly GroupReport[] = [];
  registerGroupMetrics(metrics, { rebalances: () => coordinator.rebalances, reports: () => reports });
  const sweep = async (): Promise<void> => {
    const own = (await store.list()).filter(({ id }) => directory.isCoordinator(id));
    await coordinator.sweep(own);
    if (!closing.signal.aborted) reports = await admin.reportAll(own);
  };
  const onFailure = (error: unknown) => logger.debug(`the consumer groups were not checked: ${errorMessage(error)}`);
  const rounds = new Rounds(() => sweep().catch(onFailure), { clock, intervalMs: SWEEP_MS });
  rounds.start();
  return {
    handlers: groupHandlers({ route, directory, store, reader, topics, clock }),
    admin,
    onForwarded: async (request) => JSON.stringify(await coordinator.handle(JSON.parse(request))),
    close: () => {
      closing.abort();
      coordinator.close();
      void rounds.stop();
    },
  };
}
