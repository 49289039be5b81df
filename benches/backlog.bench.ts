// Measures the disk space of a fleet in which a few devices stay offline. One step stands for ten minutes.
//
// A round of compaction takes seconds, which is nothing to the real fleet but hours to this one. The fleet therefore
// waits while a round runs. It never waits for one to start.

import assert from 'node:assert';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Broker, type BrokerKind, robustmq, robustmqNode } from './brokers.js';
import { freePort, poll } from './processes.js';
import { concurrently, createSession, type Device, openDevice } from './raw-clients.js';
import { EARLIER, OURS, Samples } from './samples.js';
import { attempt, type BenchContext, type Report } from './section.js';

const DEVICES = { online: 1000, offline: 10 };
const PAYLOAD_BYTES = 1000;
/** The online devices share connections, so that six days fit into minutes. */
const CONNECTIONS = 12;
const STEP_MS = 200;
const STEPS_PER_HOUR = 6;
const TIMEOUT_MS = 1_200_000;
const ROWS = {
  end: { title: 'Segments per node at the end, MiB' },
  peak: { title: 'Peak, MiB' },
} as const;

export async function run({ quick, earlier }: BenchContext): Promise<Report> {
  const samples = new Samples(ROWS, 1);
  for (const nodes of [1, 3])
    for (const launcher of earlier ? [undefined, earlier] : [undefined]) {
      const name = `${launcher ? EARLIER : OURS}, ${nodes === 1 ? 'one node' : 'three nodes'}`;
      const measure = async () => {
        const brokers = await start(nodes, launcher);
        const sizes = await runFleet(brokers, quick ? 1 : 6 * 24, launcher ? 0 : STEP_MS);
        const record = samples.recorder(name, 0);
        record('end', sizes.at(-1) ?? 0);
        record('peak', Math.max(...sizes));
        await Promise.all(brokers.map((broker) => broker.remove()));
      };
      await attempt(name, measure, TIMEOUT_MS);
    }
  return { markdown: samples.byContender('Six days') };
}

async function start(nodes: number, earlier: string | undefined): Promise<Broker[]> {
  const settings = earlier ? [] : [`journal.compaction_interval=${STEP_MS}ms`, 'log.level=debug'];
  if (nodes === 1) return [await Broker.start(withLogFile(robustmq(settings, earlier)))];
  const ports: number[] = [];
  while (ports.length < nodes) ports.push(await freePort());
  return Promise.all(
    ports.map(async (_, i) => Broker.start(withLogFile(await robustmqNode(ports, i, settings, earlier)))),
  );
}

function withLogFile(kind: BrokerKind): BrokerKind {
  return {
    ...kind,
    command: async (port, directory) => [
      'sh',
      '-c',
      'exec "$@" > "$0"',
      `${directory}.log`,
      ...(await kind.command(port, directory)),
    ],
  };
}

function isCompacting({ directory }: Broker): boolean {
  const log = readFileSync(`${directory}.log`);
  return log.lastIndexOf('compacting a message shard') > log.lastIndexOf('compacted a message shard');
}

/** Returns the fullest node's size after each step. Fails unless all commands arrive in order. */
async function runFleet(brokers: readonly Broker[], hours: number, stepMs: number): Promise<number[]> {
  const portOf = (i: number) => brokers[i % brokers.length]?.port ?? 0;
  await concurrently(DEVICES.offline, 1, (i) => createSession(portOf(i), `offline-${i}`, `commands/${i}`));
  let recorded = 0;
  const backend = await openDevice(portOf(1), 'backend', ['readings/#'], () => recorded++);
  const devices: Device[] = [];
  await concurrently(CONNECTIONS, 1, async (i) => devices.push(await openDevice(portOf(i), `d${i}`, [], () => {})));
  const sizes: number[] = [];
  for (let step = 0; step < hours * STEPS_PER_HOUR; step++) {
    const readings = Array.from({ length: DEVICES.online }, (_, i) =>
      devices[i % CONNECTIONS]?.publish(`readings/${i}`, step, PAYLOAD_BYTES),
    );
    const commands = Array.from({ length: DEVICES.offline }, (_, i) => i)
      .filter((i) => i % STEPS_PER_HOUR === step % STEPS_PER_HOUR)
      .map((i) => backend.publish(`commands/${i}`, Math.floor(step / STEPS_PER_HOUR), PAYLOAD_BYTES));
    await Promise.all([...readings, ...commands, sleep(stepMs)]);
    await poll('the readings', async () => recorded >= (step + 1) * DEVICES.online);
    sizes.push(Math.max(...brokers.map(segmentMiB)));
    await poll('the end of a round', async () => !brokers.some(isCompacting), STEP_MS);
  }
  await concurrently(DEVICES.offline, 1, async (i) => {
    const received: number[] = [];
    devices.push(await openDevice(portOf(i + 1), `offline-${i}`, [], (hour) => received.push(hour)));
    await poll('the queued commands', async () => received.length >= hours);
    assert.deepStrictEqual(received, [...Array(hours).keys()]);
  });
  for (const device of [backend, ...devices]) device.close();
  return sizes;
}

function segmentMiB({ directory }: Broker): number {
  const segments = join(directory, 'journal/segments');
  const sizeOf = (name: string) => statSync(join(segments, name), { throwIfNoEntry: false })?.size ?? 0;
  return readdirSync(segments).reduce((sum, name) => sum + sizeOf(name), 0) / 2 ** 20;
}
