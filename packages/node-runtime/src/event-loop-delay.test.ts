import { performance } from 'node:perf_hooks';
import timers from 'node:timers';
import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { EventLoopDelayMonitor } from './event-loop-delay.js';

let monitor: EventLoopDelayMonitor;
beforeEach(() => {
  monitor = new EventLoopDelayMonitor();
});
afterEach(() => {
  monitor.stop();
  jest.restoreAllMocks();
});

const waitForIo = (ms: number) => new Promise((resolve) => timers.setTimeout(resolve, ms));
const nextIteration = () => new Promise((resolve) => timers.setImmediate(resolve));

it.each([0, 100])('records a stall that follows %i busy iterations', async (iterations) => {
  monitor.start();
  for (let i = 0; i < iterations; i++) await nextIteration();
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60);
  await until(() => monitor.histogram.max >= 59e6, { step: () => waitForIo(5) });
  expect(monitor.histogram.min).toBeGreaterThan(9.9e6);
});

it('records idle time as punctual intervals, without a timer for each', async () => {
  const setTimer = jest.spyOn(timers, 'setTimeout');
  monitor.start();
  do await waitForIo(200);
  while (monitor.histogram.count < 10 || monitor.histogram.percentile(50) > 10.1e6);
  expect(setTimer.mock.calls.length).toBeLessThan(monitor.histogram.count / 2);
});

it('records a pause that began while the process was idle', () => {
  monitor.start();
  const { nodeTiming } = performance;
  jest.spyOn(systemClock, 'now').mockReturnValue(systemClock.now() + 3000);
  jest.replaceProperty(performance, 'nodeTiming', { ...nodeTiming.toJSON(), idleTime: nodeTiming.idleTime + 3000 });
  monitor.update();
  expect(monitor.histogram.max).toBeGreaterThan(2490e6);
});

it('cannot be started once it has stopped', async () => {
  monitor.stop();
  monitor.start();
  await waitForIo(15);
  monitor.update();
  expect(monitor.histogram.count).toBe(0);
});
