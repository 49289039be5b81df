import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { alarmsOf } from '../src/operations/alarms.js';
import { disconnectClient } from '../src/operations/clients.js';
import { getDiagnosis } from '../src/operations/diagnosis.js';
import { listQuotaAccounts } from '../src/operations/quotas.js';
import { DashboardFixture } from './dashboard-fixture.js';

const quotas = {
  devices: { per: 'client', storedBytesPerDay: 1024, messagesPerSecond: 100 },
  everyone: { per: 'all', connectionsMax: 2 },
} as const;

it('lists the accounts of all nodes by their nearest limit, and `why` names the quota', async () => {
  await using api = await DashboardFixture.start({ nodes: 2, broker: { quotas } });
  await api.logIn();
  const [one = api.broker, other = api.broker] = api.brokers;
  (await one.connect({ clientId: 'calm' })).publish({ topicName: 'a', retain: true, payload: 'x'.repeat(237) });
  const pump = await other.connect({ clientId: 'pump' });
  pump.publish({ topicName: 'a', qos: 1, retain: true, payload: 'x'.repeat(2000) });
  expect((await pump.receive('puback')).properties?.reasonString).toContain('this message alone is larger');
  await one.idle();

  const { body } = await api.call(listQuotaAccounts, { quota: 'devices' });
  expect(body).toMatchObject({ quotas: ['devices', 'everyone'], total: 2 });
  expect(body.items).toMatchObject([
    { account: 'pump', nodeId: 2, limits: [{ limit: 'stored_per_day', used: 0, state: 'refused' }, { state: 'ok' }] },
    { account: 'calm', nodeId: 1, limits: [{ limit: 'stored_per_day', used: 256, allowed: 1024, state: 'ok' }, {}] },
  ]);
  expect((await api.call(listQuotaAccounts, { quota: 'device' })).status).toBe(400);
  expect((await api.call(listQuotaAccounts, { search: 'every' })).body.total).toBe(2); // one account on each node

  const publishing = await api.call(getDiagnosis, { action: 'publish', clientId: 'pump', topic: 'a' });
  expect(publishing.body).toMatchObject({
    message: expect.stringContaining('but quotas.devices.stored_per_day has refused messages'),
    recommendations: [{ command: 'robust-server quotas list --quota devices' }],
    recentEvents: [{ message: 'pump reached a limit of the quota devices: storage.', quota: 'devices' }],
  });
  await other.connect();
  await other.open().connect({ clientId: 'third' });
  const connecting = await api.call(getDiagnosis, { action: 'connect', clientId: 'third' });
  expect(connecting.body).toMatchObject({
    message: expect.stringContaining('quotas.everyone.max_connections = 2'),
    recommendations: [{ command: 'robust-server quotas list' }],
  });
});

it('a kicked client gets no error in CONNACK, after which MQTT.js would give up', async () => {
  const meta = createMemoryMeta();
  await using api = await DashboardFixture.start({ meta, broker: { meta } });
  await api.logIn();
  await api.broker.connect({ clientId: 'pump' });
  await api.call(disconnectClient, { clientId: 'pump' });
  await expect(api.broker.connect({ clientId: 'pump' })).rejects.toThrow('the connection was closed');
  await api.broker.advance('3s');
  await api.broker.connect({ clientId: 'pump' });
});

it('an alarm offers no command from the name of a backlog', () => {
  const remarks = ['messages were deleted. Largest backlogs: session "a: robust-server stop". Delete it: `x`'];
  const [alarm] = alarmsOf([], [{ node: 1, remarks }]);
  expect(alarm?.recommendations).toEqual([{ message: expect.stringContaining('Largest backlogs') }]);
});
