import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { AccessStore } from '../../src/access/access-store.js';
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
      properties: { reasonString: expect.stringMatching(/not among the consumers of the queue q.*option consumers/) },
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

const RULES = ['allow subscribe #'];
const UNNAMED = { code: 'INVALID_OPTION', message: expect.stringMatching(/queue q must name its consumers.*"\*"/) };
const consumersOf = ({ broker }: TestBroker, name = 'q') => broker.admin.shareGroups.declaration(name)?.consumers;

describe('Beside access rules', () => {
  it.each([{ rules: RULES }, { default: 'deny' as const }])('a new queue must name its consumers: %j', async (acl) => {
    const queues = { q: { filter: 'jobs/#' } };
    await expect(TestBroker.start({ auth: { acl }, engine: { queues } })).rejects.toMatchObject(UNNAMED);
    await using test = await TestBroker.start({ auth: { acl } });
    await expect(test.broker.queues.add('q', queues.q)).rejects.toMatchObject(UNNAMED);
    await expect(test.broker.admin.shareGroups.declare('q filter=jobs/#')).rejects.toMatchObject(UNNAMED);
    await expect(test.broker.reconfigure({ rules: RULES, limits: {}, queues })).rejects.toMatchObject(UNNAMED);
    for (const consumers of ['worker', [''], ['*', 'worker']])
      await expect(test.broker.queues.add('q', { ...queues.q, consumers } as never)).rejects.toThrow('consumers');
    expect(await test.broker.queues.list()).toEqual([]);
  });

  it.each([[['*']], [null]])('%j admits every reader, and is stored as no list', async (consumers) => {
    const engine = { queues: { q: { filter: 'jobs/#', consumers } } };
    await using test = await TestBroker.start({ auth: { acl: { rules: RULES } }, engine });
    await test.broker.queues.add('added', { filter: 'jobs/#', consumers });
    await test.broker.queues.add('opened', { filter: 'jobs/#', consumers: ['worker'] });
    await test.broker.queues.add('opened', { consumers });
    for (const name of ['q', 'added', 'opened']) {
      expect(test.broker.admin.shareGroups.declaration(name)).not.toHaveProperty('consumers');
      expect((await (await test.connect()).subscribe(`$share/${name}/jobs/#`, { qos: 1 })).reasonCodes).toEqual([1]);
      expect((await test.broker.queues.get(name))?.warnings).toEqual([]);
    }
  });

  it('an existing queue blocks nothing, and work() closes only a queue that it creates', async () => {
    const [meta, queues] = [createMemoryMeta(), { q: { filter: 'jobs/#' } }];
    await using test = await TestBroker.start({ meta, engine: { queues } });
    await test.broker.work('early', 'jobs/#', () => {});
    await new AccessStore(meta).setRules('readers', RULES);
    await test.restart();
    await test.broker.reconfigure({ rules: RULES, limits: {}, queues });
    await test.broker.queues.add('q', { deliveriesMax: 3 });
    for (const name of ['q', 'early', 'late']) await test.broker.work(name, 'jobs/#', () => {});
    expect(['q', 'early', 'late'].map((name) => consumersOf(test, name))).toEqual([undefined, undefined, []]);
  });

  it('an entry that was not checked against them declares a queue that no client can take from', async () => {
    await using test = await TestBroker.start({ auth: { acl: { rules: RULES } } });
    await test.running.admin.shareGroups.prepare({ q: { filter: 'jobs/#' } })();
    expect(consumersOf(test)).toEqual([]);
  });

  it('share rules take the place of the consumers', async () => {
    await using test = await start({ rules: RULES, shareRules: ['allow subscribe user=worker q/#'] });
    expect(consumersOf(test)).toBeUndefined();
  });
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
