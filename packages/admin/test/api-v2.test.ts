// What /api/v2 adds to the operations. The dashboard-*.test.ts files cover their effects.

import { request } from 'node:http';
import { afterAll, beforeAll, beforeEach, expect, it } from '@jest/globals';
import { AccessStore } from '@robustmq/mqtt-broker/access';
import { nullLogger } from '@robustmq/stdx/logger';
import { newCode } from '../src/http-api/login-sessions.js';
import { jsonText } from '../src/http-api/sanitize-json-response.js';
import { AuditLog } from '../src/operations/audit-log.js';
import { BAN_SECONDS_MAX } from '../src/operations/bans.js';
import { DashboardFixture } from './dashboard-fixture.js';

const PERSISTENT = { properties: { sessionExpiryInterval: 86_400 }, cleanStart: false } as const;
const IDS = ['a/b', '%2F', 'ü 🌡', '.', '..', '-', 'plain'];

let api: DashboardFixture;

beforeAll(async () => {
  api = await DashboardFixture.start({ nodes: 2 });
  await api.logIn();
  for (const [index, clientId] of IDS.entries()) {
    const client = await (api.brokers[index % 2] ?? api.broker).connect({ clientId, ...PERSISTENT });
    for (const filter of ['all/#', `own/${index}`]) await client.subscribe(filter, { qos: 1 });
  }
});
beforeEach(() => api.broker.clock.advance('1s')); // the rate limit
afterAll(() => api[Symbol.asyncDispose]());

const get = async (path: string, input: object = {}) => (await api.call({ method: 'GET', path }, input)).body;
const raw = (path: string, init: RequestInit = {}) =>
  fetch(api.url(path), {
    ...init,
    headers: { cookie: api.cookie ?? '', 'content-type': 'application/json' },
  });

/** Reads a list in pages of two. */
async function pages(path: string, input: object = {}) {
  const items = [];
  for (let cursor: string | undefined; ; ) {
    const page = await get(path, { ...input, limit: 2, cursor });
    items.push(...page.items);
    cursor = page.nextCursor;
    if (cursor === undefined || page.items.length === 0) return items;
  }
}

it.each(IDS)('finds the client %s', async (clientId) => {
  expect(await get('/clients/{clientId}', { clientId })).toMatchObject({
    clientId,
    connected: true,
    connectedAt: expect.stringMatching(/^\d{4}-\d\d-\d\dT[\d:.]+Z$/),
  });
});

it.each<[string, RequestInit, string]>([
  ['/clients/100%', {}, 'clientId: is not percent-encoded UTF-8: write % as %25'],
  ['/clients/a?clientId=b', {}, 'clientId: is in both the path and the query: write - in the path'],
  ['/clients?limit=ten', {}, 'limit: Invalid input: expected number, received string'],
  ['/journal/nodes/-1/resume', { method: 'POST', body: '{}' }, 'nodeId: Too small: expected number to be >=0'],
  ['/clients?cursor=plain', {}, 'cursor: must be the nextCursor of a previous response'],
  ['/clients?connected=true&deliveryState=offline', {}, 'deliveryState: contradicts connected=true'],
  ['/sessions/plain?dryRun=yes', { method: 'DELETE' }, 'dryRun: must be true or false'],
  ['/sessions/plain?dryrun=true', { method: 'DELETE' }, 'dryrun: unknown field'],
  ['/sessions/plain', { method: 'DELETE', body: '{"dryRun":true}' }, 'dryRun: DELETE takes its fields in the query'],
  ['/publish?retain=true', { method: 'POST', body: '{"topic":"a"}' }, 'retain: POST takes its fields in the body'],
  ['/publish', { method: 'POST', body: '[]' }, 'The body must be a JSON object.'],
])('refuses %s %j', async (path, init, detail) => {
  const response = await raw(path, init);
  expect(response.headers.get('content-type')).toMatch(/^application\/problem\+json/);
  expect(await response.json()).toMatchObject({ type: 'urn:robustmq:error:INVALID_REQUEST', status: 400, detail });
});

