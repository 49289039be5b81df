// Asks every GET operation for planted payloads and secrets, so that a new operation cannot show one unnoticed.

import { expect, it } from '@jest/globals';
import { AccessStore } from '@robustmq/mqtt-broker/access';
import { runAsPlugin } from '@robustmq/mqtt-broker/internal';
import { z } from 'zod';
import { LoginSessions } from '../src/http-api/login-sessions.js';
import { OPERATIONS } from '../src/operations/operation-table.js';
import { DashboardFixture } from './dashboard-fixture.js';

const PAYLOAD = 'for-globex-only';
const SECRETS = {
  'grpc.secret': 'the-secret-of-the-cluster',
  'bridges.cloud.password': 'the-password-of-the-bridge',
} as const;
const PASSWORD = 'the-password-of-a-user';
/** The values of the parameters that name something. */
const NAMES = { clientId: 'inspected', topic: 'logs/1', topicFilter: '#', name: 'logs', nodeId: 1 };

it.each([
  ['nobody', false],
  ['view', false],
  ['read', true],
] as const)('%s sees no secret, and sees payloads: %s', async (role, seesPayloads) => {
  const settings = { ...SECRETS, 'bridges.cloud.url': 'mqtt://127.0.0.1:1', 'bridges.cloud.username': 'site' };
  await using api = await DashboardFixture.start({
    set: [...Object.entries(settings).map((setting) => setting.join('=')), 'bridges.cloud.out=["cloud/#"]'],
    broker: { engine: { streams: ['logs logs/#'], queues: { logs: { deliveriesMax: 1 } } } },
  });
  await api.logIn();
  const { token } = (await api.call({ method: 'POST', path: '/api-tokens' }, { name: 'ci', role: 'view' })).body;
  await new AccessStore(api.meta).setUser('ann', PASSWORD, role === 'nobody' ? {} : { role });
  const { value } = await new LoginSessions(api.meta, api.broker.clock).sign({ name: 'ann' });
  const cookie = role === 'nobody' ? '' : `${api.cookie?.split('=')[0]}=${value}`;

  const message = { topicName: 'logs/1', payload: Buffer.from(PAYLOAD), qos: 1, retain: true } as const;
  const kept = { cleanStart: false, properties: { sessionExpiryInterval: 600 } };
  const client = await api.broker.connect({ ...kept, clientId: 'inspected', will: { ...message, properties: {} } });
  await client.subscribe(['logs/#', '$share/logs/logs/#'], { qos: 1 });
  await api.broker.broker.publish(message);
  await api.broker.idle();

  const forms = [PAYLOAD, ...(['base64', 'hex'] as const).map((encoding) => message.payload.toString(encoding))];
  const withPayload: string[] = [];
  for (const [name, operation] of Object.entries(OPERATIONS)) {
    if (operation.method !== 'GET') continue;
    const shape = operation.input instanceof z.ZodObject ? operation.input.shape : {};
    const fields = Object.entries(NAMES).filter(([field]) => field in shape);
    const { body } = await api.whileTimePasses(api.call(operation, Object.fromEntries(fields), { cookie }));
    const text = Buffer.isBuffer(body) ? body.toString() : JSON.stringify(body);
    expect([name, [...Object.values(SECRETS), PASSWORD, token].filter((one) => text.includes(one))]).toEqual([
      name,
      [],
    ]);
    if (forms.some((form) => text.includes(form))) withPayload.push(name);
  }
  expect(withPayload).toEqual(
    seesPayloads
      ? expect.arrayContaining(['getClient', 'getRetainedMessage', 'listQueuedMessages', 'listStreamMessages'])
      : [],
  );
});

it.each([
  ['view', 'allow subscribe user=ann #', false],
  ['read', 'deny subscribe user=ann #', false],
  ['read', 'allow subscribe user=ann #', true],
] as const)('the role %s with the rule "%s" sees the errors that quote a payload: %s', async (role, rule, sees) => {
  await using api = await DashboardFixture.start({
    broker: {
      auth: { acl: { rules: [rule, 'allow all #'] } },
      engine: { queues: { logs: { deliveriesMax: 1 }, slow: { deliveriesMax: 2, retryDelayMs: 3_600_000 } } },
    },
  });
  await api.logIn();
  await new AccessStore(api.meta).setUser('ann', PASSWORD, { role });
  const { value } = await new LoginSessions(api.meta, api.broker.clock).sign({ name: 'ann' });
  const cookie = `${api.cookie?.split('=')[0]}=${value}`;
  const { broker } = api.broker;
  runAsPlugin('./json.mjs', () => {
    broker.aedes.authorizePublish = (_client, { topic, payload }, done) => {
      if (topic === 'fails') throw new Error(String(payload));
      done(new Error(String(payload)));
    };
  });
  const payload = Buffer.from(PAYLOAD);
  for (const name of ['logs', 'slow']) {
    await broker.work(name, `${name}/#`, (job) => Promise.reject(new Error(String(job.payload))));
    await broker.publish({ topicName: `${name}/1`, payload, qos: 1 });
  }
  const client = await api.broker.connect({ clientId: 'inspected' });
  for (const topicName of ['logs/1', 'fails']) client.publish({ topicName, payload });
  const will = { topicName: 'will', payload, qos: 0, retain: false, properties: {} } as const;
  expect((await api.broker.open().connect({ clientId: 'leaving', will })).reasonCode).toBe(0x87);
  await api.broker.idle();

  const withPayload = new Set<string>();
  for (const [name, operation] of Object.entries(OPERATIONS))
    for (const queue of operation.method === 'GET' && operation.role === 'view' ? ['logs', 'slow'] : []) {
      const shape = operation.input instanceof z.ZodObject ? operation.input.shape : {};
      const given = name === 'listEvents' ? {} : { ...NAMES, name: queue, action: 'publish' };
      const fields = Object.entries(given).filter(([field]) => field in shape);
      const { body } = await api.whileTimePasses(api.call(operation, Object.fromEntries(fields), { cookie }));
      if (JSON.stringify(body).includes(PAYLOAD)) withPayload.add(name);
    }
  api.cookie = cookie;
  for await (const [, { items }] of api.live('include=events')) {
    const quoting = items.filter((event: object) => JSON.stringify(event).includes(PAYLOAD));
    expect(quoting.map(({ topic }: { topic: string }) => topic).sort()).toEqual(
      sees ? ['fails', 'logs/1', 'logs/1', 'will'] : [],
    );
    break;
  }
  const routes = ['getClient', 'getDiagnosis', 'listDeadLetters', 'listEvents', 'listRetryingJobs'];
  expect([...withPayload].sort()).toEqual(sees ? expect.arrayContaining(routes) : []);
});
