import { expect, it, jest } from '@jest/globals';
import { AccessStore } from '@robustmq/mqtt-broker/access';
import { nullLogger } from '@robustmq/stdx/logger';
import { LoginSessions } from '../src/http-api/login-sessions.js';
import { disconnectClient, getClient, listClients } from '../src/operations/clients.js';
import {
  dismissAllDeadLetters,
  dismissDeadLetters,
  getDeadLetter,
  listDeadLetters,
  listRetryingJobs,
  retryDeadLetters,
} from '../src/operations/dead-letters.js';
import { getDiagnosis } from '../src/operations/diagnosis.js';
import { getMessageFlow } from '../src/operations/message-flow.js';
import { getQueueHistory, listQueues } from '../src/operations/queue-status.js';
import { addQueue, declareQueue, deleteQueue } from '../src/operations/queues.js';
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

/** Creates the queue with a dead letter for each topic. */
async function failJobs({ broker: test }: DashboardFixture, topics: readonly string[]): Promise<string[]> {
  const worker = await test.broker.work(group, 'jobs/#', () => Promise.reject(new Error('bad')), { deliveriesMax: 1 });
  for (const topicName of topics)
    await test.broker.publish({ topicName, payload: topicName, qos: 1, idempotencyKey: `key of ${topicName}` });
  await test.advance('5s');
  await worker.close();
  return (await test.broker.queues.deadLetters(group)).items.map(({ id }) => id);
}

it('gives only a new queue of /queues the defaults, and warns if a rejection would discard a job', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const call = async (...request: Parameters<typeof api.call>) => (await api.call(...request)).body;
  const warnings = [expect.stringContaining('discards a job')];
  expect((await call(addQueue, { name: 'new', topicFilter: 'a' })).warnings).toEqual([]);
  expect(await call(declareQueue, { group: 'old', topicFilter: 'b' })).toMatchObject({ warnings });
  await call(addQueue, { name: 'old', consumers: ['ann'] });
  await call(declareQueue, { group: 'old', maxInflight: 2 });
  expect((await call(listQueues)).items).toMatchObject([
    { name: 'new', maxDeliveries: 10, retryDelayMs: 1000, warnings: [] },
    { name: 'old', consumers: ['ann'], warnings },
  ]);
});

it('explains the dead letters that cannot be retried, and keeps those of a deleted queue', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const call = async (...request: Parameters<typeof api.call>) => (await api.call(...request)).body;
  const [name, ids] = [group, await failJobs(api, ['jobs/a', 'jobs/b'])];
  await call(addQueue, { name, topicFilter: 'jobs/a' });
  for (const [selection, code] of [
    [{}, 'INVALID_REQUEST'],
    [{ ids, all: true }, 'INVALID_REQUEST'],
    [{ ids: ['typo'] }, 'NOT_FOUND'],
    [{ topicFilter: 'jobs/b' }, 'CONFLICT'],
  ] as const)
    expect(await call(retryDeadLetters, { name, ...selection })).toMatchObject({ code });
  expect(await call(resendGroupDeadLetters, { group })).toEqual({
    message: 'Resending 1 dead letter to workers.',
    warnings: [expect.stringContaining('$share/workers/jobs/# has 1 dead letter')],
  });
  await call(deleteQueue, { group });
  expect((await call(listQueues)).items).toMatchObject([{ state: 'deleted', deadLetters: 2 }]);
  expect((await call(dismissDeadLetters, { name, ids }, { dryRun: true })).wouldDelete).toEqual({ deadLetters: 2 });
  await call(dismissDeadLetters, { name, ids });
  expect((await call(listQueues)).items).toEqual([]);
});

it('shows a user only the payloads that its access rules allow', async () => {
  await using api = await DashboardFixture.start({
    broker: { auth: { acl: { rules: ['allow subscribe user=ann jobs/a'] } } },
  });
  await api.logIn();
  await new AccessStore(api.meta).setUser('ann', 'secret', { role: 'read' });
  const { value } = await new LoginSessions(api.meta, api.broker.clock).sign({ name: 'ann' });
  const cookie = `${api.cookie?.split('=')[0]}=${value}`;
  const [open, secret] = (await failJobs(api, ['jobs/a', 'jobs/b'])).map((id) => ({ name: group, id }));
  expect((await api.call(getDeadLetter, open, { cookie })).body.payload.data).toBe('jobs/a');
  expect((await api.call(getDeadLetter, secret, { cookie })).body.code).toBe('PERMISSION_DENIED');
  expect((await api.call(getDeadLetter, secret)).body.payload.data).toBe('jobs/b');
  const stream = { method: 'GET', path: '/streams/refused/messages' } as const;
  expect((await api.call(stream, {}, { cookie })).body).toMatchObject({
    items: [{ payload: { data: 'jobs/a' } }],
    warnings: [expect.stringContaining('ann may not read')],
  });
  expect((await api.call(stream)).body.items).toHaveLength(2);
  const history = { method: 'GET', path: '/topics/{topic}/history' } as const;
  expect((await api.call(history, { topic: '$refused/$share/workers/jobs/b' }, { cookie })).status).toBe(403);
});

