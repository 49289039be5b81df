// Measures the latency of a well-behaved client, and the server's memory, while other clients overload the server.

import { setTimeout as sleep } from 'node:timers/promises';
import { connectAsync } from 'mqtt';
import { Broker, robustmq } from './brokers.js';
import { CLIENT_CORE, isRunning, launch, pinned, pinToClientCore, poll, residentMib } from './processes.js';
import { Samples } from './samples.js';
import { attempt, type BenchContext, type Report } from './section.js';
import { median } from './statistics.js';

/** Defined in overload-clients.mjs. */
const LOADS = ['reconnects', 'small-messages', 'fanout-flood', 'stalled-subscribers', 'largest-packets'];
const PUBLISH_INTERVAL_MS = 20;

const ROWS = {
  median: { title: 'Median latency, ms' },
  worst: { title: 'Worst latency, ms' },
  memory: { title: 'Peak memory, MiB' },
};

export async function run({ quick }: BenchContext): Promise<Report> {
  const samples = new Samples(ROWS, 1);
  pinToClientCore();
  for (const load of LOADS)
    await attempt(load, async () => {
      const broker = await Broker.start(robustmq());
      const { latenciesMs, peakMib } = await observe(broker, load, quick ? 1 : 8);
      const record = samples.recorder(`\`${load}\``, 0);
      record('median', median(latenciesMs));
      record('worst', Math.max(...latenciesMs));
      record('memory', peakMib);
      await broker.remove();
    });
  return { markdown: samples.byContender('Load') };
}

async function observe(broker: Broker, load: string, seconds: number) {
  const open = () => connectAsync(`mqtt://127.0.0.1:${broker.port}`, { reconnectPeriod: 0 });
  const [publisher, subscriber] = [await open(), await open()];
  const latenciesMs: number[] = [];
  subscriber.on('message', (_topic, sentAt) => latenciesMs.push(performance.now() - Number(String(sentAt))));
  await subscriber.subscribeAsync('probe', { qos: 1 });
  const command = [process.execPath, 'benches/overload-clients.mjs', load, String(broker.port), String(seconds)];
  const clients = launch(pinned(CLIENT_CORE, command));
  let peakMib = 0;
  let sent = 0;
  for (; isRunning(clients); sent++) {
    publisher.publish('probe', String(performance.now()), { qos: 1 });
    peakMib = Math.max(peakMib, residentMib(broker.process));
    await sleep(PUBLISH_INTERVAL_MS);
  }
  if (clients.exitCode !== 0) throw new Error('the overloading clients failed');
  await poll('the messages of the well-behaved client', async () => latenciesMs.length >= sent);
  await Promise.all([publisher.endAsync(true), subscriber.endAsync(true)]);
  return { latenciesMs, peakMib };
}
