// Scenarios for docs/secure.md and docs/logins.md: authentication, listeners and authorization.

import { createHash, pbkdf2Sync, randomBytes } from 'node:crypto';
import { mkdtemp, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from '@jest/globals';
import { newAuthority } from '../../../packages/node-runtime/test/test-ca.js';
import {
  type BrokerAddress,
  type ClientProgram,
  type Listener,
  type Login,
  Refused,
  type Transport,
} from './client.js';
import type { Deployment } from './deployment.js';
import { MqttJsClient } from './mqttjs-client.js';
import type { Scenario } from './scenario.js';

const ANN: Login = { username: 'ann', password: 'correct horse' };
const EVE: Login = { username: 'eve', password: 'battery staple' };
const BANNED: Login = { username: 'mallory', password: 'let me in' };

export const LOGINS = [ANN, EVE];
export const RULES = ['deny all user=eve secret/#', 'allow all #', 'allow subscribe $SYS/#'];

/** Creates a certificate for additional TLS listeners. */
export async function newCertificate(): Promise<Readonly<Record<'cert' | 'key' | 'ca', string>>> {
  return await (await newAuthority('acceptance')).issue('broker');
}

/** Adds users, rules and a ban to a running cluster, as an operator would. */
export async function grantAccess(deployment: Deployment): Promise<void> {
  for (const { username, password } of [...LOGINS, BANNED])
    await deployment.command(['users', 'add', username], `${password}\n`);
  await deployment.command(['acls', 'add', 'acceptance', ...RULES]);
  await deployment.command(['bans', 'add', 'user', BANNED.username, '--reason', 'sends nonsense']);
}

/** The broker caches a verified password, but hashes it for each of the concurrent first logins. */
export async function logInOnce(broker: BrokerAddress): Promise<void> {
  const client = new MqttJsClient('5.0');
  for (const login of LOGINS) await (await client.listen(broker, { filters: ['none'], login })).leave();
}

const OLD: Login = { username: 'old', password: 'since 2014' };
const NEW: Login = { username: 'new', password: 'since last year' };

/** Writes a password file with mixed formats: the first line is from mosquitto_passwd 1, the second from version 2. */
export async function writePasswordFile(): Promise<string> {
  const [first, second] = [randomBytes(12), randomBytes(12)];
  const old = createHash('sha512').update(OLD.password).update(first).digest('base64');
  const today = pbkdf2Sync(NEW.password, second, 101, 64, 'sha512').toString('base64');
  const lines = [
    `${OLD.username}:$6$${first.toString('base64')}$${old}`,
    `${NEW.username}:$7$101$${second.toString('base64')}$${today}`,
  ];
  const path = join(await mkdtemp(join(tmpdir(), 'robustmq-users-')), 'users');
  await writeFile(path, `${lines.join('\n')}\n`);
  return path;
}

const passwordFile: Scenario = {
  name: 'users in a Mosquitto password file can connect, whichever version wrote their entry',
  async run({ client, deployment: { broker }, name }) {
    const filters = [`${name}/#`];
    for (const login of [OLD, NEW]) await (await client.listen(broker, { filters, login })).leave();
    const wrong = { username: OLD.username, password: NEW.password };
    await expect(client.listen(broker, { filters, login: wrong })).rejects.toBeInstanceOf(Refused);
  },
};

/** Checks with every client program that a ban disconnects the user eve, who can reconnect once it is lifted. */
export async function banWhoIsConnected(deployment: Deployment, clients: readonly ClientProgram[]): Promise<void> {
  const connect = (client: ClientProgram): Promise<Listener> =>
    client.listen(deployment.broker, { login: EVE, filters: ['banned/#'] });
  const connected = await Promise.all(clients.map(connect));
  await deployment.command(['bans', 'add', 'user', EVE.username]);
  await Promise.all(connected.map(({ closed }) => closed));
  await deployment.command(['bans', 'delete', 'user', EVE.username]);
  for (const listener of await Promise.all(clients.map(connect))) await listener.leave();
}

const users: Scenario = {
  name: 'a user can connect with the right password, and not with a wrong one',
  async run({ client, deployment: { broker }, name }) {
    const filters = [`${name}/#`];
    await (await client.listen(broker, { filters, login: ANN })).leave();
    const wrong = [
      { ...ANN, password: EVE.password },
      { ...ANN, username: 'nobody' },
      BANNED, // even with the right password
    ];
    for (const login of wrong) await expect(client.listen(broker, { filters, login })).rejects.toBeInstanceOf(Refused);
  },
};

const rules: Scenario = {
  name: 'an ACL rule denies one user what other users are allowed',
  async run({ client, deployment: { broker }, name }) {
    const topic = `secret/${name}`;
    const ann = await client.listen(broker, { login: ANN, filters: [topic] });
    const eve = await client.listen(broker, { login: EVE, filters: [topic, `${name}/open`] });
    expect(ann.granted).toEqual([1]);
    expect(eve.granted).toEqual([client.version === '5.0' ? 0x87 : 0x80, 1]);
    await client.publish(broker, { topic, payloads: ['from eve'], qos: 0, login: EVE });
    await client.publish(broker, { topic, payloads: ['from ann'], login: ANN });
    expect(await ann.inbox.before('from ann')).toEqual([]);
    await client.publish(broker, { topic: `${name}/open`, payloads: ['for all'], login: EVE });
    expect(await eve.inbox.count(1)).toMatchObject([{ payload: 'for all' }]);
    await Promise.all([ann.leave(), eve.leave()]);
  },
};

const through = (transport: Transport, door: string): Scenario => ({
  name: `messages flow in both directions over ${door}`,
  isFor: ({ transports }) => transports.includes(transport),
  async run({ client, deployment: { broker }, name }) {
    const listener = await client.listen(broker, { filters: [`${name}/#`], through: transport });
    const payloads = ['short', 'long '.repeat(20_000).trim()];
    await client.publish(broker, { topic: `${name}/door`, payloads, through: transport });
    expect((await listener.inbox.count(2)).map(({ payload }) => payload)).toEqual(payloads);
    await listener.leave();
  },
});

export const webSocket = through('ws', 'WebSocket');
export const CONFIGURED_ACCESS = [users, passwordFile, rules, through('tls', 'TLS')] satisfies readonly Scenario[];
