// Results while the audit log or a node is unavailable.

import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import type { Node } from '@robustmq/roles';
import { setRuleSet } from '../src/operations/access-rules.js';
import { AuditLog } from '../src/operations/audit-log.js';
import { deleteKafkaGroup } from '../src/operations/kafka-groups.js';
import { OPERATIONS } from '../src/operations/operation-table.js';
import { DashboardFixture } from './dashboard-fixture.js';

let api: DashboardFixture;
let nodes: Node[];
beforeEach(async () => {
  nodes = [];
  api = await DashboardFixture.start({ nodes: 2, prepare: (node) => nodes.push(node) });
  await api.logIn();
});
afterEach(async () => {
  jest.restoreAllMocks();
  await api[Symbol.asyncDispose]();
});

it('a change whose audit entry fails returns its result, with a warning', async () => {
  jest.spyOn(AuditLog.prototype, 'add').mockRejectedValue(new MetaError('NO_SPACE', 'disk full'));
  const warnings = ['the change is not in the audit log: disk full'];
  const post = (path: string, input = {}) => api.call({ method: 'POST', path }, input);
  expect(await post('/api-tokens', { name: 'ci', role: 'view' })).toMatchObject({
    status: 201,
    body: { token: expect.any(String), warnings },
  });
  for (const retain of [true, false])
    expect(await post('/publish', { topic: 'a', payload: '1', retain })).toMatchObject({
      status: 200,
      body: { warnings },
    });
  expect(await post('/configs/reload')).toMatchObject({ status: 200, body: { warnings } });
  expect(nodes[0]?.facts.auditFailures).toBe(4);
  const changes = Object.entries(OPERATIONS).filter(([, { method }]) => method !== 'GET');
  expect(
    changes.filter(([, { output }]) => !('warnings' in Reflect.get(output, 'shape'))).map(([name]) => name),
  ).toEqual([]);
});

const SESSION_ROUTES = [
  ['GET', '/clients/x'],
  ['GET', '/clients/x/subscriptions'],
  ['GET', '/sessions/x'],
  ['GET', '/sessions/x/messages'],
  ['DELETE', '/clients/x'],
  ['DELETE', '/sessions/x'],
] as const;
const ROUTES = [
  ...SESSION_ROUTES,
  ['GET', '/traces/x'],
  ['PUT', '/traces/x/stop'],
  ['DELETE', '/traces/x'],
  ['DELETE', '/bridges/x/queue'],
] as const;

async function expectStatus(routes: readonly (typeof ROUTES)[number][], status: number): Promise<void> {
  for (const [method, path] of routes)
    expect([method, path, (await api.call({ method, path })).status]).toEqual([method, path, status]);
}

it('an item is not reported as absent while a node that may have it is unreachable', async () => {
  await expectStatus(ROUTES, 404);
  api.silence(2);
  await expectStatus(ROUTES, 503);
  const published = await api.call({ method: 'POST', path: '/publish' }, { topic: 'a' });
  expect(published.body.message).toMatch(/^Published\..* Node 2 did not respond/);
  const { body } = await api.call(setRuleSet, { name: 'a', rules: ['deny all #'] }, { dryRun: true });
  expect(body).toMatchObject({
    incomplete: true,
    warnings: expect.arrayContaining([expect.stringContaining('Node 2')]),
  });
});

it('a standby has no sessions, but a stored session exists even if no node has it', async () => {
  Object.assign(nodes[1]?.facts.brokerInstance ?? {}, { serving: undefined });
  await expectStatus(SESSION_ROUTES, 404);
  await api.meta.put('mqtt/default/sessions/x', Buffer.from('{}'));
  await expectStatus(SESSION_ROUTES, 503);
});

it('a session is not reported as absent while the metadata does not respond', async () => {
  const why = async () =>
    api.call({ method: 'GET', path: '/diagnosis' }, { action: 'receive', clientId: 'x', topic: 'a' });
  expect((await why()).body.message).toContain('x is not connected and has no session');
  const get = api.meta.get.bind(api.meta);
  jest
    .spyOn(api.meta, 'get')
    .mockImplementation((key, options) =>
      String(key).endsWith('/sessions/x') ? Promise.reject(new Error('no leader')) : get(key, options),
    );
  await expectStatus(SESSION_ROUTES, 503);
  expect(await why()).toMatchObject({
    status: 200,
    body: { message: expect.stringMatching(/^It is unknown.*metadata/) },
  });
});

it('why does not deny a subscription of a session that no node routes yet, as during a takeover', async () => {
  await (await api.broker.connect({ clientId: 'x' })).subscribe('a/#');
  jest.spyOn(Object.getPrototypeOf(api.broker.broker.admin), 'receivers').mockReturnValue({ receivers: [], more: 0 });
  const { body } = await api.call(
    { method: 'GET', path: '/diagnosis' },
    { action: 'receive', clientId: 'x', topic: 'a/1' },
  );
  expect(body.message).toMatch(/^It is unknown whether x receives a\/1. It has the subscription a\/#/);
});

it('a Kafka group that a retry no longer finds is reported and audited as deleted', async () => {
  const admin = { describe: async () => ({}), delete: async () => ({ refused: 'NOT_FOUND', message: 'it is gone' }) };
  Object.assign(nodes[0]?.facts.brokerInstance ?? {}, { kafkaGroups: { admin } });
  expect(await api.call(deleteKafkaGroup, { groupId: 'lake' })).toMatchObject({ status: 200 });
  const entries = await new AuditLog(api.meta, api.broker.clock).newest(10);
  expect(entries.map(({ what }) => what)).toContain('deleted the Kafka consumer group lake');
  admin.describe = admin.delete;
  expect(await api.call(deleteKafkaGroup, { groupId: 'lake' })).toMatchObject({ status: 404 });
});
