// Which nodes a cluster admits: after a move to new addresses, a recovery and a restore, and beside a duplicate.

import { cp, mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { extname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { connectMeta } from '@robustmq/meta-raft/client';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { eventually } from '../src/eventually.js';
import { freePort, runCommand, ServerProcess } from '../src/server-process.js';

const env = { ROBUSTMQ_GRPC__SECRET: 'the secret of the test cluster' };
const TIMEOUT_MS = 240_000;

let directory = '';
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-admission-'));
  cleanups.push(() => rm(directory, { recursive: true, force: true }));
});
afterAll(cleanUp); // the tests run concurrently, because they mostly wait for leases

type Settings = Readonly<Record<string, string>>;
const freeAddress = async () => `127.0.0.1:${await freePort()}`;
const freeAddresses = async () => [await freeAddress(), await freeAddress(), await freeAddress()].sort();
const pathOf = (name: string) => join(directory, name);
const says = (server: ServerProcess, text: RegExp) => server.waitFor(({ msg }) => text.test(msg));

function start(name: string, settings: Settings): ServerProcess {
  const set = { 'mqtt.cluster.drain_delay': '0s', ...settings };
  const server = new ServerProcess({ dataPath: pathOf(name), env, set });
  cleanups.push(() => server.end('SIGKILL'));
  return server;
}

async function command(name: string, args: readonly string[], settings: Settings = {}): Promise<string> {
  const set = Object.entries(settings).flatMap(([key, value]) => ['--set', `${key}=${value}`]);
  const { stdout, stderr } = await runCommand([...args, ...set, '--data-path', pathOf(name)], { env });
  return stdout + stderr;
}

async function expectRefusal(server: ServerProcess, text: string): Promise<void> {
  expect((await server.exited).code).not.toBe(0);
  expect(server.transcript()).toContain(text);
}

async function storeMessage(server: ServerProcess): Promise<void> {
  const client = await connect(`mqtt://${(await server.ready()).mqtt}`, { clientId: 'meter', clean: false });
  await client.subscribeAsync('readings', { qos: 1 });
  await client.publishAsync('readings', 'kept', { qos: 1 });
  await client.endAsync(true);
}

it.concurrent(
  'voters move in any order with a new list alone, and a broker follows a recovery',
  async () => {
    const [before, after] = [await freeAddresses(), await freeAddresses()];
    const voter = (at: number, list: readonly string[]) =>
      start(`voter ${at}`, { join: `${list}`, 'grpc.bind': `${list[at]}`, roles: 'meta' });
    const first = start('voter 0', { join: `${before}`, 'grpc.bind': `${before[0]}`, roles: 'meta', node_id: '7' });
    await says(first, /remove node_id/);
    first.signal('SIGHUP');
    await says(first, /^SIGHUP: the configuration is valid/);
    const [second, third] = [voter(1, before), voter(2, before)];
    await Promise.all([first, second, third].map((server) => server.ready()));

    // A replacement stores the addresses in the membership, which takes precedence over the settings.
    await third.end();
    await rm(pathOf('voter 2'), { recursive: true });
    const successor = voter(2, before);
    await successor.ready();
    await eventually(async () =>
      expect(await command('voter 0', ['members', 'list', '--json'])).not.toContain('learner'),
    );
    await Promise.all([first, second, successor].map((server) => server.end('SIGKILL')));

    const early = voter(0, after);
    await says(early, /waiting for node/);
    const middle = voter(1, after);
    await Promise.all([early.ready(), middle.ready()]);
    const late = voter(2, after);
    await late.ready();
    await eventually(async () => {
      const members = await command('voter 1', ['members', 'list']);
      expect([after.filter((one) => members.includes(one)), before.filter((one) => members.includes(one))]).toEqual([
        after,
        [],
      ]);
    });

    const broker = start('follower', { join: `${after}`, roles: 'journal,broker', 'journal.replication_factor': '1' });
    await storeMessage(broker);
    await Promise.all([middle.end('SIGKILL'), late.end('SIGKILL')]);
    await rm(pathOf('voter 1'), { recursive: true });
    const wiped = voter(1, after);
    await says(wiped, /waiting for a quorum/);
    expect(await command('voter 0', ['recover'])).toContain('stop the empty nodes');
    await wiped.end();
    expect(await command('voter 0', ['recover', '--lost', '2,1001'])).toContain('done');
    await says(broker, /follows the recovered metadata/);
    await eventually(() => storeMessage(broker));
    expect(await command('voter 0', ['losses', 'list'])).toContain('a possible loss');
  },
  TIMEOUT_MS,
);