it.each(['/nodes/rebalance', '/cluster/members/transfer-leadership'])('allows only POST for %s', async (path) => {
  const { status, headers } = await raw(path);
  expect([status, headers.get('allow')]).toEqual([405, 'POST']);
});

it('attributes an invalid name of a rule set to its field', async () => {
  const response = await raw('/authorization/rules', { method: 'POST', body: '{"name":"","rules":["allow all #"]}' });
  expect(await response.json()).toMatchObject({ status: 400, errors: [{ field: 'name' }] });
});

it('has no pattern with an octal escape, a Unicode property or a lookaround, which OpenAPI tools cannot use', async () => {
  const patterns = (await (await raw('/openapi.json')).text()).match(/"pattern": ?"[^"]*"/g);
  expect(patterns?.filter((pattern) => /\\[0p]|\(\?<?[=!]/.test(pattern))).toEqual([]);
});

it.each(['GET /clients', 'POST /login', 'DELETE /client?id=plain&session=true'])(
  'refuses %s under /api/v1, and names /api/v2',
  async (line) => {
    const [method = '', path] = line.split(' ');
    const { status, body } = await api.ask(`/../v1${path}`, { method });
    expect([status, body.code, body.hint]).toEqual([404, 'ROUTE_NOT_FOUND', expect.stringContaining('/api/v2')]);
    expect(await get('/clients/plain')).toMatchObject({ connected: true });
  },
);

it('logs a request to another version of the API, because a script may not show the response', async () => {
  const lines: unknown[][] = [];
  const log = { ...nullLogger, info: (...line: unknown[]) => void lines.push(line) };
  await using own = await DashboardFixture.start({ prepare: (node) => Object.assign(node.log, { child: () => log }) });
  lines.length = 0;
  for (const path of ['/mistyped', '/../v1/clients?search=secret']) await own.ask(path);
  expect(lines).toMatchObject([[{ path: '/api/v1/clients' }, expect.stringContaining('/api/v2')]]);
});

it('does not apply a POST with dryRun in its body', async () => {
  const { body } = await api.ask('/authorization/rules', {
    body: { name: 'closed', rules: ['deny all #'], dryRun: true },
  });
  expect(body).toMatchObject({ status: 400, errors: [{ field: 'dryRun' }] });
  expect((await get('/authorization/rules')).items).toEqual([]);
});

it.each([
  ['application/json', 400],
  ['application/x-www-form-urlencoded', 415],
])('does not apply a DELETE with dryRun in a body of the type %s', async (type, status) => {
  const init = { method: 'DELETE', headers: { cookie: api.cookie ?? '', 'content-type': type } };
  expect((await fetch(api.url('/sessions/plain'), { ...init, body: '{"dryRun": true}' })).status).toBe(status);
  expect(await get('/clients/plain')).toMatchObject({ connected: true });
});

it('pages through the clients, subscriptions and events of all nodes', async () => {
  const sorted = IDS.toSorted();
  expect((await pages('/clients', { connected: true })).map((one) => one.clientId)).toEqual(sorted);
  expect(await pages('/clients', { connected: false })).toEqual([]);
  expect((await pages('/subscriptions')).map((one) => one.clientId)).toEqual(sorted.flatMap((id) => [id, id]));
  expect(await pages('/subscriptions', { topicFilter: 'own/1' })).toMatchObject([
    { clientId: '%2F', sessionNodeId: 2 },
  ]);
  expect(await pages('/subscriptions', { matchTopic: 'all/1', clientId: '..' })).toMatchObject([
    { topicFilter: 'all/#' },
  ]);
  // These events have the same time.
  expect((await pages('/events', { type: 'connected' })).map((one) => one.clientId).sort()).toEqual(sorted);
});

it('pages through a trace, which names deliveries in the words of the API', async () => {
  const { body: trace } = await api.call({ method: 'POST', path: '/traces' }, { type: 'topic', value: 'own/#' });
  for (const [index, broker] of api.brokers.entries()) {
    const publisher = await broker.connect({ clientId: `publisher-${index}` });
    publisher.publish({ topicName: `own/${index}`, payload: '1', qos: 0 });
    await broker.idle();
  }
  const entries = await pages('/traces/{traceId}/log', { traceId: trace.id });
  expect(entries.map((one) => one.id).sort()).toEqual(['1-1', '1-2', '1-3', '2-1', '2-2', '2-3']);
  expect(entries.map((one) => one.message)).toContain('for a/b (delivered)');
  const file = await (await raw(`/traces/${trace.id}/download`)).text();
  expect(
    file
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line)),
  ).toEqual(expect.arrayContaining(entries));
});

