// Asks every GET operation for planted payloads and secrets, so that a new operation cannot show one unnoticed.

import { expect, it } from '@jest/globals';
import { AccessStore } from '@robustmq/mqtt-broker/access';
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
