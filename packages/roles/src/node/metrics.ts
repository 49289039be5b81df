import type { Health, NodeMetrics } from '@robustmq/node-runtime';
import type { BackupMonitor } from './backup-monitor.js';
import { healthProblems } from './health-problems.js';

/** A scrape does not wait for the health checks. It starts them, and reports the result of the previous run. */
export function registerHealthMetric({ health, metrics }: { readonly health: Health; readonly metrics: NodeMetrics }) {
  let count = 0;
  metrics.gauge(
    { name: 'health_problems', help: 'Health checks that failed or were degraded at the previous scrape.' },
    () => {
      void health.report().then((report) => {
        count = healthProblems(report).length;
      });
      return count;
    },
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
