// Assembles the consumer groups of a node.

import { errorMessage } from '@robustmq/stdx/coded-error';
import { PeriodicTask } from '@robustmq/stdx/periodic-task';
import type { ApiHandler } from '../api/handler.js';
import type { KafkaStats } from '../api/metrics.js';
import { Coordinator } from './coordinator.js';
import type { GroupDeps } from './group.js';
import { GroupAdmin, type GroupReport } from './group-admin.js';
import { groupHandlers } from './group-handlers.js';
import { createGroupRouter } from './group-router.js';
import { listGroups } from './group-store.js';

/** The interval of expiry checks and lag measurements. */
const SWEEP_MS = 5_000;
const SWEEPS_BETWEEN_ADVANCES = 12;

export interface RunningGroups {
  readonly handlers: readonly ApiHandler[];
  readonly admin: Omit<GroupAdmin, 'report'>;
  /** Handles a request that another node has forwarded. */
  onForwarded(request: string): Promise<string>;
  close(): void;
}

export function startGroups(deps: GroupDeps): RunningGroups {
  const { meta, nodes, stats, clock, logger } = deps;
  const coordinator = new Coordinator(deps);
  const route = createGroupRouter(coordinator, deps);
  const admin = new GroupAdmin(route, deps);
  let sweeps = 0;
  const sweep = async (): Promise<void> => {
    const advances = ++sweeps % SWEEPS_BETWEEN_ADVANCES === 0;
    coordinator.release();
    const samples = [];
    for await (const stored of listGroups(meta)) {
      if (coordinator.isClosed || !nodes.isCoordinator(stored.id)) continue;
      await coordinator.check(stored);
      const report = await admin.report(stored);
      samples.push(samplesOf(report));
      if (advances) await coordinator.advanceCommits(stored, report.partitions);
    }
    stats.groups = samples;
  };
  const onFailure = (error: unknown) => logger.debug(`the consumer groups were not checked: ${errorMessage(error)}`);
  const rounds = new PeriodicTask(() => sweep().catch(onFailure), { clock, intervalMs: SWEEP_MS });
  rounds.start();
  return {
    handlers: groupHandlers(route, deps),
    admin,
    onForwarded: async (request) => JSON.stringify(await coordinator.handle(JSON.parse(request))),
    close: () => {
      coordinator.close();
      void rounds.stop();
    },
  };
}

function samplesOf({ groupId: group, members, partitions }: GroupReport): KafkaStats['groups'][number] {
  const longest = new Map<string, number>();
  for (const { stream, lagSeconds } of partitions)
    if (lagSeconds !== undefined) longest.set(stream, Math.max(lagSeconds, longest.get(stream) ?? 0));
  const lags = Array.from(longest, ([stream, value]) => ({ labels: { group, stream }, value }));
  return { members: { labels: { group }, value: members.length }, lags };
}
