// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of access rules are plain text

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it, jest } from '@jest/globals';
import { at } from '@robustmq/stdx/at';
import { until } from '@robustmq/stdx/internal/waits';
import { SignJWT } from 'jose';
import type { AuthOptions } from '../../src/access/auth-options.js';
import { LoginStamps } from '../../src/access/login-change.js';
import { AccessStore, hashPassword } from '../../src/index.js';
import { TimeSlicedQueue } from '../../src/limits/time-sliced-queue.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';
import type { ConnectFields } from '../../src/testing/test-client.js';
import { serve } from '../support/http-service.js';

const SECRET = Buffer.from('a secret of at least thirty-two bytes');
const directory = mkdtempSync(join(tmpdir(), 'robustmq-reload-'));
const keyFile = join(directory, 'secret');
writeFileSync(keyFile, SECRET);
afterAll(() => rmSync(directory, { recursive: true }));

const JWT = { keyFile, algorithms: ['HS256'] };
const HASH = await hashPassword('secret');
const USERS = { office: HASH };
const OFFICE = 'allow all user=office #';
const BUSY = { type: 'disconnect', reasonCode: 0x89 };
const persistent = (clientId: string) => ({ clientId, cleanStart: false, properties: { sessionExpiryInterval: 3600 } });
const willOn = (topicName: string) =>
  ({ will: { topicName, payload: Buffer.from('x'), qos: 1, retain: false, properties: {} } }) as const;

const tokenOf = ({ clock }: TestBroker, claims: object = {}) =>
  new SignJWT({ sub: 'ann', name: 'anna', tenant: 'a', exp: Math.floor(clock.wallTime() / 1000) + 300, ...claims })
    .setProtectedHeader({ alg: 'HS256' })
    .sign(SECRET);
const withToken = async (test: TestBroker, fields: ConnectFields = {}) =>
  test.connect({ password: await tokenOf(test), ...fields });
const withPassword = (test: TestBroker, username: string, fields: ConnectFields = {}) =>
  test.connect({ username, password: 'secret', ...fields });

const start = (auth: AuthOptions) => TestBroker.start({ auth, engine: { streams: ['log keep=1d log/#'] } });
const reload = (test: TestBroker, auth: AuthOptions) =>
  test.running.reconfigure({ rules: auth.acl?.rules ?? [], auth, limits: {} });

async function publish(client: TestClient, topicName: string): Promise<number> {
  client.publish({ topicName, qos: 1 });
  return (await client.receive('puback')).reasonCode;
}

async function received(test: TestBroker, client: TestClient): Promise<string[]> {
  await test.idle();
  return client.take().flatMap((packet) => (packet.type === 'publish' ? packet.topicName : []));
}

const BASE = { anonymous: 'loopback', users: USERS, jwt: JWT } as const;

it.each<[string, AuthOptions, string[]]>([
  ['new rules', { acl: { rules: ['allow all #'] } }, []],
  ['an unrelated user', { users: { ...USERS, zoe: HASH } }, []],
  ['a user with the name of a token', { users: { ...USERS, ann: HASH } }, ['token']],
  ['another password', { users: { office: await hashPassword('other') } }, ['password']],
  ['a removed user', { users: {} }, ['password']],
  ['another issuer', { jwt: { ...JWT, issuer: 'other' } }, ['token']],
  ['an added claim', { jwt: { ...JWT, claims: ['tenant'] } }, ['token']],
  ['the removal of tokens', { jwt: undefined }, ['token']],
  ['certificate logins', { certificate: 'common_name' }, []],
  ['an assigned client id', { clientIds: { office: 'other' } }, ['password']],
  ['the end of anonymous access', { anonymous: 'nowhere' }, ['anonymous']],
])('a reload with %s disconnects the clients that its preview names', async (_, change, expected) => {
  await using test = await start(BASE);
  const clients = {
    anonymous: await test.connect({ clientId: 'anonymous' }),
    password: await withPassword(test, 'office', { clientId: 'password' }),
    token: await withToken(test, { clientId: 'token' }),
  };
  const { disconnected } = await test.running.access.previewLogins({ ...BASE, ...change });
  await reload(test, { ...BASE, ...change });
  await test.idle();
  const closed = Object.entries(clients).flatMap(([id, client]) => (client.take().length > 0 ? id : []));
  expect({ disconnected, closed }).toEqual({ disconnected: expected, closed: expected });
});

