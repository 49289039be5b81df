import { expect, it } from '@jest/globals';
import { describeBacklogs, mayNameClients } from '@robustmq/roles';
import { getBacklogs } from '../src/operations/backlogs.js';
import { DashboardFixture } from './dashboard-fixture.js';

it('names the largest and the oldest backlog among many, with the commands that delete them', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const { broker: test } = api;
  const publish = (topicName: string, bytes: number) =>
    test.broker.publish({ topicName, payload: Buffer.alloc(bytes), qos: 1 });
  for (const clientId of ["-ann's phone", ...Array.from({ length: 30 }, (_, i) => `device-${i}`)]) {
    const client = await test.connect({ clientId, version: 4, cleanStart: false });
    await client.subscribe(clientId.startsWith('device') ? 'fleet' : 'phone', { qos: 1 });
    client.disconnect();
  }
  await test.broker.queues.add('thumbnails', { filter: 'jobs/#' });
  await publish('phone', 16);
  expect((await api.call(getBacklogs)).body.backlogs).toEqual([]);
  await test.advance(60_000);
  for (const topicName of ['fleet', 'fleet', 'fleet', 'jobs/a', 'jobs/b'])
    await publish(topicName, topicName === 'fleet' ? 100 : 1024);
  await test.advance(60_000);

  expect(describeBacklogs((await api.call(getBacklogs)).body.backlogs)).toEqual([
    {
      text: expect.stringContaining('Largest backlog: queue "thumbnails", 2 KiB in 2 messages'),
      command: 'robust-server queues delete thumbnails',
    },
    {
      text: expect.stringContaining(`Oldest backlog: session "-ann's phone", 16 B in 1 message`),
      command: `robust-server clients delete -- '-ann'\\''s phone'`,
    },
  ]);
});

it('names no client on an open route if the client list needs a login', () => {
  const config = { http: { open: ['health', 'metrics'] } } as Parameters<typeof mayNameClients>[0];
  expect([mayNameClients(config, 'health'), mayNameClients(config, 'status')]).toEqual([false, true]);
});
