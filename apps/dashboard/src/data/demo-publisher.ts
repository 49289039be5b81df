// A demo for users without devices: this page publishes the readings of eight garden sensors under `demo/`.
import { signal } from '@preact/signals';
import { post, RequestError } from './api-client.js';

interface Sensor {
  readonly topic: string;
  readonly everyMs: number;
  readonly value: (timeMs: number) => string;
}

const TAU = 2 * Math.PI;

/** Oscillates around `middle` with two unrelated periods, so that the chart looks realistic. */
const oscillate =
  (middle: number, range: number, decimals: number, minutes: number) =>
  (timeMs: number): string => {
    const turns = timeMs / 60_000 / minutes;
    const part = 0.7 * Math.sin(turns * TAU) + 0.3 * Math.sin(turns * 4.3 * TAU);
    return (middle + range * part).toFixed(decimals);
  };

const valve =
  (minutes: number) =>
  (timeMs: number): string =>
    Math.sin((timeMs / 60_000 / minutes) * TAU) > 0.4 ? 'open' : 'closed';

const SENSORS: readonly Sensor[] = [
  { topic: 'demo/north/temperature', everyMs: 1000, value: oscillate(21, 2.4, 1, 3) },
  { topic: 'demo/north/humidity', everyMs: 2000, value: oscillate(58, 6, 0, 4) },
  { topic: 'demo/north/soil', everyMs: 4000, value: oscillate(0.31, 0.04, 2, 7) },
  { topic: 'demo/north/valve', everyMs: 5000, value: valve(1) },
  { topic: 'demo/south/temperature', everyMs: 1000, value: oscillate(23, 3, 1, 2) },
  { topic: 'demo/south/humidity', everyMs: 2000, value: oscillate(51, 5, 0, 5) },
  { topic: 'demo/south/light', everyMs: 2000, value: oscillate(420, 160, 0, 2.5) },
  { topic: 'demo/south/valve', everyMs: 5000, value: valve(1.5) },
];

/** Whether the demo is running, and the error that stopped it, if any. */
export const demo = signal<{ readonly isRunning: boolean; readonly stoppedBy?: string }>({ isRunning: false });

let timers: ReturnType<typeof setInterval>[] = [];

export function startDemo(): void {
  stopDemo();
  demo.value = { isRunning: true };
  for (const sensor of SENSORS) {
    publish(sensor);
    timers.push(setInterval(publish, sensor.everyMs, sensor));
  }
}

export function stopDemo(stoppedBy?: string): void {
  for (const timer of timers) clearInterval(timer);
  timers = [];
  demo.value = { isRunning: false, ...(stoppedBy && { stoppedBy }) };
}

function publish({ topic, value }: Sensor): void {
  post('/publish', { topic, payload: value(Date.now()), qos: 1 }).catch((error) => {
    // Keep running through a temporary outage, but stop if the server rejects the request.
    if (error instanceof RequestError && error.status >= 400 && error.status < 500 && error.status !== 429)
      stopDemo(error.message);
  });
}
