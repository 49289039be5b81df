import type { RecordableHistogram } from 'node:perf_hooks';
import { assert } from '@robustmq/stdx/assert';
import { type Clock, systemClock } from '@robustmq/stdx/clock';
import type {
  Histogram,
  HistogramDescription,
  MetricDescription,
  MetricSample,
  MetricsRegistry,
} from '@robustmq/stdx/metrics';
import { onAbort } from '@robustmq/stdx/on-abort';
import type { AddedMember } from '@robustmq/stdx/optional-member-type';
import { collectDefaultMetrics, type Metric, Registry } from 'prom-client';
import { EventLoopDelayMonitor } from './event-loop-delay.js';
import { openHandles } from './open-handle-metrics.js';

export interface PrometheusMetrics extends MetricsRegistry {
  readonly contentType: string;
  /** Collects all metrics and returns them in the Prometheus text format. */
  expose(): Promise<string>;
  /** See `NodeMetrics`. */
  part?: AddedMember;
}

/** The registry that createMetrics() returns. */
export interface NodeMetrics extends PrometheusMetrics {
  /** If `read` returns a promise, the scrape waits for it. The promise must therefore settle soon and never reject. */
  gauge(
    description: MetricDescription,
    read: () => number | readonly MetricSample[] | Promise<number | readonly MetricSample[]>,
  ): void;
  /** Returns a scoped registry for a component that may stop before the process. end() unregisters its metrics. */
  part(): NodeMetrics & { end(): void };
}

/**
 * Creates a registry with the process metrics: memory, CPU, event-loop delay and garbage collection. The measurement of
 * the delay stops when `closed` aborts.
 */
export function createMetrics(
  labels: Readonly<Record<string, string>> = {},
  clock: Clock = systemClock,
  closed?: AbortSignal,
): NodeMetrics {
  const registry = new ProcessRegistry(closed);
  registry.setDefaultLabels(labels);
  for (const metric of defaultMetrics()) registry.registerMetric(metric);
  const metrics = wrapRegistry(registry, () => {});
  for (const [name, { help, read }] of openHandles(clock)) {
    registry.removeSingleMetric(name);
    // the registry uses only a metric's name and get()
    registry.registerMetric(new CallbackMetric('gauge', { name, help }, read) as unknown as Metric);
  }
  const { histogram } = registry.delay;
  for (const [reading, [help, read]] of Object.entries(EVENT_LOOP_DELAY)) {
    const name = `nodejs_eventloop_lag_${reading}_seconds`;
    registry.removeSingleMetric(name);
    metrics.gauge({ name, help }, () => (histogram.count === 0 ? 0 : read(histogram) / 1e9));
  }
  return metrics;
}

let defaults: Registry | undefined;

/**
 * Returns prom-client's default metrics. All registries share them, because prom-client cannot stop their monitors,
 * which keep their registry in memory.
 */
function defaultMetrics(): Metric[] {
  if (defaults === undefined) {
    defaults = new Registry();
    collectDefaultMetrics({ register: defaults, eventLoopMonitoringPrecision: SAMPLING_DISABLED_MS });
  }
  return defaults.getMetricsAsArray().flatMap(({ name }) => defaults?.getSingleMetric(name) ?? []);
}

/** The longest timer that Node.js supports, which effectively disables prom-client's own sampling. */
const SAMPLING_DISABLED_MS = 2 ** 31 - 1;

const EVENT_LOOP_DELAY: Readonly<
  Record<string, readonly [help: string, read: (delay: RecordableHistogram) => number]>
> = {
  min: ['The minimum recorded event loop delay.', ({ min }) => min],
  max: ['The maximum recorded event loop delay.', ({ max }) => max],
  mean: ['The mean of the recorded event loop delays.', ({ mean }) => mean],
  stddev: ['The standard deviation of the recorded event loop delays.', ({ stddev }) => stddev],
  p50: ['The 50th percentile of the recorded event loop delays.', (delay) => delay.percentile(50)],
  p90: ['The 90th percentile of the recorded event loop delays.', (delay) => delay.percentile(90)],
  p99: ['The 99th percentile of the recorded event loop delays.', (delay) => delay.percentile(99)],
};