it('adds token logins beside connected password users', async () => {
  await using test = await start({ users: USERS });
  const office = await withPassword(test, 'office');
  await office.subscribe('#');
  await expect(withToken(test)).rejects.toThrow();
  await reload(test, { users: USERS, jwt: JWT });
  await publish(await withToken(test), 'a');
  expect(await received(test, office)).toEqual(['a']);
});

it('the first login disconnects an anonymous device, which keeps its queue under its new name', async () => {
  await using test = await start({});
  const device = await withPassword(test, 'ann', persistent('device'));
  await device.subscribe('ann/#', { qos: 1 });
  await reload(test, { users: { ...USERS, ann: HASH }, acl: { rules: [OFFICE, 'allow all ${username}/#'] } });
  expect(await device.receive('disconnect')).toMatchObject(BUSY);
  await publish(await withPassword(test, 'office'), 'ann/in');
  await test.advance('10s');
  expect(await received(test, await withPassword(test, 'ann', persistent('device')))).toEqual(['ann/in']);
});

it('a stored user disconnects a client that has only sent its name, which keeps its queue', async () => {
  await using test = await start({ anonymous: 'loopback' });
  const reader = await withPassword(test, 'ann', persistent('reader'));
  await reader.subscribe('ann', { qos: 1 });
  await new AccessStore(test.meta).setUser('ann', 'secret');
  await new AccessStore(test.meta).setRules('10', ['allow all ${username}']);
  await reader.receive('disconnect');
  await publish(await withPassword(test, 'ann'), 'ann');
  expect(await received(test, await withPassword(test, 'ann', persistent('reader')))).toEqual(['ann']);
});

const OPEN = { users: USERS, jwt: JWT, acl: { rules: ['allow all #'] } };
const BY_TENANT = {
  users: USERS,
  jwt: { ...JWT, claims: ['tenant'] },
  acl: { rules: [OFFICE, 'allow all ${claim.tenant}/#'] },
};

async function startWithDevice(filter = 'a/in') {
  const test = await start(OPEN);
  const office = await withPassword(test, 'office', persistent('office'));
  await office.subscribe(['a/will', 'a/late'], { qos: 1 });
  const device = await withToken(test, { ...persistent('device'), ...willOn('a/will') });
  await device.subscribe(filter, { qos: 1 });
  await publish(device, '$delayed/5/a/late');
  return Object.assign(test, { office, device });
}

it.each(['a/in', '+/in', '$share/g/a/in'])(
  'rules that need a new claim keep the queue of %s, the will and the delayed message',
  async (filter) => {
    await using test = await startWithDevice(filter);
    await reload(test, BY_TENANT);
    expect(await test.device.receive('disconnect')).toMatchObject(BUSY);
    await publish(await withPassword(test, 'office'), 'a/in');
    await test.advance('6s');
    expect(await received(test, test.office)).toEqual(['a/will', 'a/late']);
    expect(await received(test, await withToken(test, persistent('device')))).toEqual(['a/in']);
  },
);

it('a session keeps its queue if busy storage delays the end of its connection', async () => {
  await using test = await startWithDevice('$share/g/a/in');
  await publish(test.office, 'a/in');
  const congested = jest.spyOn(TimeSlicedQueue.prototype, 'isCongested', 'get').mockReturnValue(true);
  await reload(test, BY_TENANT);
  congested.mockRestore();
  await test.advance('1s');
  expect(await received(test, await withToken(test, persistent('device')))).toEqual(['a/in']);
});

