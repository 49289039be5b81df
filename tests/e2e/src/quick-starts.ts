// Runs the example programs of the package READMEs and the embedding guide verbatim, outside the repository, with the
// packaged libraries.

import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { at } from '@robustmq/stdx/at';
import { transform } from 'esbuild';
import { connectAsync } from 'mqtt';
import { freePort, repositoryRoot } from './server-process.js';

/** The working directory of the current test. */
let directory: string;
let programs = 0;

const WITH_SECRET = { CLUSTER_SECRET: 'the secret of the test cluster' };

async function programsIn(page: string): Promise<string[]> {
  const text = await fs.readFile(path.join(repositoryRoot, page), 'utf8');
  return [...text.matchAll(/```[jt]s\n([\s\S]*?)```/g)].map(([, program = '']) => program);
}

/** Returns the first program in the package's README that contains `words`. */
async function programOf(name: string, words = ''): Promise<string> {
  const found = (await programsIn(`packages/${name}/README.md`)).find((program) => program.includes(words));
  if (found === undefined) throw new Error(`the README of ${name} has no program with ${words}`);
  return found;
}

/** Writes the program to a file, without its types. */
async function write(program: string): Promise<string> {
  const file = path.join(directory, `program-${programs++}.mjs`);
  await fs.writeFile(file, (await transform(program, { loader: 'ts', target: 'node20' })).code);
  return file;
}

/** Returns the output of the program. */
async function run(program: string, env: NodeJS.ProcessEnv = {}): Promise<string> {
  return (await promisify(execFile)(process.execPath, [await write(program)], optionsWith(env))).stdout;
}

const optionsWith = (env: NodeJS.ProcessEnv) => ({ cwd: directory, env: { ...process.env, ...env }, timeout: 120_000 });

/** Interrupts the program at its first output, and returns all that it has printed. */
async function runUntilOutput(program: string): Promise<string> {
  const running = promisify(execFile)(process.execPath, [await write(program)], optionsWith(WITH_SECRET));
  running.child.stdout?.once('data', () => running.child.kill('SIGINT'));
  return (await running).stdout;
}

async function kill(node: ChildProcess | undefined): Promise<void> {
  if (node?.kill('SIGKILL')) await once(node, 'exit');
}

/** The program of the cluster's README, with all nodes on this machine. */
async function clusterProgram(ports: readonly number[]): Promise<string> {
  const program = (await programOf('cluster')).replace(/app-(\d):7000/g, '127.0.0.1:700$1');
  return onPorts(program, ports)
    .replace('port: 1883', 'port: 0')
    .replace("'./data'", "'./data-' + process.env.NODE_ID");
}

const onPorts = (program: string, ports: readonly number[]) =>
  program.replace(/127\.0\.0\.1:700(\d)/g, (_, node) => `127.0.0.1:${ports[Number(node) - 1]}`);

/** Runs the program as nodes 1 to 3, and resolves when each has reported that it is ready. */
async function startNodes(program: string, env: NodeJS.ProcessEnv = {}): Promise<ChildProcess[]> {
  const file = await write(program);
  const nodes = ['1', '2', '3'].map((id) =>
    spawn(process.execPath, [file, id], {
      ...optionsWith({ ...env, NODE_ID: id }),
      stdio: ['ignore', 'pipe', 'inherit'],
    }),
  );
  await Promise.all(nodes.map(({ stdout }) => once(stdout, 'data')));
  return nodes;
}

/** Makes the program listen on a free port and print it, because the default port may be in use. */
const anywhere = (program: string) =>
  `${program.replace('port: 1883', 'port: 0')}\nconsole.log('ready:', broker.addresses[0]?.url);\n`;

