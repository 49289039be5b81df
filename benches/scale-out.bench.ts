// Measures how the capacity for stored messages grows from 2 brokers and 3 journal nodes to 8 and 6. All processes share
// one machine, so capacity is computed: it is the inverse of the busiest process's CPU time per message.
//
// The two clusters work at the same time. Otherwise the larger one alone would pay for the context switches and cold
// caches of an oversubscribed machine, and the machine's speed would drift between the two measurements.

import { at } from '@robustmq/stdx/at';
import { ClusterNode } from './cluster-node.js';
import { stopAll } from './fleet-setup.js';
import { bytesRead, cpuMicrosecondsEach, freePort } from './processes.js';
import { concurrently, type Device, openDevice } from './raw-clients.js';
import { format, Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';

const SMALL = { brokers: 2, journals: 3, shards: 1 };
const LARGE = { brokers: 8, journals: 6, shards: 2 };
const QUICK_LARGE = { brokers: 3, journals: 3, shards: 2 };
/** `devices` is also the number of messages in flight. */
const FULL = { devices: 1000, messages: 24_000 };
const QUICK = { devices: 20, messages: 200 };
const SERVICES = 8;
const ROUNDS_MAX = 3;
/** Each of eight brokers sees few messages, so V8 compiles for a long time. */
const WARM_UPS = 3;
const WORKLOADS = ['telemetry', 'commands'] as const;

const ROWS = {
  small: { title: '2×3: busiest process, CPU µs' },
  large: { title: '8×6: busiest process, CPU µs' },
  total: { title: '8×6: all processes, CPU µs' },
  gain: { title: 'Capacity of 8×6 relative to 2×3' },
};

/** With `isDone`, the load continues beyond `messages`, or ends earlier. */
type Load = typeof FULL & { readonly isDone?: () => boolean };
type Workload = (typeof WORKLOADS)[number];
type Cluster = Awaited<ReturnType<typeof startCluster>>;

export async function run(context: BenchContext): Promise<Report> {
  const load = context.quick ? QUICK : FULL;
  const grown = { devices: (load.devices * LARGE.brokers) / SMALL.brokers, messages: 3 * load.messages };
  const rounds = Math.min(context.rounds, ROUNDS_MAX);
  const samples = new Samples(ROWS, rounds);
  const small = await startCluster(SMALL, load.devices);
  const large = await startCluster(context.quick ? QUICK_LARGE : LARGE, grown.devices);
  const trials = [
    { name: 'proportional load', load: grown },
    { name: 'constant load', load },
  ];
  for (const workload of WORKLOADS) {
    const measure = async (largeLoad: typeof FULL) => {
      let isDone = false;
      const ofLarge = cpuPerMessage(large, workload, largeLoad).finally(() => {
        isDone = true;
      });
      const ofSmall = cpuPerMessage(small, workload, { ...load, isDone: () => isDone });
      return await Promise.all([ofSmall, ofLarge] as const);
    };
    for (let i = 0; i < WARM_UPS; i++) await attempt('warm-up', () => measure(grown));
    for (const [trial, round] of interleave(trials, rounds)) {
      const used = await attempt(`${workload}, ${trial.name}`, () => measure(trial.load));
      if (used === undefined) continue;
      const record = samples.recorder(`\`${workload}\`, ${trial.name}`, round);
      const [ofSmall, ofLarge] = used;
      record('small', ofSmall.busiest);
      record('large', ofLarge.busiest);
      record('total', ofLarge.total);
      record('gain', ofSmall.busiest / ofLarge.busiest);
    }
  }
  await stopAll(large.nodes);
  const spare = await attempt('a broker without clients', () => measureSpare(small, load));
  return { markdown: `${samples.byContender('Workload')}\n\n${spare ?? ''}` };
}

async function cpuPerMessage(cluster: Cluster, workload: Workload, load: Load) {
  let messages = 0;
  const processes = cluster.nodes.map(({ process }) => process);
  const used = await cpuMicrosecondsEach(processes, async () => {
    messages = await cluster.send(workload, load);
  });
  console.error(`CPU µs by node: ${used.map((us) => format(us / messages)).join(' ')}`);
  return { busiest: Math.max(...used) / messages, total: used.reduce((a, b) => a + b) / messages };
}

async function measureSpare(cluster: Cluster, load: typeof FULL): Promise<string> {
  const { process } = at(await cluster.add('broker', 1), 0);
  const figures: string[] = [];
  for (const workload of WORKLOADS) {
    await cluster.send(workload, load); // the new broker catches up
    const before = bytesRead(process);
    await cluster.send(workload, load);
    figures.push(`${format((bytesRead(process) - before) / load.messages)} in \`${workload}\``);
  }
  return `Bytes per stored message to a broker without clients, added to 2×3: ${figures.join(', ')}.`;
}

async function startCluster(shape: typeof SMALL, deviceCount: number) {
  const voters = [await freePort()];
  const settings = [
    'journal.replication_factor=3',
    'mqtt.cluster.brokers=many',
    `mqtt.cluster.message_shards=${shape.shards}`,
  ];
  const nodes: ClusterNode[] = [];
  const add = async (role: string, count: number) => {
    for (let i = 0; i < count; i++)
      nodes.push(await ClusterNode.create(nodes.length + 1, voters, [`roles=${role}`, ...settings]));
    return await Promise.all(nodes.slice(-count).map((node) => node.start()));
  };
  await add('meta', 1);
  await add('journal', shape.journals);
  const brokers = await add('broker', shape.brokers);

  const undelivered = new Map<number, { readonly filter: string; readonly resolve: () => void }>();
  const connect = async (name: string, count: number, filterOf: (index: number) => string) => {
    const clients: Device[] = [];
    await concurrently(count, 200, async (i) => {
      const filter = filterOf(i);
      const onMessage = (n: number) => undelivered.get(n)?.filter === filter && undelivered.get(n)?.resolve();
      clients[i] = await openDevice(at(brokers, i % brokers.length).ports.mqtt, name + i, [filter], onMessage);
    });
    return clients;
  };
  const group = '$share/services/telemetry/#';
  const devices = await connect('device', deviceCount, (i) => `commands/${i}/#`);
  const services = await connect('service', SERVICES, () => group);
  let published = 0;
  const sendOne = async (workload: Workload, load: Load) => {
    const n = published++;
    const device = n % load.devices;
    // Dividing by 9 makes the broker of a service independent of the broker of the device.
    const [sender, topic, filter] =
      workload === 'telemetry'
        ? [at(devices, device), `telemetry/${device}/data`, group]
        : [at(services, Math.floor(n / 9) % SERVICES), `commands/${device}/set`, `commands/${device}/#`];
    const delivered = new Promise<void>((resolve) => undelivered.set(n, { filter, resolve }));
    await Promise.all([sender.publish(topic, n), delivered]);
    undelivered.delete(n);
  };
  /** Resolves with the number of messages when all are acknowledged and delivered. */
  const send = async (workload: Workload, load: Load) => {
    const first = published;
    const { isDone = () => published - first >= load.messages } = load;
    await concurrently(load.devices, load.devices, async () => {
      while (!isDone()) await sendOne(workload, load);
    });
    return published - first;
  };
  return { nodes, add, send };
}
