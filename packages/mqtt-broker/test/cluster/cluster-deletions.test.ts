import { expect, it, jest } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { StorageError } from '@robustmq/storage-adapter';
import { CursorCommitter } from '../../src/sessions/state/cursor-committer.js';
import { SessionStore } from '../../src/sessions/state/session-store.js';
import { GroupCoordinator } from '../../src/share-groups/coordinator/group-coordinator.js';
import { DeletionStore } from '../../src/storage/losses/deletion-store.js';
import { Cluster, hold, threeBrokers } from '../support/cluster-fixture.js';
import { ScriptedClient } from '../support/scripted-client.js';

const GROUP = '$share/workers/jobs/#';
const session = (clientId: string) => ({ clientId, cleanStart: false, expirySeconds: 3600 });

/** Queues five messages for a group whose members are offline on the brokers 2 and 3. */
async function groupWithBacklog(streams: string[] = []) {
  const [cluster, a, b, c] = await threeBrokers({ streams });
  for (const life of [b, c]) {
    const member = await cluster.connect(life, session(`worker-${life.node}`));
    member.subscribe(GROUP, { qos: 1 });
    await cluster.pass(100);
    await cluster.during(member.disconnect());
  }
  for (let count = 0; count < 5; count++)
    await cluster.during(b.engine.publish({ topicName: 'jobs/1', payload: Buffer.from('x'), qos: 1, retain: false }));
  await cluster.pass(2000);
  const listed = async () => {
    for (let step = 0; step < 10; step++) await cluster.pass(100);
    return (await new DeletionStore(cluster.meta).list()).flatMap(({ queues }) => queues);
  };
  return { cluster, a, b, c, listed, [Symbol.asyncDispose]: () => cluster.close() };
}

it('the coordinator counts a backlog by shard, and records it when a peer deletes the last member', async () => {
  await using group = await groupWithBacklog();
  const { cluster, a, b, c, listed } = group;
  expect(await b.engine.admin.deletionPreview.shareGroups()).toBeUndefined();
  expect(await a.engine.admin.deletionPreview.shareGroups()).toEqual([
    { name: GROUP, members: 2, messages: 5, isExact: true, byShard: new Map([[0, 5]]) },
  ]);
  await cluster.during(b.engine.admin.disconnectClient('worker-2', 'session'));
  expect(await listed()).toEqual([]);
  await cluster.during(c.engine.admin.disconnectClient('worker-3', 'session'));
  expect(await listed()).toEqual([{ name: GROUP, messages: 5 }]);
});

it('a last member that moves to another broker is no deletion', async () => {
  await using group = await groupWithBacklog();
  const { cluster, b, listed } = group;
  await cluster.during(b.engine.admin.disconnectClient('worker-2', 'session'));
  const member = await cluster.connect(b, session('worker-3'));
  expect([await listed(), member.payloads.length]).toEqual([[], 5]);
});

it('a lower retention is recorded once, when all brokers have it', async () => {
  await using group = await groupWithBacklog(['jobs jobs/#']);
  const { a, b, c, listed } = group;
  const [bySize] = await a.engine.admin.deletionPreview.ofStreams([
    { name: 'jobs', topicFilter: 'jobs/#', retentionBytes: 1 },
  ]);
  expect(bySize).toMatchObject({ messages: 5, isExact: false });
  for (const { engine } of [a, b, c]) {
    expect(await listed()).toEqual([]);
    await engine.streams.set(['jobs keep=1s jobs/#']);
  }
  expect(await listed()).toEqual([
    { name: 'jobs', messages: 5 },
    { name: GROUP, messages: 5 },
  ]);
});

it.each([
  ['the coordinator', 0],
  ['a peer', 1],
])('a backlog is recorded once if its last member had a clean session on %s, which crashes', async (_, index) => {
  const [cluster, a, b, c] = await threeBrokers({});
  await using _cluster = { [Symbol.asyncDispose]: () => cluster.close() };
  const life = index === 0 ? a : b;
  const member = await cluster.connect(life, { clientId: 'worker', acks: 'manual' });
  member.subscribe(GROUP, { qos: 1 });
  await cluster.pass(100);
  for (let count = 0; count < 5; count++)
    await cluster.during(c.engine.publish({ topicName: 'jobs/1', payload: Buffer.from('x'), qos: 1, retain: false }));
  cluster.kill(life);
  for (let second = 0; second < 40; second++) await cluster.pass(1000);
  expect(await new DeletionStore(cluster.meta).list()).toMatchObject([
    { code: 'sessionEnded', queues: [{ name: GROUP, messages: 5 }] },
  ]);
});