it('stops a named trace, whose log remains until the trace is deleted', async () => {
  const start = () => api.call({ method: 'POST', path: '/traces' }, { name: 'press', type: 'client', value: 'press' });
  expect((await start()).body.id).toBe('press');
  await api.broker.connect({ clientId: 'press' });
  expect((await raw('/traces/press/stop', { method: 'PUT' })).status).toBe(200);
  expect((await get('/traces/press/log')).items).not.toEqual([]);
  expect((await start()).status).toBe(409);
  expect((await raw('/traces/press', { method: 'DELETE' })).status).toBe(200);
  expect((await get('/traces/press/log')).items).toEqual([]);
});

it('reads a session by the id of its client', async () => {
  expect(await get('/sessions/{clientId}', { clientId: '%2F' })).toEqual({
    clientId: '%2F',
    sessionNodeId: 2,
    connected: true,
    queuedMessages: 0,
    queuedMessagesIsExact: true,
    sessionExpirySeconds: 86_400,
    subscriptions: ['all/#', 'own/1'].map((topicFilter) => ({ topicFilter, qos: 1, noLocal: false })),
    unreachableNodes: [],
  });
});

it.each([
  '/authorization/rules/a',
  '/api-tokens/a',
  '/backups/a',
  '/bans/user/a',
  '/bridges/a',
  '/traces/a',
  '/traces/a/download',
])('%s does not exist', async (path) => expect(await get(path)).toMatchObject({ status: 404, code: 'NOT_FOUND' }));

it('lists the address to which a listener is bound', async () => {
  expect((await get('/listeners')).items).toContainEqual({ protocol: 'mqtt', url: 'mqtt://0.0.0.0:1883' });
});

it('suggests the route for a path of EMQX', async () => {
  expect(await get('/mqtt/retainer/messages')).toMatchObject({
    status: 404,
    hint: 'Did you mean /api/v2/retained-messages?',
  });
});

it('the reason of an event is a stable value, and never text', async () => {
  const [connected] = (await get('/events', { type: 'connected' })).items;
  expect(connected).toMatchObject({ occurrences: 1, details: 'its session is new' });
  expect(connected.reason).toBeUndefined();
});

it('rounds measurements, but no text that looks like one', () => {
  const data = '{"messagesPerSecond":1.23456}';
  const text = jsonText({ messagesPerSecond: 100 / 3, fullestDiskUsageRatio: 1 / 3, mean: 1.23456, data });
  expect(JSON.parse(text)).toEqual({ messagesPerSecond: 33.33, fullestDiskUsageRatio: 0.333, mean: 1.23456, data });
});

it('previews the loss of a session and of a retained message, and deletes neither', async () => {
  const client = await api.broker.connect({ clientId: 'offline', ...PERSISTENT });
  await client.subscribe('orders', { qos: 1 });
  await api.call({ method: 'DELETE', path: '/clients/offline' });
  const publish = { method: 'POST', path: '/publish' } as const;
  const { body } = await api.call(publish, {
    topic: 'orders',
    payload: '/w==',
    payloadEncoding: 'base64',
    retain: true,
  });
  expect(body).toMatchObject({ delivered: 0, queued: 1, subscribers: [{ clientId: 'offline', outcome: 'queued' }] });
  await api.broker.idle();

  expect((await api.call({ method: 'DELETE', path: '/sessions/offline' }, {}, { dryRun: true })).body).toEqual({
    dryRun: true,
    message: 'The session of offline would be deleted, with 1 subscription and 1 queued message.',
    wouldDelete: { sessions: 1, subscriptions: 1, queuedMessages: 1 },
  });
  const deletion = await api.call(publish, { topic: 'orders', retain: true }, { dryRun: true });
  expect(deletion.body.wouldDelete).toEqual({ retainedMessages: 1 });
  expect(await get('/clients/offline')).toMatchObject({ deliveryState: 'offline', queuedMessages: 1 });
  expect((await get('/retained-messages/orders')).payload).toMatchObject({ data: '/w==', encoding: 'base64' });
});

