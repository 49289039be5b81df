import { expect, it } from '@jest/globals';
import { nullLogger } from '@robustmq/stdx/logger';
import { type MetricsRegistry, nullMetrics } from '@robustmq/stdx/metrics';
import { registerListenerMetrics } from '../../api/metrics/metrics.js';
import { ThrottleReporter } from './throttle-reporter.js';

function setUp() {
  const lines: string[] = [];
  const log = (fields: object | string, message = '') => void lines.push(`${Object(fields).listener}: ${message}`);
  const reporter = new ThrottleReporter({ ...nullLogger, warn: log, info: log });
  const gauges = new Map<string, () => unknown>();
  const metrics: MetricsRegistry = { ...nullMetrics, gauge: ({ name }, read) => gauges.set(name, read) };
  registerListenerMetrics(metrics, [], reporter);
  return { lines, reporter, scrape: () => gauges.get('mqtt_listener_throttled')?.() };
}

it('shows a listener as throttled while any of its processes throttles', () => {
  const { lines, reporter, scrape } = setUp();
  const report = reporter.forListener('tls');
  const values = [scrape()];
  for (const event of ['began', 'began', 'ended', 'ended'] as const) {
    report(event);
    values.push(scrape());
  }
  expect(values).toEqual([0, 1, 1, 1, 0].map((value) => [{ labels: { listener: 'tls' }, value }]));
  expect(lines).toEqual([expect.stringMatching(/^tls: .* has begun/), expect.stringMatching(/^tls: .* has ended/)]);
});

it('logs once for all listeners that it cannot throttle', () => {
  const { lines, reporter } = setUp();
  for (const listener of ['tcp', 'tcp', 'tls']) reporter.forListener(listener)('unsupported');
  expect(lines).toEqual([expect.stringContaining('cannot throttle')]);
});
