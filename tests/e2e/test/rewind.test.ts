// `clients rewind` on the built servers, with MQTT.js and mosquitto_sub.

import { spawn } from 'node:child_process';
import { afterEach, expect, it } from '@jest/globals';
import type { IClientOptions } from 'mqtt';
import { cleanUp, cleanups, connect, DASHBOARD, resume } from '../src/clients.js';
import { Typed } from '../src/manual.js';
import { runCommand, type ServerOptions, ServerProcess } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

afterEach(cleanUp);

const SETTINGS = { 'streams.orders.filter': 'orders/#' };
const ORDERS = Array.from({ length: 50 }, (_, n) => `order ${n}`);
const QOS = [1, 2] as const;

const sessionOf = (clientId: string): IClientOptions => ({ ...DASHBOARD, clientId });

const rewind = (dataPath: string, args: readonly string[], options: ServerOptions = {}) =>
  runCommand(['clients', 'rewind', '--data-path', dataPath, ...(options.args ?? []), ...args], options);

async function publish(url: string, payloads: readonly string[]): Promise<void> {
  const shop = await connect(url, { protocolVersion: 5, reconnectPeriod: 0 });
  await Promise.all(payloads.map((payload) => shop.publishAsync('orders/new', payload, { qos: 2 })));
  await shop.endAsync();
}

async function subscribe(url: string, options: IClientOptions, qos: 1 | 2) {
  const consumer = await resume(url, options);
  await consumer.client.subscribeAsync('orders/#', { qos });
  return consumer;
}

/** Connects the clients billing-1 and billing-2, at QoS 1 and 2, and resolves when they have received all orders. */
async function consumeOrders(url: string): Promise<void> {
  const consumers = await Promise.all(QOS.map((qos) => subscribe(url, sessionOf(`billing-${qos}`), qos)));
  await publish(url, ORDERS);
  for (const { until } of consumers) await until(({ length }) => length === ORDERS.length);
}

async function rewindBoth(dataPath: string, options: ServerOptions = {}): Promise<void> {
  for (const qos of QOS)
    expect(await rewind(dataPath, [`billing-${qos}`, '--from', '1h'], options)).toMatchObject({ code: 0, stderr: '' });
}

/** A new message follows the rewound ones, so nothing more can arrive after it. */
async function expectAgain(url: string, payloads: readonly string[], last: string): Promise<void> {
  const consumers = await Promise.all(QOS.map((qos) => resume(url, sessionOf(`billing-${qos}`))));
  await publish(url, [last]);
  for (const { until } of consumers) expect(await until((all) => all.includes(last))).toEqual([...payloads, last]);
}

