import type { Health, NodeMetrics } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import { waitAtMost } from '@robustmq/stdx/pause';
import { heapLimitBytes } from '@robustmq/stdx/process-memory';
import type { FaultToleranceMonitor } from '../fault-tolerance/fault-tolerance-monitor.js';
import { healthProblems } from '../health/health-problems.js';
import type { MemoryMonitor } from '../memory/memory-monitor.js';
import type { BackupMonitor } from '../status/backup-monitor.js';
import type { BrokerInstance } from './broker-instance.js';

/** A scrape waits for the health checks, which take at most a second. */
export function registerHealthMetric(metrics: NodeMetrics, health: Health): void {
  metrics.gauge(
    {
      name: 'health_problems',
      help: 'Health checks that fail or are degraded, including the check for failed nodes and lost redundancy.',
    },
    async () => healthProblems(await health.report()).length,
  );
}

export function registerTlsMetric(metrics: NodeMetrics, problems: () => Record<string, readonly string[]>): void {
  metrics.gauge(
    {
      name: 'tls_file_problems',
      help: 'Problems of the certificates, CAs and revocation lists in use, by `kind`: `unusable` (connections fail), `expiring`.',
    },
    async () => Object.entries(problems()).map(([kind, { length }]) => ({ labels: { kind }, value: length })),
  );
}

export function registerMemoryMetrics(
  metrics: NodeMetrics,
  memory: Pick<MemoryMonitor, 'liveUsage' | 'limitBytes' | 'residentBytes' | 'residentThreshold'>,
): void {
  metrics.gauge(
    {
      name: 'memory_resident_threshold_ratio',
      help: 'The fraction of the limit from which new connections may be turned away.',
    },
    () => memory.residentThreshold,
  );
  metrics.gauge({ name: 'memory_limit_bytes', help: 'The memory that this node may use.' }, () => memory.limitBytes);
  metrics.gauge(
    {
      name: 'memory_resident_bytes',
      help: 'The resident memory of this node, including its listener processes, without mapped files. Near the limit, new connections are turned away.',
    },
    () => memory.residentBytes,
  );
  metrics.gauge({ name: 'memory_heap_limit_bytes', help: 'The limit of the JavaScript heap.' }, heapLimitBytes);
  metrics.gauge(
    {
      name: 'memory_live_ratio',
      help: 'The fraction of the memory limit in use after the last full garbage collection. From 0.6, new sessions are refused.',
    },
    () => memory.liveUsage,
  );
}

export function registerBackupMetric(
  metrics: NodeMetrics,
  facts: { readonly cluster?: { readonly backups: BackupMonitor } },
): void {
  metrics.gauge(
    {
      name: 'backup_last_success_timestamp_seconds',
      help: 'The Unix time at which the last successful backup of the cluster started. 0 if there is none.',
    },
    async () => ((await facts.cluster?.backups.report())?.last?.createdMs ?? 0) / 1000,
  );
}

export function registerFaultToleranceMetric(
  metrics: NodeMetrics,
  facts: { readonly cluster?: { readonly faultTolerance: FaultToleranceMonitor } },
): void {
  metrics.gauge(
    {
      name: 'cluster_tolerated_node_failures',
      help: 'How many nodes may fail at once, by `component`: `metadata`, `messages`, `brokers`. -1 if it is unavailable.',
    },
    async () =>
      ((await facts.cluster?.faultTolerance.report())?.components ?? []).map(
        ({ name, available, toleratedNodeFailures }) => ({
          labels: { component: name },
          value: available ? toleratedNodeFailures : -1,
        }),
      ),
  );
}

export function registerAuditMetric(metrics: NodeMetrics, facts: { readonly auditFailures?: number }): void {
  metrics.counter(
    { name: 'audit_write_failures_total', help: 'Changes made through this node that are missing from the audit log.' },
    () => facts.auditFailures ?? 0,
  );
}

/** A scrape waits this long for a count from storage, and otherwise omits the metric. */
const STORAGE_MS_MAX = 500;

export function registerDeadLetterMetrics(
  metrics: NodeMetrics,
  { clock, facts }: { readonly clock: Clock; readonly facts: { readonly brokerInstance?: BrokerInstance | undefined } },
): void {
  const inTime = async <Result>(reading: Promise<Result> | undefined): Promise<Result | undefined> => {
    const result = reading?.catch(() => undefined);
    return result && (await waitAtMost(clock, STORAGE_MS_MAX, result)) === 'done' ? await result : undefined;
  };
  metrics.gauge(
    {
      name: 'bridge_dead_letters',
      help: 'The outbound dead letters of the bridge that have not been resent, counted from storage up to 10,000.',
    },
    async () => {
      const owned = facts.brokerInstance?.bridges?.all.filter(({ state }) => state.kind !== 'elsewhere') ?? [];
      const samples = owned.map(async (bridge) => {
        const counted = await inTime(bridge.countDeadLetters());
        return counted === undefined ? [] : [{ labels: { bridge: bridge.name }, value: counted.count }];
      });
      return (await Promise.all(samples)).flat();
    },
  );
  metrics.gauge(
    {
      name: 'dead_letters_bytes',
      help: 'An estimate of the space that the dead letters of all queues, share groups and bridges take. Only the broker that coordinates the share groups reports it.',
    },
    async () => {
      const usage = await inTime(facts.brokerInstance?.serving?.broker.admin.deadLetterSpace.measure());
      return usage === undefined ? [] : [{ labels: {}, value: Math.round(usage.bytes) }];
    },
  );
}
