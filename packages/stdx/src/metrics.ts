// The metrics registry interface. Counters and gauges are plain numbers owned by the instrumented code and read at
// scrape time, so the hot path costs one addition. Names follow the Prometheus conventions: the unit comes last, and
// counters end in _total.

export interface MetricSample {
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

export interface MetricDescription {
  readonly name: string;
  readonly help: string;
}

export interface HistogramDescription extends MetricDescription {
  /** Upper bounds in ascending order. */
  readonly buckets: readonly number[];
}

export interface Histogram {
  observe(value: number): void;
}

export interface MetricsRegistry {
  /** Registers a counter. `read` is called at every scrape. */
  counter(description: MetricDescription, read: () => number | readonly MetricSample[]): void;
  /** Registers a gauge. `read` is called at every scrape. */
  gauge(description: MetricDescription, read: () => number | readonly MetricSample[]): void;
  histogram(description: HistogramDescription): Histogram;
}

/** Discards all metrics. The default in every library. */
export const nullMetrics: MetricsRegistry = {
  counter: () => {},
  gauge: () => {},
  histogram: () => ({ observe: () => {} }),
};
