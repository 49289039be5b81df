import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { confirmLosses, listLosses } from '../src/operations/data-losses.js';
import { getDiagnosis } from '../src/operations/diagnosis.js';
import { DashboardFixture } from './dashboard-fixture.js';

const GROUP = '$share/g/jobs';

it('lists routine discards only on request, keeps them after a confirmation, and shows them in "why"', async () => {
  const meta = createMemoryMeta();
  await using api = await DashboardFixture.start({ meta, broker: { meta } });
  await api.logIn();
  const { broker: test } = api;
  const filters = { pump: 'jobs', valve: 'jobs', worker: GROUP };
  for (const [clientId, filter] of Object.entries(filters)) {
    const client = await test.connect({ clientId, properties: { sessionExpiryInterval: 3600 } });
    await client.subscribe(filter, { qos: 1 });
    client.disconnect();
  }
  for (const clientId of Object.keys(filters)) {
    await test.broker.publish({ topicName: 'jobs', payload: 'x', qos: 1 });
    await test.connect({ clientId });
    await test.idle();
    await test.advance('2s');
  }
  const entry = (name: string, messageCount: number) => ({ cause: 'cleanStart', messageCount, queues: [{ name }] });
  const [pump, valve, group] = [entry('pump', 1), entry('valve', 2), entry(GROUP, 3)];
  const list = async (query: object) => (await api.call(listLosses, query)).body;
  expect((await list({})).items).toMatchObject([{ ...group, routine: false }]);
  const { items, nextCursor: cursor } = await list({ all: true, order: 'desc', limit: 2 });
  expect([...items, ...(await list({ all: true, order: 'desc', cursor })).items]).toMatchObject([group, valve, pump]);
  const why = await api.call(getDiagnosis, { action: 'receive', clientId: 'pump', topic: 'jobs' });
  expect(why.body.discards).toMatchObject([group, pump]);
  await api.call(confirmLosses, {});
  expect((await list({ all: true })).items).toMatchObject([pump, valve]);
});
