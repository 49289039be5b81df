import { afterAll, afterEach, beforeAll, beforeEach, expect, it, jest } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { AuditLog } from '../src/operations/audit-log.js';
import { createToken, listTokens, revokeToken } from '../src/operations/tokens.js';
import { DashboardFixture } from './dashboard-fixture.js';

let api: DashboardFixture;

beforeAll(async () => {
  api = await DashboardFixture.start({ nodes: 2, set: ['http.open=[]'] });
  await api.logIn();
});
beforeEach(() => {
  for (const { clock } of api.brokers) clock.advance('61s'); // the rate limits
});
afterEach(() => void jest.restoreAllMocks());
afterAll(() => api[Symbol.asyncDispose]());

const create = async (name: string, role: string, expiresAt?: string): Promise<string> =>
  (await api.call(createToken, { name, role, expiresAt })).body.token;

/** Sends a request to node 2. Tokens are created at node 1. */
const send = (token: string, path: string, init: RequestInit = {}) =>
  fetch(new URL(path, api.url('', 2)), {
    ...init,
    headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
  });
const statusOf = async (token: string, path = '/api/v2/bridges') => (await send(token, path)).status;

it('grants its role on every node and route, until it is revoked', async () => {
  const token = await create('grafana/ü', 'view');
  const paths = ['/api/v2/bridges', '/metrics', '/api/v2/api-tokens'];
  expect(await Promise.all(paths.map((path) => statusOf(token, path)))).toEqual([200, 200, 403]);
  await api.call(revokeToken, { id: 'grafana/ü' });
  expect(await Promise.all(paths.map((path) => statusOf(token, path)))).toEqual([401, 401, 401]);
  expect(await api.call(revokeToken, { id: 'grafana/ü' })).toMatchObject({ status: 404 });
});

it('stores and lists no secret, and refuses a second token of the same name', async () => {
  const token = await create('once', 'read');
  const { body } = await api.call(listTokens);
  expect(body.items).toContainEqual(expect.objectContaining({ name: 'once', role: 'read', createdBy: 'admin' }));
  const stored = await Promise.all(['api-tokens/', 'dashboard/'].map((prefix) => api.meta.range({ prefix })));
  const texts = stored.flatMap(({ kvs }) => kvs.map(({ key, value }) => key + value));
  expect(JSON.stringify(body) + texts.join()).not.toContain(token.slice(4));
  expect(await api.call(createToken, { name: 'once', role: 'admin' })).toMatchObject({ status: 409 });
});

it('expires', async () => {
  const inMs = (ms: number) => new Date(api.broker.clock.wallTime() + ms).toISOString();
  expect(await api.call(createToken, { name: 'past', role: 'view', expiresAt: inMs(0) })).toMatchObject({
    status: 400,
  });
  const token = await create('brief', 'view', inMs(5_000));
  expect(await statusOf(token)).toBe(200);
  for (const { clock } of api.brokers) clock.advance('5s');
  expect(await statusOf(token)).toBe(401);
  expect((await api.call(listTokens)).body.items).toContainEqual(
    expect.objectContaining({ name: 'brief', expired: true }),
  );
});

it('is audited under its name', async () => {
  const body = JSON.stringify({ name: 'child', role: 'view' });
  await send(await create('deploy', 'admin'), '/api/v2/api-tokens', { method: 'POST', body });
  expect(await new AuditLog(api.meta, api.broker.clock).newest(2)).toContainEqual(
    expect.objectContaining({ who: 'token:deploy', what: 'created the API token child with the role view' }),
  );
});

it('ends an open event stream when it is revoked, without waiting for a timer', async () => {
  const stream = await send(await create('stream', 'view'), '/api/v2/events/stream?include=overview');
  await api.call(revokeToken, { id: 'stream' });
  expect(await stream.text()).toContain('retry:');
});

it('throttles a wrong token, but not a valid one from the same address', async () => {
  const token = await create('valid', 'view');
  const statuses: number[] = [];
  for (let i = 0; i < 11; i++) statuses.push(await statusOf(`${token}0`, '/metrics'));
  for (let i = 0; i < 11; i++) statuses.push(await statusOf(`guess-${i}`));
  expect(statuses).toEqual([1, 2].flatMap(() => [...Array(10).fill(401), 429]));
  expect(await statusOf(token)).toBe(200);
});

it('grants only the role view without a quorum', async () => {
  const token = await create('partitioned', 'admin');
  const get = api.meta.get.bind(api.meta);
  jest.spyOn(api.meta, 'get').mockImplementation(async (key, options) => {
    if (options?.consistency !== 'serializable') throw new MetaError('UNAVAILABLE', 'no leader');
    return get(key, options);
  });
  expect([await statusOf(token, '/metrics'), await statusOf(token, '/api/v2/configs')]).toEqual([200, 503]);
  expect(await statusOf(`${token}0`, '/metrics')).toBe(401);
});
