// The work for one page of a list does not depend on the length of the list.

import { expect, it, jest } from '@jest/globals';
import { AccessStore, BanStore } from '@robustmq/mqtt-broker/access';
import { listRuleSets } from '../src/operations/access-rules.js';
import { listBans } from '../src/operations/bans.js';
import { listQueues } from '../src/operations/queue-status.js';
import { listShareGroups } from '../src/operations/share-groups.js';
import { listUsers } from '../src/operations/users.js';
import { DashboardFixture } from './dashboard-fixture.js';

const numbered = (prefix: string, count: number) => Array.from({ length: count }, (_, i) => `${prefix}${100 + i}`);

type Page = { readonly items: readonly Record<string, unknown>[]; readonly nextCursor?: string | undefined };

/** Returns one field of the items of each page. */
async function pagesOf(read: (cursor: string | undefined) => Promise<Page>, field: string): Promise<unknown[][]> {
  const pages: unknown[][] = [];
  let cursor: string | undefined;
  do {
    const page = await read(cursor);
    pages.push(page.items.map((item) => item[field]));
    cursor = page.nextCursor;
  } while (cursor !== undefined);
  return pages;
}

const reader =
  (api: DashboardFixture, ...[list, input]: Parameters<DashboardFixture['call']>) =>
  async (cursor: string | undefined) =>
    (await api.call(list, { ...input, cursor })).body;

it.each([
  ['users', listUsers, 'username', 'N11'],
  ['acl', listRuleSets, 'name', 'TOPIC/N11'],
  ['bans', listBans, 'value', 'BECAUSE N11'],
])('reads one page of the %s, and searches them', async (kind, list, field, search) => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const names = numbered('n', 30);
  await new AccessStore(api.meta).setGrants(names, {});
  for (const name of names) {
    await new AccessStore(api.meta).setRules(name, [`allow all topic/${name}`]);
    await new BanStore(api.meta).add({ kind: 'client', value: name, reason: `because ${name}`, untilMs: undefined });
  }
  const range = jest.spyOn(api.meta, 'range');
  expect((await pagesOf(reader(api, list, { limit: 15 }), field)).flat()).toEqual(names);
  const reads = range.mock.calls.filter(([selector]) => JSON.stringify(selector).includes(`/${kind}/`));
  expect(Math.max(...reads.map(([, options]) => options?.limit ?? Number.POSITIVE_INFINITY))).toBe(16);
  expect(await pagesOf(reader(api, list, { limit: 6, search }), field)).toEqual([
    names.slice(10, 16),
    names.slice(16, 20),
  ]);
});

it('fills a page of bans past the expired ones, and finds one ban without the list', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  for (const value of ['a', 'b', 'c', 'd', 'e'])
    await api.ask('/bans', { body: { kind: 'user', value, ...(value < 'd' && { durationSeconds: 1 }) } });
  await api.broker.advance('2s');
  expect(await pagesOf(reader(api, listBans, { limit: 1 }), 'value')).toEqual([['d'], ['e']]);
  expect((await api.call(listBans, { includeExpired: true })).body.items).toHaveLength(5);
  const statusOf = async (value: string) => (await api.ask(`/bans/user/${value}`)).status;
  expect([await statusOf('a'), await statusOf('d'), await statusOf('x'.repeat(5000))]).toEqual([404, 200, 404]);
});

async function declare({ broker: { broker } }: DashboardFixture, names: readonly string[]): Promise<void> {
  await Promise.all(names.map((group) => broker.admin.shareGroups.declare({ group, filter: `${group}/#` })));
}

const publish = ({ broker: { broker } }: DashboardFixture, topicName: string, more = {}) =>
  broker.publish({ topicName, payload: 'x', qos: 1, ...more });

/** Leaves a dead letter in a new queue. */
async function fail(api: DashboardFixture, name: string): Promise<void> {
  const reject = () => Promise.reject(new Error('bad'));
  const worker = await api.broker.broker.work(name, `${name}/#`, reject, { deliveriesMax: 1 });
  await publish(api, `${name}/1`);
  await api.broker.advance('5s');
  await worker.close();
}

it('pages queues and share groups by name', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  await declare(api, ['a', 'a-b', 'a.c', 'b']); // as subscriptions, `a` is the third
  for (const name of ['aa', 'z']) await fail(api, name);
  await api.broker.broker.admin.shareGroups.delete('aa');
  await (await api.broker.connect()).subscribe(['$share/c/x', '$share/b/other', '$share/d/x']);

  expect(await pagesOf(reader(api, listQueues, { limit: 2 }), 'name')).toEqual([
    ['a', 'a-b'],
    ['a.c', 'aa'],
    ['b', 'z'],
  ]);
  const states = await pagesOf(reader(api, listQueues, { limit: 1 }), 'state');
  expect(states.join()).toBe('active,active,active,deleted,active,active');
  expect(await pagesOf(reader(api, listQueues, { limit: 1, search: 'B' }), 'name')).toEqual([['a-b'], ['b']]);
  const groups = async (input: object) =>
    (await pagesOf(reader(api, listShareGroups, { limit: 2, ...input }), 'group')).flat();
  expect(await groups({ includeQueues: false })).toEqual(['b', 'c', 'd']);
  expect(await groups({ search: 'C' })).toEqual(['a.c', 'c']);
});

it('measures only the queues of a page, and summarizes the problems of all', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const names = numbered('q', 110);
  await declare(api, names);
  await Promise.all(names.map((name) => publish(api, `${name}/1`)));
  for (const name of ['y', 'z']) await fail(api, name);
  await (await api.broker.connect()).subscribe('$share/q100/q100/#', { qos: 1 });
  await api.broker.idle();

  const read = jest.spyOn(api.broker.storage, 'read');
  const waiting = { jobs: { waiting: 1, waitingIsEstimated: false } };
  expect((await api.call(listQueues, { limit: 3 })).body.items).toMatchObject([{}, waiting, waiting]);
  expect((await api.call(listShareGroups, { includeQueues: false })).body.items).toEqual([]);
  expect(read.mock.calls.length).toBeLessThan(10);
  expect((await api.ask('/queue-problems')).body).toEqual({
    withoutWorkers: {
      queues: names.slice(1, 21).map((name) => ({ name, jobs: 1, jobsAreEstimated: false })),
      hasMore: true,
    },
    withDeadLetters: { queueCount: 2, firstQueue: 'y', deadLetters: 2 },
    unreachableNodes: [],
  });
  expect(read.mock.calls.length).toBeLessThan(40);
  expect(await pagesOf(reader(api, listQueues, { limit: 105 }), 'name')).toEqual([
    names.slice(0, 105),
    [...names.slice(105), 'y', 'z'],
  ]);
});

it('finds a queue without workers behind many whose jobs have expired', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const names = numbered('q', 25);
  await declare(api, [...names, 'z']);
  await Promise.all(names.map((name) => publish(api, `${name}/1`, { messageExpiryInterval: 1 })));
  await publish(api, 'z/1');
  await api.broker.advance('2s');
  const stalled = async () => (await api.ask('/queue-problems')).body.withoutWorkers;
  await stalled(); // measures the first ones
  expect(await stalled()).toMatchObject({ queues: [{ name: 'z' }], hasMore: false });
  await publish(api, 'q100/2');
  expect(await stalled()).toMatchObject({ queues: [{ name: 'q100', jobs: 1 }, { name: 'z' }] });
});
