// Measures what a large fleet costs when something happens: a crash, a failover, a restart, and a change of access.

import { setTimeout as sleep } from 'node:timers/promises';
import {
  adoption,
  copyDevice,
  deviceOf,
  type Fleet,
  filtersOf,
  retrying,
  startAll,
  startFleet,
  stopAll,
  storeSessions,
} from './fleet-setup.js';
import { cpuMicroseconds, elapsedMs, poll } from './processes.js';
import { concurrently, connectPacket, openDevice, publishAll, receiveQueued, runClient } from './raw-clients.js';
import { OURS, Samples } from './samples.js';
import { attempt, type BenchContext, type Report } from './section.js';

const FULL = { connected: 15_000, sessions: 150_000, users: 100_000, checked: 1000 };
const QUICK = { connected: 100, sessions: 300, users: 1000, checked: 20 };
const CONNECTING = 200;
const CRASH_AFTER_MS = 5000;
/** The wait for work that has no visible end: redeliveries, and what follows a startup or a rule change. */
const TAIL_MS = 3000;
const TIMEOUT_MS = 480_000;

const ROWS = {
  duplicates: { title: 'Duplicates after `kill -9`, 5 s after a broadcast to 15,000 clients' },
  failoverCpu: { title: 'Failover with 150,000 sessions, CPU s' },
  failoverEntries: { title: 'Failover with 150,000 sessions, Raft entries' },
  unclean: { title: 'Stopping three nodes at once, nodes that do not exit with 0' },
  restart: { title: 'Restart of three nodes with 150,000 sessions: first CONNACK, s' },
  rule: { title: 'Adding and removing a rule set among 100,000: longest stall, ms' },
  user: { title: 'Adding and removing a user among 100,000: longest stall, ms' },
};

type Recorder = (row: keyof typeof ROWS, value: number) => void;

export async function run({ quick }: BenchContext): Promise<Report> {
  const samples = new Samples(ROWS, 1);
  for (const part of [measureDuplicates, measureAccessChanges, measureFailoverAndRestart])
    await attempt(part.name, () => part(quick ? QUICK : FULL, samples.recorder(OURS, 0)), TIMEOUT_MS);
  return { markdown: samples.byRow() };
}

const broadcast = (port: number) => publishAll(port, { count: 1, topic: () => 'fleet/all' });

async function measureDuplicates({ connected }: typeof FULL, record: Recorder): Promise<void> {
  const nodes = await startFleet(1);
  const { mqtt } = nodes[0].ports;
  let received = 0;
  const open = (i: number, filters: readonly string[]) => openDevice(mqtt, deviceOf(i), filters, () => received++);
  await concurrently(connected, CONNECTING, (i) => open(i, filtersOf(deviceOf(i))));
  await broadcast(mqtt);
  await poll('the broadcast', async () => received >= connected);
  await sleep(CRASH_AFTER_MS);
  await stopAll(nodes);
  await startAll(nodes);
  await concurrently(connected, CONNECTING, async (i) => {
    if (!(await open(i, [])).isResumed) throw new Error('a session was not resumed');
  });
  await sleep(TAIL_MS);
  record('duplicates', received - connected);
  await stopAll(nodes);
}

async function measureAccessChanges({ users }: typeof FULL, record: Recorder): Promise<void> {
  const nodes = await startFleet(1);
  const [node] = nodes;
  const addUser = (name: string) => node.command(['users', 'add', name], 'benchmark-password\n');
  const addRule = (name: string) => node.command(['acls', 'add', name, `allow all user=${name} fleet/${name}/#`]);
  await addUser(deviceOf(0));
  await addRule(deviceOf(0));
  await copyDevice(nodes, ['users', 'acl'], users);
  await stopAll(nodes, 'SIGTERM');
  await startAll(nodes);
  await node.probe('heap'); // keeps the garbage of the startup out of the measurement
  await sleep(TAIL_MS);
  const stallMs = async (add: typeof addUser, command: string) => {
    await node.probe('stall');
    await add('added');
    await node.command([command, 'remove', 'added', '--yes']);
    await sleep(TAIL_MS);
    return await node.probe('stall');
  };
  record('rule', await stallMs(addRule, 'acl'));
  record('user', await stallMs(addUser, 'users'));
  await stopAll(nodes);
}

async function measureFailoverAndRestart({ sessions, checked }: typeof FULL, record: Recorder): Promise<void> {
  const nodes = await startFleet(3);
  const [first] = nodes;
  await storeSessions(nodes, sessions);
  await startAll(nodes);
  await adoption(nodes, sessions);
  await publishAll(first.ports.mqtt, { count: sessions, topic: (i) => `fleet/${deviceOf(i)}/state`, retain: true });
  await publishAll(first.ports.mqtt, { count: sessions, topic: (i) => `fleet/${deviceOf(i)}/commands/set` });

  // The node with the most sessions fails. Device 0 moves there first, and returns during the failover.
  const counts = await Promise.all(nodes.map((node) => node.metric('mqtt_sessions')));
  const failing = nodes[counts.indexOf(Math.max(...counts))] ?? first;
  const [survivor = first, ...others] = nodes.filter((node) => node !== failing);
  const survivors: Fleet = [survivor, ...others];
  await receiveQueued(failing.ports.mqtt, deviceOf(0), 1);
  await broadcast(first.ports.mqtt);
  const index = await survivor.metric('meta_raft_commit_index');
  const failOver = async () => {
    await stopAll([failing]);
    await retrying(survivor, (port) => receiveQueued(port, deviceOf(0), 1));
    await adoption(survivors, sessions);
  };
  const processes = survivors.map(({ process }) => process);
  record('failoverCpu', (await cpuMicroseconds(processes, failOver)) / 1e6);
  record('failoverEntries', (await survivor.metric('meta_raft_commit_index')) - index);
  await failing.start();
  await sleep(TAIL_MS);

  await stopAll(nodes, 'SIGTERM');
  record('unclean', nodes.filter(({ process }) => process.exitCode !== 0).length);
  const connect = (port: number) => runClient(port, [connectPacket(`probe${port}`, 'clean')]);
  const firstConnack = () => Promise.race(nodes.map((node) => retrying(node, connect)));
  const [, restartMs] = await Promise.all([startAll(nodes), elapsedMs(firstConnack)]);
  record('restart', restartMs / 1000);
  await concurrently(checked, CONNECTING, (n) =>
    retrying(nodes[n % 3] ?? first, (port) => receiveQueued(port, deviceOf(1 + n * (sessions / checked)), 2)),
  );
  await stopAll(nodes);
}
