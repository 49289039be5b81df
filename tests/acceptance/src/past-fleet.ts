// Populates a data directory with the state of the features that are off by default: a second message shard, a dead
// letter of a share group, presence, and permissions from a login.

import { createHmac, randomUUID } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ClientProgram } from './client.js';
import type { Deployment, Settings } from './deployment.js';
import { PacketClient } from './packet-client.js';
import { ANN, settingsWithStream, WAITING, WORKER } from './past.js';

export const FLEET_SETTINGS: Settings = {
  ...settingsWithStream('refused', '$refused/#'),
  'mqtt.cluster.message_shards': '2',
  'mqtt.presence.enabled': 'true',
  'queues.workers.max_deliveries': '1',
  'mqtt.acl.default': 'deny',
  'mqtt.acl.rules': JSON.stringify(['#', '$presence/#', '$refused/#'].map((filter) => `allow all user=ann ${filter}`)),
};

export const BACKEND = { clientId: 'backend', sessionSeconds: 4294967295, filters: ['plant/#'], login: ANN };
/** Enough publishers for both shards. */
export const DEVICES = Array.from({ length: 8 }, (_, i) => `device-${i}`);

/** The client `pump` stays connected. Only its token allows its will. */
export async function leaveFleet(deployment: Deployment, [client]: readonly ClientProgram[]): Promise<void> {
  if (!client) throw new Error('no client program is installed');
  const { broker, root } = deployment;
  const [secret, keyFile] = [randomUUID(), join(root, 'jwt-secret')];
  const publishFromEach = async (payloads: readonly string[]) => {
    for (const clientId of DEVICES)
      await client.publish(broker, { clientId, topic: `plant/${clientId}`, payloads, login: ANN });
  };
  await writeFile(keyFile, secret);
  await deployment.command(['users', 'add', ANN.username], `${ANN.password}\n`);
  await (await client.listen(broker, BACKEND)).leave();
  await publishFromEach(WAITING.slice(0, 10));
  const jwt = {
    'mqtt.auth.jwt.key_file': keyFile,
    'mqtt.auth.jwt.algorithms': 'HS256',
    'mqtt.auth.jwt.acl_claim': 'acl',
  };
  await deployment.restart('SIGTERM', { settings: { ...FLEET_SETTINGS, ...jwt } });

  const events = await client.listen(broker, { filters: ['$refused/#', '$presence/pump'], login: ANN });
  const worker = await PacketClient.connect(broker, { clientId: WORKER.clientId, ...ANN });
  worker.send({ cmd: 'subscribe', messageId: 1, subscriptions: WORKER.filters.map((topic) => ({ topic, qos: 1 })) });
  await worker.next('suback');
  await client.publish(broker, { topic: 'jobs/1', payloads: ['rejected'], login: ANN });
  const { messageId = 0 } = await worker.next('publish');
  worker.send({ cmd: 'puback', messageId, reasonCode: 0x80 });

  const password = signToken({ sub: 'pump', exp: 2 ** 32, acl: ['allow publish plant/pump'] }, secret);
  const will = { topic: 'plant/pump', payload: 'lost', qos: 1 } as const;
  await PacketClient.connect(broker, { clientId: 'pump', username: 'pump', password, will });
  await events.inbox.count(2);
  await events.leave();
  await publishFromEach(WAITING.slice(10));
}

function signToken(claims: object, secret: string): string {
  const parts = [{ alg: 'HS256' }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'));
  return [...parts, createHmac('sha256', secret).update(parts.join('.')).digest('base64url')].join('.');
}
