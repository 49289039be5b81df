// Clusters of built servers change their size and lose zones under load, with the commands of the manual.

import { afterEach, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { labelledPayload } from '@robustmq/stdx/internal/payloads';
import { pause } from '@robustmq/stdx/pause';
import mqtt from 'mqtt';
import { CheckedLoad, LIGHT } from '../src/checked-load.js';
import { cleanUp, cleanups, connect, DASHBOARD, received } from '../src/clients.js';
import { commandsIn } from '../src/manual.js';
import { repositoryRoot, runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const FIRST = [1, 2, 3];
const BACKLOG = Array.from({ length: 40 }, (_, i) => labelledPayload(`${i}`, 80_000));
/** The backlog fills several segments. */
const SETTINGS = { 'journal.segment_size': '1MiB', 'mqtt.cluster.drain_delay': '0s' };
const POLL_MS = 500;

afterEach(cleanUp);

async function command(cluster: ServingTogether, node: number, line: string): Promise<string> {
  const { code, stdout, stderr } = await runCommand([...line.split(' '), '--data-path', cluster.pathOf(node)]);
  if (code !== 0) throw new Error(`\`${line}\` exited with ${code}:\n${stdout}${stderr}`);
  return stdout;
}

/** Runs the guide's commands that contain `word`, and returns the output of the last one. */
async function followGuide(cluster: ServingTogether, word: string): Promise<string> {
  let output = '';
  // The reference has the previews, which come first.
  const lines = ['docs/reference/replication.md', 'docs/cluster.md'].flatMap((page) =>
    commandsIn(repositoryRoot, page),
  );
  for (const line of lines.filter((one) => one.includes(word)))
    output = await command(cluster, 1, line.replace(/^robust-server | +#.*/g, ''));
  return output;
}

interface Progress {
  readonly done: boolean;
  readonly replicationFactor: number;
  readonly shardsToUpdate: number;
  readonly nodes: readonly object[];
}

async function progressWhen(cluster: ServingTogether, holds: (progress: Progress) => boolean): Promise<Progress> {
  for (;;) {
    const progress: Progress = JSON.parse(await command(cluster, 1, 'journal replication --json'));
    if (holds(progress)) return progress;
    await pause(systemClock, POLL_MS);
  }
}

/** Queues the backlog for offline sessions, which later prove that old segments are readable. */
async function queueBacklog(cluster: ServingTogether, clientIds: readonly string[]): Promise<void> {
  for (const clientId of clientIds) {
    const client = await connect(cluster.urlOf(1), { ...DASHBOARD, clientId });
    await client.subscribeAsync('backlog/#', { qos: 1 });
    await client.endAsync();
  }
  const publisher = await connect(cluster.urlOf(1), {});
  for (const payload of BACKLOG) await publisher.publishAsync('backlog/1', payload, { qos: 1 });
  await publisher.endAsync();
}

async function expectBacklog(cluster: ServingTogether, node: number, clientId: string): Promise<void> {
  const client = mqtt.connect(cluster.urlOf(node), {
    ...DASHBOARD,
    clientId,
    reconnectPeriod: 100,
    reconnectOnConnackError: true,
  });
  client.on('error', () => {}); // it reconnects
  cleanups.push(() => client.endAsync(true));
  const got = await received(client).until((payloads) => new Set(payloads).size >= BACKLOG.length);
  expect(new Set(got)).toEqual(new Set(BACKLOG));
  await client.endAsync(true);
}

const kill = (cluster: ServingTogether, nodes: readonly number[]): Promise<unknown> =>
  Promise.all(nodes.map((node) => cluster.end(node, 'SIGKILL')));

it('three nodes grow to five with factor 5, survive two kills and shrink to three, with a kill during each change', async () => {
  await using cluster = await ServingTogether.prepare([1, 2, 3, 4, 5]);
  const start = (node: number): Promise<void> => {
    const set = { ...SETTINGS, 'journal.replication_factor': '3', 'meta.join': String(node > 3) };
    return cluster.run(node, set, { peers: [...FIRST, node] });
  };
  /** The rate is so low that the change cannot finish before the kill. */
  const killDuringChange = async (factor: number, node: number): Promise<void> => {
    await command(cluster, 1, `journal set-replication-factor ${factor} --rate 1KiB --detach --yes`);
    const progress = await progressWhen(cluster, ({ shardsToUpdate }) => shardsToUpdate === 0);
    expect(progress).toMatchObject({ done: false, replicationFactor: factor });
    await kill(cluster, [node]);
    await start(node);
    const output = await command(cluster, node, `journal set-replication-factor ${factor} --rate 50MiB --yes`);
    expect(output).toContain(`replication factor ${factor}; all replicas are in place`);
  };
  await Promise.all(FIRST.map(start));
  await queueBacklog(cluster, ['of five', 'of three']);
  await using load = await CheckedLoad.start(cluster.addresses.slice(0, 3), 1, LIGHT);
  for (const node of [4, 5]) {
    await start(node);
    await cluster.serverOf(node).waitFor(({ msg }) => msg === 'this node is a voting member now');
  }

  await killDuringChange(5, 2);
  await cluster.serverOf(2).waitFor(({ msg }) => msg.startsWith('journal.replication_factor = 3 is ignored'));
  expect(await followGuide(cluster, 'set-replication-factor')).toContain('all replicas are in place');
  await kill(cluster, [1, 3]);
  await load.allGoOn();
  await expectBacklog(cluster, 4, 'of five');
  await Promise.all([1, 3].map(start));

  await killDuringChange(3, 3);
  await command(cluster, 1, 'nodes delete 5 --yes');
  await kill(cluster, [4]);
  await load.allGoOn();
  await command(cluster, 1, 'nodes delete 4 --yes');
  expect((await progressWhen(cluster, ({ done }) => done)).nodes).toHaveLength(3);
  await load.allGoOn();
  await expectBacklog(cluster, 1, 'of three');
  expect(await load.end()).toMatchObject({ faults: [] });
}, 600_000);

it('six journal nodes in three zones are rebalanced, and survive the loss of each zone', async () => {
  await using cluster = await ServingTogether.prepare([1, 2, 3, 4, 5, 6]);
  const zoneOf = (node: number): string => `zone-${node % 3}`;
  const start = (node: number): Promise<void> => {
    const roles = node > 3 ? { roles: 'journal' } : {};
    return cluster.run(node, { ...SETTINGS, zone: zoneOf(node), ...roles }, { peers: FIRST });
  };
  await Promise.all(FIRST.map(start));
  await queueBacklog(cluster, FIRST.map(zoneOf));
  await using load = await CheckedLoad.start(cluster.addresses.slice(0, 3), 2, LIGHT);
  await Promise.all([4, 5, 6].map(start));
  expect(await followGuide(cluster, 'rebalance')).toContain('all replicas are in place');
  expect(await followGuide(cluster, 'journal replication')).toMatch(/^6 +zone-0 +[\d.]+ [KM]iB/m);

  for (const node of FIRST) {
    await kill(cluster, [node, node + 3]);
    await load.allGoOn();
    await expectBacklog(cluster, (node % 3) + 1, zoneOf(node));
    if (node === 3) break;
    await Promise.all([node, node + 3].map(start));
    await command(cluster, 1, 'journal set-replication-factor 3'); // waits until the replicas have moved back
  }
  expect(await load.end()).toMatchObject({ faults: [] });
}, 600_000);
