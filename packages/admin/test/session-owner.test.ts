import { expect, it } from '@jest/globals';
import type { Authenticator } from '@robustmq/mqtt-broker';
import { deleteSession } from '../src/operations/clients.js';
import { getDiagnosis } from '../src/operations/diagnosis.js';
import { DashboardFixture } from './dashboard-fixture.js';

it('"why" names the owner of a client id, and deleting the session releases it', async () => {
  const anyName: Authenticator = { authenticate: ({ username }) => ({ kind: 'accepted', username }) };
  await using api = await DashboardFixture.start({
    broker: { auth: { sessionTakeover: 'same-user' }, hooks: { authenticators: [anyName] } },
  });
  await api.logIn();
  const clientId = 'billing';
  const connect = (username: string) =>
    api.broker.connect({ clientId, username, properties: { sessionExpiryInterval: 600 } });
  const why = async () => (await api.call(getDiagnosis, { action: 'connect', clientId })).body;
  const owner = await connect('backend');
  for (const state of ['connected', 'offline']) {
    await expect(connect('guest')).rejects.toThrow('0x85');
    expect(await why()).toMatchObject({
      message: `billing is ${state}, and its session belongs to the user backend. The user guest was refused this client id.`,
      recommendations: [{ command: expect.stringContaining('clients delete billing') }],
    });
    owner.link.cut();
    await api.broker.idle();
    await api.broker.advance('1s');
  }
  await api.call(deleteSession, { clientId });
  await connect('guest');
  expect((await why()).message).toBe('billing is connected.');
});
