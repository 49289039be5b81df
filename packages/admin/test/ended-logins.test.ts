// Each way in which a password, a cookie or a token ends. Changes are made at node 1, and checked at node 2.

import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { LoginSessions } from '../src/http-api/login-sessions.js';
import { AuditLog } from '../src/operations/audit-log.js';
import { createBan } from '../src/operations/bans.js';
import { createToken, revokeToken } from '../src/operations/tokens.js';
import { deleteUser, setUser, userOperations } from '../src/operations/users.js';
import { DashboardFixture } from './dashboard-fixture.js';

const ANN = { username: 'ann', password: 'secret', role: 'admin', scram: false };
const LOGOUT = { method: 'POST', path: '/logout' } as const;
let api: DashboardFixture;
let cookie: string;

async function logIn(): Promise<string> {
  const { headers } = await api.ask('/login', { body: { username: 'ann', password: 'secret' } });
  return headers.get('set-cookie')?.split(';')[0] ?? '';
}

beforeEach(async () => {
  api = await DashboardFixture.start({ nodes: 2, set: ['http.open=[]'] });
  await api.logIn();
  await api.call(setUser, ANN);
  cookie = await logIn();
});
afterEach(async () => {
  jest.restoreAllMocks();
  await api[Symbol.asyncDispose]();
});

type Credential = Record<string, string>;
const send = (headers: Credential, path: string) => fetch(new URL(path, api.url('', 2)), { headers });
const statusOf = async (headers: Credential, path = '/api/v2/whoami') => (await send(headers, path)).status;

async function newToken(): Promise<Credential> {
  const expiresAt = new Date(api.broker.clock.wallTime() + 1000).toISOString();
  const { body } = await api.call(createToken, { name: 'laptop', role: 'admin', expiresAt }, { cookie });
  return { authorization: `Bearer ${body.token}` };
}

function loseQuorum(): void {
  const get = api.meta.get.bind(api.meta);
  jest.spyOn(api.meta, 'get').mockImplementation(async (key, options) => {
    if (options?.consistency !== 'serializable') throw new MetaError('UNAVAILABLE', 'no leader');
    return get(key, options);
  });
}

const CREDENTIALS = {
  cookie: async () => ({ cookie }),
  password: async () => ({ authorization: `Basic ${btoa('ann:secret')}` }),
  token: newToken,
};
const ENDINGS = {
  'a password change': () => api.call(setUser, { ...ANN, password: 'new', keepConnections: true }),
  'a removal': () => api.call(deleteUser, { username: 'ann', revokeTokens: true }),
  'a new user of that name': () => api.call(deleteUser, { username: 'ann' }).then(() => api.call(setUser, ANN)),
  'the loss of the role': () => api.call(setUser, { username: 'ann', role: 'none' }),
  'a logout': () => api.call(LOGOUT, {}, { cookie }),
  'its expiry': async () => api.brokers[1]?.clock.advance('1s'),
};

it.each([
  ['cookie', 'a password change'],
  ['cookie', 'a removal'],
  ['cookie', 'a new user of that name'],
  ['cookie', 'the loss of the role'],
  ['cookie', 'a logout'],
  ['password', 'a password change'],
  ['password', 'a removal'],
  ['token', 'a removal'],
  ['token', 'its expiry'],
] as const)('a %s ends with %s, and so does its event stream, even if throttled', async (kind, ending) => {
  const credential = await CREDENTIALS[kind]();
  const stream = await send(credential, '/api/v2/events/stream?include=events');
  expect(stream.status).toBe(200);
  await ENDINGS[ending]();
  for (const path of ['/api/v2/whoami', '/api/v2/users', '/metrics'])
    expect(await statusOf(credential, path)).toBe(401);
  for (let i = 0; i < 8; i++) await statusOf(credential);
  const startMs = api.broker.clock.now();
  const text = stream.text();
  while (api.broker.clock.now() - startMs < 10_000)
    for (const { clock } of api.brokers) await clock.advanceAndSettle(250);
  expect(await text).toContain('retry:');
});

it('a login survives the logout of another one, and setting the same password', async () => {
  await api.call(LOGOUT, {}, { cookie: await logIn() });
  await api.call(setUser, ANN);
  expect(await statusOf({ cookie })).toBe(200);
});

