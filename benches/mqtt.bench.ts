// Compares the rate and CPU time of one node with Mosquitto, FlashMQ, aedes, NATS and bare Node.

import { setTimeout as sleep } from 'node:timers/promises';
import {
  aedes,
  Broker,
  type BrokerKind,
  bareForwarder,
  bareLog,
  builds,
  flashmq,
  mosquitto,
  natsNode,
} from './brokers.js';
import { LoadGenerator } from './load-generator.js';
import { type Contender, contenderOf, measurePaired, onServerCore, recordPaired } from './paired.js';
import { findNats } from './peers.js';
import { pinToClientCore } from './processes.js';
import { Samples } from './samples.js';
import { attempt, type BenchContext, inRoundOrder, interleave, type Report } from './section.js';
import { DURABLE_ROWS, type WorkloadName } from './workloads.js';

/** Lets a broker finish its startup work before the first measurement. */
const SETTLE_MS = 300;
const STORM_CLIENTS = 10_000;

/** `durable-single` and `storm` are first, because they also measure a new server. */
const DURABLE = ['durable-single', 'durable-latency', 'durable-batch'] as const;
const CLEAN = ['single1', 'latency1', 'pair0', 'pair1', 'fanout0'] as const;
const SCENARIOS: readonly string[] = [...DURABLE, 'storm', ...CLEAN];

const CLEAN_ROWS = {
  'single1 rate': { title: '200 pairs, one message at a time, messages/s', better: 'higher' },
  'single1 cpu': { title: '200 pairs, one message at a time, CPU µs' },
  'pair1 rate': { title: '10 pairs, in batches, messages/s', better: 'higher' },
  'pair1 cpu': { title: '10 pairs, in batches, CPU µs' },
  storm: { title: '10,000 clients connect to a new server, CPU µs' },
} as const;

const DETAIL_ROWS = {
  'durable-single first': { title: '`durable-single`, messages/s in the first second of a server', better: 'higher' },
  'durable-single p50': { title: '`durable-single`, median µs to PUBACK' },
  'durable-latency p50': { title: '`durable-latency`, median µs to PUBACK' },
  'durable-batch rate': { title: '`durable-batch`, messages/s', better: 'higher' },
  'durable-batch cpu': { title: '`durable-batch`, CPU µs' },
  'storm again': { title: '`storm` for the second time, CPU µs' },
  'latency1 cpu': { title: '`latency1`, CPU µs' },
  'pair0 rate': { title: '`pair0`, messages/s', better: 'higher' },
  'pair0 cpu': { title: '`pair0`, CPU µs' },
  'fanout0 rate': { title: '`fanout0`, messages/s', better: 'higher' },
  'fanout0 cpu': { title: '`fanout0`, CPU µs' },
} as const;

const ROWS = { ...DURABLE_ROWS, ...CLEAN_ROWS, ...DETAIL_ROWS };

export async function run(context: BenchContext): Promise<Report> {
  const { quick, rounds, earlier, scenarios = SCENARIOS } = context;
  if (scenarios.some((name) => !SCENARIOS.includes(name))) throw new Error(`--scenarios accepts: ${SCENARIOS}`);
  const generator = new LoadGenerator(context);
  const samples = new Samples<string>(ROWS, rounds);
  const both = earlier ? [] : [...mosquitto(['max_inflight_messages 0']), aedes];
  const nats = earlier
    ? []
    : findNats()
        .toReversed()
        .map((peer) => natsNode(peer));
  // FlashMQ queues at most 65,535 messages for a session, which is less than a durable workload sends.
  const durableKinds = [...builds(earlier), ...(earlier ? [] : [...nats, ...both, bareLog])];
  const cleanKinds = [...builds(earlier), ...(earlier ? [] : [...both, ...flashmq(), bareForwarder])];

  const measureMessages = async (name: WorkloadName, group: Contender[], round: number) => {
    if (scenarios.includes(name))
      recordPaired(samples, name, await measurePaired(generator, name, group, context), round);
  };
  const measureStorms = async (group: Contender[], round: number) => {
    const flags = `--prefix storm --connect ${quick ? 200 : STORM_CLIENTS}`;
    for (const [contender, pass] of interleave(group, 2))
      await attempt(`${contender.name}, storm`, async () => {
        for (const target of contender.targets) {
          const { cpuUs } = await onServerCore(contender, () => generator.run(flags, target));
          samples.recorder(contender.name, round)(pass === 0 ? 'storm' : 'storm again', cpuUs);
        }
      });
  };

  pinToClientCore();
  for (let round = 0; round < rounds; round++) {
    await withNewServers(durableKinds, round, async (group) => {
      for (const name of DURABLE) await measureMessages(name, group, round);
    });
    await withNewServers(cleanKinds, round, async (group) => {
      if (scenarios.includes('storm')) await measureStorms(group, round);
      for (const name of CLEAN) await measureMessages(name, group, round);
    });
  }
  const fresh = [
    'A new RobustMQ server, whose code V8 has not compiled yet, relative to a warm one:\n',
    `- Rate for 200 publishers in its first second: ${samples.quotient('durable-single first', 'durable-single rate')}`,
    `- CPU time for its first 10,000 connections, relative to the next 10,000: ${samples.quotient('storm', 'storm again')}`,
  ];
  const parts = [
    `Durable messages:\n\n${samples.paired(Object.keys(DURABLE_ROWS))}`,
    `Clean sessions, for which nothing is stored:\n\n${samples.paired(Object.keys(CLEAN_ROWS))}`,
    fresh.join('\n'),
  ];
  return {
    markdown: parts.join('\n\n'),
    details: samples.paired(Object.keys(DETAIL_ROWS)),
    comparison: samples.comparison(),
  };
}

/** Two processes of one program differ, so each round has new ones. They start, and begin, in alternating order. */
async function withNewServers(
  kinds: readonly BrokerKind[],
  round: number,
  work: (group: Contender[]) => Promise<void>,
): Promise<void> {
  const brokers: Broker[] = [];
  for (const kind of inRoundOrder(kinds, round)) {
    const broker = await attempt(`${kind.name}, startup`, () => Broker.start(kind));
    if (broker !== undefined) brokers.push(broker);
  }
  await sleep(SETTLE_MS);
  await work(brokers.map(contenderOf));
  for (const broker of brokers) await broker.remove();
}
