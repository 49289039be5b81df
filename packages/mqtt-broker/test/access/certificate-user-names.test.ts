// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of access rules are plain text

// AWS's device libraries append `?SDK=…` to the user name, even if the program sets none.

import { expect, it } from '@jest/globals';
import { BanStore } from '../../src/access/ban-store.js';
import { ReasonCode } from '../../src/index.js';
import { TestBroker, type TestBrokerOptions } from '../../src/testing/index.js';
import { serve } from '../support/http-service.js';

const SUFFIX = '?SDK=Example&Version=1.0';
const BAD_NAME = ReasonCode.badUserNameOrPassword;
const remote = { address: '192.0.2.1', port: 1, scope: 'remote' } as const;
const pump = { ...remote, certificate: { commonName: 'pump', alternativeNames: [], fingerprint: 'AB' } };

const start = ({ auth, ...options }: TestBrokerOptions = {}) =>
  TestBroker.start({ ...options, auth: { certificate: 'common_name', ...auth } });

/** Returns the authenticated name, or the reason code of the refusal. */
async function login(test: TestBroker, fields: object, peer: object = pump) {
  const { reasonCode } = await test.open({ peer: { ...remote, ...peer } }).connect({ clientId: 'c', ...fields });
  return reasonCode === 0 ? (await test.broker.admin.clients()).clients[0]?.username : reasonCode;
}

it.each([
  [{ username: SUFFIX }, 'pump'],
  [{ username: `pump${SUFFIX}` }, 'pump'],
  [{ username: 'pump?a?b' }, 'pump'],
  [{ username: SUFFIX, password: '' }, 'pump'],
  [{ username: 'pump', password: 'any' }, 'pump'],
  [{ username: SUFFIX, password: 'any' }, BAD_NAME],
  [{ username: `pump${SUFFIX}`, password: 'any' }, BAD_NAME],
  [{ username: `valve${SUFFIX}` }, BAD_NAME],
  [{ username: `pump2${SUFFIX}` }, BAD_NAME],
  [{ username: 'valve?pump' }, BAD_NAME],
])('a certificate with %j gives %s, whether or not clients may be anonymous', async (fields, expected) => {
  for (const anonymous of ['nowhere', 'everywhere'] as const) {
    await using test = await start({ auth: { anonymous } });
    expect(await login(test, fields)).toBe(expected);
  }
});

it('a pre-shared key takes no suffix', async () => {
  await using test = await start({ auth: { psk: 'identity' } });
  const peer = { pskIdentity: 'pump' };
  expect(await login(test, { username: 'pump' }, peer)).toBe('pump');
  expect(await login(test, { username: SUFFIX }, peer)).toBe(BAD_NAME);
  expect(await login(test, { username: `pump${SUFFIX}` }, peer)).toBe(BAD_NAME);
});

it.each([
  ['accepted', SUFFIX],
  ['refused', ReasonCode.notAuthorized],
  ['unknown', 'pump'],
] as const)('a later authenticator that answers %s gives %s', async (answer, expected) => {
  await using test = await start({ hooks: { authenticators: [() => answer] } });
  expect(await login(test, { username: SUFFIX })).toBe(expected);
});

it('preConnect sees the name as it was sent, and an authenticate handler keeps naming its clients', async () => {
  const seen: unknown[] = [];
  await using test = await start({ auth: { sessionTakeover: 'any' } });
  test.broker.aedes.preConnect = (_client, { username }, done) => {
    seen.push(username);
    done(null, true);
  };
  expect(await login(test, { username: SUFFIX })).toBe('pump');
  expect(seen).toEqual([SUFFIX]);
  test.broker.aedes.authenticate = (_client, _username, _password, done) => done(null, true);
  expect(await login(test, { username: SUFFIX })).toBe(SUFFIX);
});

it.each([
  [200, { result: 'allow', username: 'fleet' }, 'fleet'],
  [200, { result: 'deny' }, ReasonCode.notAuthorized],
  [200, { result: 'ignore' }, 'pump'],
  [401, {}, 'pump'],
])('an HTTP service that answers %d %j gives %s', async (status, body, expected) => {
  await using service = await serve((_, response) => response.writeHead(status).end(JSON.stringify(body)));
  await using test = await start({ auth: { http: { url: service.url } } });
  expect(await login(test, { username: SUFFIX })).toBe(expected);
});

it('an outage of the HTTP service does not rename its clients', async () => {
  await using service = await serve((_, response) => response.writeHead(500).end());
  await using test = await start({ auth: { http: { url: service.url } } });
  await expect(login(test, { username: SUFFIX })).rejects.toThrow('the connection was closed');
});

it('rules, quotas and bans apply to the name in the certificate', async () => {
  await using test = await start({
    auth: { acl: { default: 'deny', rules: ['allow all devices/${username}/#'] } },
    quotas: { pumps: { users: ['pump'], connectionsMax: 1 } },
  });
  const client = test.open({ peer: pump });
  await client.connect({ clientId: 'first', username: SUFFIX });
  client.publish({ topicName: 'devices/pump/level', qos: 1 });
  expect((await client.receive('puback')).reasonCode).toBe(ReasonCode.noMatchingSubscribers);
  client.publish({ topicName: `devices/${SUFFIX}/level`, qos: 1 });
  expect((await client.receive('puback')).reasonCode).toBe(ReasonCode.notAuthorized);
  expect(await login(test, { username: 'pump?other' })).toBe(ReasonCode.quotaExceeded);
  await new BanStore(test.meta, test.clock).add({ kind: 'user', value: 'pump', reason: '', untilMs: undefined });
  await test.idle();
  await client.receive('disconnect');
  expect(await login(test, { username: SUFFIX })).toBe(ReasonCode.banned);
});
