// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of access rules are plain text

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { AccessStore } from '@robustmq/mqtt-broker/access';
import { deleteRuleSet, setRuleSet } from '../src/operations/access-rules.js';
import { getDiagnosis } from '../src/operations/diagnosis.js';
import { DashboardFixture } from './dashboard-fixture.js';

it('"why" uses the login on any node, and a rule with a mistyped claim is refused', async () => {
  const body = JSON.stringify({ result: 'allow', acl: ['deny all a/x', 'allow all a/#'] });
  const service = createServer((_, response) => response.setHeader('connection', 'close').end(body));
  await once(service.listen(0, '127.0.0.1').unref(), 'listening');
  const http = {
    url: `http://127.0.0.1:${(service.address() as AddressInfo).port}`,
    aclField: 'acl',
    claims: ['site'],
  };
  await using api = await DashboardFixture.start({ nodes: 2, broker: { auth: { http } } });
  await api.logIn();
  await api.brokers[1]?.connect({ clientId: 'c', username: 'ann', password: 'x' });
  service.close();
  const why = async (clientId: string, topic: string) =>
    (await api.call(getDiagnosis, { action: 'publish', clientId, topic })).body;
  expect((await why('c', 'a/y')).checks).toMatchObject([
    { message: 'The client is allowed to publish. Decided by rule 2 of the response of the HTTP authenticator.' },
  ]);
  expect((await why('c', 'a/x')).recommendations).toEqual([{ message: expect.stringContaining('token issuer') }]);
  expect((await why('absent', 'a/x')).checks[1]).toMatchObject({ name: 'Login', result: 'pending' });

  const set = async (rule: string) => (await api.call(setRuleSet, { name: '10', rules: [rule] })).status;
  expect([await set('deny all ${claim.site}'), await set('deny all ${claim.other}')]).toEqual([200, 400]);
});

it('a change among many rule sets has its warnings without reading the other sets', async () => {
  const meta = createMemoryMeta();
  for (let i = 0; i < 600; i++) await new AccessStore(meta).setRules(`u${i}`, [`allow all user=u${i} own/#`]);
  await using api = await DashboardFixture.start({ meta, broker: { meta } });
  await api.logIn();
  const range = jest.spyOn(meta, 'range');
  const { body } = await api.call(setRuleSet, { name: 'a', rules: ['deny all user=u7 #'] });
  expect(body.warnings).toEqual([expect.stringContaining('"allow all user=u7 own/#" never applies')]);
  expect((await api.call(deleteRuleSet, { name: 'a' })).status).toBe(200);
  const pages = await Promise.all(range.mock.results.map(({ value }) => value as ReturnType<typeof meta.range>));
  expect(pages.flatMap(({ kvs }) => kvs).length).toBeLessThan(100);
});