it('one node: connected clients receive the messages again, from a time in the zone of the operator', async () => {
  await using node = await ServingTogether.prepare([1]);
  await node.run(1, SETTINGS, { env: { TZ: 'America/New_York' } });
  const [url, dataPath] = [node.urlOf(1), node.pathOf(1)];
  const will = { topic: 'orders/will', payload: Buffer.from('will'), qos: 1, retain: false } as const;
  const billing = await subscribe(url, { ...sessionOf('billing'), reconnectPeriod: 50, will }, 2);
  await billing.client.subscribeAsync('prices/now', { qos: 1 });
  const duplicates: string[] = [];
  billing.client.on('message', (_topic, payload, { dup }) => dup && duplicates.push(String(payload)));
  const odd = "--x ../%2F<b>'$(id)\u202e";
  const args = ['-oL', 'mosquitto_sub', '-L', `${url}/orders/#`, '-c', '-i', odd, '-q', '1', '-V', '5', '-d'];
  const child = spawn('stdbuf', args, { detached: true });
  const mosquitto = new Typed(child);
  cleanups.push(() => mosquitto.end());
  await mosquitto.until(/^Subscribed/m);
  await publish(url, ['before']);
  await billing.until(({ length }) => length === 1);
  const storedMs = Date.now();
  while (Date.now() <= storedMs + 1); // timestamps have a resolution of one millisecond
  const inKolkata = new Date(Date.now() + 5.5 * 3_600_000).toISOString().slice(0, -1);
  await publish(url, ORDERS);
  await Promise.all([billing.until((all) => all.includes('order 49')), mosquitto.until(/^order 49$/m)]);

  const run = (...words: string[]) =>
    rewind(dataPath, ['--from', inKolkata.slice(11), ...words], { env: { TZ: 'Asia/Kolkata' } });
  const from = `${inKolkata.replace('.000', '')}+05:30`;
  expect((await run('billing', '--dry-run')).stdout.split('\n')).toEqual([
    `Dry run: rewinding "billing" from ${from}`,
    '"billing" would receive 50 messages of orders/#.',
    expect.stringMatching(/^"prices\/now" is not rewound: .* set streams\.NAME\.filter = "prices\/now"\.$/),
    'Nothing was changed. A rewind cannot be undone.',
    '',
  ]);
  const done = await run('billing', '--json');
  expect(done.stderr).toBe(`Rewinding "billing" from ${from}\n`);
  expect(JSON.parse(done.stdout)).toMatchObject({ rewound: true, messageCount: 50 });
  expect((await run('--', odd)).stdout).toContain(
    `"--x ../%2F<b>'$(id)\\u202e" is rewound by 50 messages of orders/#.`,
  );
  await publish(url, ['after']);
  const expected = ['before', ...ORDERS, ...ORDERS, 'after'];
  expect(await billing.until((all) => all.includes('after'))).toEqual(expected);
  expect(duplicates).toEqual([]);
  await mosquitto.until(/^after$/m);
  expect(mosquitto.output.match(/^(before|order \d+|after|will)$/gm)).toEqual(expected);
  expect((await runCommand(['audit', '--data-path', dataPath])).stdout).toContain(
    'a rewind of the client billing from ',
  );

  expect(await run('biling')).toMatchObject({ code: 64, stderr: expect.stringContaining('Did you mean "billing"?') });
  const noTime = await rewind(dataPath, ['billing', '--from', 'noon']);
  expect(noTime).toMatchObject({ code: 64, stdout: '', stderr: expect.stringContaining('"noon" is not a time') });
  await billing.client.publishAsync('note', '\x1b[2J\rtext', { qos: 1, retain: true });
  expect((await runCommand(['retained', '--data-path', dataPath])).stdout).toBe('note \\u001b[2J\\u000dtext\n');
}, 90_000);

it('broker-only: a rewind survives a kill before the clients return', async () => {
  await using nodes = await ServingTogether.prepare([1, 2]);
  const peers = { 'meta.peers.1': nodes.grpcOf(1) };
  const start = async (app: 'meta-only' | 'broker-only', id: number, set: Readonly<Record<string, string>>) => {
    const own = { node_id: String(id), 'grpc.bind': nodes.grpcOf(id), ...peers, ...set };
    const server = new ServerProcess({ app, dataPath: nodes.pathOf(id), set: own });
    cleanups.push(() => server.end('SIGKILL'));
    await server.ready();
    return server;
  };
  const startBroker = () => start('broker-only', 2, { ...SETTINGS, 'mqtt.listeners.tcp.bind': `${nodes.mqtt.get(2)}` });
  const [, broker] = await Promise.all([start('meta-only', 1, {}), startBroker()]);
  await consumeOrders(nodes.urlOf(2));
  await rewindBoth(nodes.pathOf(2), { app: 'broker-only', args: ['--set', `meta.peers.1=${nodes.grpcOf(1)}`] });
  await broker.end('SIGKILL');
  await startBroker();
  await expectAgain(nodes.urlOf(2), ORDERS, 'after the kill');
  await cleanUp(); // before the directories are deleted
}, 90_000);

it('one node: a rewind survives a kill before the clients return', async () => {
  await using node = await ServingTogether.start([1], SETTINGS);
  await consumeOrders(node.urlOf(1));
  await rewindBoth(node.pathOf(1));
  await node.end(1, 'SIGKILL');
  await node.run(1, SETTINGS);
  await expectAgain(node.urlOf(1), ORDERS, 'after the kill');
}, 90_000);

it('three nodes: a rewind follows the clients to another node, and survives the death of their node', async () => {
  await using cluster = await ServingTogether.start([1, 2, 3], SETTINGS);
  await consumeOrders(cluster.urlOf(2));
  await rewindBoth(cluster.pathOf(1));
  await expectAgain(cluster.urlOf(3), ORDERS, 'after the move');
  await rewindBoth(cluster.pathOf(1));
  await cluster.end(3, 'SIGKILL');
  await expectAgain(cluster.urlOf(2), [...ORDERS, 'after the move'], 'after the kill');
}, 180_000);