it('a session keeps its queue if its client is reconnecting with the old login during the reload', async () => {
  await using test = await startWithDevice();
  test.device.disconnect();
  await test.idle();
  await publish(test.office, 'a/in');
  const transact = test.meta.transact.bind(test.meta);
  const writes: (() => void)[] = [];
  const held = jest
    .spyOn(test.meta, 'transact')
    .mockImplementation((...args) =>
      new Promise<void>((resolve) => writes.push(resolve)).then(() => transact(...args)),
    );
  const reconnecting = withToken(test, persistent('device')).catch(() => 'closed');
  await until(() => writes.length > 0);
  await reload(test, BY_TENANT);
  held.mockRestore();
  for (const write of writes) write();
  expect(await reconnecting).toBe('closed');
  await test.idle();
  expect(await received(test, await withToken(test, persistent('device')))).toEqual(['a/in']);
});

it('new rules delete nothing that the rules of another broker allow', async () => {
  await using test = await startWithDevice();
  const rules = [OFFICE];
  const differences = { rules: [{ ...OPEN.acl, default: 'deny' as const }], hasOthers: false };
  const onAuthApplied = () => test.running.setAccessDifferences(differences);
  await test.running.reconfigure({ rules, auth: { ...OPEN, acl: { rules } }, onAuthApplied, limits: {} });
  await publish(await withPassword(test, 'office'), 'a/in');
  await reload(test, OPEN);
  expect(await received(test, await withToken(test, persistent('device')))).toEqual(['a/in']);
});

it('rules that need another name keep the will and the delayed message', async () => {
  await using test = await startWithDevice();
  const acl = { rules: [OFFICE, 'allow all user=anna a/#'] };
  const renaming = { users: USERS, jwt: { ...JWT, usernameClaim: 'name' }, acl };
  expect(await test.running.access.previewLogins(renaming)).toEqual({ disconnected: ['device'], renamedSessions: 1 });
  await reload(test, renaming);
  await test.advance('6s');
  expect(await received(test, test.office)).toEqual(['a/will', 'a/late']);
});

it.each([
  ['deny the topic', ['deny publish a/#', 'allow all ${claim.tenant}/#']],
  ['allow it to nobody', ['allow all b/${claim.tenant}/#']],
  ['deny it to the unchanged name', ['deny all user=ann a/#', 'allow all ${claim.tenant}/#']],
])('new rules that %s drop the will and the delayed message', async (_, rules) => {
  await using test = await startWithDevice();
  await reload(test, { ...BY_TENANT, acl: { rules: [OFFICE, ...rules] } });
  await test.advance('6s');
  expect(await received(test, test.office)).toEqual([]);
});

describe('a delayed message', () => {
  const BY_NAME = { ...OPEN, jwt: { ...JWT, claims: ['name'] } };
  const BY_BOTH = { ...BY_TENANT, jwt: { ...JWT, claims: ['name', 'tenant'] } };
  const ONLY_C = { ...BY_BOTH, acl: { rules: [OFFICE, 'allow all c/${claim.tenant}/#'] } };

  it.each([
    ['of 0.14.0 is published if its token could not supply the new claim', BY_NAME, BY_BOTH, ['b/late']],
    ['of 0.14.0 is dropped if no value of the new claim allows it', BY_NAME, ONLY_C, []],
    ['of 0.14.0 is judged by its claims if it has all', { ...BY_BOTH, acl: OPEN.acl }, BY_BOTH, []],
  ])('%s', async (_, before, after, published) => {
    await using test = await start(before);
    const office = await withPassword(test, 'office');
    await office.subscribe('#');
    const unstamped = jest
      .spyOn(LoginStamps.prototype, 'loginToStore')
      .mockImplementation((who) => who.loginPermissions);
    await publish(await withToken(test), '$delayed/5/b/late');
    unstamped.mockRestore();
    await reload(test, after);
    await test.advance('6s');
    expect(await received(test, office)).toEqual(published);
  });

  it('gets no claim that its login could have had', async () => {
    await using test = await start({ ...BY_BOTH, users: { ...USERS, bob: HASH }, acl: OPEN.acl });
    const office = await withPassword(test, 'office');
    await office.subscribe('#');
    await publish(await withPassword(test, 'bob'), '$delayed/5/b/password');
    await publish(await test.connect({ password: await tokenOf(test, { tenant: undefined }) }), '$delayed/5/b/token');
    await reload(test, BY_BOTH);
    await test.advance('6s');
    expect(await received(test, office)).toEqual([]);
  });
});

