import { connect } from 'node:net';
import { expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { RequestLimits } from '../src/http-api/request-limits.js';
import { AuditLog } from '../src/operations/audit-log.js';
import { DashboardFixture } from './dashboard-fixture.js';

const publish = (api: DashboardFixture, fields = {}, cookie = api.cookie) =>
  api.call({ method: 'POST', path: '/publish' }, { topic: 'valve', payload: 'open', ...fields }, { cookie });

async function statusesOf(count: number, request: () => Promise<{ readonly status: number }>): Promise<number[]> {
  const statuses = new Set<number>();
  for (let sent = 0; sent < count; sent++) statuses.add((await request()).status);
  return [...statuses];
}

it('publishes do not count towards the limit of other requests, and each has its counts and its audit entry', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  await (await api.broker.connect()).subscribe('valve');
  for (let round = 0; round < 2; round++)
    for (const answer of await Promise.all(Array.from({ length: 50 }, () => publish(api))))
      expect(answer).toMatchObject({ status: 200, body: { delivered: 1, queued: 0, dropped: 0 } });
  expect(await new AuditLog(api.meta, api.broker.clock).newest(1000, undefined, ['publish'])).toHaveLength(100);
  expect(await statusesOf(50, () => api.ask('/whoami'))).toEqual([200]);
  expect([(await api.ask('/whoami')).status, (await publish(api)).status]).toEqual([429, 200]);
});

it('retained messages and callers who may not publish have the limit of other requests', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  api.broker.clock.advance('1s');
  expect(await statusesOf(50, () => publish(api, { retain: true }))).toEqual([200]);
  expect((await publish(api, { retain: true })).status).toBe(429);
  expect(await statusesOf(50, () => publish(api, {}, ''))).toEqual([401]);
  expect((await publish(api, {}, '')).status).toBe(429);
});

it('a user is limited to 10,000 publishes per second', () => {
  const limits = new RequestLimits(new ManualClock());
  for (let sent = 0; sent < 10_000; sent++) limits.count('publishes', 'ann');
  expect(() => limits.count('publishes', 'ann')).toThrow('The limit of 10,000 publishes per second was exceeded.');
  limits.count('publishes', 'bob');
});

it('refuses a publish while 56 are in progress, and still answers other requests', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  expect(await statusesOf(60, () => publish(api, { topic: 'a/#' }))).toEqual([400]); // invalid ones do not stay in flight
  const started = jest.spyOn(api.broker.running, 'publishAndReport');
  const device = await api.broker.connect({ cleanStart: false, properties: { sessionExpiryInterval: 60 } });
  await device.subscribe('valve', { qos: 1 });
  const release = api.broker.holdAppends();
  const waiting = Array.from({ length: 56 }, () => publish(api));
  await until(() => started.mock.calls.length === 56);
  const refused = await publish(api);
  expect([refused.status, refused.headers.get('retry-after')]).toEqual([429, '1']);
  expect((await api.ask('/whoami')).status).toBe(200);
  release();
  expect(new Set((await Promise.all(waiting)).map(({ status }) => status))).toEqual(new Set([200]));
  expect([(await publish(api)).status, started.mock.calls.length]).toEqual([200, 57]);
});

it('large bodies share a part of the memory, and small ones always pass', async () => {
  const memory = { limitBytes: 32 * 100_000 };
  await using api = await DashboardFixture.start({ prepare: (node) => Object.assign(node, { memory }) });
  await api.logIn();
  const started = jest.spyOn(api.broker.running, 'publishAndReport');
  const device = await api.broker.connect({ cleanStart: false, properties: { sessionExpiryInterval: 60 } });
  await device.subscribe('valve', { qos: 1 });
  const release = api.broker.holdAppends();
  const large = { payload: 'x'.repeat(99_950) };
  const waiting = publish(api, large);
  await until(() => started.mock.calls.length === 1);
  const refused = await publish(api, { ...large, topic: 'other' });
  const small = await publish(api, { topic: 'in/#/valid' }); // it is read, and then needs no storage
  release();
  expect([refused.status, small.status, (await waiting).status]).toEqual([429, 400, 200]);
  expect((await publish(api, large)).status).toBe(200);
});

it.each([
  ['are all run', 'valve', 10],
  ['end at the first that is refused', 'in/#/valid', 4],
])('pipelined publishes of a caller that has left %s', async (_, fifthTopic, published) => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const device = await api.broker.connect();
  await device.subscribe('valve');
  const { host, hostname, port } = new URL(api.url(''));
  const requests = Array.from({ length: 10 }, (_, i) => {
    const body = JSON.stringify({ topic: i === 4 ? fifthTopic : 'valve', payload: String(i) });
    const headers = `host: ${host}\r\ncookie: ${api.cookie}\r\ncontent-type: application/json`;
    return `POST /api/v2/publish HTTP/1.1\r\n${headers}\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
  });
  connect(Number(port), hostname).resume().end(requests.join(''));
  for (let i = 0; i < published; i++) expect(String((await device.receive('publish')).payload)).toBe(String(i));
  await statusesOf(5, () => publish(api, { topic: 'other' })); // round trips, in which the next would have run
  expect(device.take()).toEqual([]);
});