it('lists the key of a dead letter only to callers who may read its payload', async () => {
  await using api = await DashboardFixture.start({
    broker: { auth: { acl: { rules: ['allow subscribe user=reader jobs/a', 'allow subscribe user=viewer #'] } } },
  });
  await api.logIn();
  await failJobs(api, ['jobs/a', 'jobs/b']);
  const keysFor = async (options = {}) =>
    (await api.call(listDeadLetters, { name: group }, options)).body.items.map(
      (one: object) => Object(one).idempotencyKey,
    );
  const keysOf = async (name: string, role: 'view' | 'read') => {
    await new AccessStore(api.meta).setUser(name, 'secret', { role });
    const { value } = await new LoginSessions(api.meta, api.broker.clock).sign({ name });
    return await keysFor({ cookie: `${api.cookie?.split('=')[0]}=${value}` });
  };
  expect(await keysFor()).toEqual(['key of jobs/a', 'key of jobs/b']);
  expect(await keysOf('reader', 'read')).toEqual(['key of jobs/a', undefined]);
  expect(await keysOf('viewer', 'view')).toEqual([undefined, undefined]);
});

it('dismisses only the dead letters that its preview has counted', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  await failJobs(api, ['jobs/seen']);
  const input = { name: group, all: true };
  const { confirmWith } = (await api.call(dismissDeadLetters, input, { dryRun: true })).body;
  await failJobs(api, ['jobs/later']);
  await api.call(dismissDeadLetters, { ...input, ...confirmWith });
  expect((await api.broker.broker.queues.deadLetters(group)).items).toMatchObject([{ topicName: 'jobs/later' }]);
});

it('dismisses all dead letters and their copies, but none that follow the preview', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  await failJobs(api, ['jobs/seen']);
  const { confirmWith, wouldDelete } = (await api.call(dismissAllDeadLetters, {}, { dryRun: true })).body;
  expect(wouldDelete).toEqual({ deadLetters: 1, streamMessages: 1 });
  await failJobs(api, ['jobs/later']);
  expect((await api.call(dismissAllDeadLetters, { before: 'nonsense' })).status).toBe(400);
  await api.call(dismissAllDeadLetters, { ...confirmWith });
  expect((await api.broker.broker.queues.deadLetters(group)).items).toMatchObject([{ topicName: 'jobs/later' }]);
  expect((await api.call(dismissAllDeadLetters, {}, { dryRun: true })).body.wouldDelete).toEqual(wouldDelete);
});

it("records a queue's backlog, returns it from every node, and forgets it with the queue", async () => {
  await using api = await DashboardFixture.start({ nodes: 2 });
  await api.logIn();
  const { broker } = api.broker;
  const sample = async () => {
    for (const { clock } of api.brokers) await clock.advanceAndSettle('5s');
  };
  const history = async (range: string) => (await api.call(getQueueHistory, { name: group, range }, { node: 2 })).body;
  await broker.queues.add(group, { filter: 'jobs/#' });
  for (const jobs of [0, 2, 3]) {
    for (let job = 0; job < jobs; job++) await broker.publish({ topicName: 'jobs/a', payload: '', qos: 1 });
    await api.broker.idle();
    await sample();
  }
  expect(await history('15m')).toMatchObject({ intervalSeconds: 5, points: [{ mean: 0 }, { mean: 2 }, { mean: 5 }] });
  expect(await history('24h')).toMatchObject({ intervalSeconds: 300, points: [{ min: 0, max: 5 }] });
  await broker.queues.delete(group);
  await sample();
  expect((await history('15m')).code).toBe('NOT_FOUND');
});

it('lists the retrying jobs by page and by topic', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const { broker, clock } = api.broker;
  await broker.work(group, 'jobs/#', () => Promise.reject(new TypeError('bad')), { retryDelayMs: 60_000 });
  for (const topicName of ['jobs/a', 'jobs/b']) await broker.publish({ topicName, payload: '', qos: 1 });
  await api.broker.idle();
  const dueAt = new Date(clock.wallTime() + 60_000).toISOString();
  const list = async (query: object) => (await api.call(listRetryingJobs, { name: group, ...query })).body;
  const first = await list({ limit: 1 });
  expect(first).toMatchObject({
    total: 2,
    items: [{ topic: 'jobs/a', attempt: 2, dueAt, lastError: 'the handler failed: TypeError: bad' }],
  });
  for (const query of [{ cursor: first.nextCursor }, { topicFilter: '+/b' }])
    expect((await list(query)).items).toMatchObject([{ topic: 'jobs/b' }]);
  expect((await list({ name: 'typo' })).code).toBe('NOT_FOUND');
});

