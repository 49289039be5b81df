// request() and reply() across the nodes of a cluster, and through the link of docs/plants.md.

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { createClusterBroker } from '@robustmq/cluster';
import { at } from '@robustmq/stdx/at';
import { type Client, type ConnectOptions, connect } from '../../../packages/mqtt-broker/src/client/index.js';
import { cleanUp, cleanups, connect as connectStock, received } from '../src/clients.js';
import { eventually, until } from '../src/eventually.js';
import { blocksIn } from '../src/manual.js';
import { freePort, repositoryRoot, runCommand, SECRET, ServerProcess } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';
import { TcpProxy } from '../src/tcp-proxy.js';

const NODES = [1, 2, 3];

afterEach(cleanUp, 120_000);

async function newDirectory(): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'robustmq-requests-'));
  cleanups.push(() => rm(directory, { recursive: true, force: true }));
  return directory;
}

async function open(options: ConnectOptions): Promise<Client> {
  const client = await connect({ logger: {}, ...options });
  cleanups.push(() => client.close({ timeoutMs: 0 }));
  return client;
}

async function run(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCommand(args);
  expect({ args, code, stderr }).toMatchObject({ code: 0 });
  return stdout.trim();
}

/** An MQTT.js client that answers each request, and returns what it has run. */
async function device(url: string, topicFilter: string): Promise<readonly string[]> {
  const client = await connectStock(url, { protocolVersion: 5, reconnectPeriod: 0 });
  client.on('error', () => {}); // its server is killed
  client.on('message', (_, payload, { properties: { responseTopic = '', correlationData = Buffer.of() } = {} }) =>
    client.publish(responseTopic, `${payload} done`, { qos: 1, properties: { correlationData } }),
  );
  const { payloads } = received(client);
  await client.subscribeAsync(topicFilter, { qos: 1 });
  return payloads;
}

/** Each request has a new response topic, which the other nodes must know before the reply. */
async function expectOwnReplies(callers: readonly Pick<Client, 'request'>[], topicName: string): Promise<void> {
  const sent = Array.from({ length: 150 }, (_, i) => `${topicName} ${i}`);
  const replies = sent.map((payload, i) =>
    at(callers, i % callers.length).request({ topicName, payload }, { replyTo: `replies/${payload}` }),
  );
  expect((await Promise.all(replies)).map(({ payload }) => `${payload}`)).toEqual(sent.map((text) => `${text} done`));
}

it('a client gets its replies from other nodes, and resends nothing when its node is killed', async () => {
  const cluster = await ServingTogether.start(NODES);
  cleanups.push(() => cluster[Symbol.asyncDispose]());
  await run('queues', 'add', 'workers', '--filter', 'jobs/#', '--data-path', cluster.pathOf(1));
  const worker = await open({ url: cluster.urlOf(2) });
  await eventually(() =>
    worker.work('workers', 'jobs/#', (job) => worker.reply(job, `${job.payload} done`), { concurrency: 16 }),
  );
  await device(cluster.urlOf(3), 'devices/#');
  const client = await open({ url: NODES.map((node) => cluster.urlOf(node)) });
  const callers = [client, await open({ url: cluster.urlOf(3) })];
  for (const topicName of ['jobs/1', 'devices/1']) await expectOwnReplies(callers, topicName);

  const mute = await connectStock(cluster.urlOf(3), { protocolVersion: 5 });
  const heard = received(mute);
  await mute.subscribeAsync('mute/#', { qos: 1 });
  const lost = client.request({ topicName: 'mute/1', payload: 'lost' }, { timeoutMs: 300_000 }).catch((error) => error);
  await heard.until((all) => all.length > 0);
  await cluster.end(1, 'SIGKILL');
  expect(await lost).toMatchObject({ code: 'CONNECTION_CLOSED', next: 'unknown' });
  const next = await client.request({ topicName: 'devices/1', payload: 'next' }, { timeoutMs: 120_000 });
  expect(`${next.payload}`).toBe('next done');
  await client.publish({ topicName: 'mute/1', payload: 'last' });
  expect(await heard.until((all) => all.includes('last'))).toEqual(['lost', 'last']);
}, 300_000);