it('a login of a user whose record has no password id lasts until the password changes', async () => {
  await api.meta.put('mqtt/default/users/ann', Buffer.from('{"hash":"old","role":"view"}'));
  const { value } = await new LoginSessions(api.meta, api.broker.clock).sign({ name: 'ann' });
  const old = { cookie: `${cookie.split('=')[0]}=${value}` };
  expect(await statusOf(old)).toBe(200);
  await api.call(setUser, ANN);
  expect(await statusOf(old)).toBe(401);
});

describe('without a quorum', () => {
  it('a user can view, a login link can read, and neither can make changes', async () => {
    loseQuorum();
    expect([await statusOf({ cookie }), await statusOf({ cookie }, '/api/v2/configs')]).toEqual([200, 503]);
    expect(await statusOf({ cookie: api.cookie ?? '' }, '/api/v2/configs')).toBe(200);
    expect(await api.call(createBan, { kind: 'client', value: 'c' })).toMatchObject({ status: 503 });
  });

  it.each(['a password change', 'a removal', 'a logout'] as const)('a login stays ended after %s', async (ending) => {
    await ENDINGS[ending]();
    loseQuorum();
    expect(await statusOf({ cookie })).toBe(401);
  });

  it('a logout applies to its node at once, and to the others later', async () => {
    loseQuorum();
    expect(await ENDINGS['a logout']()).toMatchObject({ status: 200, body: { warnings: [expect.any(String)] } });
    jest.restoreAllMocks();
    expect(await api.ask('/whoami', { cookie })).toMatchObject({ status: 401 });
    await api.broker.advance('2s');
    expect(await statusOf({ cookie })).toBe(401);
  });
});

it('the tokens of a user are listed whenever the user loses access', async () => {
  const token = await newToken();
  const headers = { ...token, 'content-type': 'application/json' };
  await fetch(new URL('/api/v2/api-tokens', api.url('')), {
    method: 'POST',
    headers,
    body: '{"name":"child","role":"view"}',
  });
  await api.call(createToken, { name: 'unrelated', role: 'view' });
  const warnings = [expect.stringContaining('stay valid: child, laptop.')];
  expect((await ENDINGS['a password change']()).body).toMatchObject({ warnings });
  expect((await ENDINGS['the loss of the role']()).body).toMatchObject({ warnings });
  const preview = await api.call(deleteUser, { username: 'ann', revokeTokens: true }, { dryRun: true });
  expect(preview.body.wouldDelete).toEqual({ users: 1, tokens: 2 });
  for (const dryRun of [true, false])
    expect((await api.call(deleteUser, { username: 'ann' }, { dryRun })).body).toMatchObject({
      ...(!dryRun && { apiTokens: ['child', 'laptop'] }),
      warnings,
    });
  expect(await statusOf(token)).toBe(200);
  expect((await api.call(revokeToken, { id: 'laptop' })).body.warnings).toEqual([expect.stringContaining('child')]);
});

describe('a POST', () => {
  it('that replaces an active ban says so', async () => {
    const ban = (durationSeconds?: number) => api.call(createBan, { kind: 'client', value: 'c', durationSeconds });
    expect(await ban()).toMatchObject({ status: 201, body: { replaced: false } });
    expect(await ban(1)).toMatchObject({
      status: 200,
      body: { replaced: true, warnings: [expect.stringContaining('permanent')] },
    });
    api.broker.clock.advance('2s');
    expect(await ban()).toMatchObject({ status: 201 });
  });

  it('does not replace a user that was added at the same time', async () => {
    const add = (password: string) => api.call(userOperations.createUser, { username: 'bob', password, role: 'none' });
    const transact = api.meta.transact.bind(api.meta);
    jest.spyOn(api.meta, 'transact').mockImplementationOnce(async (transaction) => {
      expect(await add('first')).toMatchObject({ status: 201 });
      return transact(transaction);
    });
    expect(await add('second')).toMatchObject({ status: 409 });
    const entries = await new AuditLog(api.meta, api.broker.clock).newest(10);
    expect(entries.map(({ what }) => what)).toContain('added the user bob, who has no role');
  });
});