it.each(['one', 'all'])('a deletion of %s that races with a CONNECT is recorded only if it wins', async (scope) => {
  const cluster = new Cluster();
  const life = await cluster.start(1);
  const { engine } = life;
  const job = { topicName: 'jobs/1', payload: Buffer.from('x'), qos: 1, retain: false } as const;
  const outcomes = new Set<boolean>();
  for (const microtasks of [0, 2, 4, 8, 16, 32, 64]) {
    const clientId = `pump-${microtasks}`;
    const first = await cluster.connect(life, session(clientId));
    first.subscribe('jobs/#', { qos: 1 });
    await cluster.pass(100);
    await cluster.during(first.disconnect());
    await cluster.during(engine.publish(job));
    const second = new ScriptedClient(cluster.clock, { ...session(clientId), expirySeconds: 7200 });
    const connecting = second.connect(engine);
    for (let n = 0; n < microtasks; n++) await undefined;
    const { admin } = engine;
    const deleting = scope === 'one' ? admin.disconnectClient(clientId, 'session') : admin.offlineSessions.delete({});
    await cluster.during(Promise.all([connecting, deleting]));
    for (let step = 0; step < 10; step++) await cluster.pass(100);
    const hasSurvived = second.state === 'open' && second.payloads.length === 1;
    const recorded = (await new DeletionStore(cluster.meta).list()).flatMap(({ queues }) => queues);
    if (second.state === 'open') expect(recorded.some(({ name }) => name === clientId)).toBe(!hasSurvived);
    outcomes.add(hasSurvived);
  }
  expect(outcomes).toContain(true);
  await cluster.close();
});

it('an abandoned backlog is recorded although a new group starts while its cursor cannot be read', async () => {
  const [cluster, a, b] = await threeBrokers({ trimIntervalMs: 500 });
  await using _cluster = { [Symbol.asyncDispose]: () => cluster.close() };
  const pass = async (ms: number) => {
    for (let left = ms; left > 0; left -= 100) await cluster.pass(100);
  };
  (await cluster.connect(a, { clientId: 'old', acks: 'manual' })).subscribe(GROUP, { qos: 1 });
  await pass(100);
  await cluster.during(b.engine.publish({ topicName: 'jobs/1', payload: Buffer.from('x'), qos: 1, retain: false }));
  cluster.kill(a);
  const find = jest.spyOn(CursorCommitter.prototype, 'find').mockRejectedValue(new StorageError('UNAVAILABLE', 'down'));
  const review = jest.spyOn(GroupCoordinator.prototype, 'review').mockImplementation(() => {});
  await pass(15_000);
  (await cluster.connect(b, { clientId: 'new' })).subscribe(GROUP, { qos: 1 });
  await pass(1_500);
  for (const spy of [find, review]) spy.mockRestore();
  await pass(2_000);
  const records = await new DeletionStore(cluster.meta).list();
  expect(records.filter(({ code }) => code === 'sessionEnded')).toMatchObject([{ queues: [{ name: GROUP }] }]);
});

it('the log is not trimmed while a member may return to an empty group', async () => {
  const [cluster, a, b] = await threeBrokers({ trimIntervalMs: 500 });
  await using _cluster = { [Symbol.asyncDispose]: () => cluster.close() };
  const logStartAfter = async (ms: number) => {
    for (let left = ms; left > 0; left -= 250) await cluster.pass(250);
    return (await b.storage.describeShard('mqtt/default/messages/0')).logStart;
  };
  (await cluster.connect(a, { clientId: 'old', acks: 'manual' })).subscribe(GROUP, { qos: 1 });
  await cluster.pass(100);
  await cluster.during(b.engine.publish({ topicName: 'jobs/1', payload: Buffer.from('x'), qos: 1, retain: false }));
  cluster.kill(a);
  const review = jest.spyOn(GroupCoordinator.prototype, 'review').mockImplementation(() => {});
  const whileUndecided = await logStartAfter(30_000);
  review.mockRestore();
  expect([whileUndecided, await logStartAfter(15_000)]).toEqual([0, 1]);
});

it('a peer records the messages in flight of an ended replay, if they are deleted before its session moves', async () => {
  const [cluster, a, b, c] = await threeBrokers({ streams: ['jobs jobs/#'], trimIntervalMs: 500 });
  await using _cluster = { [Symbol.asyncDispose]: () => cluster.close() };
  const pass = async (ms: number) => {
    for (let left = ms; left > 0; left -= 100) await cluster.pass(100);
  };
  const client = await cluster.connect(b, { ...session('c'), acks: 'manual' });
  client.subscribe('$replay/latest/jobs/#', { qos: 1 });
  await pass(100);
  await cluster.during(b.engine.publish({ topicName: 'jobs/1', payload: Buffer.from('x'), qos: 1, retain: false }));
  client.unsubscribe('$replay/latest/jobs/#');
  await pass(100);
  await cluster.during(client.disconnect());
  await a.storage.trim('mqtt/default/streams/0-jobs', 1);
  await pass(2_000);
  await cluster.connect(c, session('c'));
  await pass(2_000);
  expect(await new DeletionStore(cluster.meta).list('all')).toMatchObject([
    { code: 'retention', queues: [{ name: 'c', messages: 1 }] },
  ]);
});

