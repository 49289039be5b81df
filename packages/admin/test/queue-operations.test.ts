import { expect, it } from '@jest/globals';
import { declareQueue, deleteQueue } from '../src/operations/queues.js';
import { listShareGroups, resendGroupDeadLetters } from '../src/operations/share-groups.js';
import { DashboardFixture } from './dashboard-fixture.js';

const group = 'workers';

it('creates, changes and deletes a queue, and previews what that deletes', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const call = async (...request: Parameters<typeof api.call>) => (await api.call(...request)).body;
  const queues = async () => (await call(listShareGroups)).items;
  await call(declareQueue, { group, topicFilter: 'jobs/#', maxInflight: 4, ackTimeoutMs: 500 });
  for (const topicName of ['jobs/a', 'jobs/a', 'jobs/b'])
    await api.broker.broker.publish({ topicName, payload: Buffer.alloc(1), qos: 1 });

  const change = { group, topicFilter: 'jobs/a', maxInflight: null };
  expect((await call(declareQueue, change, { dryRun: true })).wouldDelete).toEqual({ queuedMessages: 1 });
  expect(await queues()).toMatchObject([{ declared: true, maxInflight: 4, backlogMessages: 3 }]);
  await call(declareQueue, change);
  expect(await queues()).toMatchObject([
    { topicFilter: 'jobs/a', maxInflight: 16, ackTimeoutMs: 500, backlogMessages: 2 },
  ]);

  expect((await call(deleteQueue, { group }, { dryRun: true })).wouldDelete).toEqual({ queues: 1, queuedMessages: 2 });
  await call(deleteQueue, { group });
  expect(await queues()).toEqual([]);
});

it('warns of the dead letters that a change leaves behind', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const { broker: test } = api;
  const call = async (...request: Parameters<typeof api.call>) => (await api.call(...request)).body;
  const worker = await test.broker.work(group, 'jobs/#', () => Promise.reject(new Error('bad')), { deliveriesMax: 1 });
  await test.broker.publish({ topicName: 'jobs/a', payload: 'x', qos: 1 });
  await test.advance('5s');
  await worker.close();
  for (const [operation, fields, warnings] of [
    [declareQueue, { maxDeliveries: 5 }, []],
    [declareQueue, { maxDeliveries: null }, ['without a delivery limit']],
    [declareQueue, { topicFilter: 'jobs/+' }, ['to another filter']],
    [deleteQueue, {}, ['without the queue']],
  ] as const)
    expect((await call(operation, { group, ...fields }, { dryRun: true })).warnings ?? []).toEqual(
      warnings.map((end) => `$share/workers/jobs/# has 1 dead letter, which cannot be resent ${end}.`),
    );
  await call(declareQueue, { group, topicFilter: 'jobs/+' });
  expect((await call(resendGroupDeadLetters, { group })).warnings).toEqual([
    expect.stringContaining('$share/workers/jobs/# has 1 dead letter'),
  ]);
});

it.each([false, true])(
  'refuses mistakes, and changes that the configuration would undo (dry run: %s)',
  async (dryRun) => {
    await using api = await DashboardFixture.start({ broker: { engine: { shareGroups: ['workers filter=jobs/#'] } } });
    await api.logIn();
    for (const [operation, input, status] of [
      [declareQueue, { group: 'new' }, 400],
      [declareQueue, { group: 'new', topicFilter: '$share/new/jobs' }, 400],
      [declareQueue, { group: 'new', topicFilter: 'jobs', strategy: 'hash' }, 400],
      [declareQueue, { group, maxInflight: 4 }, 409],
      [deleteQueue, { group }, 409],
      [deleteQueue, { group: 'new' }, 404],
    ] as const)
      expect([input, (await api.call(operation, input, { dryRun })).status]).toEqual([input, status]);
  },
);
