// Starts one node with default settings and one million offline sessions, and checks that it serves one of them.

import { adoption, deviceOf, startFleet, stopAll, storeSessions } from './fleet-setup.js';
import { elapsedMs, residentMib } from './processes.js';
import { openDevice, receiveQueued } from './raw-clients.js';
import { OURS, Samples } from './samples.js';
import type { BenchContext, Report } from './section.js';

const ROWS = {
  start: { title: 'Startup after `kill -9`, s' },
  heap: { title: 'Heap per session, KiB' },
  resident: { title: 'Resident memory, MiB' },
  stop: { title: 'Graceful shutdown, s' },
};

export async function run({ quick }: BenchContext): Promise<Report> {
  const count = quick ? 1000 : 1_000_000;
  const samples = new Samples(ROWS, 1);
  const record = samples.recorder(OURS, 0);
  const nodes = await startFleet(1);
  const [node] = nodes;
  const emptyBytes = await node.probe('heap');
  await storeSessions(nodes, count);
  record('start', (await elapsedMs(() => node.start().then(() => adoption(nodes, count)))) / 1000);
  // The session limit is reached, so the publisher is a device too.
  const publisher = await openDevice(node.ports.mqtt, deviceOf(0), [], () => {});
  await publisher.publish(`fleet/${deviceOf(count - 1)}/config`, 0);
  await receiveQueued(node.ports.mqtt, deviceOf(count - 1), 1);
  record('resident', residentMib(node.process));
  record('heap', ((await node.probe('heap')) - emptyBytes) / count / 1024);
  record('stop', (await elapsedMs(() => stopAll(nodes, 'SIGTERM'))) / 1000);
  if (node.process.exitCode !== 0) throw new Error(`the shutdown exited with ${node.process.exitCode}`);
  return { markdown: samples.byRow() };
}
