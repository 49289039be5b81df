// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of access rules are plain text

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it, jest } from '@jest/globals';
import { SignJWT } from 'jose';
import type { AuthOptions } from '../../src/access/auth-options.js';
import { hashGeneratedPassword } from '../../src/access/password-hash.js';
import type { Claims } from '../../src/access/user-claims.js';
import { AccessStore } from '../../src/index.js';
import { DeletionStore } from '../../src/storage/losses/deletion-store.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';
import { ScramClient } from '../support/scram-client.js';

const SECRET = Buffer.from('a secret of at least thirty-two bytes');
const directory = mkdtempSync(join(tmpdir(), 'robustmq-claims-'));
const keyFile = join(directory, 'secret');
writeFileSync(keyFile, SECRET);
afterAll(() => rmSync(directory, { recursive: true }));

const RULES = ['allow all user=backend #', 'allow all ${claim.tenant}/#'];
const persistent = { clientId: 'pump', cleanStart: false, properties: { sessionExpiryInterval: 3600 } };
const remote = { address: '192.0.2.1', port: 1, scope: 'remote' } as const;
const peer = { ...remote, certificate: { commonName: 'pump', alternativeNames: [], fingerprint: 'AB' } };

const start = (auth: AuthOptions = {}, rules = RULES) => TestBroker.start({ auth: { ...auth, acl: { rules } } });

/** Returns the user's credentials. */
async function addUser(test: TestBroker, name: string, claims?: Claims) {
  const [login] = await new AccessStore(test.meta).generatePasswords([name], { claimsOf: () => claims });
  await test.idle();
  return { username: name, password: login?.password ?? '' };
}

async function setClaims(test: TestBroker, claims: Claims): Promise<void> {
  await new AccessStore(test.meta).setGrants(['pump'], { claimsOf: () => claims });
  await test.idle();
}

async function connectByCertificate(test: TestBroker, fields: object = {}): Promise<TestClient> {
  const client = test.open({ peer });
  expect((await client.connect({ clientId: 'pump', ...fields })).reasonCode).toBe(0);
  return client;
}

/** Returns the topics that the broker has accepted. */
async function publish(client: TestClient, ...topics: string[]): Promise<string[]> {
  const accepted: string[] = [];
  for (const topicName of topics) {
    client.publish({ topicName, qos: 1 });
    if ((await client.receive('puback')).reasonCode < 0x80) accepted.push(topicName);
  }
  return accepted;
}

async function received(test: TestBroker, client: TestClient): Promise<string[]> {
  await test.idle();
  return client.take().flatMap((packet) => (packet.type === 'publish' ? packet.topicName : []));
}

it('a user keeps its claims through a new password and a new role', async () => {
  await using test = await start();
  await addUser(test, 'pump', { tenant: 'a' });
  const login = await addUser(test, 'pump');
  await new AccessStore(test.meta).setRole('pump', 'operate');
  expect(await publish(await test.connect(login), 'a/x', 'b/x')).toEqual(['a/x']);
});

it('a login with SCRAM has the claims too', async () => {
  await using test = await start();
  const { username, password } = await addUser(test, 'pump', { tenant: 'a' });
  const [client, side] = [test.open(), new ScramClient(username, password)];
  const scram = (authenticationData: Buffer) => ({ authenticationMethod: 'SCRAM-SHA-256', authenticationData });
  client.sendConnect({ properties: scram(side.first()) });
  const { reasonCode, properties } = await client.receive('auth');
  client.auth({ reasonCode, properties: scram(side.final(properties?.authenticationData)) });
  await client.receive('connack');
  expect(await publish(client, 'a/x', 'b/x')).toEqual(['a/x']);
});

it.each(['+', '#', 'a/b', '$SYS', 'a/#'])('the claim %s allows nothing, and lifts no denial', async (tenant) => {
  await using test = await start({}, ['deny all d/${claim.tenant}/secret', 'allow all d/#', ...RULES]);
  const client = await test.connect(await addUser(test, 'pump', { tenant }));
  expect(await publish(client, 'a/x', 'a/b/x', 'd/a/secret')).toEqual([]);
  expect((await client.subscribe(['a/#'])).reasonCodes).toEqual([0x87]);
});

it.each([
  [{}, {}],
  [{}, { username: 'pump?SDK=x' }],
  [{ order: ['certificate'] }, {}],
  [{ order: ['password', 'certificate'] }, { username: 'pump' }],
] as const)("a certificate gets its name's claims, and loses them with the user: %j %j", async (auth, fields) => {
  await using test = await start({ certificate: 'common_name', ...auth });
  const before = await connectByCertificate(test, fields);
  await setClaims(test, { tenant: 'a' });
  await before.closed;
  const client = await connectByCertificate(test, fields);
  expect(await publish(client, 'a/x', 'b/x')).toEqual(['a/x']);
  for (const password of ['', 'none'])
    expect((await test.open({ peer: remote }).connect({ username: 'pump', password })).reasonCode).toBeGreaterThan(
      0x80,
    );
  await new AccessStore(test.meta).removeUser('pump');
  await client.closed;
  expect(await publish(await connectByCertificate(test, fields), 'a/x')).toEqual([]);
});