it('a login under the new settings is judged by its own claims', async () => {
  await using test = await start(OPEN);
  const office = await withPassword(test, 'office');
  await office.subscribe('#');
  await reload(test, { ...BY_TENANT, acl: OPEN.acl });
  const device = await withToken(test, willOn('b/will'));
  await publish(device, '$delayed/5/b/late');
  await reload(test, BY_TENANT);
  device.disconnect({ reasonCode: 0x04 });
  await test.advance('6s');
  expect(await received(test, office)).toEqual([]);
});

it.each([
  ['sent no name', {}, []],
  ['sent the name of a new user', { username: 'ann', password: 'secret' }, ['ann/will', 'ann/late']],
])('while anonymous clients stay admitted, the first login and its rules judge one that %s', async (_, sent, kept) => {
  await using test = await start({});
  const device = await test.connect({ ...sent, ...willOn('ann/will') });
  await publish(device, '$delayed/5/ann/late');
  const reader = await test.connect();
  await reader.subscribe('#');
  const acl = { rules: ['allow subscribe #', 'allow all ${username}/#'] };
  await reload(test, { anonymous: 'loopback', users: { ann: HASH }, acl });
  if (kept.length === 0) device.disconnect({ reasonCode: 0x04 });
  await test.advance('6s');
  expect(await received(test, reader)).toEqual(kept);
});

it("the end of anonymous access gives no user's rights to an anonymous will or delayed message", async () => {
  await using test = await start({ anonymous: 'loopback', users: USERS, acl: { rules: [OFFICE, 'allow all a/#'] } });
  const office = await withPassword(test, 'office');
  await office.subscribe('#');
  await publish(await test.connect(willOn('a/will')), '$delayed/5/a/late');
  await reload(test, { users: USERS, acl: { rules: [OFFICE] } });
  await test.advance('6s');
  expect(await received(test, office)).toEqual([]);
});

it('a reload that cannot open a login changes nothing', async () => {
  await using test = await start(OPEN);
  const device = await withToken(test);
  const broken = { ...BY_TENANT, passwordFile: join(directory, 'missing'), acl: { rules: ['deny all #'] } };
  await expect(reload(test, broken)).rejects.toThrow('missing');
  expect([await publish(device, 'b'), await publish(await withToken(test), 'b')]).toEqual([0x10, 0x10]);
});

it('closes a reader of streams whose login changes, and no other', async () => {
  await using test = await start(OPEN);
  const open = async (username: string, password: string) => {
    const reader = test.running.readers.open({ address: '127.0.0.1', port: 1, scope: 'loopback' });
    await reader.logIn({ clientId: username, username, password: Buffer.from(password) });
    await reader.authorize(at(test.running.readers.streams.streams(), 0));
    return reader;
  };
  const readers = [await open('ann', await tokenOf(test)), await open('office', 'secret')];
  await reload(test, BY_TENANT);
  expect(readers.map(({ signal }) => signal.aborted)).toEqual([true, false]);
});

/** A service that allows everything, but only when the test says so. */
async function slowService() {
  const answers: (() => void)[] = [];
  const served = await serve((_request, response) => answers.push(() => response.end('{"result":"allow"}')));
  return Object.assign(served, { answers });
}

it('the late answer of a replaced authorizer allows nothing', async () => {
  await using old = await slowService();
  await using next = await serve((_request, response) => response.end('{"result":"deny"}'));
  await using test = await start({ acl: { http: { url: old.url } } });
  const published = publish(await test.connect(), 'a');
  await until(() => old.answers.length > 0);
  await reload(test, { acl: { http: { url: next.url } } });
  at(old.answers, 0)();
  expect(await published).toBe(0x87);
});

it('the late answer of a removed login service admits nobody', async () => {
  await using old = await slowService();
  await using test = await start({ users: USERS, http: { url: old.url } });
  const login = withPassword(test, 'stranger');
  await until(() => old.answers.length > 0);
  await reload(test, { users: USERS });
  at(old.answers, 0)();
  await expect(login).rejects.toThrow();
});
