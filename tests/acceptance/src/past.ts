// Populates a data directory with typical state. test/data-directories.test.ts checks that later versions recover it.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import kafkajs from 'kafkajs';
import type { BrokerAddress, ClientProgram, Login } from './client.js';
import type { Deployment, Settings } from './deployment.js';
import { PacketClient } from './packet-client.js';

/** Settings under which none of the data expires. */
export const settingsWithStream = (name: string, filter: string): Settings => ({
  'journal.retention': '0s',
  'mqtt.limits.session_expiry_max': '4294967295s',
  [`streams.${name}.filter`]: filter,
  [`streams.${name}.retention`]: '36500d',
  'kafka.bind': '127.0.0.1:0',
});

export const PAST_SETTINGS = settingsWithStream('readings', 'readings/#');

export const ANN: Login = { username: 'ann', password: 'correct horse' };
export const EVE: Login = { username: 'eve', password: 'battery staple' };
export const BANNED: Login = { username: 'mallory', password: 'let me in' };

export const sessionOf = (client: ClientProgram) => ({
  clientId: `session of ${client.name}`,
  sessionSeconds: 4294967295,
  filters: ['plant/#'],
  qos: 2 as const,
  login: ANN,
});

export const WAITING = Array.from({ length: 20 }, (_, i) => `message ${i}`);

/** The only member of a shared subscription. It has acknowledged the first five jobs. */
export const WORKER = {
  clientId: 'worker',
  sessionSeconds: 4294967295,
  filters: ['$share/workers/jobs/#'],
  login: ANN,
};
export const JOBS = Array.from({ length: 10 }, (_, i) => `job ${i}`);

/** A message whose sender has not sent PUBREL, and whose receiver has not sent PUBREC. */
export const UNRELEASED = {
  cmd: 'publish',
  topic: 'orders',
  payload: 'unreleased',
  qos: 2,
  messageId: 7,
  retain: false,
} as const;

/** Two sessions of a Mosquitto. Each has queued messages that the other must not receive. */
export const IMPORTED = ['boiler', 'pump'].map((name) => ({
  session: { clientId: name, sessionSeconds: 4294967295, filters: [`commands/${name}`] },
  queued: [`start ${name}`, `stop ${name}`],
}));

/** Beside the data directory: the secret of its API token. Releases before 0.3.0 had no tokens and no Kafka groups. */
export const TOKEN_FILE = 'api-token';

/** Reads the stream in a Kafka group up to the payload `last`, commits, and returns the payloads. */
export async function consumeInGroup(deployment: Deployment, last: string): Promise<string[]> {
  const { kafka = '' } = await deployment.process.ready();
  const sasl = { mechanism: 'plain', ...ANN } as const;
  const client = new kafkajs.Kafka({ brokers: [kafka], sasl, logLevel: kafkajs.logLevel.NOTHING });
  const consumer = client.consumer({ groupId: 'lake', maxWaitTimeInMs: 100 });
  await consumer.connect();
  await consumer.subscribe({ topic: 'readings', fromBeginning: true });
  const payloads: string[] = [];
  await new Promise<void>((resolve, reject) => {
    consumer.on(consumer.events.COMMIT_OFFSETS, () => payloads.includes(last) && resolve());
    consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || reject(payload.error));
    consumer.run({ eachMessage: async ({ message }) => void payloads.push(String(message.value)) }).catch(reject);
  }).finally(() => consumer.disconnect());
  return payloads;
}

export async function leaveInMosquitto(broker: BrokerAddress, client: ClientProgram): Promise<void> {
  for (const { session, queued } of IMPORTED) {
    await (await client.listen(broker, session)).leave();
    await client.publish(broker, { topic: `commands/${session.clientId}`, payloads: queued });
  }
}

/**
 * Leaves sessions with queued messages for each of the programs, and one of everything else: a shared subscription with
 * a backlog, unfinished QoS 2 handshakes, a delayed message, a delayed will, a connected client with a will, a Kafka
 * group and an API token.
 */
export async function leaveBehind(deployment: Deployment, clients: readonly ClientProgram[]): Promise<void> {
  const { broker } = deployment;
  for (const { username, password } of [ANN, EVE, BANNED])
    await deployment.command(['users', 'add', username], `${password}\n`);
  await deployment.command(['acls', 'add', 'past', 'deny all user=eve plant/#', 'allow all #']);
  await deployment.command(['bans', 'add', 'user', BANNED.username]);
  for (const client of clients) await (await client.listen(broker, sessionOf(client))).leave();

  const [client] = clients;
  if (!client) throw new Error('no client program to leave anything with');
  const login = ANN;
  await client.publish(broker, { topic: 'plant/1', payloads: WAITING.slice(0, 10), login });
  await client.publish(broker, { topic: 'state/1', payloads: ['off', 'on'], retain: true, login });
  await client.publish(broker, { topic: 'readings/1', payloads: ['20', '21'], login });
  const worker = await client.listen(broker, WORKER);
  await client.publish(broker, { topic: 'jobs/1', payloads: JOBS.slice(0, 5), login });
  await worker.inbox.count(5);
  await worker.leave();
  await consumeInGroup(deployment, '21');
  const created = await deployment.command(['tokens', 'add', 'deploy', '--role', 'operate', '--json']);
  await writeFile(join(deployment.root, TOKEN_FILE), JSON.parse(created).token);
  // Data written before a graceful shutdown is stored in other files than data written after it.
  await deployment.restart('SIGTERM', { settings: PAST_SETTINGS });
  await client.publish(broker, { topic: 'plant/1', payloads: WAITING.slice(10), qos: 2, login });
  await client.publish(broker, { topic: 'readings/1', payloads: ['22'], login });
  await client.publish(broker, { topic: '$delayed/10/plant/2', payloads: ['delayed'], login });
  const will = { topic: 'plant/3', payload: 'lost', qos: 1, delaySeconds: 10 } as const;
  await (await client.listen(broker, { ...sessionOf(client), clientId: 'press', filters: ['none'], will })).vanish();
  await client.publish(broker, { topic: 'jobs/1', payloads: JOBS.slice(5), login });
  await leaveHandshakes(deployment);
}

/** Both clients stay connected until the server stops. */
async function leaveHandshakes({ broker }: Deployment): Promise<void> {
  const receiver = await PacketClient.connect(broker, { clientId: 'receiver', ...ANN });
  receiver.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: UNRELEASED.topic, qos: 2 }] });
  await receiver.next('suback');
  const will = { topic: 'plant/4', payload: 'connected', qos: 1 } as const;
  const sender = await PacketClient.connect(broker, { clientId: 'sender', ...ANN, will });
  sender.send({ ...UNRELEASED, payload: 'uncompleted', messageId: 6, dup: false });
  await sender.next('pubrec');
  sender.send({ cmd: 'pubrel', messageId: 6 });
  await sender.next('pubcomp');
  const { messageId = 0 } = await receiver.next('publish');
  receiver.send({ cmd: 'pubrec', messageId });
  await receiver.next('pubrel'); // and no PUBCOMP
  sender.send({ ...UNRELEASED, dup: false });
  await sender.next('pubrec');
  await receiver.next('publish');
}