it('the instances of an embedded cluster answer each other, and ask MQTT.js', async () => {
  const directory = await newDirectory();
  const peers: Record<number, string> = {};
  for (const node of NODES) peers[node] = `127.0.0.1:${await freePort()}`;
  const start = async (nodeId: number) => {
    const options = { nodeId, peers, secret: SECRET, port: 0, logger: {} };
    return await createClusterBroker({ ...options, directory: join(directory, `${nodeId}`) });
  };
  const brokers = await Promise.all(NODES.map(start));
  cleanups.push(() => Promise.all(brokers.map((broker) => broker.close())));
  const worker = at(brokers, 1);
  await worker.work('workers', 'jobs/#', (job) => worker.reply(job, `${job.payload} done`), { concurrency: 16 });
  await device(at(at(brokers, 2).addresses, 0).url, 'devices/#');
  for (const topicName of ['jobs/1', 'devices/1']) await expectOwnReplies(brokers, topicName);

  const unanswered = at(brokers, 0)
    .request({ topicName: 'nobody', payload: '' }, { timeoutMs: 600_000 })
    .catch((error) => error);
  await expectOwnReplies(brokers, 'devices/2');
  await at(brokers, 0).close();
  expect(await unanswered).toMatchObject({ next: 'unknown' });
}, 300_000);

it("over a plant's link, a request gets its own reply, but can run twice or after its timeout", async () => {
  const directory = await newDirectory();
  const [centreSettings = '', plantSettings = ''] = blocksIn(repositoryRoot, 'docs/plants.md')
    .filter(({ language }) => language === 'toml')
    .map(({ text }) => text);
  const start = async (name: string, settings: string, env = {}) => {
    const [file, dataPath] = [join(directory, `${name}.toml`), join(directory, name)];
    await writeFile(file, settings);
    const server = new ServerProcess({ dataPath, args: ['--config', file], env });
    cleanups.push(() => server.end('SIGKILL'));
    return { server, dataPath, url: `mqtt://${(await server.ready()).mqtt}` };
  };
  const centre = await start('centre', centreSettings.replace(/\[bridges\.history\][\s\S]*/, ''));
  const addUser = (...args: string[]) => run('users', 'add', ...args, '--generate', '--data-path', centre.dataPath);
  const env = { ROBUSTMQ_BRIDGES__CENTRE__PASSWORD: await addUser('plant1', '--claim', 'plant=plant1') };
  const link = await TcpProxy.open(Number(new URL(centre.url).port));
  cleanups.push(() => link.close());
  const plant = await start('plant', plantSettings.replace(/\["mqtts:.*\]/, `"mqtt://127.0.0.1:${link.port}"`), env);
  const ran = await device(plant.url, 'commands/plant1/press');
  await until(() => plant.server.lines.some(({ msg }) => msg === 'a bridge is connected'));
  const control = await open({ url: centre.url, username: 'control', password: await addUser('control') });
  const command = (payload: string, timeoutMs = 120_000) =>
    control.request({ topicName: 'commands/plant1/press', payload }, { replyTo: 'replies/plant1', timeoutMs }).then(
      (reply) => `${reply.payload}`,
      (error) => error.code,
    );
  await eventually(async () => expect(await command('first', 2000)).toBe('first done')); // once the bridge has subscribed

  link.set('silent');
  expect(await command('late', 1000)).toBe('REQUEST_TIMEOUT');
  expect(ran).not.toContain('late');
  const afterLate = command('after late');
  link.set('open');
  expect(await afterLate).toBe('after late done');
  expect(ran.slice(-2)).toEqual(['late', 'after late']);

  link.set('downstream');
  const twice = command('twice');
  await until(() => ran.includes('twice'));
  link.set('refused');
  link.set('open');
  expect(await twice).toBe('twice done');
  expect(await command('last')).toBe('last done');
  expect(ran.filter((text) => text === 'twice')).toHaveLength(2);
}, 300_000);
