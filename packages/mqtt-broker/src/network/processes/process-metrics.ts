import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import type { ProcessStats } from './listener-processes.js';

/** Registers the metrics of the listener processes. A single-process server does not have them. */
export function registerProcessMetrics(metrics: MetricsRegistry, numbers: () => readonly ProcessStats[]): void {
  const ofEach = (read: (process: ProcessStats) => number) => () =>
    numbers().map((process, at) => ({ labels: { process: String(at + 1) }, value: read(process) }));
  metrics.gauge(
    {
      name: 'mqtt_listener_process_clients',
      help: 'Clients connected through a listener process, by `process`.',
    },
    ofEach(({ clients }) => clients),
  );
  metrics.counter(
    { name: 'mqtt_listener_process_cpu_seconds_total', help: 'CPU time of a listener process, by `process`.' },
    ofEach(({ cpuSeconds }) => cpuSeconds),
  );
  metrics.counter(
    { name: 'mqtt_listener_process_restarts_total', help: 'Restarts of a listener process, by `process`.' },
    ofEach(({ restarts }) => restarts),
  );
}
