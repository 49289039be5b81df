import { expect, it } from '@jest/globals';
import type { Authenticator } from '@robustmq/mqtt-broker';
import { deleteSession } from '../src/operations/clients.js';
import { getDiagnosis } from '../src/operations/diagnosis.js';
import { releaseSessions } from '../src/operations/session-release.js';
import { ConfiguredServer } from './configured-server.js';
import { DashboardFixture } from './dashboard-fixture.js';

it('"why" names the owner of a client id, and deleting the session frees it', async () => {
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
      recommendations: [{ command: expect.stringContaining('clients release billing') }],
    });
    owner.link.cut();
    await api.broker.idle();
    await api.broker.advance('1s');
  }
  await api.call(deleteSession, { clientId });
  await connect('guest');
  expect((await why()).message).toBe('billing is connected.');
});

const KEPT = { cleanStart: false, properties: { sessionExpiryInterval: 600 } };

it('`clients release` previews, needs --yes for a selection, and releases only what matches', async () => {
  await using server = await ConfiguredServer.start();
  for (const name of ['old/1', 'other', 'heir']) await server.run(`users add ${name}`, { input: 'secret' });
  await server.restart(); // the broker has loaded the users
  const connect = async (clientId: string, username: string) => {
    const client = server.open();
    return { client, ...(await client.connect({ ...KEPT, clientId, username, password: 'secret' })) };
  };
  const { client } = await connect('pump', 'old/1');
  await client.subscribe('commands', { qos: 1 });
  client.disconnect();
  await client.closed;
  await connect('valve', 'other');
  await server.run('publish commands close --qos 1');

  const preview = expect.stringContaining(
    '1 session would be released, with 1 queued message: "pump" of the user "old/1"',
  );
  expect(await server.run('clients release --user-pattern old/* --dry-run')).toEqual({ outcome: 0, text: preview });
  expect(await server.run('clients release --user-pattern old/*')).toEqual({ outcome: 'USAGE', text: preview });
  expect((await server.run('clients release')).outcome).toBe('USAGE');
  expect((await server.run('clients release absent')).text).toContain('absent has no persistent session');
  expect((await connect('pump', 'heir')).reasonCode).toBe(0x85);
  expect((await server.run('events')).text).toContain('`clients release ID`');

  expect(await server.run('clients release --user-pattern old/* --yes')).toEqual({
    outcome: 0,
    text: 'Released 1 session.',
  });
  expect((await server.run('clients release pump')).text).toContain('1 matching session is released already');
  await server.restart();
  expect((await connect('valve', 'heir')).reasonCode).toBe(0x85);
  const heir = await connect('pump', 'heir');
  expect(await heir.client.receive('publish')).toMatchObject({ payload: Buffer.from('close') });
  expect((await server.run('audit')).text).toContain('released 1 session matching *, of users matching old/*');
});

it('the route releases the sessions of all nodes, and refuses a request without a selection', async () => {
  const anyName: Authenticator = { authenticate: ({ username }) => ({ kind: 'accepted', username }) };
  await using api = await DashboardFixture.start({ nodes: 2, broker: { hooks: { authenticators: [anyName] } } });
  await api.logIn();
  for (const [index, broker] of api.brokers.entries()) {
    await broker.connect({ ...KEPT, clientId: `pump-${index}`, username: 'old' });
    await broker.connect({ clientId: `pump-clean-${index}`, username: 'old' });
    await broker.connect({ ...KEPT, clientId: `pump-anonymous-${index}` });
  }
  for (const input of [{}, { clientId: 'pump-0', clientIdPattern: '*' }])
    expect((await api.call(releaseSessions, input)).status).toBe(400);
  expect((await api.call(releaseSessions, { clientId: 'pump-clean-0' })).status).toBe(404);
  expect((await api.call(releaseSessions, { clientIdPattern: 'pump-*' })).body).toMatchObject({
    releasedCount: 2,
    alreadyReleasedCount: 0,
    remainingCount: 0,
  });
});
