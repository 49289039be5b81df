// Measures a cluster of three nodes that run all roles: message cost, session takeover and failover.

import { Broker, robustmq } from './brokers.js';
import { elapsedMs, freePort, pinToClientCore, poll } from './processes.js';
import { connectPacket, createSession, openClient, publishAll, receiveQueued } from './raw-clients.js';
import { median, OURS, Samples } from './samples.js';
import { attempt, type BenchContext, type Report } from './section.js';
import { LoadGenerator } from './workloads.js';

const TAKEOVERS = 50;
const RECONNECT_DELAY_MS = 50;

const ROWS = {
  local: { title: '`pair1` on one node, CPU µs' },
  remote: { title: '`pair1` from one node to another, CPU µs' },
  single: { title: '`single1` from one node to another, CPU µs' },
  durable: { title: '`durable-single`, CPU µs' },
  takeover: { title: 'Session takeover by another node: CONNACK, ms' },
  SIGKILL: { title: 'Client failover after `kill -9`, ms' },
  SIGSTOP: { title: 'Client failover after SIGSTOP, ms' },
};

type Nodes = readonly [Broker, Broker, Broker];

export async function run(context: BenchContext): Promise<Report> {
  const generator = new LoadGenerator(context);
  const samples = new Samples(ROWS, context.rounds);
  pinToClientCore();
  for (let round = 0; round < context.rounds; round++) {
    const record = samples.recorder(OURS, round);
    await withCluster('messages and kill -9', async (nodes) => {
      const local = { port: nodes[0].port, pids: nodes.map(({ process }) => process.pid) };
      const remote = { ...local, subscriberPort: nodes[1].port };
      await generator.measure('pair1', remote); // warm-up
      record('local', (await generator.measure('pair1', local)).cpuUs);
      record('remote', (await generator.measure('pair1', remote)).cpuUs);
      record('single', (await generator.measure('single1', remote)).cpuUs);
      record('durable', (await generator.measure('durable-single', local)).cpuUs);
      record('takeover', await takeoverMs(nodes));
      record('SIGKILL', await failoverMs(nodes, 'SIGKILL'));
    });
    await withCluster('SIGSTOP', async (nodes) => record('SIGSTOP', await failoverMs(nodes, 'SIGSTOP')));
  }
  return { markdown: samples.byRow() };
}

async function withCluster(name: string, work: (nodes: Nodes) => Promise<void>): Promise<void> {
  await attempt(name, async () => {
    const addresses: string[] = [];
    while (addresses.length < 3) addresses.push(`127.0.0.1:${await freePort()}`);
    const peers = addresses.map((address, i) => `meta.peers.${i + 1}=${address}`);
    const start = async (id: number) => {
      const node = [
        `node_id=${id}`,
        `grpc.bind=${addresses[id - 1]}`,
        `mqtt.cluster.bind=127.0.0.1:${await freePort()}`,
      ];
      return await Broker.start(robustmq([...node, 'mqtt.cluster.brokers=many', ...peers]));
    };
    const nodes = await Promise.all([start(1), start(2), start(3)]);
    await work(nodes);
    await Promise.all(nodes.map((node) => node.remove()));
  });
}

/** Returns the median time to the CONNACK for a client that is still connected to the other node. */
async function takeoverMs([first, second]: Nodes): Promise<number> {
  await createSession(first.port, 'roaming', 'roaming/#');
  const timesMs: number[] = [];
  for (let i = 0; i < TAKEOVERS; i++)
    timesMs.push(await elapsedMs(() => openClient((i % 2 === 0 ? second : first).port, [connectPacket('roaming')])));
  return median(timesMs);
}

/** Returns the time until a session of the failed node has received its queued message from another node. */
async function failoverMs([, survivor, failing]: Nodes, signal: 'SIGKILL' | 'SIGSTOP'): Promise<number> {
  await createSession(failing.port, 'failover', 'failover');
  await publishAll(survivor.port, { count: 1, topic: () => 'failover' });
  failing.process.kill(signal);
  const receive = () => receiveQueued(survivor.port, 'failover', 1).then(() => true);
  return await elapsedMs(() => poll('the queued message', receive, RECONNECT_DELAY_MS));
}