it("a token and a configured user never get the claims of their name's stored user", async () => {
  const users = { valve: hashGeneratedPassword('secret') };
  await using test = await start({ users, jwt: { keyFile, algorithms: ['HS256'] } });
  await new AccessStore(test.meta).setGrants(['pump', 'valve'], { claimsOf: () => ({ tenant: 'a' }) });
  await test.idle();
  const token = new SignJWT({ sub: 'pump', exp: 2 ** 32 }).setProtectedHeader({ alg: 'HS256' }).sign(SECRET);
  expect(await publish(await test.connect({ clientId: 't', password: await token }), 'a/x')).toEqual([]);
  expect(await publish(await test.connect({ username: 'valve', password: 'secret' }), 'a/x')).toEqual([]);
  const why = await test.broker.checkAccess({ clientId: 't', username: 'pump', action: 'publish', topic: 'a/x' });
  expect(why.decision).toBe('deny');
});

it('equal claims close no connection, and neither does a removal that keeps connections', async () => {
  await using test = await start();
  const client = await test.connect(await addUser(test, 'pump', { tenant: 'a', site: '1' }));
  await setClaims(test, { site: '1', tenant: 'a' });
  await new AccessStore(test.meta).removeUser('pump', { connections: 'keep' });
  await test.idle();
  expect(await publish(client, 'a/x')).toEqual(['a/x']);
});

it('other claims close the connection, and withhold the will and the delayed messages that they deny', async () => {
  await using test = await start();
  const backend = await test.connect(await addUser(test, 'backend'));
  await backend.subscribe(['#']);
  const will = { topicName: 'a/gone', payload: Buffer.alloc(0), qos: 0, retain: false, properties: undefined } as const;
  const client = await test.connect({ ...(await addUser(test, 'pump', { tenant: 'a' })), will });
  await publish(client, '$delayed/5/a/later');
  await setClaims(test, { tenant: 'b' });
  await client.closed;
  await test.advance(6000);
  expect(await received(test, backend)).toEqual([]);
});

it('a delayed message survives the move from a rule for its user to a rule with a claim', async () => {
  await using test = await start();
  const store = new AccessStore(test.meta);
  await store.setRules('old', ['allow all user=pump a/#']);
  const backend = await test.connect(await addUser(test, 'backend'));
  await backend.subscribe(['#']);
  await publish(await test.connect(await addUser(test, 'pump')), '$delayed/5/a/later');
  await setClaims(test, { tenant: 'a' });
  await store.removeRules('old');
  await test.advance(6000);
  expect(await received(test, backend)).toEqual(['a/later']);
});

it('an offline session loses what its new claims deny, as the preview has counted', async () => {
  await using test = await start({}, [...RULES, 'allow all news']);
  const backend = await test.connect(await addUser(test, 'backend'));
  const login = { ...(await addUser(test, 'pump', { tenant: 'a' })), ...persistent };
  const client = await test.connect(login);
  await client.subscribe(['a/#', 'news'], { qos: 1 });
  await publish(client, '$delayed/500/a/later');
  client.disconnect();
  await client.closed;
  await publish(backend, 'a/1', 'a/2', 'news');
  const preview = (claims: Claims) => test.running.access.previewClaims(new Map([['pump', claims]]));
  expect(await preview({ tenant: 'a', site: '1' })).toMatchObject({ messages: 0, delayed: { messages: 0 } });
  expect(await preview({ tenant: 'b' })).toMatchObject({ subscriptions: 1, messages: 2, delayed: { messages: 1 } });
  await setClaims(test, { tenant: 'b' });
  expect(await received(test, await test.connect(login))).toEqual(['news']);
  await test.advance(2000);
  expect(await new DeletionStore(test.meta).list()).toMatchObject([{ cause: 'a permission was revoked', messages: 2 }]);
});

it('a reader has the claims of its user, until they change', async () => {
  await using test = await start();
  const { username, password } = await addUser(test, 'pump', { tenant: 'a' });
  const reader = test.running.readers.open(remote);
  await reader.logIn({ clientId: 'kafka', username, password: Buffer.from(password) });
  expect(JSON.parse(reader.loginPermissions ?? '{}').claims).toEqual({ tenant: 'a' });
  await setClaims(test, { tenant: 'b' });
  expect(reader.signal.aborted).toBe(true);
});

it('the users with one value of a claim share an account', async () => {
  const quotas = { customers: { per: 'claim.tenant', connectionsMax: 1 } } as const;
  await using test = await TestBroker.start({ quotas });
  const codes: number[] = [];
  for (const [name, tenant] of Object.entries({ a1: 'a', b1: 'b', a2: 'a' }))
    codes.push((await test.open().connect({ clientId: name, ...(await addUser(test, name, { tenant })) })).reasonCode);
  expect(codes).toEqual([0, 0, 0x97]);
});

it('decodes no record of another connected user when the claims of one user change', async () => {
  await using test = await start();
  for (const name of ['pump', 'valve', 'meter'])
    await test.connect({ clientId: name, ...(await addUser(test, name, { tenant: `of-${name}` })) });
  const parse = jest.spyOn(JSON, 'parse');
  await setClaims(test, { tenant: 'globex' });
  const texts = parse.mock.calls.map(([text]) => text);
  parse.mockRestore();
  expect(texts.filter((text) => /of-(valve|meter)/.test(text))).toEqual([]);
});
