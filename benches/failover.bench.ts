// Measures how long the clients of a killed broker wait for their sessions, in a large cluster with split roles.

import { at } from '@robustmq/stdx/at';
import { ClusterNode } from './cluster-node.js';
import { adoption, copyDevice, createDevice, deviceOf, retrying, startAll, stopAll } from './fleet-setup.js';
import { cpuMicroseconds, freePort } from './processes.js';
import { concurrently, openDevice } from './raw-clients.js';
import { EARLIER, OURS, Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';

const FULL = { brokers: 6, sessions: 150_000, connected: 10_000 };
const QUICK = { brokers: 2, sessions: 300, connected: 20 };
const CONNECTING = 1000;
/** A prime, so that the clients return in an order that is unrelated to their ids. */
const STRIDE = 7919;
const ROUNDS_MAX = 3;
const TIMEOUT_MS = 480_000;

const ROWS = {
  first: { title: 'The first client has its session, s' },
  last: { title: 'All 10,000 clients have their sessions, s' },
  adopted: { title: 'All offline sessions have a new owner, s' },
  cpu: { title: 'CPU time of all nodes until then, s' },
};

type Recorder = (row: keyof typeof ROWS, value: number) => void;

export async function run({ quick, earlier, ...context }: BenchContext): Promise<Report> {
  const rounds = Math.min(context.rounds, ROUNDS_MAX);
  const samples = new Samples(ROWS, rounds);
  const builds = [{ name: OURS, launcher: undefined }, ...(earlier ? [{ name: EARLIER, launcher: earlier }] : [])];
  for (const [{ name, launcher }, round] of interleave(builds, rounds))
    await attempt(name, () => measure(quick ? QUICK : FULL, launcher, samples.recorder(name, round)), TIMEOUT_MS);
  return { markdown: samples.byRow(), comparison: samples.comparison() };
}

async function measure(size: typeof FULL, launcher: string | undefined, record: Recorder): Promise<void> {
  const { stores, brokers } = await startCluster(size, launcher);
  const [failing, survivors] = [at(brokers, 0), brokers.slice(1)];
  const open = (port: number, i: number) => openDevice(port, deviceOf((i * STRIDE) % size.sessions), [], () => {});
  await concurrently(size.connected, CONNECTING, (i) => retrying(failing, (port) => open(port, i)));

  const startedAt = performance.now();
  const elapsedSeconds = () => (performance.now() - startedAt) / 1000;
  const resumedAfter: number[] = [];
  const resume = async (port: number, i: number) => {
    if ((await open(port, i)).isResumed) resumedAfter.push(elapsedSeconds());
  };
  const failOver = async () => {
    await stopAll([failing]);
    await concurrently(size.connected, CONNECTING, (i) =>
      retrying(at(survivors, i % survivors.length), (port) => resume(port, i)),
    );
    if (resumedAfter.length < size.connected) throw new Error('a session was not resumed');
    await adoption(survivors, size.sessions);
    record('adopted', elapsedSeconds());
  };
  const running = [...stores, ...survivors];
  const processes = running.map(({ process }) => process);
  record('cpu', (await cpuMicroseconds(processes, failOver)) / 1e6);
  record('first', Math.min(...resumedAfter));
  record('last', Math.max(...resumedAfter));
  await stopAll(running);
}

/** A further broker owns all sessions at first. It is killed, so that the others adopt equal shares. */
async function startCluster(size: typeof FULL, launcher: string | undefined) {
  const voters = [await freePort()];
  const settings = ['journal.replication_factor=1', 'mqtt.cluster.brokers=many'];
  const create = (id: number, role: string) => ClusterNode.create(id, voters, [`roles=${role}`, ...settings], launcher);
  const [meta, journal, owner] = [await create(1, 'meta'), await create(2, 'journal'), await create(3, 'broker')];
  const brokers = await Promise.all(Array.from({ length: size.brokers }, (_, i) => create(4 + i, 'broker')));
  for (const nodes of [[meta], [journal], [owner]]) await startAll(nodes);
  await createDevice(owner);
  await stopAll([owner], 'SIGTERM'); // stores that the device is offline
  await owner.start();
  await adoption([owner], 1);
  await startAll(brokers);
  await copyDevice([meta], ['sessions', 'subs'], size.sessions);
  await stopAll([owner]);
  await adoption(brokers, size.sessions);
  return { stores: [meta, journal], brokers };
}
