// Compares the broker's CPU time and latency with Mosquitto, FlashMQ, aedes and a bare Node forwarder, and
// measures the cost of plug-ins.

import { setTimeout as sleep } from 'node:timers/promises';
import { aedes, Broker, bareForwarder, builds, flashmq, mosquitto } from './brokers.js';
import { measurePlugins } from './plugins.js';
import { pinToClientCore } from './processes.js';
import { Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';
import { DURABLE_ROWS, LoadGenerator, recordDurable, WORKLOADS, type WorkloadName } from './workloads.js';

/** Lets a broker finish its startup work before the first measurement. */
const SETTLE_MS = 300;

const ROWS = {
  ...DURABLE_ROWS,
  'durable-batch': { title: '`durable-batch`, CPU µs' },
  storm: { title: '`storm`, CPU µs' },
  single0: { title: '`single0`, CPU µs' },
  single1: { title: '`single1`, CPU µs' },
  latency1: { title: '`latency1`, CPU µs' },
  p99: { title: '`latency1`, p99 µs to delivery' },
  pair0: { title: '`pair0`, CPU µs' },
  pair1: { title: '`pair1`, CPU µs' },
  fanout0: { title: '`fanout0`, CPU µs' },
  fanin0: { title: '`fanin0`, CPU µs' },
};

export async function run(context: BenchContext): Promise<Report> {
  const { rounds, scenarios } = context;
  // The keys of a constant. `storm` is first, on a new broker.
  const all = (Object.keys(WORKLOADS) as WorkloadName[]).filter((name) => name !== 'durable-online');
  const workloads = all.filter((name) => scenarios?.includes(name) ?? true);
  if (scenarios && workloads.length < scenarios.length) throw new Error(`--scenarios accepts: ${all.join(', ')}`);
  const generator = new LoadGenerator(context);
  const samples = new Samples(ROWS, rounds);
  const kinds = [...builds(), ...mosquitto(['max_inflight_messages 0']), ...flashmq(), aedes, bareForwarder];
  pinToClientCore();
  for (const [kind, round] of interleave(kinds, rounds)) {
    const record = samples.recorder(kind.name, round);
    let broker: Broker | undefined;
    for (const name of workloads) {
      if (broker === undefined) {
        broker = await attempt(`${kind.name}, startup`, () => Broker.start(kind));
        await sleep(SETTLE_MS);
      }
      if (broker === undefined) break;
      const target = { port: broker.port, pids: [broker.process.pid], code: kind.isNative ? 'warm' : 'cold' } as const;
      const result = await attempt(`${kind.name}, ${name}`, () => generator.measure(name, target));
      if (result === undefined) {
        // The broker may have crashed or hung, so the next workload gets a new one.
        await broker.remove();
        broker = undefined;
        continue;
      }
      if (name === 'durable-latency' || name === 'durable-single') recordDurable(record, name, result);
      else record(name, result.cpuUs);
      if (name === 'latency1') record('p99', result.p99Us);
    }
    await broker?.remove();
  }
  const plugins = await measurePlugins(generator, workloads, rounds);
  return { markdown: `${samples.byRow()}\n\n${plugins}`, comparison: samples.comparison() };
}
