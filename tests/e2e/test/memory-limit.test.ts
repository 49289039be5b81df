// The heap limit that the launcher and the executable choose, and servers that reach it.

import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { connectAsync } from 'mqtt';
import { cleanUp, cleanups } from '../src/clients.js';
import { freePort, repositoryRoot, type ServerOptions, ServerProcess } from '../src/server-process.js';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'robustmq-memory-'));
});
afterEach(async () => {
  await cleanUp();
  rmSync(directory, { recursive: true, force: true });
});

const GiB = 2 ** 30;
const V1_LIMIT = 'memory/memory.limit_in_bytes';

it.each<[string, string, Record<string, string | number>, Record<string, string>, string[]]>([
  ['the machine', '0::/', { 'memory.max': 'max' }, {}, ['12032']],
  ['a container', '0::/', { 'memory.max': 2 * GiB }, {}, ['1280']],
  ['a small container', '0::/', { 'memory.max': GiB / 2 }, {}, ['256']],
  ['a systemd slice', '0::/a.slice/b', { 'a.slice/b/memory.max': 8 * GiB, 'a.slice/memory.high': GiB }, {}, ['512']],
  ['a cgroup v1 container', '4:memory:/docker/1f', { [V1_LIMIT]: 4 * GiB }, {}, ['2816']],
  ['an unlimited cgroup v1', '4:memory:/', { [V1_LIMIT]: '18446744073709551615' }, {}, ['12032']],
  ['an ECS task', '4:memory:/ecs/a', { 'memory/memory.stat': `rss 9\nhierarchical_memory_limit ${GiB}` }, {}, ['512']],
  ['no reservation', '4:memory:/', { 'memory/memory.soft_limit_in_bytes': GiB }, {}, ['12032']],
  ['ROBUSTMQ_MEMORY_LIMIT_MIB', '0::/', {}, { ROBUSTMQ_MEMORY_LIMIT_MIB: '2048' }, ['1280']],
  ['NODE_OPTIONS', '0::/', {}, { NODE_OPTIONS: '--max_old_space_size=700' }, []],
  ['ROBUSTMQ_NODE_OPTIONS', '0::/', {}, { ROBUSTMQ_NODE_OPTIONS: '--max-old-space-size=700' }, ['700']],
  ['the machine, with other options', '0::/', {}, { ROBUSTMQ_NODE_OPTIONS: '--no-warnings' }, ['12032']],
])('the heap limit follows %s', (_, cgroup, limits, env, expected) => {
  const write = (path: string, content: string | number) => {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), `${content}\n`);
  };
  const launcher = readFileSync(join(repositoryRoot, 'apps/robust-server/dist/bin/robust-server'), 'utf8');
  write('bin/launcher', launcher.replaceAll(/\/(proc|sys)\//g, './$1/'));
  write('proc/meminfo', 'MemTotal:       16777216 kB');
  write('proc/self/cgroup', cgroup);
  for (const [file, bytes] of Object.entries(limits)) write(`sys/fs/cgroup/${file}`, bytes);
  const options = { cwd: directory, env: { PATH: process.env['PATH'], ROBUSTMQ_NODE: 'echo', ...env } };
  const command = execFileSync('sh', ['bin/launcher', 'start'], options).toString();
  expect(command.match(/(?<=--max-old-space-size=)\d+/g) ?? []).toEqual(expected);
  const ofExecutable = `import('${repositoryRoot}scripts/executable/launch-settings.mjs')
    .then(({ launchSettings }) => console.log(...launchSettings(process.env, '.').options))`;
  const flagsIn = (text: string) => text.match(/(?<=^| )--\S+/g);
  expect(flagsIn(execFileSync(process.execPath, ['--eval', ofExecutable], options).toString())).toEqual(
    flagsIn(command),
  );
});

function start(options: ServerOptions): ServerProcess {
  const server = new ServerProcess(options);
  cleanups.push(() => server.end('SIGKILL'));
  return server;
}

async function connect(server: ServerProcess, clientId: string) {
  const options = { clientId, clean: false, reconnectPeriod: 0, properties: { sessionExpiryInterval: 3600 } };
  const client = await connectAsync(`mqtt://${(await server.ready()).mqtt}`, { ...options, protocolVersion: 5 }, false);
  client.on('error', () => {}); // the server is killed
  cleanups.push(() => client.endAsync(true));
  return client;
}

const QUOTA_EXCEEDED = { code: 0x97 };
/** Long filters fill the heap with few requests. */
const filtersOf = (device: number) => Array.from({ length: 50 }, (_, i) => `${device}/${i}/${'x'.repeat(1500)}`);

it.each(['robust-server', 'meta-only'] as const)(
  'when %s is low on memory, new state is refused, and it restarts with all that was accepted',
  async (app) => {
    const grpc = `127.0.0.1:${await freePort()}`;
    const peers = app === 'meta-only' ? { 'meta.peers.1': grpc } : {};
    const env = { ROBUSTMQ_NODE_OPTIONS: '--max-old-space-size=160 --max-semi-space-size=8' };
    const options = { app, env, dataPath: join(directory, 'small'), set: { ...peers, 'grpc.bind': grpc } };
    const brokerOnly = {
      app: 'broker-only',
      dataPath: join(directory, 'broker'),
      set: { ...peers, node_id: '2' },
    } as const;
    const small = start(options);
    let broker = app === 'meta-only' ? start(brokerOnly) : small;
    const known = await connect(broker, 'known');
    await known.publishAsync('state', 'on', { qos: 1, retain: true });
    let devices = 0;
    const fill = async () => {
      for (; ; devices++) {
        const client = await connect(broker, `device-${devices}`);
        await client.subscribeAsync(filtersOf(devices), { qos: 1 });
        await client.endAsync();
      }
    };
    await expect(fill()).rejects.toThrow(/Quota exceeded/);
    await broker.waitFor(({ msg }) => msg.startsWith('node 1 is low on memory'));
    await expect(connect(broker, 'new')).rejects.toMatchObject(QUOTA_EXCEEDED);
    await expect(known.subscribeAsync('new', { qos: 1 })).rejects.toThrow(/Quota exceeded/);
    await expect(known.publishAsync('new', 'x', { qos: 1, retain: true })).rejects.toMatchObject(QUOTA_EXCEEDED);
    await expect(known.publishAsync('$delayed/60/new', 'x', { qos: 1 })).rejects.toMatchObject(QUOTA_EXCEEDED);
    await known.publishAsync('state', 'off', { qos: 1, retain: true });

    await small.end('SIGKILL');
    if (broker !== small) await broker.end('SIGKILL');
    const restarted = start(options);
    broker = app === 'meta-only' ? start(brokerOnly) : restarted;
    const last = await connect(broker, `device-${devices - 1}`);
    const received = new Promise((resolve) => last.on('message', (_, payload) => resolve(String(payload))));
    await last.publishAsync(filtersOf(devices - 1)[49] ?? '', 'still subscribed', { qos: 1 });
    expect(await received).toBe('still subscribed');
  },
  240_000,
);
