// Takes three nodes with 30,000 TLS devices through the loss of one node, and then through a rolling upgrade.
// DETAILS.md describes the load.

import { setTimeout as sleep } from 'node:timers/promises';
import { at } from '@robustmq/stdx/at';
import type { ClusterNode } from './cluster-node.js';
import { Fleet, ROWS, STEP_MS_MAX, until } from './connected-fleet.js';
import { startFleet, stopAll } from './fleet-setup.js';
import { freePort, isRunning } from './processes.js';
import { Samples } from './samples.js';
import { attempt, type BenchContext, type Report } from './section.js';
import { createCertificate } from './tls-servers.js';

const CLUSTER_ROWS = {
  ...ROWS,
  main: { title: 'CPU seconds of all nodes' },
  moved: { title: 'Devices moved' },
  failed: { title: 'Failed attempts' },
};

/** The rule of docs/upgrade.md. */
const DRAINED_PER_SECOND = 60;

export async function run({ quick, scratch }: BenchContext): Promise<Report> {
  const samples = new Samples(CLUSTER_ROWS, 1);
  const minute = () => sleep(quick ? 1000 : 60_000);
  let refused = 0;
  const measure = async () => {
    const { cert, key } = createCertificate(scratch);
    const ports = [await freePort(), await freePort(), await freePort()];
    const servers = await startFleet(3, (i) => [
      `mqtt.listeners.tls.bind=127.0.0.1:${ports[i]}`,
      `mqtt.listeners.tls.cert=${cert}`,
      `mqtt.listeners.tls.key=${key}`,
    ]);
    const [lost] = servers;
    await using fleet = new Fleet({ servers, ports, certificate: cert }, quick ? 600 : 30_000, samples);
    await fleet.connect('patient');
    await fleet.step('A steady minute', minute);
    const move = async (name: string, node: ClusterNode, leave: () => Promise<unknown>) => {
      const [moved, failedBefore] = [await node.metric('mqtt_connections'), await fleet.total('failed')];
      await fleet.step(`${name}, until its devices have returned`, async () => {
        await leave();
        await fleet.untilConnected();
      });
      const record = samples.recorder(`${name}, until its devices have returned`, 0);
      record('moved', moved);
      record('failed', (await fleet.total('failed')) - failedBefore);
    };
    await move('Node 1 is killed', lost, () => stopAll([lost]).then(() => fleet.untilReturned()));
    await fleet.step('A steady minute on two nodes', minute);
    await fleet.step('Node 1 restarts, until it is ready', () => lost.start());
    await fleet.step('One command to all', () => fleet.command());
    for (const id of [2, 3, 1]) {
      const node = at(servers, id - 1);
      if (id === 2) await move(`Upgrade: node ${id} stops`, node, () => stopSafely(node));
      else {
        await move(`Upgrade: node ${id} is drained`, node, () => drain(node, id));
        await stopSafely(node);
      }
      await fleet.step(`Upgrade: node ${id} restarts, until it is ready`, () => node.start());
    }
    await fleet.checkDelivery();
    refused = await fleet.total('refused');
  };
  await attempt('three nodes', measure, 8 * STEP_MS_MAX);
  return {
    markdown: `${samples.byContender('Step')}\n\nConnection attempts that got an error in CONNACK: ${refused}.`,
  };
}

async function drain(node: ClusterNode, id: number): Promise<void> {
  const seconds = Math.max(1, Math.ceil((await node.metric('mqtt_connections')) / DRAINED_PER_SECOND));
  await node.command(['nodes', 'drain', String(id), '--over', `${seconds}s`]);
  await sleep(seconds * 1000);
  await until('the drain', async () => (await node.metric('mqtt_connections')) === 0);
}

async function stopSafely(node: ClusterNode): Promise<void> {
  await node.command(['stop', '--when-safe']);
  await until('the exit', async () => !isRunning(node.process));
  if (node.process.exitCode !== 0) throw new Error(`a node exited with code ${node.process.exitCode}`);
}
