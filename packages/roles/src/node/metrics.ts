import type { Health, NodeMetrics } from '@robustmq/node-runtime';
import { healthProblems } from './health-problems.js';

/** A scrape does not wait for the checks: it starts them, and gets the result of the previous run. */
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
