import type { Histogram, MetricSample, MetricsRegistry } from '@robustmq/stdx/metrics';

interface DiskReading {
  readonly labels: Readonly<Record<string, string>>;
  readonly read: () => number | readonly MetricSample[];
}

/**
 * Returns a metrics registry per disk directory. Counters and gauges with the same name become one metric with a `disk`
 * label. Histograms aggregate all disks.
 */
export function metricsByDisk(metrics: MetricsRegistry): (directory: string) => MetricsRegistry {
  const readings = new Map<string, DiskReading[]>();
  const histograms = new Map<string, Histogram>();
  return (disk) => {
    const register =
      (kind: 'counter' | 'gauge'): MetricsRegistry['gauge'] =>
      (description, read) => {
        const known = readings.get(description.name);
        const all = known ?? [];
        all.push({ labels: { disk }, read });
        if (known) return;
        readings.set(description.name, all);
        metrics[kind](description, () => all.flatMap(samplesOf));
      };
    return {
      counter: register('counter'),
      gauge: register('gauge'),
      histogram: (description) => {
        const histogram = histograms.get(description.name) ?? metrics.histogram(description);
        histograms.set(description.name, histogram);
        return histogram;
      },
    };
  };
}

function samplesOf({ labels, read }: DiskReading): readonly MetricSample[] {
  const value = read();
  if (typeof value === 'number') return [{ labels, value }];
  return value.map((sample) => ({ labels: { ...sample.labels, ...labels }, value: sample.value }));
}
