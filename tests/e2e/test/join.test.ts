// Clusters from one list and one secret: forming, replacing a node, and brokers that store nothing.

import { mkdtemp, readFile, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { connectMeta } from '@robustmq/meta-raft/client';
import mqtt from 'mqtt';
import { cleanUp, cleanups, connect, received } from '../src/clients.js';
import { eventually } from '../src/eventually.js';
import { commandsIn } from '../src/manual.js';
import { freePort, repositoryRoot, runCommand, type ServerOptions, ServerProcess } from '../src/server-process.js';

const env = { ROBUSTMQ_GRPC__SECRET: 'the secret of the test cluster' };
const TIMEOUT_MS = 240_000;

let directory = '';
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-join-'));
  cleanups.push(() => rm(directory, { recursive: true, force: true }));
});
afterAll(cleanUp); // the tests run concurrently, because they mostly wait for leases

const freeAddress = async () => `127.0.0.1:${await freePort()}`;
const pathOf = (name: string) => join(directory, name);
const says = (server: ServerProcess, text: RegExp) => server.waitFor(({ msg }) => text.test(msg));

/** Starts a machine. Its directory is named after its address, unless `dataPath` is given. */
function start(address: string, args: readonly string[], options: ServerOptions = {}): ServerProcess {
  const set = { 'grpc.bind': address, 'mqtt.cluster.drain_delay': '0s' };
  const server = new ServerProcess({
    dataPath: pathOf(address),
    args,
    env,
    ...options,
    set: { ...set, ...options.set },
  });
  cleanups.push(() => server.end('SIGKILL'));
  return server;
}

/** Runs a command with no more than the data directory and the secret. */
async function command(address: string, ...args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await runCommand([...args, '--data-path', pathOf(address)], { env });
  return stdout + stderr;
}

async function idOf(server: ServerProcess): Promise<unknown> {
  return (await says(server, /^ready$/))['node'];
}

/** Stores a message for an offline client, and returns a function that expects it at another node. */
async function queueMessage(server: ServerProcess): Promise<(other: ServerProcess) => Promise<unknown>> {
  const options = { clientId: 'meter', clean: false, reconnectPeriod: 0 };
  const url = `mqtt://${(await server.ready()).mqtt}`;
  const meter = await connect(url, options);
  await meter.subscribeAsync('readings', { qos: 1 });
  await meter.endAsync();
  const publisher = await connect(url, { reconnectPeriod: 0 });
  await publisher.publishAsync('readings', 'kept', { qos: 1 });
  await publisher.endAsync();
  return async (other) => {
    const back = mqtt.connect(`mqtt://${(await other.ready()).mqtt}`, { ...options, reconnectPeriod: 200 });
    back.on('error', () => {});
    await received(back).until((payloads) => payloads.includes('kept'));
    await back.endAsync(true);
  };
}

