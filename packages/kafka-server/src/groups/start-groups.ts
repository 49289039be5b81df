// Assembles the consumer groups of a node.

import { errorMessage } from '@robustmq/stdx/coded-error';
import { PeriodicTask } from '@robustmq/stdx/periodic-task';
import type { ApiHandler } from '../api/handler.js';
import type { KafkaStats } from '../api/metrics.js';
import type { Topic } from '../topics/topic-directory.js';
import { AssignmentMonitor } from './assignment-monitor.js';
import { Coordinator } from './coordinator.js';
import type { GroupDeps } from './group.js';
import { GroupAdmin } from './group-admin.js';
import { groupHandlers } from './group-handlers.js';
import { type GroupReport, longestLag, reportOf, successorOf } from './group-report.js';
import { createGroupRouter } from './group-router.js';
import { listGroups } from './group-store.js';
import { LagScanner, type TopicLag } from './lag-scanner.js';

/** The interval of expiry checks and lag measurements. */
const SWEEP_MS = 5_000;
const SWEEPS_BETWEEN_ADVANCES = 12;
/** The part of a sweep in which lag scans may exceed their limit, so that they keep up with a busy stream. */
const CATCH_UP_MS = 1_000;

export interface RunningGroups {
  readonly handlers: readonly ApiHandler[];
  readonly admin: GroupAdmin;
  /** Handles a request that another node has forwarded. */
  onForwarded(request: string): Promise<string>;
  close(): void;
}

export function startGroups(deps: GroupDeps): RunningGroups {
  const { meta, nodes, topics, stats, clock, logger } = deps;
  const coordinator = new Coordinator(deps);
  const route = createGroupRouter(coordinator, deps);
  const scanner = new LagScanner(deps);
  const admin = new GroupAdmin(route, scanner, deps);
  const assignments = new AssignmentMonitor(coordinator, deps);
  let sweeps = 0;
  let warned = new Set<string>();
  const sweep = async (): Promise<void> => {
    const advances = ++sweeps % SWEEPS_BETWEEN_ADVANCES === 0;
    const untilMs = clock.now() + CATCH_UP_MS;
    coordinator.release();
    const samples = [];
    const warnings = renameWarnings(topics.list());
    for await (const stored of listGroups(meta)) {
      if (coordinator.isClosed) return;
      await assignments.check(stored);
      if (!nodes.isCoordinator(stored.id)) continue;
      await coordinator.check(stored);
      const lags = await scanner.measure(stored, untilMs);
      const report = reportOf(stored, lags, deps);
      samples.push(samplesOf(report));
      for (const warning of report.warnings ?? [])
        warnings.push(`consumer group ${JSON.stringify(stored.id)}: ${warning}`);
      if (!(await coordinator.retention.check(stored, lags))) continue;
      for (const lag of lags) if (advances || isOvertaken(lag)) await coordinator.advanceCommits(stored, lag);
    }
    stats.groups = samples;
    for (const warning of warnings) if (!warned.has(warning)) logger.warn(warning);
    warned = new Set(warnings);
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

/** Whether retention has passed what is stored about a partition. */
const isOvertaken = ({ positions, bounds }: TopicLag): boolean =>
  positions.some((one) => one && bounds && (one.unread ?? one).offset < bounds.start);

const renameWarnings = (all: readonly Topic[]): string[] =>
  all.flatMap((topic) => {
    const successor = successorOf(topic, all);
    if (topic.partitions === 1 || successor?.partitions !== 1) return [];
    return `the stream ${successor.name} has one partition, but replaces ${topic.name}, which has ${topic.partitions}: set kafka.topics.${successor.name}.partitions = ${topic.partitions}, and restart`;
  });

function samplesOf({ groupId: group, members, partitions }: GroupReport): KafkaStats['groups'][number] {
  const lags = [...new Set(partitions.map(({ stream }) => stream))].flatMap((stream) => {
    const value = longestLag(partitions.filter((one) => one.stream === stream));
    return value === undefined ? [] : { labels: { group, stream }, value };
  });
  return { members: { labels: { group }, value: members.length }, lags };
}
