import type { Health, NodeMetrics } from '@robustmq/node-runtime';
import type { BackupMonitor } from './backup-monitor.js';
import { healthProblems } from './health-problems.js';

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

export function registerBackupMetric(metrics: NodeMetrics, facts: { readonly backups?: BackupMonitor }): void {
  metrics.gauge(
    {
      name: 'backup_last_success_timestamp_seconds',
      help: 'The Unix time at which the last successful backup of the cluster started. 0 if there is none.',
    },
    async () => ((await facts.backups?.report())?.last?.createdMs ?? 0) / 1000,
  );
}
