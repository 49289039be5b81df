// A built broker is paused for longer than its lease, and resumes after a failover. It must not acknowledge any message
// that its successor does not have.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, it } from '@jest/globals';
import mqtt, { type IClientOptions, type MqttClient } from 'mqtt';
import { freePort, type ReadyAddresses, type ServerOptions, ServerProcess } from '../src/server-process.js';

/** Active-standby mode. */
const ALONE = { 'mqtt.cluster.brokers': 'one' };

const scratch: string[] = [];
const running: ServerProcess[] = [];
const clients: MqttClient[] = [];

async function start(options: ServerOptions): Promise<ServerProcess> {
  const dataPath = await mkdtemp(join(tmpdir(), 'robustmq-paused-'));
  scratch.push(dataPath);
  const server = new ServerProcess({ dataPath, ...options });
  running.push(server);
  return server;
}

const durable = (clientId: string): IClientOptions => ({
  clientId,
  clean: false,
  protocolVersion: 5,
  reconnectPeriod: 0,
  properties: { sessionExpiryInterval: 3600 },
});

function connecting({ mqtt: address }: ReadyAddresses, options: IClientOptions): MqttClient {
  const client = mqtt.connect(`mqtt://${address}`, { keepalive: 0, reconnectPeriod: 0, ...options });
  client.on('error', () => {}); // broken connections are expected
  clients.push(client);
  return client;
}

async function connect(broker: ReadyAddresses, options: IClientOptions): Promise<MqttClient> {
  const client = connecting(broker, options);
  await new Promise((resolve) => client.once('connect', resolve));
  return client;
}

/** Publishes at QoS 1 and 2, and records each acknowledgement. */
class Publisher {
  readonly topic: string;
  readonly acknowledged: string[] = [];
  /** Every response to a PUBLISH since the list was last cleared, including errors. */
  answers: string[] = [];
  readonly closed: Promise<unknown>;
  readonly #client: MqttClient;
  #next = 0;

  constructor(client: MqttClient, topic: string) {
    this.#client = client;
    this.topic = topic;
    this.closed = new Promise<void>((resolve) => client.once('close', () => resolve()));
    client.on('packetreceive', ({ cmd }) => {
      if (cmd === 'puback' || cmd === 'pubrec') this.answers.push(cmd);
    });
  }

  /** Resolves when all of them are acknowledged. */
  async publish(number: number): Promise<void> {
    const { clientId } = this.#client.options;
    const payloads = Array.from({ length: number }, () => `${clientId} ${this.#next++}`);
    await Promise.all(
      payloads.map(async (payload, i) => {
        await this.#client.publishAsync(this.topic, payload, { qos: i % 2 === 0 ? 1 : 2 });
        this.acknowledged.push(payload);
      }),
    );
  }
}

/** Returns the queued messages of a session on a topic. A final marker message signals the end. */
async function resume(broker: ReadyAddresses, clientId: string, topic: string): Promise<string[]> {
  const client = connecting(broker, durable(clientId));
  const received: string[] = [];
  const end = `the end for ${clientId}`;
  const all = new Promise<string[]>((resolve) =>
    client.on('message', (_topic, payload) => {
      if (payload.toString() === end) resolve(received);
      else received.push(payload.toString());
    }),
  );
  const ender = await connect(broker, { clientId: `ender of ${clientId}` });
  await ender.publishAsync(topic, end, { qos: 2 });
  return await all;
}

afterEach(async () => {
  for (const client of clients.splice(0)) client.end(true);
  await Promise.all(running.splice(0).map((server) => server.end('SIGKILL')));
});

afterAll(async () => {
  await Promise.all(scratch.map((path) => rm(path, { recursive: true, force: true })));
});

/** `paused` is the broker to pause. `takesOver` resolves with the addresses of its successor. */
async function expectNothingLost(
  paused: { readonly server: ServerProcess; readonly at: ReadyAddresses },
  takesOver: () => Promise<ReadyAddresses>,
): Promise<void> {
  const sensor = await connect(paused.at, durable('sensor'));
  await sensor.subscribeAsync('line/#', { qos: 2 });
  await sensor.endAsync();
  const publishers: Publisher[] = [];
  for (const protocolVersion of [4, 5] as const)
    for (const topic of ['line/1', 'later/1']) // the second has no subscriber, so it is not stored
      publishers.push(
        new Publisher(await connect(paused.at, { clientId: `${topic} ${protocolVersion}`, protocolVersion }), topic),
      );
  for (const publisher of publishers) {
    await publisher.publish(20);
    publisher.answers = [];
  }

  paused.server.signal('SIGSTOP');
  const next = await takesOver();
  // Only the new broker knows this session. The old broker would acknowledge its messages as having no subscribers.
  const late = await connect(next, durable('late'));
  await late.subscribeAsync('later/#', { qos: 2 });
  await late.endAsync();
  // some notice that their connection has closed
  for (const publisher of publishers) publisher.publish(20).catch(() => {});
  paused.server.signal('SIGCONT');

  await Promise.all(publishers.map(({ closed }) => closed));
  expect(publishers.map(({ answers }) => answers)).toEqual([[], [], [], []]);
  const acknowledged = publishers.flatMap((publisher) => (publisher.topic === 'line/1' ? publisher.acknowledged : []));
  expect((await resume(next, 'sensor', 'line/1')).sort()).toEqual(acknowledged.sort());
  expect(await resume(next, 'late', 'later/1')).toEqual([]);
  await paused.server.waitFor(({ msg }) => msg.includes('another broker has taken over while this one was stalled'));
  await paused.server.waitFor(({ msg }) =>
    msg.startsWith('this node is on standby, and serves clients again as soon as possible'),
  );
}

describe('a broker that was paused for longer than its lease', () => {
  it.each([
    ['another one works on the journal', ALONE, 'node 2 is the active broker'],
    ['brokers that serve together do', {}, 'node 2 is the only active broker'],
  ])(
    'acknowledges nothing when it resumes and %s, and serves again when that broker has stopped',
    async (_, others, said) => {
      const grpc = `127.0.0.1:${await freePort()}`;
      await start({ set: { roles: 'meta,journal', 'grpc.bind': grpc } });
      const broker = (node: number, set: Readonly<Record<string, string>>) =>
        start({ app: 'broker-only', set: { ...set, node_id: String(node), 'meta.peers.1': grpc } });
      const first = await broker(2, ALONE);
      const at = await first.ready();
      const second = await broker(3, others);
      await second.waitFor(({ msg }) => msg.includes(said));
      await expectNothingLost({ server: first, at }, () => second.ready());
      await second.end();
      const again = await first.waitFor(({ msg }) => msg === 'this node serves clients again');
      await connect(again as unknown as ReadyAddresses, { clientId: 'later' }); // its fields are the addresses
    },
    120_000,
  );

  it('acknowledges nothing either if its node also runs the metadata and the journal', async () => {
    const ports = await Promise.all([freePort(), freePort(), freePort()]);
    const peers = Object.fromEntries(ports.map((port, i) => [`meta.peers.${i + 1}`, `127.0.0.1:${port}`]));
    const nodes = await Promise.all(
      ports.map((port, i) =>
        start({ set: { ...ALONE, ...peers, node_id: String(i + 1), 'grpc.bind': `127.0.0.1:${port}` } }),
      ),
    );
    const first = await Promise.any(nodes.map(async (server) => ({ server, at: await server.ready() })));
    const others = nodes.filter((server) => server !== first.server);
    await expectNothingLost(first, () => Promise.any(others.map((server) => server.ready())));
  }, 180_000);
});
