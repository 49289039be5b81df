// A server that stores sessions and consumer group offsets in separate Raft groups.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { connectMeta, type GroupName } from '@robustmq/meta-raft/client';
import mqtt from 'mqtt';
import { generatedSecretOf, ServerProcess } from '../src/server-process.js';

it('preserves acknowledged data across kill -9, with each kind of metadata in its own group', async () => {
  const dataPath = await mkdtemp(join(tmpdir(), 'robustmq-groups-'));
  const start = () => new ServerProcess({ dataPath, set: { 'meta.groups': 'metadata,mqtt,offset' } });
  const first = start();
  const { mqtt: at, grpc } = await first.ready();
  const subscriber = await mqtt.connectAsync(`mqtt://${at}`, { clientId: 'reader', clean: false });
  await subscriber.subscribeAsync('a/#', { qos: 1 });
  await subscriber.endAsync();
  const publisher = await mqtt.connectAsync(`mqtt://${at}`);
  await publisher.publishAsync('a/b', 'kept', { qos: 1 });

  const sessionsIn = async (group: GroupName) => {
    const client = connectMeta({ endpoints: [grpc ?? ''], group, secret: generatedSecretOf(dataPath) });
    const { kvs } = await client.range({ prefix: 'mqtt/' });
    await client.close();
    return kvs.filter(({ key }) => key.endsWith('/sessions/reader')).length;
  };
  expect(await sessionsIn('mqtt')).toBe(1);
  expect(await sessionsIn('metadata')).toBe(0);

  await first.end('SIGKILL');
  await publisher.endAsync(true);
  const second = start();
  const { mqtt: again } = await second.ready();
  const received = new Promise((resolve) => {
    const client = mqtt.connect(`mqtt://${again}`, { clientId: 'reader', clean: false, reconnectPeriod: 0 });
    client.once('message', (_topic, payload) => client.end(true, () => resolve(payload.toString())));
  });
  expect(await received).toBe('kept');
  expect(await second.end()).toBe(0);
  await rm(dataPath, { recursive: true, force: true });
}, 60_000);
