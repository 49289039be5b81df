// Takes one node with 100,000 connected devices through the events of a fleet's life. DETAILS.md describes the load.

import { setTimeout as sleep } from 'node:timers/promises';
import { Broker, robustmq } from './brokers.js';
import { Fleet, processesOf, ROWS, STEP_MS_MAX, until } from './connected-fleet.js';
import { stop } from './processes.js';
import { Samples } from './samples.js';
import { attempt, type BenchContext, type Report } from './section.js';

const PROCESSES = 8;

export async function run({ quick, scenarios }: BenchContext): Promise<Report> {
  const samples = new Samples(ROWS, 1);
  const devices = quick ? 1000 : 100_000;
  const settings = [`mqtt.processes=${PROCESSES}`, `mqtt.limits.max_connections=${Math.ceil(devices * 1.05)}`];
  for (const patience of ['patient', 'impatient'] as const) {
    if (scenarios?.includes(patience) === false) continue;
    const measure = async () => {
      const broker = await Broker.start({ ...robustmq(settings), usesAllCores: true });
      await using _server = { [Symbol.asyncDispose]: () => broker.remove() };
      await using fleet = new Fleet({ servers: [broker], ports: [broker.port] }, devices, samples);
      await fleet.connect(patience);
      if (patience === 'patient') await liveThrough(fleet, broker, quick);
      await fleet.checkDelivery();
      if ((await fleet.total('refused')) > 0) throw new Error('devices got an error in CONNACK');
    };
    await attempt(`${patience} devices`, measure, 5 * STEP_MS_MAX);
  }
  return { markdown: samples.byContender('Step') };
}

async function liveThrough(fleet: Fleet, broker: Broker, quick: boolean): Promise<void> {
  const { devices } = fleet;
  await fleet.step('A steady minute', () => sleep(quick ? 1000 : 60_000));
  await fleet.step('One command to all', () => fleet.command());
  await fleet.step('A listener process is killed, and its devices return', async () => {
    for (const pid of processesOf(broker).slice(-1)) process.kill(pid, 'SIGKILL');
    await fleet.untilReturned();
  });
  await fleet.step('All fall silent, until the last will', async () => {
    fleet.signal('SIGSTOP');
    await until('the wills', async () => (await fleet.observe('offline')) === devices);
  });
  await fleet.step('They return', async () => {
    fleet.signal('SIGCONT');
    await fleet.untilReturned();
  });
  await fleet.step('Graceful shutdown', () => stop(broker.process, 'SIGTERM'), 'stops');
  if (broker.process.exitCode !== 0) throw new Error(`the shutdown exited with ${broker.process.exitCode}`);
  const restart = () => broker.restart().then(() => fleet.untilReturned());
  await fleet.step('Restart, until all have returned', restart, 'stops');
  await fleet.step('The same after `kill -9`', () => stop(broker.process).then(restart), 'stops');
}