it('a Clean Start is recorded although the response to the deletion of the session is lost', async () => {
  const [cluster, a] = await threeBrokers({});
  await using _cluster = { [Symbol.asyncDispose]: () => cluster.close() };
  const client = await cluster.connect(a, session('pump'));
  client.subscribe('jobs/#', { qos: 1 });
  await cluster.pass(100);
  await cluster.during(client.disconnect());
  await cluster.during(a.engine.publish({ topicName: 'jobs/1', payload: Buffer.from('x'), qos: 1, retain: false }));
  const remove = jest.spyOn(SessionStore.prototype, 'remove');
  remove.mockImplementation(async function (this: SessionStore, ...given) {
    remove.mockRestore();
    await this.remove(...given);
    throw new MetaError('UNAVAILABLE', 'no response');
  });
  await cluster.during(Promise.allSettled([new ScriptedClient(cluster.clock, { clientId: 'pump' }).connect(a.engine)]));
  for (let step = 0; step < 20; step++) await cluster.pass(100);
  expect(await new DeletionStore(cluster.meta).list('all')).toMatchObject([
    { code: 'cleanStart', queues: [{ name: 'pump', messages: 1 }] },
  ]);
});

it('messages in flight that a peer may have taken with an unconfirmed move are no exact discard', async () => {
  const [cluster, a, b] = await threeBrokers({});
  await using _cluster = { [Symbol.asyncDispose]: () => cluster.close() };
  const client = await cluster.connect(a, { ...session('pump'), acks: 'manual' });
  client.subscribe('jobs/#', { qos: 1 });
  await cluster.pass(100);
  await cluster.during(a.engine.publish({ topicName: 'jobs/1', payload: Buffer.from('x'), qos: 1, retain: false }));
  client.unsubscribe('jobs/#');
  await cluster.pass(100);
  await cluster.during(client.disconnect());
  const { transact } = b.meta;
  b.meta.transact = (...given) => {
    b.meta.transact = transact;
    cluster.part(b, a); // the previous broker does not learn the outcome
    return transact(...given);
  };
  const moved = await cluster.connect(b, session('pump'));
  for (let second = 0; second < 15; second++) await cluster.pass(1000);
  expect(moved.payloads).toEqual(['x']);
  expect(await new DeletionStore(cluster.meta).list('all')).toMatchObject([
    { code: 'unsubscribed', queues: [{ name: 'pump', messages: 1, isExact: false }] },
  ]);
});

it('a message that a peer has acknowledged just before a rule denies it is recorded, and a later one is not', async () => {
  const cluster = new Cluster();
  await using _cluster = { [Symbol.asyncDispose]: () => cluster.close() };
  let denied = '';
  const rulesDenying = (topic: string) => ({
    maySubscribe: () => 'allow' as const,
    mayRead: (_: unknown, topicName: string) => (topicName === topic ? ('deny' as const) : ('allow' as const)),
  });
  cluster.permissions = {
    changes: 0,
    mayPublish: () => 'allow',
    maySubscribe: () => 'allow',
    mayRead: (client, topicName) => rulesDenying(denied).mayRead(client, topicName),
    readsPart: () => true,
    snapshot: () => rulesDenying(denied),
  };
  const [a, b] = [await cluster.start(1), await cluster.start(2)];
  const client = await cluster.connect(b, session('pump'));
  client.subscribe('jobs/#', { qos: 1 });
  await cluster.pass(100);
  const publish = (payload: string) =>
    cluster.during(a.engine.publish({ topicName: 'jobs/1', payload: Buffer.from(payload), qos: 1, retain: false }));
  const resumeReads = [hold(b, 'endsWaitFor'), hold(b, 'readsWaitFor')];
  await publish('before');
  denied = 'jobs/1';
  b.engine.admin.deletions.onRulesChanged();
  for (const resume of resumeReads) resume();
  await cluster.pass(1000);
  await publish('after');
  for (let step = 0; step < 20; step++) await cluster.pass(100);
  expect(client.payloads).toEqual([]);
  expect(await new DeletionStore(cluster.meta).list('all')).toMatchObject([
    { code: 'revoked', queues: [{ name: 'pump', messages: 1 }] },
  ]);
});