/** Runs a broker for the duration of `use`, and returns what it printed before its address. */
async function serve(program: string, use: (url: string) => Promise<void>): Promise<string> {
  const child = spawn(process.execPath, [await write(program)], {
    cwd: directory,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const ended = once(child, 'exit');
  try {
    let printed = '';
    for await (const chunk of child.stdout.setEncoding('utf8')) {
      printed += chunk;
      const [, before = '', url] = /^([\s\S]*?)ready: (\S+)\n/.exec(printed) ?? [];
      if (url === undefined) continue;
      await use(url);
      return before;
    }
    throw new Error(`it ended, and had printed: ${printed}`);
  } finally {
    child.kill('SIGTERM');
    await ended;
  }
}

async function device(url: string): Promise<void> {
  const client = await connectAsync(url, { reconnectPeriod: 0 });
  await client.publishAsync('sensors/2', '19.0', { qos: 1 });
  await client.endAsync();
}

async function programOfGuide(about: string, page = 'docs/embed.md'): Promise<string> {
  const found = (await programsIn(page)).find((program) => program.includes(about)) ?? '';
  // The guide uses the `robustmq` package, which bundles the packages of this repository.
  return found.replaceAll("'robustmq'", "'@robustmq/mqtt-broker'").replaceAll("'robustmq/", "'@robustmq/");
}

/** `project` returns a directory in which the libraries are installed. */
export function testQuickStarts(project: () => string): void {
  beforeEach(async () => {
    directory = await fs.mkdtemp(path.join(project(), 'run-'));
    await fs.mkdir(path.join(directory, 'node_modules'));
    for (const name of ['fastify', 'mqtt'])
      await fs.symlink(
        path.join(repositoryRoot, 'tests/e2e/node_modules', name),
        path.join(directory, 'node_modules', name),
      );
  });
  afterEach(() => fs.rm(directory, { recursive: true, force: true }));

  it('meta-raft', async () => {
    const program = await programOf('meta-raft');
    expect(await run(program)).toBe("hello\ntrue\n[ 'nodes/1' ]\n[]\n");
    expect(await run(program)).toMatch(/^hello\nfalse\n/);
    expect(await run(await programOf('meta-raft', 'createMemoryMeta'))).toBe('undefined\n');
  }, 60_000);

  it('meta-raft on several nodes, and its clients, also with one node down', async () => {
    const ports = [await freePort(), await freePort(), await freePort()];
    const nodes = await startNodes(onPorts(await programOf('meta-raft', 'process.argv'), ports));
    try {
      expect(await run(onPorts(await programOf('meta-raft', 'connectMeta'), ports))).toBe('');
      const etcd = (await programOf('meta-raft', 'connectEtcd')).replace('127.0.0.1:2379', `127.0.0.1:${ports[0]}`);
      expect(await run(etcd)).toContain("key: 'from'");
      await kill(nodes[0]);
      const client = onPorts(await programOf('meta-raft', 'connectMeta'), ports);
      expect(await run(client.replace('await meta.close', "console.log((await meta.get('from')).version);\n$&"))).toBe(
        '2\n',
      );
    } finally {
      for (const each of nodes) each.kill('SIGKILL');
    }
  }, 120_000);

  it('journal-engine', async () => {
    const program = await programOf('journal-engine');
    expect(await run(program)).toBe("durable up to 1\n[ '0: paid' ]\n");
    expect(await run(program)).toBe("durable up to 2\n[ '0: paid', '1: paid' ]\n");
  }, 60_000);

  it('journal-engine on three nodes, and its clients, also with one node down', async () => {
    const ports = [await freePort(), await freePort(), await freePort()];
    const nodes = await startNodes(onPorts(await programOf('journal-engine', 'process.argv'), ports), WITH_SECRET);
    try {
      const client = onPorts(await programOf('journal-engine', 'RemoteShardStorage'), ports);
      const consumer = onPorts(await programOf('journal-engine', 'consume('), ports);
      expect(await run(client, WITH_SECRET)).toBe('replicated at offset 0\n');
      expect(await runUntilOutput(consumer)).toBe('0: paid\n');
      await kill(nodes[0]);
      expect(await run(client, WITH_SECRET)).toBe('replicated at offset 1\n');
      expect(await runUntilOutput(consumer)).toBe('1: paid\n');
    } finally {
      for (const node of nodes) node.kill('SIGKILL');
    }
  }, 120_000);

  it('cluster, with one node down', async () => {
    const program = await clusterProgram([await freePort(), await freePort(), await freePort()]);
    const onSignal = "process.once('SIGINT', async () => { $& console.log('done'); }); console.log('ready');";
    const nodes = await startNodes(program.replace(/await broker\.publish.*/s, onSignal), WITH_SECRET);
    try {
      await kill(nodes[0]);
      const survivor = at(nodes, 1);
      let printed = '';
      survivor.stdout?.on('data', (chunk) => {
        printed += chunk;
      });
      survivor.kill('SIGINT');
      expect([await once(survivor, 'close'), printed]).toEqual([[0, null], 'done\n']);
    } finally {
      await Promise.all(nodes.map(kill));
    }
  }, 120_000);

  it('with all nodes down, each program fails with an error', async () => {
    const ports = [await freePort(), await freePort(), await freePort()];
    const lonely = await clusterProgram([await freePort(), await freePort(), await freePort()]);
    const expectFailure = (program: string, error = /code: 'UNAVAILABLE'/) =>
      expect(run(onPorts(program, ports), { ...WITH_SECRET, NODE_ID: '1' })).rejects.toMatchObject({
        code: 1,
        stdout: '',
        stderr: expect.stringMatching(error),
      });
    await Promise.all([
      expectFailure(await programOf('meta-raft', 'connectMeta')),
      expectFailure((await programOf('meta-raft', 'connectEtcd')).replace(':2379', ':7001')),
      expectFailure(await programOf('journal-engine', 'RemoteShardStorage')),
      expectFailure(await programOf('journal-engine', 'consume(')),
      expectFailure(lonely.replace('port: 0', 'port: 0, startTimeoutMs: 10_000'), /code: '(UNAVAILABLE|START_\w+)'/),
    ]);
  }, 120_000);

  it('storage-adapter', async () => {
    const printed = await run(await programOf('storage-adapter'));
    expect(printed).toMatch(/^records up to 1 can be read\n21\.5 1\n\{[^}]*key: 'kitchen'/);
  }, 60_000);

  it('stdx', async () => {
    expect(await run(await programOf('stdx'))).toBe('one second later, without waiting\n');
  }, 60_000);

  it('mqtt-broker, which accepts connections and can be restarted', async () => {
    const program = await programOf('mqtt-broker');
    expect(await serve(anywhere(program), device)).toBe('sensors/1 21.5\n');
    expect(await serve(anywhere(program), device)).toBe('sensors/1 21.5\n');
  }, 60_000);

  it('the embedded broker of the README', async () => {
    const program = anywhere(await programOfGuide('createBroker', 'README.md'));
    expect(await serve(program, device)).toBe('sensors/1 21.5\n');
  }, 60_000);

  it('an embedded broker with a data directory recovers everything after a restart', async () => {
    const program = anywhere(await programOfGuide('startJournal', 'docs/reference/embedding.md'));
    expect(await serve(program, async () => {})).toBe('0 retained messages are there\n');
    expect(await serve(program, async () => {})).toBe('1 retained messages are there\n');
  }, 60_000);

  it('an embedded cluster delivers a message to every instance', async () => {
    const [port, ...ports] = [await freePort(), await freePort(), await freePort(), await freePort()];
    const program = (await programOfGuide('createClusterBroker', 'docs/embed-cluster.md')).replace(
      '1882 + nodeId',
      `nodeId === 1 ? ${port} : 0`,
    );
    const nodes = await startNodes(onPorts(program, ports));
    try {
      const printed = Promise.all(nodes.map(({ stdout }) => stdout && once(stdout, 'data')));
      // A peer learns of an in-process subscription a moment after subscribe() returns.
      do await device(`mqtt://127.0.0.1:${port}`);
      while (!(await Promise.race([printed, undefined])));
      expect((await printed).map(String)).toEqual(
        [1, 2, 3].map((id) => expect.stringContaining(`node ${id}: sensors/2 19.0`)),
      );
    } finally {
      for (const node of nodes) node.kill('SIGKILL');
    }
  }, 120_000);

  it('a broker on the port of a web application', async () => {
    const program = (await programOfGuide('node:http')).replace('listen(8080,', 'listen(0,');
    const told = `server.once('listening', () => console.log('ready:', 'ws://127.0.0.1:' + server.address().port + '/mqtt'));\n`;
    expect(await serve(program + told, device)).toMatch(/^http:/);
  }, 60_000);

  it('a broker in a Fastify application', async () => {
    const program = (await programOfGuide("from 'fastify'")).replace('port: 8080', 'port: 0');
    const told = `console.log('ready:', 'ws://127.0.0.1:' + app.server.address().port + '/mqtt');\n`;
    expect(await serve(program + told, device)).toBe('');
  }, 60_000);
}
