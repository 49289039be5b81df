// Three active-active nodes with stock clients on different nodes. One node is killed.

import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { afterEach, expect, it } from '@jest/globals';
import type { MqttClient } from 'mqtt';
import { cleanUp, cleanups, connect, DASHBOARD, received, resume } from '../src/clients.js';
import { eventually } from '../src/eventually.js';
import { fetchAsAdmin } from '../src/node-report.js';
import { runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

afterEach(cleanUp);

async function startAll(nodes: readonly number[], set?: Readonly<Record<string, string>>): Promise<ServingTogether> {
  const cluster = await ServingTogether.start(nodes, set);
  cleanups.push(async () => cluster[Symbol.asyncDispose]());
  return cluster;
}

function mosquittoSub(address: string | undefined, args: readonly string[]): ChildProcess {
  const [host = '', port = ''] = (address ?? '').split(':');
  const child = spawn('stdbuf', ['-oL', 'mosquitto_sub', '-h', host, '-p', port, ...args], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  cleanups.push(async () => child.kill());
  return child;
}

it('three nodes form one service, which survives the loss of one', async () => {
  const cluster = await startAll([1, 2, 3]);

  // A subscriber on each node, a publisher on another.
  const dashboard = await connect(cluster.urlOf(3), DASHBOARD);
  const onDashboard = received(dashboard);
  await dashboard.subscribeAsync('plant/#', { qos: 2 });
  const display = mosquittoSub(cluster.mqtt.get(2), ['-t', 'plant/#', '-q', '1', '-d']);
  const displayed: string[] = [];
  const isSubscribed = new Promise<void>((resolve) => {
    createInterface({ input: display.stdout as NodeJS.ReadableStream }).on('line', (line) => {
      if (line.startsWith('Subscribed')) resolve();
      displayed.push(line);
    });
  });
  await isSubscribed;
  const press = await connect(cluster.urlOf(1), { clientId: 'press', reconnectPeriod: 0 });
  await Promise.all(['1', '2', '3'].map((payload) => press.publishAsync('plant/press', payload, { qos: 2 })));
  expect(await onDashboard.until(({ length }) => length === 3)).toEqual(['1', '2', '3']);
  await eventually(() => expect(displayed.filter((line) => /^[123]$/.test(line))).toEqual(['1', '2', '3']));
  await press.publishAsync('plant/state', 'on', { qos: 1, retain: true });
  await onDashboard.until(({ length }) => length === 4);

  // An exclusive filter has one owner across all nodes. A delayed message outlives the node that accepted it.
  await press.subscribeAsync('$exclusive/jobs', { qos: 1 });
  const rival = await connect(cluster.urlOf(3), { clientId: 'rival', protocolVersion: 5, reconnectPeriod: 0 });
  await expect(rival.subscribeAsync('$exclusive/jobs')).rejects.toMatchObject({ packet: { granted: [0x97] } });
  await rival.publishAsync('$delayed/1/plant/press', 'later', { qos: 2 });

  const will = { topic: 'plant/device', payload: Buffer.from('device is gone'), qos: 2, retain: false } as const;
  await connect(cluster.urlOf(3), { clientId: 'device', reconnectPeriod: 0, will });

  // Node 3 dies. Acknowledged messages are queued, and the session resumes on another node.
  await cluster.end(3, 'SIGKILL');
  await press.publishAsync('plant/press', '4', { qos: 1 });
  const afterDeath = await resume(cluster.urlOf(2));
  await afterDeath.until((payloads) => ['4', 'later', 'device is gone'].every((payload) => payloads.includes(payload)));
  const others = afterDeath.payloads.filter((payload) => payload !== '4' && payload !== 'on');
  expect(others.sort()).toEqual(['device is gone', 'later']); // it received the earlier ones at QoS 2
  const state = mosquittoSub(cluster.mqtt.get(1), ['-t', 'plant/state', '-C', '1']);
  const [first] = await new Promise<string[]>((resolve) => {
    createInterface({ input: state.stdout as NodeJS.ReadableStream }).once('line', (line) => resolve([line]));
  });
  expect(first).toBe('on');

  // The client connects to a third node while it is still connected. Only one connection remains.
  const closed = new Promise<number>((resolve) => {
    afterDeath.client.once('disconnect', ({ reasonCode = 0 }) => resolve(reasonCode));
  });
  await connect(cluster.urlOf(1), DASHBOARD);
  expect(await closed).toBe(0x8e);
  const { stdout } = await runCommand(['status', '--data-path', cluster.pathOf(1)]);
  expect(JSON.parse(stdout).brokers).toEqual({ here: 1, nodes: [1, 2], silent: [], drained: [] });

  // All remaining nodes report the dead node until it is declared lost.
  const silentNodes = async (node: number) => {
    const response = await fetchAsAdmin(cluster.pathOf(node), `http://${cluster.http.get(node)}/status`);
    return ((await response.json()) as { silentNodes: unknown[] }).silentNodes;
  };
  // Its registration must expire first.
  await eventually(async () => expect(await silentNodes(2)).toMatchObject([{ node: 3, since: expect.any(String) }]));
  const run = async (...words: readonly string[]) =>
    (await runCommand([...words, '--data-path', cluster.pathOf(1)])).stdout;
  expect(await run('nodes', 'list')).toMatch(/^3 .* unreachable since /m);
  expect(await run('status', '--no-json')).toMatch(/^ready, with 1 problem: node 3 unreachable since /);
  expect(await run('nodes', 'forget', '3')).toBe('node 3 is no longer on the list\n');
  await eventually(async () => expect(await silentNodes(2)).toEqual([]));
}, 180_000);

it('a shared subscription spans all nodes, and the messages of a dead node go to other members', async () => {
  const cluster = await startAll([1, 2, 3]);
  const jobs = Array.from({ length: 30 }, (_, n) => String(n));
  const done: string[] = [];
  let onAllDone = () => {};
  const allDone = new Promise<void>((resolve) => {
    onAllDone = resolve;
  });
  const note = (job: string) => {
    done.push(job);
    if (new Set(done).size === jobs.length) onAllDone();
  };

  // Three members on three nodes; one of them acknowledges nothing.
  const filter = '$share/presses/jobs/#';
  const stock = mosquittoSub(cluster.mqtt.get(1), ['-t', filter, '-q', '1', '-d']);
  await new Promise<void>((resolve) => {
    createInterface({ input: stock.stdout as NodeJS.ReadableStream }).on('line', (line) => {
      if (line.startsWith('Subscribed')) resolve();
      if (/^\d+$/.test(line)) note(line);
    });
  });
  const worker = await connect(cluster.urlOf(2), { clientId: 'worker', reconnectPeriod: 0 });
  worker.on('message', (_topic, payload) => note(payload.toString()));
  const stuck = await connect(cluster.urlOf(3), { clientId: 'stuck', reconnectPeriod: 0 });
  const isStuck = new Promise<void>((resolve) => {
    stuck.handleMessage = () => resolve();
  });
  await Promise.all([worker, stuck].map((client) => client.subscribeAsync(filter, { qos: 1 })));

  const dispatcher = await connect(cluster.urlOf(1), { clientId: 'dispatcher', reconnectPeriod: 0 });
  await Promise.all(jobs.map((job) => dispatcher.publishAsync('jobs/1', job, { qos: 1 })));
  await isStuck;
  expect(new Set(done).size).toBe(done.length);
  await cluster.end(3, 'SIGKILL');
  await allDone;
}, 90_000);

it('a stopping node is unready at once but accepts clients for a while; a second stop command waits for the shutdown', async () => {
  const cluster = await startAll([1, 2], { 'mqtt.cluster.drain_delay': '15s' });
  await connect(cluster.urlOf(1), { clientId: 'press', reconnectPeriod: 0 });
  const server = cluster.serverOf(1);
  const stop = () => runCommand(['stop', '--data-path', cluster.pathOf(1)]);
  const first = stop();
  await server.waitFor(({ msg }) => msg === 'SIGTERM: stopping');
  expect((await fetch(`http://${cluster.http.get(1)}/health/ready`)).status).toBe(503);
  // from a load balancer that has not checked yet
  await connect(cluster.urlOf(1), { clientId: 'late', reconnectPeriod: 0 });
  const second = await stop();
  expect(second.stdout).toBe(`process ${server.pid} is already stopping …\nstopped\n`);
  expect((await first).stdout).toBe(`stopping process ${server.pid} …\nstopped\n`);
  expect({ ...(await server.exited), stderr: server.text }).toEqual({ code: 0, signal: null, stderr: '' });
}, 90_000);

it('a drain over an hour moves one client at a time, until the node is resumed or stopped', async () => {
  const cluster = await startAll([1, 2, 3], { 'mqtt.cluster.drain_delay': '0s' });
  const run = async (...words: readonly string[]) => {
    const { stdout, stderr } = await runCommand(['nodes', ...words, '--data-path', cluster.pathOf(3)]);
    return `${stdout}${stderr}`;
  };
  const clients = await Promise.all(
    ['a', 'b', 'c'].map((clientId) => connect(cluster.urlOf(1), { clientId, reconnectPeriod: 0 })),
  );
  const connected = () => clients.filter((client) => client.connected).length;
  expect(await run('drain', '1', '--over', '90')).toContain('is not a valid duration');
  expect(await run('drain', '1', '--over', '1h')).toMatch(/^node 1 is draining over 3600 s/);
  await eventually(() => expect(connected()).toBe(2));
  expect(await run('resume', '1')).toBe('node 1 accepts clients\n');
  expect(connected()).toBe(2);
  await run('drain', '1', '--over', '1h');
  await eventually(() => expect(connected()).toBe(1));
  expect(await cluster.end(1, 'SIGTERM')).toBe(0);
  await eventually(() => expect(connected()).toBe(0));
}, 120_000);

it('an operator drains and resumes nodes from any node, and no client reconnects twice', async () => {
  const cluster = await startAll([1, 2, 3], {
    'mqtt.cluster.drain_delay': '0s',
    'mqtt.cluster.redirect': 'broker.example.net',
  });
  const run = async (node: number, ...words: readonly string[]) => {
    const { stdout, stderr } = await runCommand([...words, '--data-path', cluster.pathOf(node)]);
    return `${stdout}${stderr}`;
  };
  const closed = (client: MqttClient) => new Promise<void>((resolve) => client.once('close', () => resolve()));
  const press = await connect(cluster.urlOf(2), { clientId: 'press', reconnectPeriod: 0 });
  const dashboard = await connect(cluster.urlOf(1), DASHBOARD);
  await dashboard.subscribeAsync('plant/#', { qos: 1 });
  expect(JSON.parse(await run(3, 'nodes', 'list', '--json')).items).toMatchObject([
    { nodeId: 1, connectedClients: 1 },
    { nodeId: 2, connectedClients: 1 },
    { nodeId: 3, connectedClients: 0 },
  ]);
  expect(await run(3, 'clients', 'list', '--matching', 'dash')).toMatch(/^dashboard +- +\S+ +5\.0 +1 /m);

  // Drain the node, then resume it.
  const said = new Promise((resolve) => dashboard.once('disconnect', resolve));
  expect(await run(3, 'nodes', 'drain', '1')).toMatch(/^node 1 is draining/);
  expect(await said).toMatchObject({ reasonCode: 0x9c, properties: { serverReference: 'broker.example.net' } });
  const elsewhere = await resume(cluster.urlOf(2));
  await press.publishAsync('plant/press', '1', { qos: 1 });
  expect(await elsewhere.until(({ length }) => length === 1)).toEqual(['1']);
  await expect(connect(cluster.urlOf(1), { clientId: 'late', reconnectPeriod: 0 })).rejects.toThrow('ECONNREFUSED');
  expect(await run(2, 'nodes', 'resume', '1')).toBe('node 1 accepts clients\n');
  const oneLeaves = Promise.race([closed(press), closed(elsewhere.client)]);
  expect(await run(1, 'nodes', 'balance')).toBe(
    'node 2 moves 1 client to its peers\nclients now: node 1 0, node 2 1, node 3 0\n',
  );
  await oneLeaves;

  // Stop the node.
  const older = await connect(cluster.urlOf(1), { clientId: 'older', protocolVersion: 4, reconnectPeriod: 0 });
  const last = await connect(cluster.urlOf(1), DASHBOARD);
  const allLeave = Promise.all([closed(older), closed(last)]);
  const stopped = cluster.end(1, 'SIGTERM');
  await allLeave;
  const after = await resume(cluster.urlOf(3));
  await after.client.publishAsync('plant/press', '2', { qos: 1 });
  expect(await after.until(({ length }) => length === 1)).toEqual(['2']);
  expect(await stopped).toBe(0);
  expect(await run(2, 'nodes', 'list')).not.toContain('unreachable'); // as instructed
  const kicked = closed(after.client);
  expect(await run(2, 'clients', 'kick', 'dashboard')).toMatch(/^dashboard from .* on node 3 is disconnected\n$/);
  await kicked;
}, 120_000);
