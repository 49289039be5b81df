// Runs the examples in README.md unchanged.

import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import * as grpc from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import * as clock from '@robustmq/stdx/clock';
import { Etcd3 } from 'etcd3';
import * as client from '../src/client/index.js';
import * as door from '../src/index.js';
import * as inMemory from '../src/memory/index.js';
import { EtcdServer, etcdInstalled } from '../src/testing/etcd-server.js';
import { freeAddress } from './free-address.js';

const DOORS: Readonly<Record<string, Readonly<Record<string, unknown>>>> = {
  '@robustmq/meta-raft': { ...door },
  '@robustmq/meta-raft/client': { ...client },
  '@robustmq/meta-raft/memory': { ...inMemory },
  '@robustmq/stdx/clock': { ...clock },
  etcd3: { Etcd3 },
};

const AsyncFunction = Object.getPrototypeOf(async () => {}).constructor as new (
  ...args: string[]
) => (...values: unknown[]) => Promise<void>; // its name in JavaScript

/** Runs an example with the given imports and globals, and returns its output. */
async function run(program: string, globals: Readonly<Record<string, unknown>>): Promise<unknown[][]> {
  const printed: unknown[][] = [];
  const names = new Map<string, unknown>(Object.entries(globals));
  names.set('console', { log: (...line: unknown[]) => printed.push(line) });
  const body = program.replace(/^import \{([^}]*)\} from '([^']*)';$/gm, (_, list: string, from: string) => {
    for (const name of list.split(',').map((one) => one.trim())) {
      const value = DOORS[from]?.[name];
      if (value === undefined) throw new Error(`${from} has no ${name}`);
      names.set(name, value);
    }
    return '';
  });
  await new AsyncFunction(...names.keys(), body)(...names.values());
  return printed;
}

async function programs(): Promise<string[]> {
  const readme = await readFile(fileURLToPath(new URL('../README.md', import.meta.url)), 'utf8');
  return [...readme.matchAll(/^```(?:ts|js)\n(.*?)^```/gms)].map((match) => match[1] ?? '');
}

async function programWith(words: string): Promise<string> {
  return (await programs()).find((program) => program.includes(words)) ?? '';
}

describe.each([undefined, 'shared'])('README.md, against a node with the secret %s', (secret) => {
  const process = { pid: 1, env: { CLUSTER_SECRET: secret } };
  let address: string;
  let directory: string;
  let node: Awaited<ReturnType<typeof door.startMeta>>;
  const clientWith = async (words: string) => (await programWith(words)).replace(/\['127.*?\]/, `['${address}']`);

  beforeAll(async () => {
    address = await freeAddress();
    directory = await mkdtemp(join(tmpdir(), 'meta-readme-'));
    node = await door.startMeta({
      nodeId: 1,
      peers: { 1: address },
      bind: address,
      directory,
      ...(secret && { secret }),
    });
  });
  afterAll(async () => {
    await node.close();
    await rm(directory, { recursive: true, force: true });
  });

  it('keeps a counter exact with a lock, and rejects the write of a holder that has lost it', async () => {
    const program = await clientWith('campaign(');
    const printed = await Promise.all([1, 2, 3, 4].map(() => run(program, { process })));
    expect(printed.flat(2).sort()).toEqual([1, 2, 3, 4]);
    const losing = program.replace('try {', '$& await meta.delete(key);');
    expect(await run(losing, { process })).toEqual([['the lock was lost']]);
  });

  it('serves the etcd3 package', async () => {
    const more = `
      await etcd.stm().transact(async (tx) => tx.put('copy').value(await tx.get('settings')));
      const election = etcd.election('jobs');
      const elected = await election.campaign('me').wait();
      const observer = await election.observe();
      console.log(await etcd.get('copy').json(), observer.leader());
      await observer.cancel();
      await elected.resign();`;
    const program = (await clientWith('Etcd3')).replace('etcd.close()', `${more}$&`);
    expect(await run(program, { process })).toEqual([[{ workers: 4 }], [{ workers: 4 }, 'me']]);
  });
});

describe('README.md', () => {
  it('embeds one node, twice on the same directory', async () => {
    const [embedding = ''] = await programs();
    const directory = await mkdtemp(join(tmpdir(), 'meta-readme-'));
    const program = embedding.replace('./meta-data', directory);
    for (const succeeded of [true, false]) {
      expect(await run(program, {})).toEqual([['hello'], [succeeded], [['nodes/1']], [[]]]);
    }
    await rm(directory, { recursive: true, force: true });
  });

  it('starts a node behind a gRPC server, and reaches it from outside', async () => {
    const [, node = '', outside = ''] = await programs();
    const directory = await mkdtemp(join(tmpdir(), 'meta-readme-'));
    const probe = new grpc.Server();
    const port = await new Promise<number>((resolve, reject) =>
      probe.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (error, bound) =>
        error ? reject(error) : resolve(bound),
      ),
    );
    probe.forceShutdown();
    const alone = node
      .replace(/const peers = .*;/, `const peers = { 1: '127.0.0.1:${port}' };`)
      .replace('./meta-data-', `${directory}/meta-`)
      .concat('globals.stop = () => meta.close();');
    const globals: { stop?: () => Promise<void> } = {};
    const process = { argv: ['', '', '1'], env: { CLUSTER_SECRET: 'shared' } };
    expect(await run(alone, { process, globals })).toEqual([['ready', 'leader']]);
    await run(outside.replace(/endpoints: \[.*\]/, `endpoints: ['127.0.0.1:${port}']`), { process });
    await globals.stop?.();
    await rm(directory, { recursive: true, force: true });
  });

  (etcdInstalled('the program of the README for etcd') ? it : it.skip)('uses an etcd', async () => {
    const etcd = await EtcdServer.start();
    const program = ((await programs())[3] ?? '').replace('127.0.0.1:2379', etcd.address);
    expect(await run(program, { Buffer })).toEqual([[expect.objectContaining({ key: 'from', version: 1 })]]);
    await etcd.close();
  });

  it('tests without Raft', async () => {
    const memory = await programWith('createMemoryMeta');
    expect(await run(memory, { Buffer })).toEqual([[undefined]]);
  });
});
