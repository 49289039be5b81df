// A stateless broker that stores acknowledged messages in the journal of another node. Uses the built servers.

import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, it } from '@jest/globals';
import mqtt, { type MqttClient } from 'mqtt';
import { freePort, type ServerOptions, ServerProcess } from '../src/server-process.js';

const scratch: string[] = [];
const running: ServerProcess[] = [];
const clients: MqttClient[] = [];

async function directory(): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'robustmq-remote-'));
  scratch.push(path);
  return path;
}

function start(options: ServerOptions): ServerProcess {
  const server = new ServerProcess(options);
  running.push(server);
  return server;
}

async function connect(address: string | undefined, clientId: string): Promise<MqttClient> {
  const client = await mqtt.connectAsync(`mqtt://${address}`, {
    clientId,
    clean: false,
    protocolVersion: 5,
    reconnectPeriod: 0,
    properties: { sessionExpiryInterval: 3600 },
  });
  clients.push(client);
  return client;
}

/** Resolves with the payloads once the client has received this many. */
function arrivals(client: MqttClient, number: number): Promise<string[]> {
  return new Promise((resolve) => {
    const payloads: string[] = [];
    client.on('message', (_name, payload) => {
      payloads.push(payload.toString());
      if (payloads.length === number) resolve(payloads);
    });
  });
}

/** Resumes a session. Its queued messages arrive immediately after CONNACK. */
async function resume(address: string | undefined, clientId: string, number: number): Promise<string[]> {
  const client = mqtt.connect(`mqtt://${address}`, {
    clientId,
    clean: false,
    protocolVersion: 5,
    reconnectPeriod: 0,
    properties: { sessionExpiryInterval: 3600 },
  });
  clients.push(client);
  return await arrivals(client, number);
}

const journalNode = async () => {
  const options: ServerOptions = {
    dataPath: await directory(),
    set: { roles: 'meta,journal', 'grpc.bind': `127.0.0.1:${await freePort()}` },
  };
  const grpc = options.set?.['grpc.bind'] ?? '';
  return {
    options,
    broker: (nodeId: number, dataPath: string, more = {}): ServerOptions => ({
      app: 'broker-only',
      dataPath,
      set: { node_id: String(nodeId), 'meta.peers.1': grpc, ...more },
    }),
  };
};

/** Active-standby mode. */
const ALONE = { 'mqtt.cluster.brokers': 'one' };

afterEach(async () => {
  for (const client of clients.splice(0)) client.end(true);
  await Promise.all(running.splice(0).map((server) => server.end('SIGKILL')));
});

afterAll(async () => {
  await Promise.all(scratch.map((path) => rm(path, { recursive: true, force: true })));
});

describe('a broker without the journal role', () => {
  it('is stateless: another broker with an empty directory continues after kill -9', async () => {
    const { options, broker } = await journalNode();
    start(options);
    const first = start(broker(2, await directory()));
    const { mqtt: address } = await first.ready();
    expect(first.transcript()).toContain('the journal of other nodes, over gRPC');

    const sensor = await connect(address, 'sensor');
    await sensor.subscribeAsync('line/#', { qos: 1 });
    await sensor.endAsync();
    const press = await connect(address, 'press');
    for (let i = 0; i < 100; i++) await press.publishAsync('line/1', `message ${i}`, { qos: 1 });
    await press.publishAsync('state/1', 'on', { qos: 1, retain: true });
    await first.end('SIGKILL');

    const place = await directory();
    const second = start(broker(3, place));
    const ready = await second.ready();
    expect(await resume(ready.mqtt, 'sensor', 100)).toEqual(Array.from({ length: 100 }, (_, i) => `message ${i}`));
    const reader = await connect(ready.mqtt, 'reader');
    const state = arrivals(reader, 1);
    await reader.subscribeAsync('state/#', { qos: 1 });
    expect(await state).toEqual(['on']);
    expect(await readdir(place)).not.toContain('journal');
  }, 90_000);

  it('loses no acknowledged message when the journal node is killed and restarted', async () => {
    const { options, broker } = await journalNode();
    const journal = start(options);
    const server = start(broker(2, await directory()));
    const { mqtt: address } = await server.ready();
    const sensor = await connect(address, 'sensor');
    await sensor.subscribeAsync('line/#', { qos: 1 });
    await sensor.endAsync();

    const press = await connect(address, 'press');
    const acknowledged: string[] = [];
    let next = 0;
    const publishSome = async (number: number) => {
      const payloads = Array.from({ length: number }, () => `message ${next++}`);
      const settled = payloads.map((payload) =>
        press.publishAsync('line/1', payload, { qos: 1 }).then(
          () => acknowledged.push(payload),
          () => {}, // rejected with a reason code, so not counted
        ),
      );
      await Promise.all(settled);
    };
    await publishSome(200);
    expect(acknowledged.length).toBe(200);
    const meanwhile = publishSome(200);
    await journal.end('SIGKILL');
    const duringOutage = publishSome(50);
    await start(options).ready();
    await Promise.all([meanwhile, duringOutage]);
    const before = acknowledged.length;
    await publishSome(50);
    expect(acknowledged.length).toBe(before + 50);

    const seen = await resume(address, 'sensor', acknowledged.length);
    const kept = new Set(seen);
    expect(acknowledged.filter((payload) => !kept.has(payload))).toEqual([]);
    expect(kept.size).toBe(seen.length); // no duplicates, because the client resent nothing
  }, 90_000);

  it('waits while another broker is active, and reports that', async () => {
    const { options, broker } = await journalNode();
    start(options);
    const first = start(broker(2, await directory(), ALONE));
    await first.ready();
    const second = start(broker(3, await directory(), ALONE));
    await second.waitFor(({ msg }) => msg.includes('node 2 is the active broker'));
    expect(await first.end('SIGTERM')).toBe(0);
    await second.ready();
  }, 60_000);
});
