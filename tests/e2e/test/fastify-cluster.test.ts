// Runs the instances of examples/fastify-cluster with the built libraries, and disturbs their workers. The tests run in
// order, on the same cluster.

import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import mqtt from 'mqtt';
import { eventually } from '../src/eventually.js';
import { freePort, repositoryRoot } from '../src/server-process.js';

const PORT = /\b(300\d|700\d|18[89]3|1903)\b/g;
const ports = new Map<string, number>();
const instances = new Map<number, ChildProcess>();
const acknowledged: number[] = [];
let folder: string;
let sequence = 0;

const get = async (node: number, path: string) =>
  Object(await (await fetch(`http://127.0.0.1:${ports.get(`300${node}`)}${path}`)).json());

const healthy = (node: number) =>
  eventually(async () => expect(await get(node, '/health')).toMatchObject({ ready: true, problems: [] }));

async function start(node: number): Promise<void> {
  const env = { CLUSTER_SECRET: 'a secret of the test' };
  instances.set(
    node,
    fork('instance.mjs', [`${node}`], {
      cwd: folder,
      env,
      execArgv: [],
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    }),
  );
  await healthy(node);
}

async function stop(node: number, signal: NodeJS.Signals): Promise<unknown> {
  const child = instances.get(node);
  child?.kill(signal);
  return child && (await once(child, 'exit'))[0];
}

const isInvalid = (id: number) => id % 50 === 0;

/** Publishes more reports than the workers can handle at once, so that all are busy afterwards. */
async function report(node: number): Promise<void> {
  const port = ports.get(`${1873 + 10 * node}`);
  const login = { username: 'thermostat', password: 'demo', reconnectPeriod: 0 };
  const device = await eventually(() => mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, login, false));
  const ids = Array.from({ length: 200 }, () => ++sequence);
  const send = (id: number) =>
    device.publishAsync('rooms/kitchen/usage', JSON.stringify({ id, kwh: isInvalid(id) ? -1 : 1 }), { qos: 1 });
  await Promise.all(ids.map(send));
  acknowledged.push(...ids);
  await device.endAsync();
}

/** Waits until each valid report is billed and each invalid one is a dead letter. */
const settled = (node: number) =>
  eventually(async () => {
    const billed = (await readFile(join(folder, 'data/billed.txt'), 'utf8')).match(/^\d+/gm)?.map(Number) ?? [];
    const letters: { report: string; reason: string }[] = await get(node, '/billing/failed');
    const failed = letters.map((letter) => JSON.parse(letter.report).id);
    expect(acknowledged.filter((id) => !(isInvalid(id) ? failed : billed).includes(id))).toEqual([]);
    return { repeated: billed.length + failed.length - acknowledged.length, letters };
  });

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'robustmq-fastify-'));
  const example = join(repositoryRoot, 'examples/fastify-cluster');
  for (const file of ['authorizer.mjs', 'billing.mjs', 'devices.json'])
    await cp(join(example, file), join(folder, file));
  await symlink(join(repositoryRoot, 'tests/e2e/node_modules'), join(folder, 'node_modules'));
  const source = await readFile(join(example, 'instance.mjs'), 'utf8');
  for (const [fixed] of source.matchAll(PORT)) ports.set(fixed, await freePort());
  const program = source
    .replace(PORT, (fixed) => String(ports.get(fixed)))
    .replace("'robustmq/cluster'", "'@robustmq/cluster'")
    .replace("'robustmq'", JSON.stringify(join(repositoryRoot, 'packages/mqtt-broker/dist/index.js')));
  await writeFile(join(folder, 'instance.mjs'), program);
  await Promise.all([1, 2, 3].map(start));
});

afterAll(async () => {
  for (const child of instances.values()) child.kill('SIGKILL');
  await rm(folder, { recursive: true, force: true, maxRetries: 5 });
});

it('handles no report twice while nothing fails', async () => {
  await report(1);
  const { repeated, letters } = await settled(2);
  expect(repeated).toBe(0);
  for (const letter of letters)
    expect(letter).toMatchObject({ attempts: '3', reason: expect.stringContaining('-1 is not an amount of energy') });
});

it('handles every report when an instance is killed during jobs', async () => {
  await report(1);
  await stop(1, 'SIGKILL');
  await settled(2);
  await start(1);
}, 240_000);

it('handles every report when an instance is paused during jobs', async () => {
  await report(2);
  instances.get(2)?.kill('SIGSTOP');
  await settled(3);
  instances.get(2)?.kill('SIGCONT');
  for (const node of [3, 2]) await healthy(node);
}, 240_000);

it('handles every report when an instance closes during jobs, and that instance exits', async () => {
  await report(3);
  expect(await stop(3, 'SIGTERM')).toBe(0);
  await settled(1);
}, 240_000);