it('names the workers that new consumers exclude', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  await api.call(addQueue, { name: group, topicFilter: 'jobs/#' });
  await (await api.broker.connect({ clientId: 'first' })).subscribe('$share/workers/jobs/#', { qos: 1 });
  expect((await api.call(addQueue, { name: group, consumers: ['second'] }, { dryRun: true })).body).toMatchObject({
    wouldDelete: { subscriptions: 1 },
    warnings: [expect.stringContaining('disconnects 1 worker: "first"')],
  });
});

it('explains to a reader why it gets no jobs', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  await api.call(addQueue, { name: group, topicFilter: 'jobs/#', consumers: ['worker'] });
  await (await api.broker.connect({ clientId: 'viewer' })).subscribe('$share/workers/jobs/#', { qos: 1 });
  for (const [action, topic] of [
    ['subscribe', '$share/workers/jobs/#'],
    ['receive', 'jobs/1'],
  ]) {
    const { checks, recommendations } = (await api.call(getDiagnosis, { clientId: 'viewer', action, topic })).body;
    expect(JSON.stringify(checks)).toContain('is not among the consumers of the queue workers');
    expect(recommendations).toMatchObject([{ command: 'robust-server queues show workers' }]);
  }
});

it('lists, shows and disconnects a worker of work() as a client', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const signals: AbortSignal[] = [];
  await api.broker.broker.work(group, 'jobs/#', (_, { signal }) => signals.push(signal) > 1 || new Promise(() => {}));
  await api.broker.broker.publish({ topicName: 'jobs/1', payload: '', qos: 1 });
  await api.broker.idle();
  const { items } = (await api.call(listClients, { connected: true })).body;
  expect(items).toMatchObject([{ clientId: expect.stringContaining('$bridge/worker/') }]);
  const { clientId } = items[0];
  expect((await api.call(getClient, { clientId })).body.subscriptions).toMatchObject([
    { topicFilter: '$share/workers/jobs/#' },
  ]);
  expect((await api.call(disconnectClient, { clientId })).status).toBe(200);
  await api.broker.advance('5s');
  expect(signals.map(({ aborted }) => aborted)).toEqual([true, false]);
});

it('draws a queue with its whole rate instead of one worker, but only on request', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  await api.call(addQueue, { name: group, topicFilter: 'jobs/#' });
  for (const clientId of ['a', 'b'])
    await (await api.broker.connect({ clientId })).subscribe('$share/workers/jobs/#', { qos: 1 });
  await api.call(getMessageFlow);
  (await api.broker.connect()).publish({ topicName: 'jobs/1', qos: 1 });
  await api.broker.idle();
  await api.broker.advance('1s');
  const { topics, subscribers } = (await api.call(getMessageFlow, { groupSubscribers: true })).body;
  expect((await api.call(getMessageFlow)).body.subscribers).toMatchObject([
    { clientId: expect.stringMatching(/^[ab]$/), messagesPerSecond: expect.closeTo(topics[0].messagesPerSecond / 2) },
  ]);
  expect(subscribers).toMatchObject([
    { shareGroup: { queue: group, memberCount: 2 }, messagesPerSecond: topics[0].messagesPerSecond },
  ]);
});

it("draws an offline client with its own queued messages, without another client's", async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  for (const clientId of ['few', 'many']) {
    const client = await api.broker.connect({ clientId, properties: { sessionExpiryInterval: 3600 } });
    await client.subscribe(`${clientId}/#`, { qos: 1 });
    client.disconnect();
  }
  await api.call(getMessageFlow);
  const publisher = await api.broker.connect();
  for (let n = 0; n < 20; n++) publisher.publish({ topicName: n % 4 === 0 ? 'few/1' : 'many/1', qos: 1 });
  await api.broker.idle();
  await api.broker.advance('1s');
  expect((await api.call(getMessageFlow)).body.subscribers).toMatchObject([
    { clientId: 'many', queuedMessages: 15, queuedMessagesIsExact: true },
    { clientId: 'few', queuedMessages: 5, queuedMessagesIsExact: true },
  ]);
});

it.each([false, true])(
  'refuses mistakes, and changes that the configuration would undo (dry run: %s)',
  async (dryRun) => {
    await using api = await DashboardFixture.start({
      broker: { engine: { queues: { workers: { filter: 'jobs/#', deliveriesMax: null, retryDelayMs: null } } } },
    });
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

it('warns of a mistaken filter or consumer when a queue is added, and while it has done no job', async () => {
  const warn = jest.fn(); // a broker without a logger writes these warnings to stderr
  await using api = await DashboardFixture.start({ broker: { logger: { ...nullLogger, warn } } });
  await api.logIn();
  const { body } = await api.call(addQueue, { name: group, topicFilter: 'jobs/*', consumers: ['ann,bob'] });
  const ofFilter = expect.stringContaining('contains "*", which has no special meaning');
  expect(body.warnings).toEqual([ofFilter, expect.stringContaining('the single consumer "ann,bob"')]);
  expect(warn.mock.calls.flat()).toEqual(expect.arrayContaining(body.warnings));
  expect((await api.call(listQueues)).body.items[0]?.warnings).toEqual([ofFilter]);
});
