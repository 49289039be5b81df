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
import { Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';
import { median } from './statistics.js';

const CONCURRENCY = 32;
const DEVICES_ALONE = 50;
const DEVICES_TOGETHER = 200;
const DEVICES = DEVICES_ALONE + DEVICES_TOGETHER;
const FULL = { warmupSessions: 5000, sessions: 10_000, backlog: 200_000, idleMs: 20_000 };
const QUICK = { warmupSessions: 100, sessions: 200, backlog: 2000, idleMs: 100 };

const ROWS = {
  idle: { title: 'Idle server, MiB' },
  memory: { title: 'Offline session, KiB' },
  connected: { title: 'Connection, KiB in addition' },
  create: { title: 'Creating a session (warm), CPU µs' },
  resume: { title: 'Resuming a session (warm), CPU µs' },
  device: { title: 'One returning device, ms' },
  devices: { title: `${DEVICES_TOGETHER} returning devices, ms` },
  restart: { title: 'Startup with these sessions and messages, ms' },
};

interface Trial {
  readonly name: string;
  readonly round: number;
  readonly broker: Broker;
  readonly sizes: typeof FULL;
  readonly passes: number;
  readonly record: (row: keyof typeof ROWS, value: number) => void;
  idleSinceMs: number;
  emptyMib: number;
}

type Step = (trial: Trial, pass: number) => Promise<void>;

/** Within a phase, the brokers of a round take turns at each step. */
const PHASES: readonly (readonly Step[])[] = [
  [measureIdle],
  [warmUp, measureCreation],
  [measureSessionMemory],
  [measureResumption, queueMessages, measureDevice, measureDevices, measureRestart],
];
/** These steps run in every pass, and the others once. */
const REPEATED: ReadonlySet<Step> = new Set([
  measureCreation,
  measureResumption,
  measureDevice,
  measureDevices,
  measureRestart,
]);

export async function run({ quick, rounds, earlier, passes }: BenchContext): Promise<Report> {
  const sizes = quick ? QUICK : FULL;
  const samples = new Samples(ROWS, rounds);
  const trials = new Set<Trial>();
  const kinds = [...builds(earlier), ...(earlier ? [] : mosquitto(['persistence true']))];
  pinToClientCore();
  for (const [kind, round] of interleave(kinds, rounds)) {
    const { name } = kind;
    const broker = await attempt(`${name}, startup`, () => Broker.start(kind));
    if (broker === undefined) continue;
    const record = samples.recorder(name, round);
    trials.add({ name, round, broker, sizes, passes, record, idleSinceMs: performance.now(), emptyMib: 0 });
  }
  for (const steps of PHASES)
    for (let round = 0; round < rounds; round++) {
      const contenders = [...trials].filter((trial) => trial.round === round);
      for (const step of steps)
        for (const [trial, pass] of interleave(contenders, REPEATED.has(step) ? passes : 1)) {
          if (!trials.has(trial)) continue;
          const succeeded = await attempt(`${trial.name}, ${step.name}`, () => step(trial, pass).then(() => true));
          if (succeeded) continue;
          trials.delete(trial);
          await trial.broker.remove();
        }
    }
  return { markdown: samples.byRow(), comparison: samples.comparison() };
}

async function idleMib({ broker, idleSinceMs, sizes }: Trial): Promise<number> {
  await sleep(Math.max(0, idleSinceMs + sizes.idleMs - performance.now()));
  return residentMib(broker.process);
}

async function createSessions(trial: Trial, prefix: string, count: number, first = 0): Promise<void> {
  const create = (i: number) => createSession(trial.broker.port, prefix + i, `${prefix}/${i}`);
  await concurrently(count, CONCURRENCY, (i) => create(first + i));
  trial.idleSinceMs = performance.now();
}

async function measureIdle(trial: Trial): Promise<void> {
  trial.emptyMib = await idleMib(trial);
  trial.record('idle', trial.emptyMib);
}

/** Keeps the compiler's work out of the cost of creating a session. */
function warmUp(trial: Trial): Promise<void> {
  return createSessions(trial, 'warmup', trial.sizes.warmupSessions);
}

async function measureCreation(trial: Trial, pass: number): Promise<void> {
  const count = trial.sizes.sessions / trial.passes;
  const create = () => createSessions(trial, 'session', count, pass * count);
  trial.record('create', (await cpuMicroseconds([trial.broker.process], create)) / count);
}

/**
 * The baseline is the empty server, so the figure includes one-time allocations. A baseline taken after the warm-up
 * contains 0 to 10 MiB of uncollected garbage, and more garbage would give a better figure.
 */
async function measureSessionMemory(trial: Trial): Promise<void> {
  const { warmupSessions, sessions } = trial.sizes;
  trial.record('memory', (((await idleMib(trial)) - trial.emptyMib) * 1024) / (warmupSessions + sessions));
}

async function measureResumption({ broker, sizes, passes, record }: Trial, pass: number): Promise<void> {
  const count = sizes.sessions / 2 / passes;
  const resume = (i: number) => runClient(broker.port, [connectPacket(`session${pass * count + i}`)]);
  record('resume', (await cpuMicroseconds([broker.process], () => concurrently(count, CONCURRENCY, resume))) / count);
}

/** Each pass has its own devices. The first `DEVICES_ALONE` of them return one at a time. */
async function queueMessages(trial: Trial): Promise<void> {
  const { port } = trial.broker;
  const commands = { count: trial.passes * DEVICES, topic: (i: number) => `device/${i}` };
  await createSessions(trial, 'device', commands.count);
  await createSession(port, 'backend', 'backlog/#');
  await publishAll(port, commands);
  await publishAll(port, { count: trial.sizes.backlog, topic: (i) => `backlog/${i}` });
  await publishAll(port, commands);
}

async function measureDevice({ broker, record }: Trial, pass: number): Promise<void> {
  const waitsMs: number[] = [];
  for (let i = 0; i < DEVICES_ALONE; i++)
    waitsMs.push(await receiveQueued(broker.port, `device${pass * DEVICES + i}`, 2));
  record('device', median(waitsMs));
}

async function measureDevices({ broker, record }: Trial, pass: number): Promise<void> {
  const receive = (i: number) => receiveQueued(broker.port, `device${pass * DEVICES + DEVICES_ALONE + i}`, 2);
  record('devices', await elapsedMs(() => concurrently(DEVICES_TOGETHER, DEVICES_TOGETHER, receive)));
}

/** Leaves the broker stopped. */
async function measureRestart({ broker, sizes, passes, record }: Trial, pass: number): Promise<void> {
  await stop(broker.process, 'SIGTERM');
  record('restart', await elapsedMs(() => broker.restart()));

  // Without an idle period, so the figure includes the garbage of a reconnect storm, for which a server needs room.
  const beforeMib = residentMib(broker.process);
  const sockets: Socket[] = [];
  await concurrently(sizes.sessions, CONCURRENCY, async (i) => {
    sockets.push((await openClient(broker.port, [connectPacket(`session${i}`)])).socket);
  });
  record('connected', ((residentMib(broker.process) - beforeMib) * 1024) / sizes.sessions);
  await (pass < passes - 1 ? stop(broker.process, 'SIGTERM') : broker.remove());
  for (const socket of sockets) socket.destroy();
}
