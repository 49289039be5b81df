// Takes three nodes with 30,000 TLS devices through the loss of one node. DETAILS.md describes the load.

import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Fleet, ROWS, STEP_MS_MAX } from './connected-fleet.js';
import { startFleet, stopAll } from './fleet-setup.js';
import { freePort } from './processes.js';
import { Samples } from './samples.js';
import { attempt, type BenchContext, type Report } from './section.js';
import { createCertificate } from './tls-servers.js';

export async function run({ quick, scratch }: BenchContext): Promise<Report> {
  const samples = new Samples({ ...ROWS, main: { title: 'CPU seconds of all nodes' } }, 1);
  const minute = () => sleep(quick ? 1000 : 60_000);
  let refused = 0;
  const measure = async () => {
    const { cert, key } = createCertificate(scratch);
    const ports = [await freePort(), await freePort(), await freePort()];
    const secret = randomBytes(24).toString('hex');
    const servers = await startFleet(3, (i) => [
      `grpc.secret=${secret}`,
      `mqtt.listeners.tls.bind=127.0.0.1:${ports[i]}`,
      `mqtt.listeners.tls.cert=${cert}`,
      `mqtt.listeners.tls.key=${key}`,
    ]);
    const [lost] = servers;
    await using fleet = new Fleet({ servers, ports, certificate: cert }, quick ? 600 : 30_000, samples);
    await fleet.connect('patient');
    await fleet.step('A steady minute', minute);
    await fleet.step('A node is killed, until its devices have returned', async () => {
      await stopAll([lost]);
      await fleet.untilReturned();
    });
    await fleet.step('A steady minute on two nodes', minute);
    await fleet.step('The node restarts, until it is ready', () => lost.start());
    await fleet.step('One command to all', () => fleet.command());
    await fleet.checkDelivery();
    refused = await fleet.total('refused');
  };
  await attempt('three nodes', measure, 4 * STEP_MS_MAX);
  return {
    markdown: `${samples.byContender('Step')}\n\nConnection attempts that got an error in CONNACK: ${refused}.`,
  };
}
