// By default, anonymous access ends with the first login, and deleting the last user or rule opens nothing.

import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { AccessStore, usersPrefix } from '../../src/access/access-store.js';
import { hashPassword } from '../../src/access/password-hash.js';
import { encodeUser } from '../../src/access/user-record.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { TestBroker, type TestBrokerOptions } from '../../src/testing/index.js';

const SECRET = await encodeUser({ password: 'secret', scram: 'none', role: undefined });
const PERSISTENT = { clientId: 'pump-7', cleanStart: false, properties: { sessionExpiryInterval: 600 } };

const anonymousCode = async (test: TestBroker) => (await test.open().connect({})).reasonCode;

async function addUser(test: TestBroker, meta: ReturnType<typeof createMemoryMeta>, name: string): Promise<void> {
  await meta.put(usersPrefix('default') + name, SECRET);
  await test.idle();
}

it('the first user disconnects an anonymous client, which gets its queue once it logs in', async () => {
  const meta = createMemoryMeta();
  await using test = await TestBroker.start({ meta });
  const device = await test.connect(PERSISTENT);
  await device.subscribe('commands/#', { qos: 1 });
  await addUser(test, meta, 'pump');
  expect([device.isOpen, await anonymousCode(test)]).toEqual([false, ReasonCode.notAuthorized]);
  await test.broker.publish({ topicName: 'commands/1', payload: Buffer.from('run'), qos: 1 });
  const named = await test.connect({ ...PERSISTENT, username: 'pump', password: 'secret' });
  expect(await named.receive('publish')).toMatchObject({ payload: Buffer.from('run') });
  await addUser(test, meta, 'valve');
  const other = await test.open().connect({ ...PERSISTENT, username: 'valve', password: 'secret' });
  expect([other.reasonCode, named.isOpen]).toEqual([ReasonCode.clientIdentifierNotValid, true]);
});

it('an explicit setting wins', async () => {
  const meta = createMemoryMeta();
  await using test = await TestBroker.start({ meta, auth: { anonymous: 'loopback' } });
  const client = await test.connect();
  await addUser(test, meta, 'ann');
  expect([client.isOpen, await anonymousCode(test)]).toEqual([true, ReasonCode.success]);
});

it.each<[string, TestBrokerOptions]>([
  ['a configured user', { auth: { users: { ann: await hashPassword('secret') } } }],
  ['certificate names', { auth: { certificate: 'common_name' } }],
  ['an authenticator hook', { hooks: { authenticators: [() => 'unknown'] } }],
  ['a login on another listener', { listeners: [{ kind: 'tcp', port: 0, auth: { psk: 'identity' } }] }],
])('a local client needs a login beside %s', async (_, options) => {
  await using test = await TestBroker.start(options);
  expect(await anonymousCode(test)).not.toBe(ReasonCode.success);
});

it('a local client needs a login beside an authenticate handler', async () => {
  await using test = await TestBroker.start();
  test.broker.aedes.authenticate = (_client, _username, _password, done) => done(null, true);
  expect(await anonymousCode(test)).toBe(ReasonCode.notAuthorized);
});

it('deleting the last user opens nothing, also after a crash', async () => {
  const meta = createMemoryMeta();
  await using test = await TestBroker.start({ meta });
  await addUser(test, meta, 'ann');
  await new AccessStore(meta).removeUser('ann');
  await test.idle();
  expect(await anonymousCode(test)).toBe(ReasonCode.notAuthorized);
  await test.kill();
  expect(await anonymousCode(test)).toBe(ReasonCode.notAuthorized);
});

it('deleting the last rule set opens nothing, also after a crash, until the default is set', async () => {
  const meta = createMemoryMeta();
  const store = new AccessStore(meta);
  await using test = await TestBroker.start({ meta });
  const subscribe = async () => (await (await test.connect()).subscribe('plant/#')).reasonCodes;
  await store.setRules('pump', ['allow all pumps/#']);
  await test.idle();
  await store.removeRules('pump');
  await test.idle();
  expect(await subscribe()).toEqual([ReasonCode.notAuthorized]);
  await test.kill();
  expect(await subscribe()).toEqual([ReasonCode.notAuthorized]);
  await test.running.reconfigure({ rules: [], limits: {}, auth: { acl: { default: 'allow' } } });
  expect(await subscribe()).toEqual([0]);
});
