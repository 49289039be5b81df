// Runs the examples in README.md unchanged.

import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import * as grpc from '@grpc/grpc-js';
import { describe, expect, it } from '@jest/globals';
import * as clock from '@robustmq/stdx/clock';
import * as client from '../src/client/index.js';
import * as door from '../src/index.js';
import { EtcdServer, etcdInstalled } from '../src/testing/etcd-server.js';
import * as testing from '../src/testing/index.js';

const DOORS: Readonly<Record<string, Readonly<Record<string, unknown>>>> = {
  '@robustmq/meta-raft': { ...door },
  '@robustmq/meta-raft/client': { ...client },
  '@robustmq/meta-raft/testing': { ...testing },
  '@robustmq/stdx/clock': { ...clock },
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
    const memory = (await programs())[4] ?? '';
    expect(await run(memory, { Buffer })).toEqual([[undefined]]);
  });
});
