// What a session costs must not multiply with the number of message shards.

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it, jest } from '@jest/globals';
import { Cluster } from '../support/cluster-fixture.js';
import { durable, settle } from '../support/engine-fixture.js';
import { ScriptedClient } from '../support/scripted-client.js';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

/** Starts a broker. `traffic` stores a message in every shard. */
async function start(publisherShards: number) {
  const cluster = new Cluster({ publisherShards, trimIntervalMs: 1_000 }, 'one');
  const life = await cluster.start(1);
  const connect = (clientId: string) => new ScriptedClient(cluster.clock, durable(clientId)).connect(life.engine);
  (await connect('backend')).subscribe('telemetry');
  const publishers = await Promise.all([...'abcdefghijklmnop'].map(connect));
  const traffic = async (topic = 'telemetry', count = publishers.length) => {
    for (const publisher of publishers.slice(0, count)) publisher.publish(topic, '');
    await settle();
  };
  return { cluster, life, connect, traffic };
}

it.each([
  [false, 1],
  [true, 16],
])(
  'commits nothing for an offline session, and once for its message (packed offsets: %s)',
  async (packedOffsets, size) => {
    const { cluster, life, connect, traffic } = await start(16);
    Object.assign(life.storage, { capabilities: { ...life.storage.capabilities, packedOffsets } });
    const { mock } = jest.spyOn(life.storage, 'commitOffsets');
    const commits = () => mock.calls.flatMap(([group, offsets]) => (group.endsWith('/device') ? offsets.length : []));
    const device = await connect('device');
    device.subscribe('commands');
    await traffic();
    await device.disconnect();
    await traffic('commands', 1);
    await traffic();
    await cluster.pass(5_000);
    expect(commits()).toEqual([]);
    const resumed = await connect('device');
    await traffic();
    await cluster.pass(5_000);
    expect([resumed.received.length, commits()]).toEqual([1, [size]]);
    await cluster.close();
  },
);

const STEP = 300;

/** The log grows between CONNECT and SUBSCRIBE, so each subscription needs start offsets. */
async function heapPerSession(publisherShards: number, sessions: number): Promise<number> {
  const { cluster, connect, traffic } = await start(publisherShards);
  const heap = async () => {
    await cluster.pass(5_000);
    collect();
    return process.memoryUsage().heapUsed;
  };
  const sizes = [await heap()];
  for (let n = 0; n < sessions; ) {
    const devices = await Promise.all(Array.from({ length: 100 }, () => connect(`device-${n++}`)));
    await traffic();
    for (const device of devices)
      for (const topic of ['commands', 'config', 'firmware']) device.subscribe(`${topic}/${device.options.clientId}`);
    await traffic();
    await Promise.all(devices.map((device) => device.disconnect()));
    if (n % STEP === 0) sizes.push(await heap());
  }
  await cluster.close();
  // The median ignores a step in which the worker frees the remains of an earlier test file.
  const growth = sizes.slice(1).map((size, i) => size - (sizes[i] ?? 0));
  return (growth.sort((a, b) => a - b)[growth.length >> 1] ?? 0) / STEP;
}

it('needs less than 80 bytes of heap per offline session and shard', async () => {
  await heapPerSession(16, 500); // compiles the code
  const [one, sixteen] = [await heapPerSession(1, 3_000), await heapPerSession(16, 3_000)];
  expect((sixteen - one) / 15).toBeLessThan(80);
});
