// Measures three nodes that run all roles, beside three NATS nodes: sessions, idle cost and failover.

import { setTimeout as sleep } from 'node:timers/promises';
import { type ClusterKind, clusterKinds, type Nodes, portOf, removeCluster, startCluster } from './clusters.js';
import { cpuMicroseconds, elapsedMs, pinToClientCore, poll } from './processes.js';
import {
  concurrently,
  connectPacket,
  createSession,
  openClient,
  publishAll,
  receiveQueued,
  runClient,
} from './raw-clients.js';
import { OURS, Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';
import { median } from './statistics.js';

const TAKEOVERS = 50;
const RECONNECT_DELAY_MS = 50;
const CONCURRENCY = 32;
/** V8 collects the garbage of the startup during the first half minute. */
const IDLE = { settleMs: 35_000, measureMs: 10_000 };
/** Lets a cluster finish the previous workload. Without it, NATS closes connections of sessions that move. */
const BETWEEN_WORKLOADS_MS = 1000;
/** Separates the SIGSTOP failovers of the rounds, which otherwise only wait for timeouts at the same time. */
const STAGGER_MS = 2000;

/** NATS starts a Raft group for each subscription, so it gets fewer sessions. */
const SESSIONS = { builds: 1000, nats: 96 };

const ROWS = {
  create: { title: 'Creating a session (cold), CPU µs' },
  resume: { title: 'Resuming a session (cold), CPU µs' },
  move: { title: 'Resuming a session on another node (cold), CPU µs' },
  idle: { title: 'Without clients, CPU ms per second' },
  takeover: { title: 'Session takeover by another node: CONNACK, ms' },
  SIGKILL: { title: 'Client failover after `kill -9`, ms' },
  SIGSTOP: { title: 'Client failover after SIGSTOP, ms' },
};

type Recorder = (row: keyof typeof ROWS, value: number) => void;

export async function run(context: BenchContext): Promise<Report> {
  const { quick, rounds, earlier } = context;
  const samples = new Samples(ROWS, rounds);
  const contenders = clusterKinds(earlier).filter(({ nats }) => nats?.sync !== 'always');
  pinToClientCore();
  for (const [contender, round] of interleave(contenders, rounds))
    await attempt(`${contender.name}, sessions`, async () => {
      const record = samples.recorder(contender.name, round);
      const nodes = await startCluster(contender);
      await measureSessions(nodes, quick ? 20 : SESSIONS[contender.nats ? 'nats' : 'builds'], record);
      await removeCluster(nodes);
    });
  for (const [contender, round] of interleave(
    contenders.filter(({ nats }) => !nats),
    rounds,
  ))
    await attempt(`${contender.name}, takeover and kill -9`, async () => {
      const record = samples.recorder(contender.name, round);
      const nodes = await startCluster(contender);
      record('takeover', await takeoverMs(nodes));
      record('SIGKILL', await failoverMs(nodes, 'SIGKILL'));
      await removeCluster(nodes);
    });
  await measureIdleAndPause(contenders, samples, context);
  return { markdown: samples.byRow(), comparison: samples.comparison() };
}

/** The clusters of all rounds run at the same time, so that their idle periods overlap. */
async function measureIdleAndPause(
  contenders: readonly ClusterKind[],
  samples: Samples<keyof typeof ROWS>,
  { quick, rounds }: BenchContext,
): Promise<void> {
  const idling: { readonly name: string; readonly nodes: Nodes; readonly record: Recorder }[] = [];
  for (const [contender, round] of interleave(contenders, rounds)) {
    const nodes = await attempt(`${contender.name}, startup`, () => startCluster(contender));
    if (nodes !== undefined)
      idling.push({ name: contender.name, nodes, record: samples.recorder(contender.name, round) });
  }
  await sleep(quick ? 0 : IDLE.settleMs);
  const idleMs = quick ? 100 : IDLE.measureMs;
  await Promise.all(
    idling.map(({ name, nodes, record }) =>
      attempt(`${name}, idle`, async () => record('idle', (await clusterCpuUs(nodes, () => sleep(idleMs))) / idleMs)),
    ),
  );
  for (const { name, nodes } of idling) if (name !== OURS) await removeCluster(nodes);

  const ours = idling.filter(({ name }) => name === OURS);
  await Promise.all(
    ours.map(async ({ nodes, record }, index) => {
      await sleep(index * STAGGER_MS);
      await attempt('SIGSTOP', async () => record('SIGSTOP', await failoverMs(nodes, 'SIGSTOP')));
      await removeCluster(nodes);
    }),
  );
}

const clusterCpuUs = (nodes: Nodes, work: () => Promise<unknown>): Promise<number> =>
  cpuMicroseconds(
    nodes.map(({ process }) => process),
    work,
  );

/** The clients are spread over the nodes, so the position of the leader does not decide the result. */
async function measureSessions(nodes: Nodes, count: number, record: Recorder): Promise<void> {
  const cpuUsEach = async (client: (i: number) => Promise<void>) => {
    await sleep(BETWEEN_WORKLOADS_MS);
    return (await clusterCpuUs(nodes, () => concurrently(count, CONCURRENCY, client))) / count;
  };
  await cpuUsEach((i) => createSession(portOf(nodes, i), `warmup${i}`, `warmup/${i}`));
  record('create', await cpuUsEach((i) => createSession(portOf(nodes, i), `device${i}`, `device/${i}`)));
  record('resume', await cpuUsEach((i) => runClient(portOf(nodes, i), [connectPacket(`device${i}`)])));
  record('move', await cpuUsEach((i) => runClient(portOf(nodes, i + 1), [connectPacket(`device${i}`)])));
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
