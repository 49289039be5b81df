// Compares the broker's CPU time and latency with Mosquitto, FlashMQ, aedes, NATS and a bare Node forwarder, and
// measures the cost of plug-ins.

import { setTimeout as sleep } from 'node:timers/promises';
import { aedes, Broker, type BrokerKind, bareForwarder, builds, flashmq, mosquitto, natsNode } from './brokers.js';
import { findNats } from './peers.js';
import { measurePlugins } from './plugins.js';
import { pinToClientCore } from './processes.js';
import { Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';
import {
  DURABLE_ROWS,
  LoadGenerator,
  type Measurement,
  recordDurable,
  WORKLOADS,
  type WorkloadName,
} from './workloads.js';

/** Lets a broker finish its startup work before the first measurement. */
const SETTLE_MS = 300;

/** NATS with `sync_interval: always` needs a sync for each message. */
const SYNCED_MESSAGES_MAX = 6000;

const STORED_ROWS = { ...DURABLE_ROWS, 'durable-batch': { title: '`durable-batch`, CPU µs' } };

const ROWS = {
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
  const { rounds, earlier, passes, scenarios } = context;
  // The keys of a constant. `storm` is first, because it needs a new broker.
  const all = (Object.keys(WORKLOADS) as WorkloadName[]).filter((name) => name !== 'durable-online');
  const workloads = all.filter((name) => scenarios?.includes(name) ?? true);
  if (scenarios && workloads.length < scenarios.length) throw new Error(`--scenarios accepts: ${all.join(', ')}`);
  const generator = new LoadGenerator(context);
  const samples = new Samples(ROWS, rounds);
  const stored = new Samples(STORED_ROWS, rounds);
  const nats = new Map((earlier ? [] : findNats()).toReversed().map((peer) => [natsNode(peer), peer.sync]));
  const peers = () => [...nats.keys(), ...mosquitto(['max_inflight_messages 0']), ...flashmq(), aedes, bareForwarder];
  // The brokers of a group run at the same time, and take turns at each workload.
  const groups = [builds(earlier), ...(earlier ? [] : peers().map((peer) => [peer]))];
  const record = (contender: string, round: number, name: (typeof all)[number], result: Measurement): void => {
    if (name === 'durable-latency' || name === 'durable-single')
      recordDurable(stored.recorder(contender, round), name, result);
    else if (name === 'durable-batch') stored.recorder(contender, round)(name, result.cpuUs);
    else samples.recorder(contender, round)(name, result.cpuUs);
    if (name === 'latency1') samples.recorder(contender, round)('p99', result.p99Us);
  };
  pinToClientCore();
  for (const [group, round] of interleave(groups, rounds)) {
    const brokers = new Map<BrokerKind, Broker | undefined>();
    const remove = async (kind: BrokerKind) => {
      await brokers.get(kind)?.remove();
      brokers.delete(kind);
    };
    for (const name of workloads)
      for (const [kind, pass] of interleave(group, passes)) {
        if (nats.has(kind) && !(name in DURABLE_ROWS)) continue;
        if (name === 'storm') await remove(kind);
        if (!brokers.has(kind)) {
          brokers.set(kind, await attempt(`${kind.name}, startup`, () => Broker.start(kind)));
          await sleep(SETTLE_MS);
        }
        const broker = brokers.get(kind);
        if (broker === undefined) continue;
        const code = kind.isNative || pass > 0 ? 'warm' : 'cold';
        const countMax = nats.get(kind) === 'always' ? SYNCED_MESSAGES_MAX : undefined;
        const target = { port: broker.port, pids: [broker.process.pid], code, countMax } as const;
        const result = await attempt(`${kind.name}, ${name}`, () => generator.measure(name, target));
        // After a failure the broker may have crashed or hung, so the next workload gets a new one.
        if (result === undefined) await remove(kind);
        else record(kind.name, round, name, result);
      }
    for (const kind of group) await remove(kind);
  }
  const plugins = earlier ? '' : await measurePlugins(generator, workloads, rounds);
  return {
    markdown: `Durable messages:\n\n${stored.byRow()}\n\nClean sessions:\n\n${samples.byRow()}\n\nPlug-ins:\n\n${plugins}`,
    comparison: `${stored.comparison()}\n\n${samples.comparison()}`.trim(),
  };
}
