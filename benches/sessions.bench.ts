// Measures the memory and CPU time that persistent sessions cost, and how long a returning device waits.
//
// Memory is read after a broker has been idle for 20 seconds. The brokers of all rounds run at the same time and go
// through each phase one after another, so that these waits overlap.

import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { Broker, builds, mosquitto } from './brokers.js';
import { cpuMicroseconds, elapsedMs, pinToClientCore, residentMib, stop } from './processes.js';
import {
  concurrently,
  connectPacket,
  createSession,
  openClient,
  publishAll,
  receiveQueued,
  runClient,
} from './raw-clients.js';
import { median, Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';

const CONCURRENCY = 32;
const DEVICES_ALONE = 50;
const DEVICES_TOGETHER = 200;
const FULL = { warmupSessions: 5000, sessions: 10_000, backlog: 200_000, idleMs: 20_000 };
const QUICK = { warmupSessions: 100, sessions: 200, backlog: 2000, idleMs: 100 };

const ROWS = {
  idle: { title: 'Idle server, MiB' },
  memory: { title: 'Offline session, KiB' },
  connected: { title: 'Connection, KiB in addition' },
  create: { title: 'Creating a session, CPU µs' },
  resume: { title: 'Resuming a session, CPU µs' },
  device: { title: 'One returning device, ms' },
  devices: { title: `${DEVICES_TOGETHER} returning devices, ms` },
  restart: { title: 'Startup with these sessions and messages, ms' },
};

interface Trial {
  readonly name: string;
  readonly broker: Broker;
  readonly sizes: typeof FULL;
  readonly record: (row: keyof typeof ROWS, value: number) => void;
  idleSinceMs: number;
  emptyMib: number;
}

export async function run({ quick, rounds }: BenchContext): Promise<Report> {
  const sizes = quick ? QUICK : FULL;
  const samples = new Samples(ROWS, rounds);
  const trials = new Set<Trial>();
  pinToClientCore();
  for (const [kind, round] of interleave([...builds(), ...mosquitto(['persistence true'])], rounds)) {
    const broker = await attempt(`${kind.name}, startup`, () => Broker.start(kind));
    if (broker === undefined) continue;
    const record = samples.recorder(kind.name, round);
    trials.add({ name: kind.name, broker, sizes, record, idleSinceMs: performance.now(), emptyMib: 0 });
  }
  for (const phase of [measureIdle, measureCreation, measureSessionMemory, measureReturn])
    for (const trial of trials) {
      const succeeded = await attempt(`${trial.name}, ${phase.name}`, () => phase(trial).then(() => true));
      if (succeeded) continue;
      trials.delete(trial);
      await trial.broker.remove();
    }
  return { markdown: samples.byRow(), comparison: samples.comparison() };
}

async function idleMib({ broker, idleSinceMs, sizes }: Trial): Promise<number> {
  await sleep(Math.max(0, idleSinceMs + sizes.idleMs - performance.now()));
  return residentMib(broker.process);
}

async function createSessions(trial: Trial, prefix: string, count: number): Promise<void> {
  await concurrently(count, CONCURRENCY, (i) => createSession(trial.broker.port, prefix + i, `${prefix}/${i}`));
  trial.idleSinceMs = performance.now();
}

async function measureIdle(trial: Trial): Promise<void> {
  trial.emptyMib = await idleMib(trial);
  trial.record('idle', trial.emptyMib);
}

async function measureCreation(trial: Trial): Promise<void> {
  const { broker, sizes, record } = trial;
  await createSessions(trial, 'warmup', sizes.warmupSessions); // keeps the compiler's work out of the figure
  const cpuUs = await cpuMicroseconds([broker.process], () => createSessions(trial, 'session', sizes.sessions));
  record('create', cpuUs / sizes.sessions);
}

/**
 * The baseline is the empty server, so the figure includes one-time allocations. A baseline taken after the warm-up
 * contains 0 to 10 MiB of uncollected garbage, and more garbage would give a better figure.
 */
async function measureSessionMemory(trial: Trial): Promise<void> {
  const { warmupSessions, sessions } = trial.sizes;
  trial.record('memory', (((await idleMib(trial)) - trial.emptyMib) * 1024) / (warmupSessions + sessions));
}

async function measureReturn(trial: Trial): Promise<void> {
  const { broker, sizes, record } = trial;
  const { port } = broker;
  const resumed = sizes.sessions / 2;
  const resume = () => concurrently(resumed, CONCURRENCY, (i) => runClient(port, [connectPacket(`session${i}`)]));
  record('resume', (await cpuMicroseconds([broker.process], resume)) / resumed);

  const commands = { count: DEVICES_ALONE + DEVICES_TOGETHER, topic: (i: number) => `device/${i}` };
  await createSessions(trial, 'device', commands.count);
  await createSession(port, 'backend', 'backlog/#');
  await publishAll(port, commands);
  await publishAll(port, { count: sizes.backlog, topic: (i) => `backlog/${i}` });
  await publishAll(port, commands);
  const waitsMs: number[] = [];
  for (let i = 0; i < DEVICES_ALONE; i++) waitsMs.push(await receiveQueued(port, `device${i}`, 2));
  record('device', median(waitsMs));
  const receive = (i: number) => receiveQueued(port, `device${DEVICES_ALONE + i}`, 2);
  record('devices', await elapsedMs(() => concurrently(DEVICES_TOGETHER, DEVICES_TOGETHER, receive)));

  await stop(broker.process, 'SIGTERM');
  record('restart', await elapsedMs(() => broker.restart()));

  // Without an idle period, so the figure includes the garbage of a reconnect storm, for which a server needs room.
  const beforeMib = residentMib(broker.process);
  const sockets: Socket[] = [];
  await concurrently(sizes.sessions, CONCURRENCY, async (i) => {
    sockets.push((await openClient(port, [connectPacket(`session${i}`)])).socket);
  });
  record('connected', ((residentMib(broker.process) - beforeMib) * 1024) / sizes.sessions);
  await broker.remove();
  for (const socket of sockets) socket.destroy();
}