/** A registry that starts measuring the event-loop delay at the first scrape. */
class ProcessRegistry extends Registry {
  /** Event-loop delays since the last scrape. */
  readonly delay = new EventLoopDelayMonitor();

  constructor(closed: AbortSignal | undefined) {
    super();
    if (closed) onAbort(closed, () => this.delay.stop());
  }

  override async metrics(): Promise<string> {
    this.delay.update();
    this.delay.start();
    const text = await super.metrics();
    this.delay.histogram.reset();
    // prom-client gives three gauges names that end in `_total`, which `promtool check metrics` rejects. The names must
    // not change, so the gauges are declared untyped. An untyped metric may have any name.
    return text.replaceAll(/^(# TYPE nodejs_\w+_total) gauge$/gm, '$1 untyped');
  }
}

/** `onRegistered` is called with the name of each metric that is registered through the result. */
function wrapRegistry(registry: Registry, onRegistered: (name: string) => void): NodeMetrics {
  const register = (metric: CallbackMetric | UnlabeledHistogram): void => {
    // Values are read at scrape time instead of being stored in prom-client. The registry uses only name and get().
    registry.registerMetric(metric as unknown as Metric);
    onRegistered(metric.name);
  };
  return {
    contentType: registry.contentType,
    expose: () => registry.metrics(),
    counter: (description, read) => register(new CallbackMetric('counter', description, read)),
    gauge: (description, read) => register(new CallbackMetric('gauge', description, read)),
    histogram: (description) => {
      const histogram = new UnlabeledHistogram(description);
      register(histogram);
      return histogram;
    },
    part: () => {
      const names: string[] = [];
      let hasEnded = false;
      const end = () => {
        hasEnded = true;
        for (const one of names.splice(0)) registry.removeSingleMetric(one);
      };
      const onRegistered = (name: string) => {
        if (!hasEnded) names.push(name);
        else registry.removeSingleMetric(name); // an abandoned startup may still register metrics
      };
      return { ...wrapRegistry(registry, onRegistered), end };
    },
  };
}

type ReadSamples = () => number | readonly MetricSample[] | Promise<number | readonly MetricSample[]>;

/** A metric whose value is read from a callback at every scrape. */
class CallbackMetric {
  readonly name: string;
  readonly #help: string;
  readonly #type: 'counter' | 'gauge';
  readonly #read: ReadSamples;

  constructor(type: 'counter' | 'gauge', { name, help }: MetricDescription, read: ReadSamples) {
    this.name = name;
    this.#help = help;
    this.#type = type;
    this.#read = read;
  }

  async get(): Promise<object> {
    const read = await this.#read();
    const values = typeof read === 'number' ? [{ labels: {}, value: read }] : read;
    return { name: this.name, help: this.#help, type: this.#type, values, aggregator: 'sum' };
  }
}

/** A histogram without labels. Label handling dominates the cost of an observation in prom-client's histogram. */
class UnlabeledHistogram implements Histogram {
  readonly name: string;
  readonly #help: string;
  readonly #bounds: readonly number[];
  /** The non-cumulative count of each bucket. The last element counts values above the highest bound. */
  readonly #counts: number[];
  #sum = 0;

  constructor({ name, help, buckets }: HistogramDescription) {
    this.name = name;
    this.#help = help;
    this.#bounds = buckets;
    this.#counts = [...buckets, Number.POSITIVE_INFINITY].map(() => 0);
  }

  observe(value: number): void {
    assert(Number.isFinite(value), 'an observed value is finite', value);
    let at = 0;
    while (at < this.#bounds.length && value > (this.#bounds[at] as number)) at++; // at < length
    this.#counts[at] = (this.#counts[at] as number) + 1; // there is one more count than bounds
    this.#sum += value;
  }

  get(): Promise<object> {
    const { name } = this;
    let count = 0;
    const values: object[] = this.#counts.map((own, at) => {
      count += own;
      return { metricName: `${name}_bucket`, labels: { le: this.#bounds[at] ?? '+Inf' }, value: count };
    });
    values.push({ metricName: `${name}_sum`, labels: {}, value: this.#sum });
    values.push({ metricName: `${name}_count`, labels: {}, value: count });
    return Promise.resolve({ name, help: this.#help, type: 'histogram', values, aggregator: 'sum' });
  }
}