it.concurrent(
  'three nodes form a cluster, survive two missing volumes, and replace one',
  async () => {
    const list = [await freeAddress(), await freeAddress(), await freeAddress()].sort();
    const [a = '', b = '', c = ''] = list;
    const typed = commandsIn(repositoryRoot, 'docs/cluster.md').find((line) => line.includes('start --join')) ?? '';
    const args = typed.replace('node1,node2,node3', list.join()).split(' ').slice(2);
    const [first, second] = [start(a, args), start(b, args)];
    await says(first, new RegExp(`^waiting for ${c}: no connection`));
    // The second command asks only the missing node, so that the reason cannot come from a response.
    for (const words of [['status'], ['config', 'history', '--set', `join=${c}`]])
      expect(await command(a, ...words)).toContain(`has not joined its cluster yet: waiting for ${c}`);
    const third = start(c, args);
    expect(await Promise.all([first, second, third].map(idOf))).toEqual([1, 2, 3]);
    const expectMessage = await queueMessage(second);

    // The library derives the same certificates.
    const library = connectMeta({ endpoints: list, secret: env.ROBUSTMQ_GRPC__SECRET, tls: 'from-secret' });
    expect((await library.range({ prefix: '' }, { limit: 1 })).kvs).toHaveLength(1);
    await library.close();

    // Two of three are empty: nothing changes, so that the old disks can return.
    await Promise.all([second.end('SIGKILL'), third.end('SIGKILL')]);
    for (const address of [b, c]) await rename(pathOf(address), pathOf(`old ${address}`));
    const [emptySecond, emptyThird] = [start(b, args), start(c, args)];
    await says(emptySecond, /waiting for a quorum .* run `recover`/);
    await emptyThird.end();
    start(c, args, { dataPath: pathOf(`old ${c}`) });

    // One of three is empty: it replaces its predecessor, and is refilled.
    expect(await idOf(emptySecond)).toBe(1001);
    await says(first, /node 2 has left the cluster/);
    await eventually(async () => expect(await command(b, 'status', '--no-json')).toContain('tolerates 1 node failure'));
    await expectMessage(emptySecond);

    const returned = start(await freeAddress(), args, { dataPath: pathOf(`old ${b}`) });
    expect((await returned.exited).code).toBe(78);
    expect(returned.transcript()).toMatch(/node 2 was decommissioned.*move its data directory aside/);
  },
  TIMEOUT_MS,
);

it.concurrent(
  'split roles: a broker leaves no trace, and neither a running node nor the only copy is replaced',
  async () => {
    const [meta, journal] = [await freeAddress(), await freeAddress()];
    const args = ['--join', meta];
    const startBroker = (name: string, options: ServerOptions = {}) =>
      start('127.0.0.1:0', [...args, '--roles', 'broker'], { app: 'broker-only', dataPath: pathOf(name), ...options });
    const broker = startBroker('broker');
    const alone = start(meta, args, { app: 'meta-only' });
    await says(alone, /start it once with --bootstrap/);
    await alone.end();
    const set = { 'mqtt.cluster.forget_after': '1s' };
    const founder = start(meta, [...args, '--bootstrap'], { app: 'meta-only', set });
    await says(broker, /waiting for nodes that store the messages/);
    const journalArgs = [...args, '--roles', 'journal'];
    const holder = start(journal, journalArgs);
    expect([await idOf(broker), await idOf(holder)]).toEqual([1001, 1002]);

    const visitor = startBroker('visitor');
    const expectMessage = await queueMessage(visitor);
    await visitor.end('SIGKILL');
    const stranger = startBroker('stranger', { env: { ROBUSTMQ_GRPC__SECRET: 'the secret of another cluster' } });
    const twin = start(await freeAddress(), journalArgs, { set: { 'grpc.advertise': journal } });
    await says(stranger, /the same grpc.secret and cluster_name/);
    await says(twin, /waiting to replace node 1002.*still registered/);
    await Promise.all([stranger.end(), twin.end()]);
    await says(founder, /node 1003 has left the cluster/);
    await eventually(async () => expect(await command('broker', 'nodes', 'list')).not.toMatch(/^1003 /m));
    await expectMessage(broker);

    await Promise.all([broker.end('SIGKILL'), holder.end('SIGKILL')]);
    await rm(pathOf(journal), { recursive: true });
    const successor = start(journal, journalArgs);
    await says(successor, /waiting to replace node 1002.*`nodes delete 1002 --force`/);

    // The metadata is lost, and a new cluster is founded at its address.
    await Promise.all([founder.end('SIGKILL'), successor.end()]);
    await rm(pathOf(meta), { recursive: true });
    await start(meta, [...args, '--bootstrap'], { app: 'meta-only' }).ready();
    const record = () => readFile(join(pathOf('broker'), 'join.json'), 'utf8');
    const before = await record();
    const foreign = startBroker('broker');
    expect((await foreign.exited).code).toBe(78);
    expect(foreign.transcript()).toContain('belongs to another cluster');
    expect(await record()).toBe(before);
  },
  TIMEOUT_MS,
);