/** Starts a metadata node, and a node that stores and serves messages. */
async function startSplit(name: string, form: 'join' | 'ids') {
  const address = await freeAddress();
  const [ofVoter, ofOther] =
    form === 'join'
      ? [{ join: address }, { join: address }]
      : ['1', '2'].map((id) => ({ node_id: id, 'meta.peers.1': address }));
  const voterSettings = { ...ofVoter, 'grpc.bind': address, roles: 'meta' };
  const otherSettings = { ...ofOther, 'grpc.bind': await freeAddress(), roles: 'journal,broker' };
  const voter = start(`${name} voter`, { ...voterSettings, ...(form === 'join' && { 'meta.bootstrap': 'true' }) });
  const other = start(`${name} other`, otherSettings);
  await storeMessage(other);
  const meta = connectMeta({
    endpoints: [address],
    secret: env.ROBUSTMQ_GRPC__SECRET,
    tls: 'from-secret',
  });
  cleanups.push(() => meta.close());
  return {
    other,
    otherSettings,
    meta,
    /** Replaces the metadata node with the result of a restore command. */
    restore: async (...args: string[]) => {
      await voter.end('SIGKILL');
      await rm(pathOf(`${name} voter`), { recursive: true });
      expect(await command(`${name} voter`, [...args, '--take-over'], voterSettings)).toContain('single-node cluster');
      await start(`${name} voter`, voterSettings).ready();
    },
  };
}

it.concurrent.each(['join', 'ids'] as const)(
  'with %s, a node from before a restore exits, changes nothing, and stays out',
  async (form) => {
    const { other, otherSettings, meta, restore } = await startSplit(form, form);
    await command(`${form} voter`, ['backups', 'add', '--to', pathOf(`${form} backup`)]);
    await storeMessage(other);
    await restore('restore', '--from', pathOf(`${form} backup`));
    await expectRefusal(other, 'is from before its restore');
    await expectRefusal(start(`${form} other`, otherSettings), 'is from before its restore');
    const files = await readdir(join(pathOf(`${form} other`), 'journal/segments'));
    expect(new Set(files.map((name) => extname(name)))).toEqual(new Set(['.idx', '.log']));
    expect((await meta.range({ prefix: 'journal/nodes/' })).kvs.map(({ key }) => key)).toEqual(['journal/nodes/1']);
  },
  TIMEOUT_MS,
);

it.concurrent(
  'a duplicate is refused before it registers a disk, and a survivor of `meta restore` continues after a restart',
  async () => {
    const { other, otherSettings, meta, restore } = await startSplit('snapshot', 'ids');
    const disk = async () => (await meta.get('journal/nodes/2'))?.modRevision;
    const before = await disk();
    const elsewhere = { ...otherSettings, 'grpc.bind': '127.0.0.1:0' };
    await expectRefusal(start('duplicate', elsewhere), 'which is still running');
    await cp(join(pathOf('snapshot other'), 'identity.json'), join(pathOf('copy'), 'identity.json'));
    await expectRefusal(start('copy', elsewhere), 'is a copy of its data directory');
    expect(await disk()).toBe(before);

    await command('snapshot voter', ['meta', 'snapshot', '--to', pathOf('metadata.snapshot')]);
    await restore('meta', 'restore', '--from', pathOf('metadata.snapshot'));
    await expectRefusal(other, 'Start this node again');
    await storeMessage(start('snapshot other', otherSettings));
  },
  TIMEOUT_MS,
);