it('after a login by link, the audit log names the user who printed the link', async () => {
  const login = await api.call({ method: 'POST', path: '/login' }, { code: await newCode(api.meta, 'ann') });
  const cookie = login.headers.get('set-cookie')?.split(';')[0];
  await api.call({ method: 'POST', path: '/traces' }, { type: 'client', value: 'a' }, { cookie });
  expect(await new AuditLog(api.meta, api.broker.clock).newest(1)).toMatchObject([{ who: 'ann' }]);
});

it('audits every publish, and keeps these entries from evicting other changes', async () => {
  const log = new AuditLog(api.meta, api.broker.clock);
  const changes = (await get('/audit', { includePublishes: false })).items;
  for (let count = 0; count < 1100; count++) await log.add({ who: 'script', from: '', what: 'published' }, 'publish');
  api.broker.clock.advance('1ms');
  await api.call({ method: 'POST', path: '/publish' }, { topic: 'valve', payload: 'open' });
  expect((await get('/audit')).items[0]).toMatchObject({ user: 'admin', message: 'published 4 bytes to valve' });
  expect((await log.newest(10_000)).length).toBeLessThan(1100);
  expect((await get('/audit', { includePublishes: false })).items).toEqual(changes);
});

it.each(['/sessions/$bridge%2Fcloud', '/sessions/$bridge%2Fcloud?dryRun=true', '/sessions/-?clientId=$bridge/cloud'])(
  'DELETE %s requires the role admin, as discarding the queue of a bridge does',
  async (path) => {
    const { body } = await api.call({ method: 'POST', path: '/api-tokens' }, { name: path, role: 'operate' });
    const headers = { authorization: `Bearer ${body.token}` };
    expect((await fetch(api.url(path), { method: 'DELETE', headers })).status).toBe(403);
  },
);

it('warns that a ban does not apply to a bridge', async () => {
  const { body } = await api.call({ method: 'POST', path: '/bans' }, { kind: 'client', value: '$bridge/cloud' });
  expect(body.warnings).toEqual([expect.stringContaining('exempt from bans')]);
});

it('refuses a path to which a proxy may have decoded the id of another item', async () => {
  const store = new AccessStore(api.meta);
  for (const name of ['ann', 'bob']) await store.setUser(name, 'secret', { scram: 'none' });
  for (const value of ['pump', '/pump']) await api.call({ method: 'POST', path: '/bans' }, { kind: 'client', value });
  await api.broker.connect({ clientId: '../users/ann' });
  // The headers of nginx with `proxy_http_version 1.1` and no other directive.
  const headers = { host: 'localhost', connection: 'close', cookie: api.cookie };
  const statusOf = (path: string) =>
    new Promise((resolve) =>
      request(api.url(path), { method: 'DELETE', headers }, (response) => resolve(response.resume().statusCode)).end(),
    );
  expect([await statusOf('/users/ann'), await statusOf('/bans/client/pump')]).toEqual([400, 400]);
  expect([await statusOf('/users/-?username=ann'), await statusOf('/users/bob')]).toEqual([200, 200]);
});

it('stores a ban of the longest duration that the schema allows', async () => {
  const body = JSON.stringify({ kind: 'client', value: 'forever', durationSeconds: BAN_SECONDS_MAX });
  expect((await raw('/bans', { method: 'POST', body })).status).toBe(201);
  expect(await get('/bans/client/forever')).toMatchObject({ expiresAt: expect.stringMatching(/^4\d{3}-/) });
});
