import { expect, it } from '@jest/globals';
import { hashPassword } from '../../src/access/password-hash.js';
import { TestBroker } from '../../src/testing/test-broker.js';

const QUEUE = '$share/q/jobs/#';

async function start(acl: { rules?: string[]; shareRules?: string[] }) {
  const hash = await hashPassword('secret');
  const test = await TestBroker.start({ auth: { users: { ann: hash, worker: hash }, anonymous: 'everywhere', acl } });
  await test.broker.queues.add('q', { filter: 'jobs/#' });
  return test;
}

const logIn = (test: TestBroker, username: string) => test.connect({ username, password: Buffer.from('secret') });

it('A queue admits only its consumers, under any filter and after a restart', async () => {
  await using test = await start({});
  await test.broker.queues.add('q', { consumers: ['worker'] });
  await test.restart();
  const filters = [QUEUE, '$share/q/own/#', '$share/other/jobs/#', 'jobs/#'];
  for (const client of [await logIn(test, 'ann'), await test.connect()])
    expect(await client.subscribe(filters, { qos: 1 })).toMatchObject({
      reasonCodes: [0x87, 0x87, 1, 1],
      properties: { reasonString: expect.stringContaining('is not among the consumers of the queue q') },
    });
  expect((await (await logIn(test, 'worker')).subscribe(QUEUE, { qos: 1 })).reasonCodes).toEqual([1]);
});

it('A member whose user is removed is disconnected, and work() needs no user', async () => {
  await using test = await start({});
  const ann = await logIn(test, 'ann');
  await ann.subscribe(QUEUE, { qos: 1 });
  await test.broker.queues.add('q', { consumers: [] });
  await test.advance('1s');
  await test.broker.publish({ topicName: 'jobs/1', payload: 'x', qos: 1 });
  const handled: string[] = [];
  await test.broker.work('q', 'jobs/#', ({ topicName }) => handled.push(topicName));
  await test.advance('1s');
  expect([ann.take(), handled, (await test.broker.queues.get('q'))?.options?.consumers]).toMatchObject([
    [{ type: 'disconnect', reasonCode: 0x87 }],
    ['jobs/1'],
    [],
  ]);
});

it.each([
  [{}, 0],
  [{ rules: ['allow subscribe #'] }, 1],
  [{ rules: ['allow subscribe #'], shareRules: ['allow subscribe user=worker q/#'] }, 0],
])('With %j, a queue without consumers has %i warnings', async (acl, count) => {
  await using test = await start(acl);
  const { queues } = test.broker;
  expect((await queues.get('q'))?.warnings).toHaveLength(count);
  for (const consumers of ['worker', [''], ['*']])
    await expect(queues.add('q', { consumers } as never)).rejects.toMatchObject({ code: 'INVALID_OPTION' });
  await queues.add('q', { consumers: ['worker'] });
  expect((await queues.get('q'))?.warnings).toEqual([]);
});

it('an entry without consumers does not open a protected queue', async () => {
  const engine = { queues: { q: { filter: 'jobs/#' } } };
  await using test = await TestBroker.start({ engine });
  const subscribe = async () => (await (await test.connect()).subscribe(QUEUE, { qos: 1 })).reasonCodes;
  await test.running.admin.shareGroups.prepare({ q: { filter: 'jobs/#', consumers: ['worker'] } })();
  await test.restart();
  expect(await subscribe()).toEqual([0x87]);
  await test.broker.admin.shareGroups.declare('q filter=jobs/#');
  expect(await subscribe()).toEqual([0x87]);
  await test.broker.queues.add('q', { consumers: null });
  expect(await subscribe()).toEqual([1]);
});
